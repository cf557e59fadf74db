// SPDX-License-Identifier: Apache-2.0
//
// A lower history limit hides versions at once, and the slots delete them in the background. A
// slot knows only the newest limit, so raising it too early would bring those versions back.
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

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_HISTORY_SWEEP_H_
