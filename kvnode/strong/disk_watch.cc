// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/disk_watch.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::strong {
namespace {

// A voter that answers, but is being probed, repaired or sent a snapshot.
bool IsCatchingUp(const Shared& shared, const raft::Core& core, const raft::Progress& member) {
  const bool lags = member.state() != raft::ProgressState::kReplicate || !member.counts();
  return lags && member.reachable && member.silent_ticks < shared.host.options.election_ticks &&
         core.configuration().IsVoter(member.node());
}

}  // namespace

void DiskWatch::LookAtSpace() {
  const bool is_full = shared_.world.store.usage().Full() ||
                       !shared_.world.log.CheckSpace(kLogPayloadBytesMax, log::SpaceUse::kNormal);
  const DiskState by_pace = bad_looks_ >= kLooksToTell ? DiskState::kHangs : DiskState::kWell;
  shared_.disks[shared_.host.self] = is_full ? DiskState::kFull : by_pace;
}

bool DiskWatch::FindRoom(Group& group) {
  if (!std::exchange(space_is_known_, true)) LookAtSpace();
  if (shared_.DiskOf(shared_.host.self) == DiskState::kFull) return Yield(group);
  // Followers take what they are sent, and deletes need the reserves of a majority.
  const raft::Configuration& configuration = group.core.configuration();
  size_t roomy = configuration.voters();
  for (const raft::Member& member : configuration.members()) {
    const bool votes = member.role == raft::MemberRole::kVoter;
    if (votes && shared_.DiskOf(member.node) == DiskState::kFull) --roomy;
  }
  return roomy >= configuration.majority();
}

bool DiskWatch::StandsStill() {
  const World& world = shared_.world;
  const log::Lsn was_durable = std::exchange(durable_, world.log.durable());
  const uint64_t was_flushed = std::exchange(flushed_, world.store.flushed());
  return (durable_ == was_durable && shared_.stage.Awaited()) ||
         (flushed_ == was_flushed && world.store.BeginWaits());
}

void DiskWatch::Probe(int64_t now_ns, bool stands_still) {
  // A longer gap between two looks was a pause of the process.
  constexpr int64_t kGapNanosMax = 1'500'000'000;
  const int64_t gap_ns = std::min(now_ns - std::exchange(looked_at_ns_, now_ns), kGapNanosMax);
  const bool is_full = shared_.DiskOf(shared_.host.self) == DiskState::kFull;
  const bool awaited = shared_.stage.Awaited();
  Tally& stall = shared_.counters.disk_stall_millis;
  // A compaction holds up the store, but not the log.
  const bool excused = is_full || (!awaited && shared_.world.store.compaction().running);
  stall = stands_still && !excused ? stall + static_cast<uint64_t>(gap_ns / 1'000'000) : 0;
  const int64_t every_ns = shared_.options.integrity.disk_probe_ns;
  if (every_ns == 0 || is_full || (!awaited && now_ns < probe_at_ns_)) return;
  probe_at_ns_ = now_ns + every_ns;
  if (awaited) return;
  shared_.RestageNode();
  shared_.stage.Mark([] {});
}

void DiskWatch::Run() {
  space_is_known_ = false;
  const int64_t now_ns = shared_.Now();
  if (now_ns < look_at_ns_) {
    // All that a follower is sent until its leader knows must fit into the reserve.
    if (shared_.world.store.usage().Full()) shared_.disks[shared_.host.self] = DiskState::kFull;
    return;
  }
  look_at_ns_ = now_ns + shared_.options.lease.lease_ns / 4;
  const bool stands_still = StandsStill();
  if (stands_still) {
    ++bad_looks_;
  } else if (bad_looks_ > 0) {
    --bad_looks_;
  }
  LookAtSpace();
  Probe(now_ns, stands_still);
  full_looks_ = shared_.DiskOf(shared_.host.self) == DiskState::kFull ? full_looks_ + 1 : 0;
  const bool hangs = stands_still && bad_looks_ >= kLooksToYield;
  // A node that is shutting down can still win an election, but clients cannot reach it.
  if (!hangs && full_looks_ < kFullLooksToYield && !shared_.shuts_down) return;
  if (hangs && std::exchange(bad_looks_, kLooksToRecover) == kLooksToYield) {
    LogWarn("strong",
            "the disk is not completing writes; transferring leadership where a majority of "
            "replicas is healthy");
  }
  for (auto& [id, group] : shared_.groups) {
    if (group.Leads()) Yield(group);
  }
}

bool DiskWatch::Yield(Group& group) {
  raft::Core& core = group.core;
  if (core.HandsOver()) return true;
  // A disk that has hung is distrusted for a while after it has recovered. It still has free space,
  // so it is better than a full one: a full leader that stayed would refuse every write.
  const bool is_full = shared_.DiskOf(shared_.host.self) == DiskState::kFull;
  const auto rank = [&](const raft::Progress& member) {
    return std::tuple(core.Serves(member), !shared_.IsBlocked(member.node()), member.match());
  };
  const raft::Progress* heir = nullptr;  // the first of the best, which clients try next
  size_t better = 0;
  for (const raft::Progress& member : core.progress()) {
    const DiskState disk = shared_.DiskOf(member.node());
    const bool is_better = is_full ? disk != DiskState::kFull : disk == DiskState::kWell;
    // A full leader has trimmed its log and cannot spool a snapshot, so it cannot wait for a member
    // to catch up.
    const bool counts = core.Serves(member) || (is_full && IsCatchingUp(shared_, core, member));
    if (!counts || !is_better) continue;
    ++better;
    if (!member.counts() || member.state() == raft::ProgressState::kSnapshot) continue;
    if (heir == nullptr || rank(member) > rank(*heir)) heir = &member;
  }
  if (heir == nullptr || better < core.configuration().majority()) return false;
  if (!core.TransferLeadership(heir->node())) return false;
  shared_.Touch(group);
  return true;
}

}  // namespace metaring::strong
