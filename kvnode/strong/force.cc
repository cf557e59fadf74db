// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/force.h"

#include <fmt/format.h>

#include <memory>
#include <utility>

#include "kvnode/strong/group/record_codec.h"
#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

Status Force(Shared& shared, Group& group, const ForceOrder& order) {
  const raft::LogView& log = group.core.log();
  if (log.last_index() != order.last_index || log.last_term() != order.last_term) {
    return Fail(ErrorCode::kStale, "the log has changed since the recovery was planned");
  }
  if (group.erasing) return Fail(ErrorCode::kBusy, "this replica is installing a snapshot");
  if (group.incomplete) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("this replica has lost records; accept that first "
                            "with `kvctl cluster resolve --group {:#x} --keep {} --yes`",
                            group.id().value(), shared.host.self.value()));
  }
  std::vector<raft::Member> members{{.node = shared.host.self}};
  for (const NodeId node : order.learners) {
    members.push_back({.node = node, .role = raft::MemberRole::kLearner});
  }
  const raft::Configuration configuration(std::move(members));
  ASSIGN_OR_RETURN(const raft::Proposed forced,
                   group.core.ForceConfiguration(configuration, order.term));
  shared.AppendOwn(group, forced.index,
                   {EntryKind::kConfiguration,
                    std::make_shared<const Bytes>(EncodeConfiguration(configuration))});
  // No other voter is left to supply a damaged record, so applying must not wait for one.
  group.distrusted = group.stuck = false;
  shared.heartbeats_stale = true;
  return {};
}

Status ForceIfUnelectable(Shared& shared, Group& group, const std::vector<NodeId>& target) {
  const raft::LogView& log = group.core.log();
  const raft::Configuration& configuration = group.core.configuration();
  ForceOrder order{log.last_index(), log.last_term(), group.core.term(), target};
  std::erase(order.learners, shared.host.self);
  size_t votes = 1;
  for (const NodeId node : order.learners) votes += configuration.IsVoter(node) ? 1 : 0;
  if (configuration.IsVoter(shared.host.self) && votes >= configuration.majority()) return {};
  return Force(shared, group, order);
}

}  // namespace metaring::strong
