// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/renewal.h"

#include <tuple>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/state/layout.h"

namespace metaring::strong {
namespace {

// Between two requests to the leader, which may be busy with other snapshots.
constexpr uint8_t kAskTicks = 10;

}  // namespace

// A node with a blocked disk comes last, because it would hand the leadership back.
void HandOver(const Shared& shared, Group& group) {
  const NodeId self = group.core.leader();
  const raft::Progress* heir = nullptr;
  for (const raft::Progress& member : group.core.progress()) {
    const bool able = member.reachable && member.counts() &&
                      group.core.configuration().IsVoter(member.node()) &&
                      member.state() == raft::ProgressState::kReplicate && !member.flows;
    if (!able) continue;
    const auto place = [&](NodeId node) {
      return std::tuple(shared.IsBlocked(node), node < self, node);
    };
    if (heir == nullptr || place(member.node()) < place(heir->node())) heir = &member;
  }
  // Refused while one is under way.
  if (heir != nullptr) (void)group.core.TransferLeadership(heir->node());
}

bool MeetsDamage(const Error& error, const raft::Configuration& members, NodeId self) {
  return !state::DamagedKey(error).empty() && members.voters() > 0 && !IsLastCopy(members, self);
}

void Distrust(Shared& shared, Group& group, const Error& error) {
  if (group.distrusted || error.code != ErrorCode::kCorrupt) return;
  if (!MeetsDamage(error, group.core.configuration(), shared.host.self)) {
    if (std::exchange(group.unreadable, true)) return;
    return LogError("strong", "group {:#x} is damaged, and no other replica can repair it: {}",
                    group.id().value(), error.message);
  }
  group.distrusted = true;
  group.renewal_ticks = 0;
  ++shared.counters.damages;
  LogError("strong", "group {:#x} is damaged, rebuilding it from another replica: {}",
           group.id().value(), error.message);
  shared.Tick(group);
  shared.Schedule();
}

void StepToRenewal(Shared& shared, Group& group) {
  if (!group.distrusted || group.erasing) return;
  if (group.Leads()) return HandOver(shared, group);
  const NodeId leader = group.core.leader();
  if (leader == NodeId()) return;
  if (group.renewal_ticks == 0) {
    shared.outbox.To(leader).snapshot_replies.push_back(
        {group.id(), {}, SnapshotAnswer::kWanted, 0});
    group.renewal_ticks = kAskTicks;
  }
  --group.renewal_ticks;
}

}  // namespace metaring::strong
