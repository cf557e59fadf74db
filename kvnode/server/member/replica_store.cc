// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/replica_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/cluster/map_file.h"
#include "kvnode/log/segment_files.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/member/damaged_store.h"
#include "kvnode/server/member/integrity_options.h"
#include "kvnode/server/member/saved_replica.h"

namespace metaring::server {
namespace {

uint64_t Bytes64(int64_t value) {
  return static_cast<uint64_t>(value);
}

log::LogOptions LogOptionsOf(const Config& config, const strong::EngineOptions& engine) {
  log::LogOptions options;
  options.segment_bytes = Bytes64(config.segment_bytes);
  options.spare_segments = Bytes64(config.spare_segments);
  // The engine lets go of an eighth of its log at a time, and of more after a slow flush. What is
  // removed then would have to be written with zeros again a moment later.
  options.recycled_segments_max = 1 + engine.log_keep_bytes / 4 / options.segment_bytes;
  options.sync_replenishes = false;  // EngineLoop does
  options.payload_bytes_max = strong::kLogPayloadBytesMax;
  // What the engine stages is bounded by itself, and must never wait for a sync (world.h).
  options.queued_bytes_max =
      std::max(Bytes64(config.queued_bytes_max), 2 * engine.staged_bytes_max);
  return options;
}

constexpr char kOldCopyFile[] = "OLD_COPY";

std::string OldCopyMessage(const std::string& path) {
  return fmt::format(
      "{0} is an older copy from when this node was alone, and the cluster has since gained other "
      "nodes, which lack any writes to the copy. To rejoin them, move the directory away and start "
      "with node.start_alone = false. To use the copy instead, stop them, move their directories "
      "away and delete {0}/{1}",
      path, kOldCopyFile);
}

}  // namespace

store::StoreOptions StoreOptionsOf(const Config& config) {
  store::StoreOptions options;
  options.overlay_bytes_max = Bytes64(config.overlay_bytes_max);
  options.overlay_age_max_nanos = config.overlay_age_ms * 1'000'000;
  options.map_bytes = Bytes64(config.map_bytes);
  options.quota_bytes = Bytes64(config.quota_bytes);
  options.reserve_bytes = Bytes64(config.reserve_bytes);
  options.on_damage = DamageHandlerOf(config);
  return options;
}

int64_t LeaseMs() {
  return strong::EngineOptions().lease.lease_ns / 1'000'000;
}

Status CheckDirectory(const placement::ClusterMap& map, const NodeIdentity& identity,
                      const std::string& path) {
  const placement::ClusterNode* const own = FindNode(map, NodeId(identity.node_id));
  if (own != nullptr && own->state == placement::NodeState::kRemoved) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("node {} was removed from the cluster; to use this machine again, "
                            "delete {}, set a new node.id and run `kvctl cluster add`",
                            identity.node_id, path));
  }
  if (own == nullptr || own->MayHave(identity.directory)) return {};
  return Fail(
      ErrorCode::kFormatMismatch,
      fmt::format("{} was replaced and is out of date: since map epoch {}, node {} has another "
                  "data directory; move this one away, and the node is rebuilt from the others",
                  path, own->directory_since, identity.node_id));
}

Result<std::unique_ptr<ReplicaStore>> ReplicaStore::Open(
    const Config& config, const Clock& clock, const NodeIdentity& identity,
    const std::optional<cluster::ClusterState>& first) {
  auto opened = std::unique_ptr<ReplicaStore>(new ReplicaStore(config, clock));
  RETURN_IF_ERROR(opened->OpenParts(identity, first));
  return opened;
}

Status ReplicaStore::OpenParts(const NodeIdentity& identity,
                               const std::optional<cluster::ClusterState>& first) {
  const std::string& path = config_.data_directory;
  ASSIGN_OR_RETURN(directory_, store::OpenDirectory(path, store::IfMissing::kCreate));
  ASSIGN_OR_RETURN(disk_, OpenPosixDisk(path));
  if (first) RETURN_IF_ERROR(cluster::SaveMap(*disk_, *first));
  ASSIGN_OR_RETURN(identity_, TakeIdentity(path, identity));
  ASSIGN_OR_RETURN(auto state, cluster::LoadMap(*disk_));
  if (!state) return Fail(ErrorCode::kCorrupt, path + ": the file MAP is missing");
  state_ = *std::move(state);
  RETURN_IF_ERROR(CheckDirectory(state_.map, identity_, path));
  if (disk_->Open(kOldCopyFile)) return Fail(ErrorCode::kFormatMismatch, OldCopyMessage(path));
  cluster::ReserveMapSpace(*disk_, state_);
  ASSIGN_OR_RETURN(log_disk_, OpenPosixDisk(path + "/log", Renames::kReserved));
  ASSIGN_OR_RETURN(spool_, OpenPosixDisk(path + "/spool"));
  store::StoreOptions store_options = StoreOptionsOf(config_);
  store_options.value_files.log_directory = path + "/log";
  ASSIGN_OR_RETURN(store_, store::OpenLmdbStore(path, store_options));
  log::LogOptions log_options = LogOptionsOf(config_, strong::EngineOptions());
  // Two others can give back what was lost, and are a majority meanwhile.
  log_options.mends_damage =
      std::ranges::count_if(state_.map.nodes, [](const placement::ClusterNode& node) {
        return node.state != placement::NodeState::kRemoved;
      }) > 2;
  ASSIGN_OR_RETURN(const bool has_log, log::HasSegments(*log_disk_));
  if (!has_log && store_->applied() > 0 && !log_options.mends_damage &&
      !config_.gives_up_lost_slots) {
    return Fail(ErrorCode::kCorrupt,
                path +
                    "/log has no segments, so acknowledged writes may be missing; put its .log "
                    "files back, or start without them with --give-up-lost-slots");
  }
  ASSIGN_OR_RETURN(log_, log::OpenLog(*log_disk_, log_options));
  return {};
}

ReplicaStore::~ReplicaStore() = default;

std::string ReplicaStore::MarkOldCopy() {
  const bool is_marked = disk_->Create(kOldCopyFile) && disk_->SyncDirectory();
  return OldCopyMessage(config_.data_directory) + (is_marked ? "" : ", which could not be created");
}

Status ReplicaStore::StartEngine(strong::Peers& peers, const cluster::CurrentMap& map,
                                 uint64_t seed) {
  loop_ = std::make_unique<EngineLoop>(
      EngineLoop::Parts{clock_, *log_, *store_, *spool_, peers,
                        [](const Error& error) { FatalExit("engine", error.message); }});
  strong::EngineOptions options;
  options.self = NodeId(identity_.node_id);
  options.seed = seed;
  // What a former directory counted is below, for an epoch of the map is not that long.
  const placement::ClusterNode* const own = FindNode(state_.map, options.self);
  if (own != nullptr) options.numbers_from = static_cast<uint64_t>(own->directory_since) << 32;
  options.election_rank = [&map](GroupId group, NodeId leader, NodeId node) {
    const auto view = map.Get();
    return view == nullptr ? uint8_t{0} : cluster::ElectionRank(*view, group, leader, node);
  };
  options.allows_value_files = [&map] {
    const auto view = map.Get();
    return view != nullptr && view->map().version >= placement::kClusterVersion3;
  };
  options.sleep.is_allowed = [&map] {
    const auto view = map.Get();
    return view != nullptr && cluster::LetsGroupsSleep(*view);
  };
  // Less than a rank, so that those who try again stay in that order.
  options.raft.jitter_ticks = 1;
  options.integrity = IntegrityOptionsOf(config_, map);
  // The engine starts before `map` is set.
  if (state().map.version >= placement::kClusterVersion2) {
    options.integrity.peers_take_part = [] { return true; };
  }
  options.integrity.witnesses = [this, &map] {
    const auto view = map.Get();
    return cluster::ControlNodes(view == nullptr ? state_.map : view->map());
  };
  options.integrity.save_copy = [this](GroupId group) -> Status {
    RETURN_IF_ERROR(SaveReplica(*store_, config_.data_directory, group));
    return {};
  };
  return loop_->Start(options);
}

void ReplicaStore::StopEngine() {
  loop_->Stop();
}

}  // namespace metaring::server
