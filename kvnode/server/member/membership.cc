// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/membership.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <system_error>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/server/member/damaged_store.h"
#include "kvnode/store/directory.h"

namespace metaring::server {
namespace {

using cluster::ClusterState;

constexpr std::chrono::seconds kHandOverWithin{2};

// Whether one of two valid maps can be a later version of the other. The first node is the founder.
bool ShareHistory(const placement::ClusterMap& one, const placement::ClusterMap& other) {
  if (one.nodes.empty() || other.nodes.empty()) return false;
  if (one.nodes.front().id != other.nodes.front().id) return false;
  if (one.epoch < other.epoch) return placement::ValidateChange(one, other).has_value();
  if (one.epoch > other.epoch) return placement::ValidateChange(other, one).has_value();
  return std::ranges::equal(one.nodes, other.nodes, [](const auto& left, const auto& right) {
    return left.id == right.id && left.MayHave(right.directory);
  });
}

// An attempt to join with the directory number of `own` may already have created files.
Status CheckHasNoStore(const std::string& path, const NodeIdentity& own) {
  // A concurrent attempt creates NODE before these, so they are read in the other order.
  static constexpr std::array kDataNames{"data.mdb", "log", "eventual"};
  const auto* const data = std::ranges::find_if(kDataNames, [&](const char* name) {
    std::error_code ignored;
    return std::filesystem::exists(fmt::format("{}/{}", path, name), ignored);
  });
  ASSIGN_OR_RETURN(const auto found, FindIdentity(path, {"", own.node_id}));
  if (found && found->directory != own.directory) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("{} was empty when the node started, but now holds its data of cluster "
                            "{}; restart the node",
                            path, found->cluster_id));
  }
  if (found || data == kDataNames.end()) return {};
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("{} has {} but no NODE file, so it is an embedded store or an "
                          "incomplete copy; set node.data_directory to an empty directory",
                          path, *data));
}

// Creating or joining a cluster overwrites MAP and NODE, so `path` must not hold anyone's data.
Status CheckIsUnused(const std::string& path, const NodeIdentity& own) {
  const auto lock = store::OpenDirectory(path, store::IfMissing::kFail);
  if (!lock) return lock.error().code == ErrorCode::kNotFound ? Status() : Fail(lock.error());
  return CheckHasNoStore(path, own);
}

}  // namespace

Status Membership::Begin(const Self& self) {
  self_ = self;
  claim_.BeginListening();
  const NodeIdentity wanted{parts_.config.cluster_id, self.node.value()};
  ASSIGN_OR_RETURN(const auto found, FindIdentity(parts_.config.data_directory, wanted));
  if (found) {
    claim_.Load();
    const MutexLock lock(mutex_);
    return Open(wanted, std::nullopt);
  }
  RETURN_IF_ERROR(CheckIsUnused(parts_.config.data_directory, wanted));
  // A configured cluster ID names an existing cluster, which an empty one must not replace.
  const std::string& cluster_id = parts_.config.cluster_id;
  if (parts_.config.start_alone && !cluster_id.empty()) {
    LogWarn("cluster",
            "{} is empty, but node.cluster_id names cluster {}; not creating a new cluster, "
            "waiting to be readmitted by its other nodes",
            parts_.config.data_directory, cluster_id);
    return {};
  }
  if (!parts_.config.start_alone || WasSetAside(parts_.config.data_directory)) {
    LogInfo("cluster",
            "waiting to join a cluster: run `kvctl cluster init` or `kvctl cluster add`; a member "
            "that lost its data directory is readmitted when a majority is running, unless that "
            "directory may hold the last copy of some data: then restart on it, or give it up for "
            "ever with `kvctl cluster add --give-up-old-directory`");
    return {};
  }
  RETURN_IF_ERROR(Found(static_cast<uint32_t>(parts_.config.ring_size)));
  return {};
}

void Membership::HandOver() {
  claim_.EndListening();
  if (Member* const member = Get()) {
    member->HandOver(std::chrono::steady_clock::now() + kHandOverWithin);
  }
}

void Membership::Stop() {
  const MutexLock lock(mutex_);
  if (owned_ == nullptr) return;
  owned_->Stop();
  member_ = nullptr;
  owned_.reset();
}

uint64_t Membership::directory() const {
  const Member* const member = Get();
  return member == nullptr ? directory_ : member->identity().directory;
}

Status Membership::CheckIsStillEmpty(NodeId node) const {
  return CheckHasNoStore(parts_.config.data_directory, {"", node.value(), directory_});
}

bool Membership::GivesUpOldDirectory() const {
  return parts_.config.gives_up_lost_slots || WasSetAside(parts_.config.data_directory);
}

Result<Member*> Membership::Need() const {
  if (Member* const member = Get()) return member;
  return Fail(
      ErrorCode::kUnavailable,
      "this node is still starting, or is not in a cluster yet; `kvctl cluster init` creates one");
}

Status Membership::Open(const NodeIdentity& identity, const std::optional<ClusterState>& first) {
  if (first) RETURN_IF_ERROR(CheckIsUnused(parts_.config.data_directory, identity));
  const Member::Parts parts{parts_.config, parts_.clock,    parts_.keyspaces, parts_.grants,
                            parts_.fibers, parts_.settings, self_.address,    self_.peer_address};
  ASSIGN_OR_RETURN(owned_, Member::Open(parts, identity, first));
  member_.store(owned_.get(), std::memory_order_release);
  return {};
}

Result<std::string> Membership::Found(uint32_t ring_size, uint32_t version) {
  // A second cluster with the old ID could never be told from the first.
  if (!parts_.config.cluster_id.empty() && Get() == nullptr) {
    LogInfo("cluster", "listening for former peers before creating cluster {}",
            parts_.config.cluster_id);
    RETURN_IF_ERROR(claim_.AwaitFirstCall());
  }
  const MutexLock lock(mutex_);
  if (owned_ != nullptr) {
    return Fail(ErrorCode::kExists, fmt::format("node {} already belongs to cluster {}",
                                                self_.node.value(), owned_->identity().cluster_id));
  }
  RETURN_IF_ERROR(claim_.CheckMayFound());
  std::string cluster_id = parts_.config.cluster_id;
  if (cluster_id.empty()) {
    ASSIGN_OR_RETURN(cluster_id, NewClusterId());
  }
  placement::ClusterNode node;
  node.id = self_.node;
  node.name = self_.name;
  node.address = self_.address;
  node.peer_address = self_.peer_address;
  node.rack = self_.rack;
  // Not directory_: another founder with the same cluster ID may be entering that into its map.
  node.directory = NewDirectoryNumber();
  ASSIGN_OR_RETURN(ClusterState state, cluster::FirstState(cluster_id, ring_size, node));
  state.map.version = version;
  RETURN_IF_ERROR(Open({cluster_id, self_.node.value(), node.directory}, state));
  return cluster_id;
}

Status Membership::Adopt(const ClusterState& state) {
  const MutexLock lock(mutex_);
  const std::string& cluster_id = state.map.cluster_id;
  const std::string& own = owned_ ? owned_->identity().cluster_id : parts_.config.cluster_id;
  if (!own.empty() && own != cluster_id) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("node {} belongs to cluster {}, not {}{}", self_.node.value(), own,
                            Escaped(cluster_id), owned_ ? "" : "; check node.cluster_id"));
  }
  RETURN_IF_ERROR(placement::ValidateMap(state.map));
  if (owned_ != nullptr) {
    if (ShareHistory(owned_->map().Get()->map(), state.map)) return {};
    return Fail(ErrorCode::kFormatMismatch, findings::SeparateClusterText(self_.name));
  }
  const placement::ClusterNode* const node = FindNode(state.map, self_.node);
  if (node == nullptr || node->name != self_.name) {
    return Fail(
        ErrorCode::kFormatMismatch,
        fmt::format("the cluster map has no node {} named \"{}\"", self_.node.value(), self_.name));
  }
  if (!node->MayHave(directory_)) {
    return Fail(
        ErrorCode::kFormatMismatch,
        "the cluster map records another data directory for this node; repeat `kvctl cluster add`");
  }
  return Open({cluster_id, self_.node.value(), directory_}, state);
}

std::optional<std::string> Membership::FounderWarning() const {
  if (!CheckUnclaimed()) return findings::kClaimedWarning;
  const Member* const member = Get();
  const bool would_found = parts_.config.start_alone && parts_.config.cluster_id.empty();
  if (!would_found || member == nullptr || member->map().Get()->member_count() < 2) return {};
  return findings::kStartAloneWarning;
}

}  // namespace metaring::server
