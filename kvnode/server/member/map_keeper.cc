// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/map_keeper.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/map_file.h"
#include "kvnode/cluster/map_record.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/state/read.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;
using cluster::kMapGroup;

constexpr char kMapLog[] = "map";
constexpr const char* kMapKey = LeaderMap::kKey;
constexpr int kAttemptsMax = 16;
// With its key and framing it is a transaction still.
constexpr size_t kRecordBytesMax = state::kTransactionBytesMax - 4096;

Result<ClusterState> StateOf(const state::Record& record) {
  ASSIGN_OR_RETURN(const Bytes plain, state::Decode(record.codec, record.value));
  return cluster::DecodeMap(plain);
}

state::Transaction PutOf(uint64_t version, state::Encoded&& value) {
  state::Transaction transaction;
  state::Compare& compare = transaction.compares.emplace_back();
  compare.key = kMapKey;
  compare.kind = version == 0 ? state::Compare::Kind::kAbsent : state::Compare::Kind::kVersion;
  compare.version = version;
  state::Op& op = transaction.then_ops.emplace_back();
  op.key = kMapKey;
  op.value = std::move(value.value);
  op.codec = value.codec;
  transaction.frees_space = true;  // a full store must not keep a cluster from being mended
  return transaction;
}

bool HasSameReplicas(const placement::ClusterMap& one, const placement::ClusterMap& other) {
  // The first eventual keyspace and the drop of the last one move no data.
  const int64_t moved_at = one.eventual.epoch;
  if (moved_at != 0 && other.eventual.epoch != 0 && other.eventual.epoch != moved_at) return false;
  return one.nodes == other.nodes && one.tokens == other.tokens && one.classes == other.classes;
}

// The survivors of `cluster recover` may have missed changes, so that their map does not follow
// from that of a lost node. The saved map also keeps this node from starting again.
void StopIfFenced(const MapKeeper::Parts& parts, const ClusterState& newer) {
  const placement::ClusterNode* const self = FindNode(newer.map, parts.self);
  if (self == nullptr || self->state != placement::NodeState::kRemoved) return;
  (void)cluster::SaveMap(parts.disk, newer);
  FatalExit(kMapLog, fmt::format("node {} was removed from the cluster by `kvctl cluster recover`",
                                 parts.self.value()));
}

}  // namespace

MapKeeper::MapKeeper(const Parts& parts)
    : parts_(parts),
      system_(ReplicatedKv::System(parts.replicated)),
      leader_map_(parts.replicated.steps) {}

void MapKeeper::Begin(ClusterState&& state) {
  Publish(std::move(state));
}

bool MapKeeper::Follow() {
  if (unsaved_) unsaved_ = !cluster::SaveMap(parts_.disk, parts_.map.Get()->state());
  const raft::LogIndex applied = parts_.replicated.loop.reads().Applied(kMapGroup);
  if (applied == followed_ || applied == raft::LogIndex()) return false;
  const auto view = parts_.replicated.store.NewView();
  if (!view) return false;
  const auto record = state::Read(**view, {SlotId(0), KeyspaceId(0)}, kMapKey);
  if (record && !*record) {
    followed_ = applied;
    return false;
  }
  auto state = record ? StateOf(**record) : Result<ClusterState>(Fail(record.error()));
  if (!state) {
    LogError(kMapLog, "cannot read the local replica of the cluster map: {}",
             state.error().message);
    return false;
  }
  followed_ = applied;
  return Take(*std::move(state));
}

bool MapKeeper::Take(ClusterState&& state) {
  const auto now = parts_.map.Get();
  if (now != nullptr && now->epoch() >= state.map.epoch) return false;
  const Status follows = now == nullptr ? Status() : ValidateChange(now->map(), state.map);
  if (!follows) {
    StopIfFenced(parts_, state);
    LogError(kMapLog, "rejected the cluster map of epoch {}: {}", state.map.epoch,
             follows.error().message);
    return false;
  }
  // A grant that was taken away ends, whether that can be saved or not.
  const bool is_news = state.map.epoch > granted_epoch_;
  PublishGrants(state);
  const Status saved = cluster::SaveMap(parts_.disk, state);
  if (!saved && is_news) {
    LogError(kMapLog, "cannot save the cluster map of epoch {}; will retry: {}", state.map.epoch,
             saved.error().message);
  }
  if (!saved && (now == nullptr || !HasSameReplicas(now->map(), state.map))) {
    followed_ = raft::LogIndex();
    return false;
  }
  unsaved_ = !saved;
  Publish(std::move(state));
  return true;
}

void MapKeeper::PublishGrants(const ClusterState& state) {
  if (state.map.epoch <= granted_epoch_) return;
  granted_epoch_ = state.map.epoch;
  parts_.grants.Publish(state.grants);
}

void MapKeeper::Publish(ClusterState&& state) {
  const int64_t epoch = state.map.epoch;
  parts_.map.Publish(std::move(state));
  const auto view = parts_.map.Get();
  parts_.keyspaces.Publish(view->map().keyspaces, parts_.replicated);
  PublishGrants(view->state());
  published_epoch_ = epoch;
  LogDebug(kMapLog, "using the cluster map of epoch {}", epoch);
  const MutexLock lock(mutex_);
  published_.NotifyAll();
}

Error MapKeeper::Elsewhere() const {
  Error error = parts_.replicated.reads.Elsewhere(kMapGroup);
  const auto view = parts_.map.Get();
  if (!error.ask.empty() || view == nullptr) return error;
  // Who has no replica of the map does not know its leader; the control nodes do.
  for (const NodeId node : cluster::ControlNodes(view->map())) {
    if (node == parts_.self) return error;
    if (error.ask.empty()) error.ask = view->Find(node)->address;
  }
  return error;
}

Result<MapKeeper::Read> MapKeeper::ReadState() const {
  auto record = system_->Get(kMapKey, ReadMode::kReadIndex);
  if (!record && record.error().code == ErrorCode::kUnavailable) return Fail(Elsewhere());
  if (!record) return Fail(record.error());
  Read read;
  if (*record) {
    read.version = (*record)->version;
    ASSIGN_OR_RETURN(read.state, StateOf(**record));
  } else {
    // A cluster that nobody has changed yet: its founder has what it was made with.
    read.state = parts_.map.Get()->state();
  }
  // After a forced recovery the replica of the map can be older than the map in force.
  if (const auto now = parts_.map.Get(); now->epoch() > read.state.map.epoch) {
    read.state = now->state();
  }
  return read;
}

Result<MapKeeper::Read> MapKeeper::ReadStateFromLeader() const {
  cluster::SlotStep step;
  step.group = kMapGroup;
  step.keys.emplace_back(kMapKey);
  ASSIGN_OR_RETURN(const state::Applied read, parts_.replicated.steps.DoOne(std::move(step)));
  const auto own = parts_.map.Get();  // as in ReadState
  if (read.reads.empty() || !read.reads.front()) return Read{own->state(), 0};
  ASSIGN_OR_RETURN(ClusterState state, StateOf(*read.reads.front()));
  if (own->epoch() > state.map.epoch) state = own->state();
  return Read{std::move(state), read.reads.front()->version};
}

Status MapKeeper::CatchUp(TimePoint deadline) {
  constexpr std::chrono::milliseconds kLookEvery{2};
  ASSIGN_OR_RETURN(const LeaderMap::Record record, leader_map_.Read(deadline));
  if (record == nullptr || record->version == caught_up_version_) return {};
  ASSIGN_OR_RETURN(ClusterState state, StateOf(*record));
  const int64_t epoch = state.map.epoch;
  if (published_epoch_ < epoch) parts_.on_fetched(std::move(state));
  for (; published_epoch_ < epoch; fiber::SleepFor(kLookEvery)) {
    if (std::chrono::steady_clock::now() >= deadline || fiber::Cancelled()) {
      return Fail(ErrorCode::kUnavailable, "the node is still fetching the cluster map");
    }
  }
  caught_up_version_ = record->version;
  return {};
}

Status MapKeeper::Write(const Edit& edit) {
  return WriteWith(edit, &MapKeeper::ReadState, [&](const state::Transaction& put) {
    auto reply = system_->Transact(put);
    if (!reply && reply.error().code == ErrorCode::kUnavailable) reply = Fail(Elsewhere());
    return reply;
  });
}

Status MapKeeper::WriteThroughLeader(const Edit& edit) {
  const Commit commit = [&](const state::Transaction& put) -> Result<state::TransactReply> {
    cluster::SlotStep step;
    step.group = kMapGroup;
    step.command = state::EncodeCommand({SlotId(0), KeyspaceId(0)}, 0, put);
    ASSIGN_OR_RETURN(state::Applied applied, parts_.replicated.steps.DoOne(std::move(step)));
    return state::TransactReply(std::move(applied));
  };
  return WriteWith(edit, &MapKeeper::ReadStateFromLeader, commit);
}

Status MapKeeper::WriteWith(const Edit& edit, StateReader reader, const Commit& commit) {
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    ASSIGN_OR_RETURN(Read read, (this->*reader)());
    const placement::ClusterMap before = read.state.map;
    ASSIGN_OR_RETURN(const bool changed, edit(read.state));
    if (!changed) return {};
    ++read.state.map.epoch;
    RETURN_IF_ERROR(placement::ValidateChange(before, read.state.map));
    state::Encoded value = state::Compress(cluster::EncodeMap(read.state));
    if (value.value.size() > kRecordBytesMax) {
      return Fail(
          ErrorCode::kTooBig,
          fmt::format(
              "the cluster map (nodes, keyspaces and grants) would take {} bytes; the limit is {}",
              value.value.size(), kRecordBytesMax));
    }
    ASSIGN_OR_RETURN(const auto reply, commit(PutOf(read.version, std::move(value))));
    if (!reply.succeeded) continue;
    parts_.on_change();
    return {};
  }
  return Fail(ErrorCode::kConflict, "the cluster map was changed concurrently; try again");
}

Status MapKeeper::Change(const Edit& edit, TimePoint deadline) {
  int64_t epoch = 0;
  RETURN_IF_ERROR(Write([&](ClusterState& state) {
    auto changed = edit(state);
    epoch = state.map.epoch + (changed && *changed ? 1 : 0);
    return changed;
  }));
  return Await([&](const ClusterState& state) { return state.map.epoch >= epoch; }, deadline);
}

Status MapKeeper::Await(const std::function<bool(const ClusterState&)>& holds, TimePoint deadline) {
  const MutexLock lock(mutex_);
  for (;;) {
    if (holds(parts_.map.Get()->state())) return {};
    const auto left = deadline - std::chrono::steady_clock::now();
    if (left.count() <= 0) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  "the change is committed, but this node did not apply it in time");
    }
    published_.WaitFor(mutex_, left);
  }
}

}  // namespace metaring::server
