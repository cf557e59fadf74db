// SPDX-License-Identifier: Apache-2.0
//
// Unsafe recovery: a configuration change without a majority. Raft's guarantees hold afterwards
// only if the caller forces one replica per group and the lost voters never return.
#include <algorithm>

#include "kvnode/raft/core.h"

namespace metaring::raft {

Result<Proposed> Core::ForceConfiguration(const Configuration& configuration, Term above) {
  RETURN_IF_ERROR(configuration.Check());
  if (configuration.voters() != 1 || !configuration.IsVoter(host_->self)) {
    return Fail(ErrorCode::kInvalidArgument, "configuration: this replica must be the only voter");
  }
  if (above.value() > term().value() + kTermLeapMax / 2) {
    return Fail(ErrorCode::kInvalidArgument, "term: too far ahead of this replica's term");
  }
  if (stopped_) return Fail(ErrorCode::kUnavailable, "this replica is stopped");
  if (leading_) return Fail(ErrorCode::kBusy, "this replica still leads the group");
  if (following_ && following_->installs()) {
    return Fail(ErrorCode::kBusy, "this replica is installing a snapshot");
  }
  // No survivor has an entry of this term, so the new entry matches nothing in their logs.
  const Term forced = TermAfter(std::max(above, term()));
  if (!log_.HasRoomFor(forced)) return Fail(ErrorCode::kBusy, "the log holds too many terms");

  BecomeFollower(forced, NodeId());
  if (damaged_) Pending().repaired = true;
  damaged_ = forgot_ = outside_ = false;
  const LogIndex index = Next(log_.last_index());
  AppendEntries(index, forced);
  configurations_.Append({index, configuration});
  Campaign(false, false);
  return Proposed{index, forced};
}

}  // namespace metaring::raft
