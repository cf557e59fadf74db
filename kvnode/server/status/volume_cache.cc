// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/volume_cache.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/client/volume_key.h"
#include "kvnode/server/replicated/snapshots.h"

namespace metaring::server {
namespace {

class VolumeRefresh final : public Job {
 public:
  explicit VolumeRefresh(std::function<void()> body) : body_(std::move(body)) {}
  void Run() override { body_(); }

 private:
  const std::function<void()> body_;
};

// The slot of the volume record would not do, because it is the same for all volumes.
bool LeadsReportingSlot(Member& member, const placement::KeyspaceInfo& keyspace) {
  const auto kv = member.keyspaces().Find(keyspace.name, keyspace.id);
  if (!kv) return false;
  const uint32_t ring_size = member.map().Get()->ring().ring_size();
  const SlotId slot(static_cast<uint16_t>(keyspace.id.value() % ring_size));
  return member.replicated().reads.Leads((*kv)->GroupOf(slot));
}

// A linearizable read that recalls no lease.
Result<bool> ProbeVolumeRecord(Member& member, const ReplicatedKv& kv) {
  ASSIGN_OR_RETURN(const SlotId slot, kv.SlotOf(client::kVolumeRecordKey));
  cluster::SlotStep step;
  step.group = kv.GroupOf(slot);
  step.keyspace = kv.info().id;
  step.keys = {client::kVolumeRecordKey};
  ASSIGN_OR_RETURN(const state::Applied answer, member.steps().DoOne(std::move(step)));
  return answer.reads.size() == 1 && answer.reads.front().has_value();
}

// Without bytes_held.
std::optional<VolumeFigures::SnapshotTotals> ReadSnapshotTotals(const Snapshots& snapshots) {
  const Result<state::SnapshotList> list = snapshots.List();
  if (!list) return std::nullopt;
  VolumeFigures::SnapshotTotals totals;
  for (const state::ListedSnapshot& each : list->snapshots) {
    if (each.phase != state::ListedSnapshot::Phase::kReady) continue;
    ++totals.count;
    totals.newest_ms = std::max(totals.newest_ms, each.created_ms);
  }
  if (list->schedule.every_ms != 0) {
    totals.schedule_failure = list->schedule.ProblemAt(snapshots.NowMs());
  }
  return totals;
}

std::optional<uint64_t> SurveyBytesHeld(const Snapshots& snapshots) {
  const Result<SnapshotSurvey> survey = snapshots.Survey();
  if (!survey) return std::nullopt;
  uint64_t bytes = 0;
  for (const auto& [id, usage] : survey->usage) bytes += usage.bytes_held;
  return bytes;
}

}  // namespace

bool MayBeVolume(const placement::KeyspaceInfo& keyspace) {
  return keyspace.options.placement == placement::Placement::kParent &&
         !keyspace.options.IsEventual();
}

VolumeCache::VolumeCache(const Clock& clock, ReadUsage read_usage)
    : clock_(clock), read_usage_(std::move(read_usage)) {}

VolumeCache::Listing VolumeCache::Get(Member& member, Which which) {
  {
    const MutexLock lock(mutex_);
    std::erase_if(entries_, [oldest = Now() - kAgeMax](const auto& each) {
      return !each.second.refreshing && each.second.read_at < oldest;
    });
  }
  Listing listing;
  for (const placement::KeyspaceInfo& keyspace : member.keyspaces().List()) {
    if (!MayBeVolume(keyspace)) continue;
    if (which == Which::kLedHere && !LeadsReportingSlot(member, keyspace)) continue;
    if (listing.candidates.size() == kListedMax) {
      ++listing.omitted;
    } else {
      listing.candidates.push_back(GetOne(member, keyspace));
    }
  }
  return listing;
}

VolumeFigures VolumeCache::GetOne(Member& member, const placement::KeyspaceInfo& keyspace) {
  const Time now = Now();
  Entry entry;
  bool is_due = false;
  {
    const MutexLock lock(mutex_);
    entry = entries_[keyspace.id];
    is_due = !entry.refreshing && entry.read_at <= now - kRefreshEvery;
    if (is_due) entries_[keyspace.id].refreshing = true;
  }
  if (is_due) {
    std::unique_ptr<Job> job = std::make_unique<VolumeRefresh>(
        [this, &member, keyspace, entry] { Put(keyspace.id, Refreshed(member, keyspace, entry)); });
    if (!threads_.Push(job)) Put(keyspace.id, entry);
  }
  if (entry.read_at < now - kAgeMax) return {keyspace.name, entry.figures.is_volume, {}, {}};
  return entry.figures;
}

void VolumeCache::Put(KeyspaceId id, Entry entry) {
  const MutexLock lock(mutex_);
  entries_[id] = std::move(entry);
}

VolumeCache::Entry VolumeCache::Refreshed(Member& member, const placement::KeyspaceInfo& keyspace,
                                          const Entry& old) const {
  Entry fresh{.figures = {keyspace.name, old.figures.is_volume, {}, {}}, .read_at = Now()};
  const auto kv = member.keyspaces().Find(keyspace.name, keyspace.id);
  if (!kv) return fresh;
  // Also for a known volume: `read_usage_` alone would succeed on a replica that is cut off.
  const Result<bool> is_volume = ProbeVolumeRecord(member, **kv);
  if (is_volume) fresh.figures.is_volume = *is_volume;
  if (!is_volume.value_or(false) || keyspace.options.filled_from != 0) return fresh;
  if (const auto usage = read_usage_(keyspace)) fresh.figures.usage = *usage;

  const Result<Snapshots> snapshots = (*kv)->snapshots();
  auto& totals = fresh.figures.snapshots;
  if (snapshots) totals = ReadSnapshotTotals(*snapshots);
  if (!totals) return fresh;
  if (totals->count == 0) {
    totals->bytes_held = 0;
  } else if (old.figures.snapshots && old.surveyed_at > fresh.read_at - kSurveyEvery) {
    totals->bytes_held = old.figures.snapshots->bytes_held;
    fresh.surveyed_at = old.surveyed_at;
  } else {
    totals->bytes_held = SurveyBytesHeld(*snapshots);
    fresh.surveyed_at = fresh.read_at;
  }
  return fresh;
}

}  // namespace metaring::server
