// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/change_lists.h"

#include <algorithm>

#include "kvnode/base/random.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

using ListAction = state::EditChangeList::Action;

constexpr int kEditRoundsMax = 1000;

}  // namespace

Status ChangeLists::Listen() {
  if (listens_) return {};
  fiber::Baton ended;
  const bool posted = parts_.loop.Post([&](strong::Engine& engine) {
    engine.OnChangeListGrown([keyspaces = watched_](state::Scope scope, uint64_t last) {
      keyspaces->NoteGrown(scope, last);
    });
    ended.Post();
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  listens_ = true;
  return {};
}

bool ChangeLists::UsesHashes() const {
  const auto view = parts_.map.Get();
  return view != nullptr && view->map().version >= placement::kClusterVersion3;
}

bool ChangeLists::IsUpToDate(const state::ChangeList& list) const {
  return list.bytes_max == parts_.limits.bytes_max && (list.hash || !UsesHashes());
}

state::EditChangeList ChangeLists::StartCommand(uint64_t bytes_max) const {
  state::EditChangeList start{ListAction::kStart, bytes_max};
  if (UsesHashes())
    start.seed = static_cast<state::ChainHash>(Random(parts_.seed + ++seeds_).Next());
  return start;
}

void ChangeLists::Start(KeyspaceId keyspace, const std::vector<GroupId>& groups) const {
  if (groups.empty()) return;
  fiber::Baton ended;
  size_t left = groups.size();
  const auto done = [&](const Result<state::Applied>&) {
    if (--left == 0) ended.Post();
  };
  const bool posted = parts_.loop.Post([&](strong::Engine& engine) {
    for (const GroupId group : groups) {
      const state::EditChangeList start = StartCommand(parts_.limits.bytes_max);
      engine.Propose(group, state::EncodeCommand({strong::SlotOf(group), keyspace}, 0, start),
                     log::SpaceUse::kReserve, done);
    }
  });
  if (posted) ended.Wait();
}

std::optional<state::EditChangeList> ChangeLists::Judge(KeyspaceId keyspace,
                                                        const state::ChangeList& list, bool leads,
                                                        bool is_full, Seen& seen) const {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const int64_t age_ns = parts_.limits.age_ns;
  // Only the leader is polled.
  if (!leads) seen.since_ns = now_ns;
  if (now_ns - std::max(seen.since_ns, watched_->PolledAtNanos(keyspace)) >= age_ns) {
    return state::EditChangeList{ListAction::kStop, 0};
  }
  if (leads && !list.hash && UsesHashes()) return StartCommand(list.bytes_max);
  // Watchers that keep up have read what was there at the previous look.
  const uint64_t seen_before = std::exchange(seen.last, list.last);
  uint64_t through = is_full ? seen_before : 0;
  if (now_ns - seen.marked_at_ns >= age_ns) {
    through = std::max(through, std::exchange(seen.marked, list.last));
    seen.marked_at_ns = now_ns;
  }
  if (through <= list.dropped) return std::nullopt;
  return state::EditChangeList{ListAction::kTrim, through};
}

bool ChangeLists::StaysFull(int64_t now_ns) {
  if (!parts_.store.usage().Full()) {
    full_since_ns_.reset();
    return false;
  }
  if (!full_since_ns_) full_since_ns_ = now_ns;
  return now_ns - *full_since_ns_ >= parts_.limits.full_ns;
}

std::vector<cluster::SlotStep> ChangeLists::FindEdits() {
  std::vector<cluster::SlotStep> steps;
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().version < placement::kClusterVersion2) return steps;
  const std::vector<placement::KeyspaceInfo>& keyspaces = map->map().keyspaces;
  std::erase_if(seen_, [&](const auto& each) {
    return std::ranges::find(keyspaces, each.first.first, &placement::KeyspaceInfo::id) ==
           keyspaces.end();
  });
  const auto view = parts_.store.NewView();
  if (!view) return steps;
  const uint64_t ring_size = map->ring().ring_size();
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const bool is_full = StaysFull(now_ns);  // then it lets others lead
  for (uint64_t i = 0; i < std::min(keyspaces.size() * ring_size, kSlotsPerSweep); ++i, ++next_) {
    const placement::KeyspaceInfo& keyspace = keyspaces[next_ / ring_size % keyspaces.size()];
    if (keyspace.options.IsEventual()) continue;
    const state::Scope scope{SlotId(static_cast<uint16_t>(next_ % ring_size)), keyspace.id};
    const GroupId group = parts_.reads.Owner(
        strong::GroupOf(cluster::ClassIdOf(map->map(), keyspace), scope.slot), keyspace.id);
    const auto known = seen_.extract({keyspace.id, scope.slot});
    const bool leads = parts_.reads.Leads(group);
    if (!leads && !is_full) continue;
    const Result<state::ChangeList> list = state::ReadChangeList(**view, scope);
    if (!list || !list->IsOn()) continue;
    Seen& seen = seen_[{keyspace.id, scope.slot}];
    seen = known ? known.mapped() : Seen{now_ns, now_ns, list->last, 0};
    const auto edit = Judge(keyspace.id, *list, leads, is_full, seen);
    if (!edit) continue;
    cluster::SlotStep& step = steps.emplace_back();
    step.group = group;
    step.keyspace = keyspace.id;
    step.command = state::EncodeCommand(scope, 0, *edit);
  }
  return steps;
}

// A sleeping leader that was deposed would keep its watchers waiting until its next heartbeat.
void ChangeLists::CheckLeadershipIfWatched() const {
  constexpr int64_t kSleepLeasesMax = 2;
  const auto map = parts_.map.Get();
  if (map == nullptr || !cluster::LetsGroupsSleep(*map)) return;
  const int64_t lately_ns =
      parts_.clock.MonotonicNanos() - std::chrono::nanoseconds(4 * kWatchRecheck).count();
  const auto is_watched = [&](const placement::KeyspaceInfo& each) {
    return watched_->PolledAtNanos(each.id) > lately_ns;
  };
  if (std::ranges::none_of(map->map().keyspaces, is_watched)) return;
  parts_.loop.Post([](strong::Engine& engine) { engine.RenewFollowers(kSleepLeasesMax); });
}

void ChangeLists::Sweep() {
  CheckLeadershipIfWatched();
  if (editing_) return;
  watched_->ForgetBefore(parts_.clock.MonotonicNanos() - parts_.limits.age_ns);
  std::vector<cluster::SlotStep> found = FindEdits();
  if (found.empty()) return;
  editing_ = true;
  parts_.fibers.Spawn([this, steps = std::move(found)]() mutable {
    for (int round = 0; round < kEditRoundsMax && !steps.empty(); ++round) {
      const std::vector<Result<state::Applied>> answers = parts_.steps.DoAll(steps);
      std::vector<cluster::SlotStep> unfinished;
      for (size_t i = 0; i < steps.size(); ++i) {
        if (answers[i] && !answers[i]->succeeded) unfinished.push_back(std::move(steps[i]));
      }
      steps = std::move(unfinished);
    }
    editing_ = false;
  });
}

}  // namespace metaring::server
