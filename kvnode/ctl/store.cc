// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/store.h"

#include <algorithm>
#include <utility>

#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/client/remote/remote_snapshots.h"
#include "kvnode/ctl/note.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

using client::KeyspaceInfo;
using client::KeyspaceOptions;

constexpr std::chrono::milliseconds kConnectDeadline{5'000};

class EmbeddedStore : public Store {
 public:
  explicit EmbeddedStore(std::unique_ptr<client::Embedded> embedded)
      : embedded_(std::move(embedded)) {}

  Result<std::unique_ptr<client::Kv>> Open(const std::string& keyspace) override {
    return embedded_->Open(keyspace);
  }
  Result<client::OpenedKeyspace> OpenEncoded(const std::string& keyspace) override {
    return embedded_->OpenEncoded(keyspace);
  }
  Result<std::unique_ptr<Instant>> OpenInstant(const std::string& keyspace,
                                               const InstantOptions& options) override {
    return InstantOfDirectory(*embedded_, keyspace, options);
  }
  Result<uint32_t> RingSize() override { return 1; }
  Result<KeyspaceInfo> Find(const std::string& keyspace) override {
    return embedded_->Find(keyspace);
  }
  Result<KeyspaceInfo> Create(const std::string& keyspace,
                              const KeyspaceOptions& options) override {
    return embedded_->Create(keyspace, options);
  }
  Result<std::vector<KeyspaceInfo>> List() override { return embedded_->List(); }
  Status Finish(const std::string& keyspace) override { return embedded_->Finish(keyspace); }
  Status Alter(const std::string& keyspace, const placement::HistoryChange& change) override {
    return embedded_->Alter(keyspace, change);
  }
  Status Drop(const std::string& keyspace) override { return embedded_->Drop(keyspace); }
  Status UseSnapshot(const std::string& /*name*/) override {
    return client::EmbeddedHasNoSnapshots();
  }

 private:
  const std::unique_ptr<client::Embedded> embedded_;
};

class RemoteStore : public Store {
 public:
  explicit RemoteStore(std::unique_ptr<client::RemoteCluster> cluster)
      : cluster_(std::move(cluster)), admin_(*cluster_) {}

  Result<std::unique_ptr<client::Kv>> Open(const std::string& keyspace) override {
    ASSIGN_OR_RETURN(client::OpenedKeyspace opened, OpenEncoded(keyspace));
    return std::make_unique<client::DecodingKv>(std::move(opened.kv), opened.info.options);
  }
  Result<client::OpenedKeyspace> OpenEncoded(const std::string& keyspace) override {
    if (snapshot_name_) {
      ASSIGN_OR_RETURN(const KeyspaceInfo info, Find(keyspace));
      ASSIGN_OR_RETURN(const auto found,
                       client::RemoteSnapshots(*cluster_, info).Find(*snapshot_name_));
      snapshot_ = found.id;
      return client::OpenedKeyspace{info,
                                    std::make_unique<client::RemoteKv>(*cluster_, info, found.id)};
    }
    auto opened = client::OpenRemote(*cluster_, keyspace, cluster_->DefaultDeadline());
    if (opened) return client::OpenedKeyspace{std::move(opened->info), std::move(opened->kv)};
    return Fail(std::move(opened).error());
  }
  Result<std::unique_ptr<Instant>> OpenInstant(const std::string& keyspace,
                                               const InstantOptions& options) override {
    ASSIGN_OR_RETURN(const KeyspaceInfo info, FindForCopy(keyspace));
    ASSIGN_OR_RETURN(const uint32_t ring_size, RingSize());
    return InstantOfCluster(*cluster_, info, ring_size, options);
  }
  Result<uint32_t> RingSize() override {
    ASSIGN_OR_RETURN(client::ClusterMap map, admin_.GetClusterMap(cluster_->DefaultDeadline()));
    const uint32_t ring_size = map.ring_size;
    RETURN_IF_ERROR(cluster_->router().Take(std::move(map)));  // who leads a slot is asked at once
    return ring_size;
  }
  Result<KeyspaceInfo> Find(const std::string& keyspace) override {
    return admin_.FindKeyspace(keyspace, cluster_->DefaultDeadline());
  }
  Result<KeyspaceInfo> FindCurrent(const std::string& keyspace) override {
    return admin_.FindKeyspace(keyspace, cluster_->DefaultDeadline(),
                               UnconfirmedIfStale(cluster_->options()));
  }
  Result<KeyspaceInfo> Create(const std::string& keyspace,
                              const KeyspaceOptions& options) override {
    return admin_.CreateKeyspace(keyspace, options, cluster_->DefaultDeadline());
  }
  Result<std::vector<KeyspaceInfo>> List() override {
    return admin_.ListKeyspaces(cluster_->DefaultDeadline(),
                                UnconfirmedIfStale(cluster_->options()));
  }
  Status Finish(const std::string& keyspace) override {
    return admin_.FinishKeyspace(keyspace, cluster_->DefaultDeadline());
  }
  Status Alter(const std::string& keyspace, const placement::HistoryChange& change) override {
    ASSIGN_OR_RETURN(const client::ClusterMap map,
                     admin_.GetClusterMap(cluster_->DefaultDeadline()));
    RETURN_IF_ERROR(
        placement::RequireClusterVersion(map, placement::kClusterVersion2, "keeping history"));
    return admin_.AlterKeyspace(keyspace, std::nullopt, change, cluster_->DefaultDeadline());
  }
  Status Drop(const std::string& keyspace) override {
    return admin_.DropKeyspace(keyspace, cluster_->DefaultDeadline());
  }
  client::RemoteCluster* cluster() override { return cluster_.get(); }
  Status UseSnapshot(const std::string& name) override {
    snapshot_name_ = name;
    return {};
  }
  std::optional<client::CheckpointId> snapshot() const override { return snapshot_; }

 private:
  // The settings decide whether a copy includes history. An outage of the cluster map must not
  // prevent a backup, so old settings are used with a warning.
  Result<KeyspaceInfo> FindForCopy(const std::string& keyspace) {
    const auto now = std::chrono::steady_clock::now();
    Result<KeyspaceInfo> current = admin_.FindKeyspace(
        keyspace, now + (cluster_->DefaultDeadline() - now) / 3, client::Unconfirmed::kRefused);
    if (current) return current;
    ASSIGN_OR_RETURN(KeyspaceInfo unconfirmed, Find(keyspace));
    PrintNote("warning: cannot confirm the settings of \"" + keyspace +
              "\"; if history was turned on recently, it is not saved: " + current.error().message);
    return unconfirmed;
  }

  const std::unique_ptr<client::RemoteCluster> cluster_;
  client::RemoteAdmin admin_;
  std::optional<std::string> snapshot_name_;
  std::optional<client::CheckpointId> snapshot_;
};

}  // namespace

Result<std::unique_ptr<Store>> OpenEmbeddedStore(const std::string& directory,
                                                 store::IfMissing if_missing, const Clock& clock) {
  client::EmbeddedOptions options;
  options.if_missing = if_missing;
  ASSIGN_OR_RETURN(auto embedded, client::OpenEmbedded(directory, options, clock));
  return std::make_unique<EmbeddedStore>(std::move(embedded));
}

Result<std::unique_ptr<client::RemoteCluster>> ConnectCluster(
    const client::RemoteOptions& options) {
  ASSIGN_OR_RETURN(auto cluster, client::RemoteCluster::Open(options));
  if (const auto hello = cluster->Connect(std::min(options.deadline, kConnectDeadline)); !hello) {
    return Fail(hello.error().code, hello.error().message + "; run `kvctl doctor` for details");
  }
  return cluster;
}

std::unique_ptr<Store> MakeRemoteStore(std::unique_ptr<client::RemoteCluster> cluster) {
  return std::make_unique<RemoteStore>(std::move(cluster));
}

}  // namespace metaring::ctl
