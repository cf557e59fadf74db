// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/cluster_claim.h"

#include <fmt/format.h>

#include <chrono>
#include <filesystem>
#include <string>
#include <system_error>
#include <thread>

#include "kvnode/base/bytes.h"
#include "kvnode/base/disk.h"
#include "kvnode/base/logging.h"
#include "kvnode/findings/founder_findings.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {
namespace {

constexpr char kClaimedFile[] = "CLAIMED";
// Peers call at least every six seconds: PeerLinksOptions::connect_deadline plus pause_max.
constexpr int64_t kFirstCallWithinNanos = 7'000'000'000;
constexpr int64_t kCallsEndedAfterNanos = 10'000'000'000;
constexpr int64_t kRecordAfterNanos = 15'000'000'000;
constexpr std::chrono::milliseconds kPollInterval{20};

Status RecordClaim(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  const auto file = disk->Create(kClaimedFile);
  if (!file && file.error().code != ErrorCode::kExists) return Fail(file.error());
  return disk->SyncDirectory();
}

}  // namespace

void ClusterClaim::Load() {
  std::error_code ignored;
  is_recorded_ = std::filesystem::exists(config_.data_directory + "/" + kClaimedFile, ignored);
}

void ClusterClaim::Note(const Member* member, std::string_view cluster_id) {
  if (!config_.cluster_id.empty() && config_.cluster_id != cluster_id) return;
  const int64_t now_ns = clock_.MonotonicNanos();
  const bool is_first = calls_end_at_ns_.exchange(now_ns + kCallsEndedAfterNanos) <= now_ns;
  if (is_first) calls_began_at_ns_ = now_ns;
  if (!IsInDoubt(member)) return;
  if (is_first) {
    LogError("cluster", "called by cluster {}: {}", Escaped(cluster_id),
             findings::ClaimedText(member->identity().cluster_id));
  }
  const bool has_lasted = now_ns - calls_began_at_ns_ >= kRecordAfterNanos;
  if (is_recorded_ || !has_lasted || config_.insecure_plain_text) return;
  const Status recorded = RecordClaim(config_.data_directory);
  is_recorded_ = recorded.has_value();
  if (!recorded) {
    LogError("cluster", "cannot record that another cluster lists this node; will retry: {}",
             recorded.error().message);
  }
}

void ClusterClaim::BeginListening() {
  listening_since_ns_ = clock_.MonotonicNanos();
  is_listening_ = true;
}

Status ClusterClaim::AwaitFirstCall() const {
  const int64_t end_ns = listening_since_ns_ + kFirstCallWithinNanos;
  while (!IsBeingCalled() && clock_.MonotonicNanos() < end_ns) {
    if (!is_listening_) {
      return Fail(ErrorCode::kUnavailable, "not creating a cluster, because the node is stopping");
    }
    std::this_thread::sleep_for(kPollInterval);
  }
  return {};
}

Status ClusterClaim::CheckMayFound() const {
  if (!IsBeingCalled()) return {};
  return Fail(ErrorCode::kUnavailable,
              "not creating a cluster, because a running cluster lists this node as a member; it "
              "readmits the node once a majority is up, or else `kvctl cluster add` on a member "
              "says why not. If that majority is lost, use `kvctl cluster recover`. To abandon "
              "that cluster, stop its nodes first");
}

Status ClusterClaim::CheckMayServe(const Member* member) const {
  const bool is_claimed = is_recorded_ || IsBeingCalled();
  if (!is_claimed || !IsInDoubt(member)) return {};
  return Fail(ErrorCode::kUnavailable, findings::ClaimedText(member->identity().cluster_id));
}

bool ClusterClaim::IsBeingCalled() const {
  return clock_.MonotonicNanos() < calls_end_at_ns_;
}

// The map also lists removed nodes, so a cluster that has shrunk is not in doubt.
bool ClusterClaim::IsInDoubt(const Member* member) const {
  return member != nullptr && config_.cluster_id.empty() &&
         member->map().Get()->map().nodes.size() == 1;
}

}  // namespace metaring::server
