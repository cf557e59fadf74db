// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/group_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "kvnode/base/random.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/server/replicated/dropped_keyspace.h"

namespace metaring::server {
namespace {

// A lease and the election behind it, and some more.
constexpr std::chrono::milliseconds kLeaderWaitMax{1'500};

}  // namespace

using raft::LogIndex;
using raft::ReadVerdict;
using strong::ReadTicket;

// While a group moves, the client's map or the ring itself may name only nodes that do not have it.
// Clients try few nodes beyond those, and do not fetch a newer map unless they are sent elsewhere.
std::string GroupReads::GuessHolder(const cluster::MapView& view, GroupId group) const {
  if (group == cluster::kMapGroup) return "";
  if (strong::SlotOf(group).value() >= view.ring().ring_size()) return "";  // a request named it
  Random random(guesses_++);
  std::vector<NodeId> nodes = cluster::TargetOf(view, group);
  if (std::ranges::count(nodes, parts_.self) > 0) {
    if (parts_.loop.reads().Applied(group) != LogIndex()) return "";
    nodes = cluster::OtherNodes(view, parts_.self);
    // A new class begins on its founders, and a cluster that has grown had it on its first nodes.
    const auto* const of_class = FindClassById(view.map(), strong::ClassOf(group).value());
    if (of_class != nullptr && nodes.size() > cluster::kAskAllMax && random.OneIn(2)) {
      std::erase_if(nodes,
                    [&](NodeId id) { return std::ranges::count(of_class->founders, id) == 0; });
    }
  }
  return nodes.empty() ? "" : view.Find(nodes[random.Below(nodes.size())])->address;
}

Error GroupReads::Elsewhere(GroupId group) const {
  const NodeId leader = parts_.loop.reads().Leader(group);
  const std::string slot = fmt::format("slot {}", strong::SlotOf(group).value());
  const auto view = parts_.map.Get();
  const placement::ClusterNode* const node =
      view == nullptr || leader == parts_.self ? nullptr : view->Find(leader);
  if (node == nullptr) {
    return {ErrorCode::kUnavailable, fmt::format("this node knows no leader of {} yet", slot),
            view == nullptr || leader == parts_.self ? "" : GuessHolder(*view, group)};
  }
  // The client may have come here because it cannot reach the leader.
  if (parts_.loop.reads().has_sleeping_leaders()) {
    parts_.loop.Post([leader](strong::Engine& engine) { engine.Doubt(leader); });
  }
  return {ErrorCode::kUnavailable,
          fmt::format("{} is led by {} ({})", slot, node->name, node->address), node->address};
}

Status GroupReads::CheckOwners(std::span<const GroupId> groups, KeyspaceId keyspace) const {
  for (const GroupId group : groups) {
    const GroupId owner = Owner(group, keyspace);
    if (owner != group) return Fail(Elsewhere(owner));
  }
  if (const auto map = parts_.map.Get(); map != nullptr && map->WasDropped(keyspace))
    return Fail(KeyspaceDropped());
  return {};
}

Status GroupReads::AwaitLeads(GroupId group) const {
  if (Leads(group)) return {};
  const fiber::Task* const task = fiber::CurrentTask();
  if (task == nullptr) return Fail(Elsewhere(group));
  const auto left = task->deadline() - std::chrono::steady_clock::now();
  const int64_t wait_ns = std::min<std::chrono::nanoseconds>(kLeaderWaitMax, left / 2).count();
  fiber::Baton ended;
  NodeId leader;
  const bool posted = parts_.loop.Post([&](strong::Engine& engine) {
    engine.AwaitLeader(group, wait_ns, [&](NodeId found) {
      leader = found;
      ended.Post();
    });
  });
  if (posted) ended.Wait();
  if (leader == parts_.self) return {};
  return Fail(Elsewhere(group));
}

Status GroupReads::CheckLeads(GroupId group, ReadMode mode,
                              const strong::Standing& standing) const {
  const bool serves =
      mode == ReadMode::kStale ? standing.applied != LogIndex() : standing.leader == parts_.self;
  if (serves) return {};
  return Fail(Elsewhere(group));
}

Status GroupReads::Ask(std::span<const GroupId> groups, ReadMode mode,
                       std::span<std::optional<ReadTicket>> tickets) const {
  std::vector<size_t> missing;
  for (size_t i = 0; i < groups.size(); ++i) {
    if (!tickets[i]) missing.push_back(i);
  }
  if (missing.empty()) return {};
  // All answers come on the loop; who waits goes on when the last one has.
  fiber::Baton ended;
  Status status;
  size_t left = missing.size();
  const bool posted = parts_.loop.Post([&](strong::Engine& engine) {
    for (const size_t i : missing) {
      engine.Read(groups[i], mode, [&, i](Result<ReadTicket> ticket) {
        if (ticket) {
          tickets[i] = *ticket;
        } else if (status) {
          status = ticket.error().code == ErrorCode::kUnavailable ? Fail(Elsewhere(groups[i]))
                                                                  : Fail(ticket.error());
        }
        if (--left == 0) ended.Post();
      });
    }
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  return status;
}

Result<ReadTicket> GroupReads::AwaitTicket(GroupId group, ReadMode mode) const {
  std::optional<ReadTicket> ticket;
  RETURN_IF_ERROR(Ask(std::span(&group, 1), mode, std::span(&ticket, 1)));
  return *ticket;
}

Error GroupReads::Seen(std::span<const GroupId> groups, Error error) const {
  const ByteView damaged = state::DamagedKey(error);
  if (damaged.empty()) return error;
  const uint16_t slot = Reader(damaged).BigU16();
  for (const GroupId group : groups) {
    if (strong::SlotOf(group).value() != slot) continue;
    parts_.loop.Post([group, error](strong::Engine& engine) { engine.Distrust(group, error); });
    if (parts_.loop.reads().LeadsAlone(group)) break;  // nobody else has it
    return {
        ErrorCode::kUnavailable,
        "the record is damaged on this node and is being restored from another replica; try again"};
  }
  return error;
}

ReadVerdict GroupReads::Judge(const ReadTicket& ticket, const strong::Standing& before) const {
  const ReadVerdict verdict = parts_.loop.reads().Judge(ticket, before.applied);
  // A leader installs no snapshot.
  if (verdict != ReadVerdict::kServe || ticket.mode != ReadMode::kStale) return verdict;
  return StandingOf(ticket.group).generation == before.generation ? verdict : ReadVerdict::kBehind;
}

Result<bool> GroupReads::Judge(std::span<const GroupId> groups,
                               std::vector<std::optional<ReadTicket>>& tickets,
                               std::span<const strong::Standing> before, ReadMode& mode) const {
  bool serves = true;
  for (size_t i = 0; i < groups.size(); ++i) {
    const ReadVerdict verdict = Judge(*tickets[i], before[i]);
    if (verdict == ReadVerdict::kServe) continue;
    if (verdict == ReadVerdict::kNotLeader) return Fail(Elsewhere(groups[i]));
    if (verdict == ReadVerdict::kNoLease) mode = ReadMode::kReadIndex;
    tickets[i].reset();
    serves = false;
  }
  return serves;
}

}  // namespace metaring::server
