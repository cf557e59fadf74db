// SPDX-License-Identifier: Apache-2.0
//
// GroupReads: reads of replicated slots on a node's threads: when they may be tried, and whether
// what they brought may be answered (strong/read_table.h has the rule, and decides).
//
// A read by lease, of a group that this node leads alone, or of whatever is here (kStale) needs no
// word with the engine and never waits. Any other waits until the engine says that it may be tried.
#ifndef METARING_KVNODE_SERVER_REPLICATED_GROUP_READS_H_
#define METARING_KVNODE_SERVER_REPLICATED_GROUP_READS_H_

#include <atomic>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/server/replicated/batch_view.h"
#include "kvnode/server/replicated/engine_queue.h"
#include "kvnode/state/layout.h"
#include "kvnode/store/store.h"

namespace metaring::server {

using strong::ReadMode;

// Thread-safe. The loop runs as long as this is used; all outlive it.
class GroupReads {
 public:
  struct Parts {
    NodeId self;
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
  };
  explicit GroupReads(const Parts& parts) : parts_(parts) {}

  // `body(const store::View&) -> Result<T>`, on the state of the group. Nothing: it would have to
  // wait, so Read is to be asked. kUnavailable as Elsewhere says.
  template <typename T, typename Body>
  std::optional<Result<T>> Try(GroupId group, ReadMode mode, const Body& body) const {
    return Try<T>(group, mode, std::nullopt, StandingOf(group), body);
  }
  // `ticket`: of AwaitTicket, if it was asked. `standing`: what StandingOf said since. What is
  // answered is judged by that, and not older.
  template <typename T, typename Body>
  std::optional<Result<T>> Try(GroupId group, ReadMode mode,
                               std::optional<strong::ReadTicket> ticket,
                               const strong::Standing& standing, const Body& body) const;
  // Waits until the engine says that a read may be tried.
  Result<strong::ReadTicket> AwaitTicket(GroupId group, ReadMode mode) const;
  // As Try for groups, which may be several, whose states are all in one View; waits as a fiber
  // or a thread does. `body` may run more than once.
  template <typename T, typename Body>
  Result<T> Read(std::span<const GroupId> groups, ReadMode mode, const Body& body) const;

  // The group that serves the keyspace in the slot of `group`, which differs after a split.
  GroupId Owner(GroupId group, KeyspaceId keyspace) const {
    return parts_.loop.reads().splits().Owner(group, keyspace);
  }
  // Call it after a read. Fails as Elsewhere if the keyspace has been split off one of the groups:
  // what was read may be out of date then. kNotFound if it was dropped, and may be partly erased.
  Status CheckOwners(std::span<const GroupId> groups, KeyspaceId keyspace) const;

  // This node leads it, as far as it knows.
  bool Leads(GroupId group) const { return parts_.loop.reads().Leader(group) == parts_.self; }
  strong::Standing StandingOf(GroupId group) const { return parts_.loop.reads().Of(group); }
  // Good: this node leads it. Else Elsewhere's error, for which a fiber waits, while others are
  // elected, until it says who has won; well within its task's deadline, so that the answer, that
  // nothing was begun, is there in time.
  Status AwaitLeads(GroupId group) const;
  // Why this node cannot answer for the group, and who can, as far as it knows.
  Error Elsewhere(GroupId group) const;

 private:
  // The address of a node that may have the group, or "".
  std::string GuessHolder(const cluster::MapView& view, GroupId group) const;
  static constexpr int kAttemptsMax = 4;

  // Asks the engine for all that have none.
  Status Ask(std::span<const GroupId> groups, ReadMode mode,
             std::span<std::optional<strong::ReadTicket>> tickets) const;
  // Takes away those tickets that did not do. True: all did.
  Result<bool> Judge(std::span<const GroupId> groups,
                     std::vector<std::optional<strong::ReadTicket>>& tickets,
                     std::span<const strong::Standing> before, ReadMode& mode) const;
  // As ReadTable::Judge. A read that overlaps the installation of a snapshot is behind.
  raft::ReadVerdict Judge(const strong::ReadTicket& ticket, const strong::Standing& before) const;
  Status CheckLeads(GroupId group, ReadMode mode, const strong::Standing& standing) const;
  // What to say of a read that failed. A damaged record that other replicas have whole is no
  // answer: it is seen to, and the client tries again.
  Error Seen(std::span<const GroupId> groups, Error error) const;

  const Parts parts_;
  mutable std::atomic<uint64_t> guesses_{0};
};

// --- templates -----------------------------------------------------------------------------------

template <typename T, typename Body>
std::optional<Result<T>> GroupReads::Try(GroupId group, ReadMode mode,
                                         std::optional<strong::ReadTicket> ticket,
                                         const strong::Standing& standing, const Body& body) const {
  if (const Status leads = CheckLeads(group, mode, standing); !leads) return Fail(leads.error());
  if (!ticket) ticket = strong::ReadTable::TicketAtOnce(group, mode, standing);
  if (!ticket) return std::nullopt;
  const Result<BatchView> view = BatchView::Take(parts_.store);
  if (!view) return Fail(view.error());
  std::optional<Result<T>> result(std::in_place, body(**view));
  switch (Judge(*ticket, standing)) {
    case raft::ReadVerdict::kServe:
      if (!*result) result->error() = Seen(std::span(&group, 1), std::move(*result).error());
      return result;
    case raft::ReadVerdict::kNotLeader:
      return Fail(Elsewhere(group));
    case raft::ReadVerdict::kBehind:
    case raft::ReadVerdict::kNoLease:
      break;
  }
  return std::nullopt;
}

template <typename T, typename Body>
Result<T> GroupReads::Read(std::span<const GroupId> groups, ReadMode mode, const Body& body) const {
  std::vector<std::optional<strong::ReadTicket>> tickets(groups.size());
  std::vector<strong::Standing> before(groups.size());
  const strong::ReadTable& table = parts_.loop.reads();
  for (size_t i = 0; i < groups.size(); ++i) {
    const strong::Standing standing = table.Of(groups[i]);
    RETURN_IF_ERROR(CheckLeads(groups[i], mode, standing));
    tickets[i] = table.TicketAtOnce(groups[i], mode, standing);
  }
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    RETURN_IF_ERROR(Ask(groups, mode, tickets));
    for (size_t i = 0; i < groups.size(); ++i) before[i] = table.Of(groups[i]);
    ASSIGN_OR_RETURN(const auto view, parts_.store.NewView());
    Result<T> result = body(*view);
    ASSIGN_OR_RETURN(const bool serves, Judge(groups, tickets, before, mode));
    if (serves && !result) return Fail(Seen(groups, std::move(result).error()));
    if (serves) return result;
  }
  return Fail(ErrorCode::kUnavailable, "the leader changed repeatedly during the read; try again");
}

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_GROUP_READS_H_
