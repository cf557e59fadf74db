// SPDX-License-Identifier: Apache-2.0
//
// A lower history limit hides versions at once, and the slots delete them in the background. A
// slot knows only the newest limit, so raising it too early would bring those versions back.
//
// A slot learns a limit from the cluster map of its leader. A leader that is cut off from the map
// would go on discarding versions that a higher limit keeps.
#ifndef METARING_KVNODE_SERVER_API_HISTORY_SWEEP_H_
#define METARING_KVNODE_SERVER_API_HISTORY_SWEEP_H_

#include <string>

#include "kvnode/placement/keyspace_history.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {

// If `change` raises a limit of a strong keyspace, this completes the deletions of earlier changes.
// kBusy if the deadline comes first; kUnavailable.
Status FinishSweepsBefore(const placement::HistoryChange& change, Member& member,
                          const std::string& name, MapKeeper::TimePoint deadline);

// Whether `change` lowers a limit or turns history off, and raises no limit.
bool OnlyLowersLimits(const placement::HistoryChange& change, Member& member,
                      const std::string& name);

// After a change of the history settings: unless every node has the map, this logs the settings in
// every slot of a strong keyspace. kUnknownOutcome if a slot cannot be reached, or if the
// keyspace is eventual.
Status ApplySettingsToSlots(Member& member, const std::string& name, MapKeeper::TimePoint deadline);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_HISTORY_SWEEP_H_
