// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/cluster_client.h"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/server/config/tls_options.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

// Saves the round trip for keys that this node can read without waiting.
class LocalFirstKv final : public client::RemoteKv {
 public:
  LocalFirstKv(client::RemoteCluster& remote, std::shared_ptr<const ReplicatedKv> local,
               const std::atomic<ReadMode>& read_mode, std::optional<state::CheckpointId> at)
      : RemoteKv(remote, local->info(), at), local_(std::move(local)), read_mode_(read_mode) {}

  using RemoteKv::Get;
  Result<MaybeRecord> Get(ByteView key) override {
    if (auto record = local_->TryGet(key, {read_mode_.load(), checkpoint()}))
      return *std::move(record);
    return RemoteKv::Get(key);
  }

  using RemoteKv::MultiGet;
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys) override {
    if (keys.size() > kLocalKeysMax) return RemoteKv::MultiGet(keys);
    std::map<SlotId, std::vector<size_t>> by_slot;
    for (size_t i = 0; i < keys.size(); ++i) {
      ASSIGN_OR_RETURN(const SlotId slot, local_->SlotOf(keys[i]));
      by_slot[slot].push_back(i);
    }
    std::vector<MaybeRecord> records(keys.size());
    const auto fill = [&](const std::vector<size_t>& indexes, std::vector<MaybeRecord> read) {
      for (size_t i = 0; i < indexes.size(); ++i) records[indexes[i]] = std::move(read[i]);
    };
    std::vector<size_t> remote;
    for (const auto& [slot, indexes] : by_slot) {
      if (auto read = TryLocal(KeysAt(keys, indexes))) {
        fill(indexes, *std::move(read));
      } else {
        remote.insert(remote.end(), indexes.begin(), indexes.end());
      }
    }
    // A leader answers a get on its IO thread, and a multi_get on a read thread.
    if (remote.size() == 1) {
      ASSIGN_OR_RETURN(records[remote.front()], RemoteKv::Get(ByteView(keys[remote.front()])));
    } else if (!remote.empty()) {
      const std::vector<Bytes> wanted = KeysAt(keys, remote);
      ASSIGN_OR_RETURN(auto read, RemoteKv::MultiGet(std::span(wanted)));
      fill(remote, std::move(read));
    }
    return records;
  }

 private:
  // More would hold up the IO thread that runs the caller.
  static constexpr size_t kLocalKeysMax = 32;

  static std::vector<Bytes> KeysAt(std::span<const Bytes> keys,
                                   const std::vector<size_t>& indexes) {
    std::vector<Bytes> chosen;
    chosen.reserve(indexes.size());
    for (const size_t index : indexes) chosen.push_back(keys[index]);
    return chosen;
  }

  // The keys are in one slot. Nothing: its leader must be asked.
  std::optional<std::vector<MaybeRecord>> TryLocal(const std::vector<Bytes>& keys) const {
    auto last = local_->TryGet(keys.back(), {read_mode_.load(), checkpoint()});
    if (!last || !*last) return std::nullopt;
    if (keys.size() == 1) return std::vector<MaybeRecord>{**std::move(last)};
    auto read = local_->MultiGet(keys, {read_mode_.load(), checkpoint()});
    if (!read) return std::nullopt;
    return *std::move(read);
  }

  const std::shared_ptr<const ReplicatedKv> local_;
  const std::atomic<ReadMode>& read_mode_;
};

Result<client::RemoteOptions> ClientOptionsOf(const Config& config, const Member& member) {
  const NodeId self(member.identity().node_id);
  const auto view = member.map().Get();
  const placement::ClusterNode* const node = view->Find(self);
  if (node == nullptr) return Fail(ErrorCode::kUnavailable, "this node is not in the cluster map");
  ASSIGN_OR_RETURN(client::Endpoint own, client::ParseEndpoint(node->address));
  client::RemoteOptions options;
  options.nodes.endpoints = {std::move(own)};
  if (!config.insecure_plain_text) options.nodes.tls = TlsOptionsOf(config);
  options.nodes.allow_insecure_plain_text = config.insecure_plain_text;
  options.nodes.server_name = "*";  // any node of this cluster, as on peer connections
  options.nodes.cluster_id = member.identity().cluster_id;
  options.nodes.client_name = "kvnode " METARING_VERSION;
  options.nodes.io_threads = std::max(static_cast<unsigned>(config.io_threads) / 2, 1U);
  options.nodes.own_node = self;
  return options;
}

}  // namespace

ClusterClient::ClusterClient(const Config& config, const Membership& membership, Reads reads)
    : config_(config),
      membership_(membership),
      reads_(reads),
      read_mode_(reads == Reads::kStale ? ReadMode::kStale : ReadMode::kReadIndex) {}

ClusterClient::~ClusterClient() = default;

Result<std::unique_ptr<client::Kv>> ClusterClient::OpenKv(const client::KeyspaceInfo& keyspace,
                                                          std::optional<state::CheckpointId> at) {
  ASSIGN_OR_RETURN(client::RemoteCluster* const remote, Remote());
  ASSIGN_OR_RETURN(auto local, membership_.Get()->keyspaces().Find(keyspace.name, keyspace.id));
  return std::unique_ptr<client::Kv>(std::make_unique<client::DecodingKv>(
      std::make_unique<LocalFirstKv>(*remote, std::move(local), read_mode_, at), keyspace.options));
}

Result<client::RemoteCluster*> ClusterClient::Remote() {
  ASSIGN_OR_RETURN(const Member* const member, membership_.Need());
  const auto view = member->map().Get();
  client::RemoteCluster* remote = remote_.load(std::memory_order_acquire);
  if (remote == nullptr) {
    ASSIGN_OR_RETURN(remote, Open());
  }
  if (routed_epoch_ < view->epoch() && routed_epoch_.exchange(view->epoch()) < view->epoch()) {
    RETURN_IF_ERROR(remote->router().Take(view->map()));
  }
  return remote;
}

Result<client::RemoteCluster*> ClusterClient::Open() {
  const MutexLock lock(mutex_);
  if (closed_) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  if (owned_ != nullptr) return owned_.get();
  ASSIGN_OR_RETURN(auto options, ClientOptionsOf(config_, *membership_.Get()));
  if (reads_ == Reads::kStale) {
    options.read_mode = client::ReadMode::kStale;
    options.sticky_stale_reads = true;
  }
  auto opened = client::RemoteCluster::Open(options);
  if (!opened) {
    return Fail(ErrorCode::kUnavailable,
                "this node cannot connect to other nodes: " + opened.error().message);
  }
  RETURN_IF_ERROR((*opened)->router().Take(membership_.Get()->map().Get()->map()));
  owned_ = *std::move(opened);
  remote_.store(owned_.get(), std::memory_order_release);
  return owned_.get();
}

Status ClusterClient::ReloadCertificates() {
  client::RemoteCluster* const remote = remote_.load(std::memory_order_acquire);
  return remote == nullptr ? Status() : remote->nodes().ReloadCertificates();
}

void ClusterClient::Close() {
  const MutexLock lock(mutex_);
  closed_ = true;
  if (owned_ != nullptr) owned_->nodes().Close();
}

}  // namespace metaring::server
