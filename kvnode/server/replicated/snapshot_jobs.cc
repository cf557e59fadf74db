// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/snapshot_jobs.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <cstdlib>

#include "kvnode/base/logging.h"

namespace metaring::server {
namespace {

bool IsAbandoned(const state::ListedSnapshot& snapshot, int64_t now_ms) {
  constexpr int64_t kPinningMsMax = 5'000;
  return snapshot.phase == state::ListedSnapshot::Phase::kPinning &&
         std::abs(now_ms - snapshot.created_ms) > kPinningMsMax;
}

Status CreateDue(const Snapshots& snapshots, const cluster::MapView& map) {
  constexpr std::chrono::seconds kPatience{30};
  ASSIGN_OR_RETURN(state::SnapshotList list, snapshots.List());
  for (const state::ListedSnapshot& each : list.snapshots) {
    if (each.phase == state::ListedSnapshot::Phase::kPinning) (void)snapshots.Pin(each);
  }
  ASSIGN_OR_RETURN(list, snapshots.List());
  const int64_t now_ms = snapshots.NowMs();
  if (!list.schedule.IsDue(now_ms)) return {};
  // This node's map may be older than the schedule.
  if (!map.state().snapshot_keyspaces.contains(snapshots.home().keyspace)) return {};
  state::ListedSnapshot wanted;
  wanted.name = fmt::format("auto-{:%Y%m%d-%H%M%S}", fmt::gmtime(now_ms / 1000));
  wanted.scheduled = true;
  if (list.Find(wanted.name) != nullptr) return {};  // the next second has another name
  const auto created = snapshots.Create(wanted, map.epoch(), kPatience);
  if (created || created.error().code == ErrorCode::kCancelled) return {};
  (void)snapshots.NoteFailure(created.error().message);
  return Fail(created.error());
}

// The oldest goes first, so that no records are handed down to it.
Status EraseDeleted(const Snapshots& snapshots) {
  ASSIGN_OR_RETURN(const state::SnapshotList list, snapshots.List());
  Status outcome;
  for (const state::ListedSnapshot& each : list.snapshots) {
    if (each.phase != state::ListedSnapshot::Phase::kErasing || !snapshots.LeadsHome()) continue;
    if (Status erased = snapshots.Erase(each.id); !erased) outcome = std::move(erased);
  }
  return outcome;
}

}  // namespace

void SnapshotJobs::Tend() {
  constexpr size_t kKeyspacesAtATime = 256;
  const auto map = parts_.map.Get();
  if (map == nullptr || map->map().version < placement::kClusterVersion3) return;
  {
    const int64_t now_ns = parts_.snapshots.clock.MonotonicNanos();
    const MutexLock lock(mutex_);
    std::erase_if(blocked_until_ns_, [&](const auto& each) { return each.second <= now_ns; });
  }
  const std::vector<placement::KeyspaceInfo>& keyspaces = map->map().keyspaces;
  // Each round starts at another keyspace, so that none always finds the limit reached.
  const size_t first = next_;
  next_ += keyspaces.size() > kKeyspacesAtATime ? kKeyspacesAtATime - 1 : 1;
  for (size_t i = 0; i < std::min(keyspaces.size(), kKeyspacesAtATime); ++i) {
    const placement::KeyspaceInfo& keyspace = keyspaces[(first + i) % keyspaces.size()];
    if (keyspace.options.IsEventual()) continue;
    const Result<Snapshots> snapshots = Snapshots::Of(parts_.snapshots, *map, keyspace);
    if (!snapshots || !snapshots->LeadsHome()) continue;
    const auto view = parts_.store.NewView();
    if (!view) return;
    // A job reads the list again, and so has a damaged one repaired.
    const auto list = state::ReadSnapshotList(**view, snapshots->home());
    const int64_t now_ms = snapshots->NowMs();
    const auto is_abandoned = [&](const auto& each) { return IsAbandoned(each, now_ms); };
    if (!list || list->schedule.IsDue(now_ms) ||
        std::ranges::any_of(list->snapshots, is_abandoned)) {
      Start(Job::kCreate, *snapshots, keyspace.name);
    }
    if (list && list->Count(state::ListedSnapshot::Phase::kErasing) > 0) {
      Start(Job::kErase, *snapshots, keyspace.name);
    }
  }
}

void SnapshotJobs::Start(Job job, const Snapshots& snapshots, const std::string& keyspace) {
  constexpr int64_t kRetryNanos = 10'000'000'000;
  const std::pair key(snapshots.home().keyspace, job);
  {
    const MutexLock lock(mutex_);
    if (running_[job] == kRunningMax || !blocked_until_ns_.emplace(key, kWhileRunning).second)
      return;
    ++running_[job];
  }
  parts_.fibers.Spawn([this, job, key, snapshots, keyspace] {
    const Status done =
        job == Job::kCreate ? CreateDue(snapshots, *parts_.map.Get()) : EraseDeleted(snapshots);
    if (!done && !parts_.snapshots.steps.closed()) {
      LogWarn("snapshots", "cannot {} a snapshot of \"{}\"; will retry: {}",
              job == Job::kCreate ? "create" : "erase", keyspace, done.error().message);
    }
    const MutexLock lock(mutex_);
    --running_[job];
    blocked_until_ns_[key] = parts_.snapshots.clock.MonotonicNanos() + (done ? 0 : kRetryNanos);
  });
}

}  // namespace metaring::server
