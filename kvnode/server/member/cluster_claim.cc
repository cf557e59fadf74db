// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/cluster_claim.h"

#include <fmt/format.h>

#include <filesystem>
#include <string>
#include <system_error>

#include "kvnode/base/bytes.h"
#include "kvnode/base/disk.h"
#include "kvnode/base/logging.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {
namespace {

constexpr char kClaimedFile[] = "CLAIMED";
// Peers call at least every three seconds (PeerLinksOptions::pause_max).
constexpr int64_t kCallsEndedAfterNanos = 10'000'000'000;

Status RecordClaim(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  RETURN_IF_ERROR(disk->Create(kClaimedFile));
  return disk->SyncDirectory();
}

}  // namespace

void ClusterClaim::Load() {
  std::error_code ignored;
  is_claimed_ = std::filesystem::exists(config_.data_directory + "/" + kClaimedFile, ignored);
}

void ClusterClaim::Note(const Member* member, std::string_view cluster_id) {
  may_found_at_ns_ = clock_.MonotonicNanos() + kCallsEndedAfterNanos;
  if (!IsInDoubt(member) || is_claimed_.exchange(true)) return;
  if (const Status recorded = RecordClaim(config_.data_directory); !recorded) {
    LogError("cluster", "cannot record that another cluster has called: {}",
             recorded.error().message);
  }
  LogError("cluster", "called by cluster {}: {}", Escaped(cluster_id),
           findings::ClaimedText(member->identity().cluster_id));
}

Status ClusterClaim::CheckMayFound() const {
  if (!config_.cluster_id.empty() || clock_.MonotonicNanos() >= may_found_at_ns_) return {};
  return Fail(ErrorCode::kUnavailable,
              "not creating a cluster, because a running cluster lists this node as a member; it "
              "readmits the node once a majority is up. If that majority is lost, use `kvctl "
              "cluster recover`. To abandon that cluster, stop its nodes first");
}

Status ClusterClaim::CheckMayServe(const Member* member) const {
  if (!is_claimed_ || !IsInDoubt(member)) return {};
  return Fail(ErrorCode::kUnavailable, findings::ClaimedText(member->identity().cluster_id));
}

// The map also lists removed nodes, so a cluster that has shrunk is not in doubt.
bool ClusterClaim::IsInDoubt(const Member* member) const {
  return member != nullptr && config_.cluster_id.empty() &&
         member->map().Get()->map().nodes.size() == 1;
}

}  // namespace metaring::server
