// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/convergence_driver.h"

#include <algorithm>

#include "kvnode/base/logging.h"

namespace metaring::cluster {

void PerformConvergence(strong::Engine& engine, const MapView& view, const ConvergenceWork& work,
                        const std::function<void(GroupId)>& on_created) {
  constexpr char kLog[] = "cluster";
  engine.SetMoveRate(static_cast<uint64_t>(view.map().policy.move_bytes_per_second));
  for (const ConvergenceWork::NewReplica& each : work.create) {
    raft::Configuration configuration;
    if (!each.voters.empty()) configuration = raft::Configuration::OfVoters(each.voters);
    const auto create =
        each.returns ? &strong::Engine::RecreateGroup : &strong::Engine::CreateGroup;
    (engine.*create)(each.group, each.write_ack, configuration,
                     [on_created, group = each.group](const Status& created) {
                       if (created) on_created(group);
                     });
  }
  // A sleeping leader that was deposed must not go on reporting its groups as drained.
  if (std::ranges::count(view.map().nodes, placement::NodeState::kLeaving,
                         &placement::ClusterNode::state) > 0) {
    engine.RenewFollowers(kSleepLeasesWhileDraining);
  }
  for (const GroupId group : work.campaign) engine.Campaign(group);
  for (const ConvergenceWork::Voters& each : work.set_voters) {
    const Status begun = engine.SetVoters(each.group, each.voters);
    if (!begun) LogDebug(kLog, "cannot change voters now: {}", begun.error().message);
  }
  for (const GroupId group : work.destroy) {
    LogDebug(kLog, "erasing the replica of group {}, which has moved", group.value());
    engine.DestroyGroup(group, [](const Status&) {});
  }
  for (const ConvergenceWork::Voters& each : work.ask_if_left) {
    engine.AskIfLeft(each.group, each.voters);
  }
  for (const ConvergenceWork::Transfer& each : work.transfer) {
    const Status begun = engine.TransferLeadership(each.group, each.to);
    if (!begun) LogDebug(kLog, "cannot transfer leadership now: {}", begun.error().message);
  }
}

}  // namespace metaring::cluster
