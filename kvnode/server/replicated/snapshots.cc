// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/snapshots.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/cluster/groups.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

using state::CheckpointId;
using state::ListedSnapshot;
using state::SnapshotList;

Result<ByteView> ValueOfAnswer(const Result<state::Applied>& answer) {
  if (!answer) return Fail(answer.error());
  if (answer->reads.size() == 1 && answer->reads.front())
    return ByteView(answer->reads.front()->value);
  return Fail(ErrorCode::kIo, "a peer's reply about snapshots is empty");
}

SlotId HomeSlotOf(placement::KeyspaceInfo keyspace, uint32_t ring_size) {
  keyspace.options.placement = placement::Placement::kWhole;
  return placement::SlotOf(keyspace, ByteView(), ring_size);
}

// The snapshot that another attempt of the same request has listed.
const ListedSnapshot* FindRepeated(const SnapshotList& list, const ListedSnapshot& wanted) {
  const ListedSnapshot* const found = list.Find(wanted.name);
  return found != nullptr && wanted.token != 0 && found->token == wanted.token ? found : nullptr;
}

}  // namespace

Result<Snapshots> Snapshots::Of(const Parts& parts, const cluster::MapView& map,
                                const placement::KeyspaceInfo& keyspace) {
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(map.map(), placement::kClusterVersion3, "a snapshot"));
  return Snapshots(parts, map, keyspace);
}

Snapshots::Snapshots(const Parts& parts, const cluster::MapView& map,
                     const placement::KeyspaceInfo& keyspace)
    : parts_(parts),
      options_(keyspace.options),
      ground_{cluster::ClassIdOf(map.map(), keyspace), keyspace.id},
      ring_size_(map.ring().ring_size()),
      home_(HomeSlotOf(keyspace, ring_size_)) {}

std::vector<SlotId> Snapshots::AllSlots() const {
  if (options_.placement == placement::Placement::kWhole) return {home_};
  std::vector<SlotId> slots;
  slots.reserve(ring_size_);
  for (uint32_t slot = 0; slot < ring_size_; ++slot)
    slots.emplace_back(static_cast<uint16_t>(slot));
  return slots;
}

GroupId Snapshots::HomeGroup() const {
  return parts_.reads.Owner(ground_.GroupOf(home_), ground_.keyspace);
}

bool Snapshots::LeadsHome() const {
  return parts_.reads.Leads(HomeGroup());
}

// --- the list ------------------------------------------------------------------------------------

Result<SnapshotList> Snapshots::List(ReadMode mode) const {
  if (mode == ReadMode::kStale) {
    const GroupId group = HomeGroup();
    return parts_.reads.Read<SnapshotList>(
        std::span(&group, 1), mode,
        [&](const store::View& view) { return ReadSnapshotList(view, home()); });
  }
  const auto answer =
      parts_.steps.DoOne(QuestionOf(ground_, home_, cluster::CheckpointStep::Ask::kList));
  ASSIGN_OR_RETURN(const ByteView raw, ValueOfAnswer(answer));
  return state::DecodeSnapshotList(raw);
}

Result<SnapshotList> Snapshots::Edit(const Change& change, Action action) const {
  constexpr int kAttemptsMax = 32;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    ASSIGN_OR_RETURN(const SnapshotList before, List());
    SnapshotList list = before;
    RETURN_IF_ERROR(change(list));
    if (list == before) return list;
    ++list.revision;
    cluster::SlotStep step =
        CommandOf(ground_, home_, 0, state::EditSnapshots{action, {}, 0, EncodeSnapshotList(list)});
    step.uses_reserve = action != Action::kGrowList;
    ASSIGN_OR_RETURN(const state::Applied put, parts_.steps.DoOne(std::move(step)));
    if (put.succeeded) return list;
  }
  return Fail(ErrorCode::kBusy, "other clients keep changing the list of snapshots; try again");
}

Status Snapshots::SetSchedule(int64_t every_ms, int64_t keep) const {
  RETURN_IF_ERROR(
      Edit([&](SnapshotList& list) { return list.SetSchedule(every_ms, keep, NowMs()); }));
  return {};
}

Status Snapshots::Close(int64_t epoch) const {
  ASSIGN_OR_RETURN(const SnapshotList before, List());
  // A forced recovery can lose the list and keep snapshots in the other slots.
  if (before.revision == 0 && IsAnyHeld()) return Fail(ErrorCode::kConflict, "there are snapshots");
  RETURN_IF_ERROR(Edit([&](SnapshotList& list) { return list.Close(epoch); }));
  return {};
}

Status Snapshots::NoteFailure(const std::string& failure) const {
  RETURN_IF_ERROR(Edit([&](SnapshotList& list) -> Status {
    if (list.schedule.IsDue(NowMs())) list.schedule.failure = failure;
    return {};
  }));
  return {};
}

Result<std::map<CheckpointId, SnapshotSurvey::Usage>> Snapshots::AskSlots() const {
  const std::vector<SlotId> slots = AllSlots();
  std::map<CheckpointId, SnapshotSurvey::Usage> found;
  for (const auto& answer : parts_.checkpoints.InAll(slots, [&](SlotId slot) {
         return QuestionOf(ground_, slot, cluster::CheckpointStep::Ask::kHeld);
       })) {
    ASSIGN_OR_RETURN(const ByteView raw, ValueOfAnswer(answer));
    size_t older = 0;
    for (Reader reader(raw); !reader.Done();) {
      const CheckpointId id(reader.LittleU64());
      auto& usage = found.try_emplace(id, SnapshotSurvey::Usage{0, slots.size()}).first->second;
      usage.bytes_held += reader.Varint();
      --usage.slots_lost;
      usage.older = std::max(usage.older, older++);
      if (!reader.ok()) return Fail(ErrorCode::kIo, "a peer's reply about snapshots is invalid");
    }
  }
  return found;
}

bool Snapshots::IsAnyHeld() const {
  const auto answers = parts_.checkpoints.InAll(AllSlots(), [&](SlotId slot) {
    return QuestionOf(ground_, slot, cluster::CheckpointStep::Ask::kHeld);
  });
  return std::ranges::any_of(answers, [](const auto& answer) {
    return !ValueOfAnswer(answer).value_or(ByteView()).empty();
  });
}

Result<SnapshotSurvey> Snapshots::Survey() const {
  using enum ListedSnapshot::Phase;
  ASSIGN_OR_RETURN(const SnapshotList before, List());
  ASSIGN_OR_RETURN(const auto found, AskSlots());
  // Only a list that has not changed meanwhile must have all that the slots have named.
  const Change add_unlisted = [&](SnapshotList& list) -> Status {
    if (list.revision != before.revision) return {};
    for (const auto& [id, usage] : found) {
      (void)list.Add(
          {.id = id, .name = fmt::format("recovered-{:016x}", id.value()), .phase = kReady});
    }
    if (list == before) return {};
    std::ranges::stable_sort(list.snapshots, {}, [&](const ListedSnapshot& each) {
      return found.contains(each.id) ? found.at(each.id).older : 0;
    });
    return {};
  };
  SnapshotSurvey survey;
  ASSIGN_OR_RETURN(survey.list, Edit(add_unlisted));
  for (const ListedSnapshot& each : survey.list.snapshots) {
    if (each.phase != kReady) continue;
    const auto seen = found.find(each.id);
    SnapshotSurvey::Usage& usage = survey.usage[each.id];
    usage = seen == found.end() ? SnapshotSurvey::Usage{0, AllSlots().size()} : seen->second;
    const ListedSnapshot* const earlier = before.Find(each.id);
    const bool is_new = earlier == nullptr ? each.created_ms != 0 : earlier->phase != kReady;
    if (is_new) usage.slots_lost = 0;
  }
  return survey;
}

// --- creating ------------------------------------------------------------------------------------

Result<ListedSnapshot> Snapshots::Create(ListedSnapshot wanted, int64_t epoch,
                                         std::chrono::nanoseconds patience) const {
  RETURN_IF_ERROR(state::ValidateSnapshotName(wanted.name));
  // A restore writes records with old versions, which the snapshot would take for its own.
  if (options_.filled_from != 0) {
    return Fail(ErrorCode::kConflict,
                "the keyspace is incomplete: a restore or copy into it has not finished");
  }
  ASSIGN_OR_RETURN(ListedSnapshot listed, Begin(std::move(wanted), epoch, patience));
  if (listed.phase == ListedSnapshot::Phase::kPinning) RETURN_IF_ERROR(Pin(listed));
  listed.phase = ListedSnapshot::Phase::kReady;
  return listed;
}

Result<ListedSnapshot> Snapshots::Begin(ListedSnapshot wanted, int64_t epoch,
                                        std::chrono::nanoseconds patience) const {
  const int64_t until_ns = parts_.clock.MonotonicNanos() + patience.count();
  ASSIGN_OR_RETURN(const SnapshotList before, List());
  if (const ListedSnapshot* const repeated = FindRepeated(before, wanted)) return *repeated;
  RETURN_IF_ERROR(before.CheckCanAdd(wanted.name));
  ASSIGN_OR_RETURN(
      const Checkpoints::Cut cut,
      parts_.checkpoints.BeginSnapshot(ground_, AllSlots(), CanHaveLeases(options_), until_ns));
  wanted.id = cut.id;
  wanted.mark_sum = cut.mark_sum;
  wanted.created_ms = std::max<int64_t>(NowMs(), 1);
  const Change add = [&](SnapshotList& list) -> Status {
    if (FindRepeated(list, wanted) != nullptr) return {};
    if (wanted.scheduled && list.Find(wanted.id) == nullptr && !list.schedule.IsDue(NowMs())) {
      return Fail(ErrorCode::kCancelled, "the schedule has changed");
    }
    if (!list.IsOpenAt(epoch)) {
      return Fail(ErrorCode::kBusy,
                  "a drop of the keyspace has begun; repeat it, or set the schedule or create the "
                  "snapshot again");
    }
    return list.Add(wanted);
  };
  const Result<SnapshotList> after = Edit(add, Action::kGrowList);
  if (after && after->Find(wanted.id) != nullptr) return wanted;
  // If it was listed after all, some slot will refuse to pin it, or all have pinned it already.
  parts_.checkpoints.End(ground_, AllSlots(), wanted.id);
  if (!after) return Fail(after.error());
  return *FindRepeated(*after, wanted);
}

Result<bool> Snapshots::PinInSlots(const ListedSnapshot& snapshot) const {
  const std::vector<SlotId> slots = AllSlots();
  std::map<SlotId, uint64_t> marks;
  uint64_t mark_sum = 0;
  for (const auto& answer : parts_.checkpoints.InAll(slots, [&](SlotId slot) {
         return QuestionOf(ground_, slot, cluster::CheckpointStep::Ask::kMark, snapshot.id);
       })) {
    RETURN_IF_ERROR(answer);
    if (answer->version == 0) return false;
    marks.emplace(slots[marks.size()], answer->version);
    mark_sum += answer->version;
  }
  if (mark_sum != snapshot.mark_sum) return false;
  for (const auto& pinned : parts_.checkpoints.InAll(slots, [&](SlotId slot) {
         return CommandOf(ground_, slot, 0,
                          state::EditSnapshots{Action::kPin, snapshot.id, marks.at(slot)});
       })) {
    RETURN_IF_ERROR(pinned);
    if (!pinned->succeeded) return false;
  }
  return true;
}

Status Snapshots::Pin(const ListedSnapshot& snapshot) const {
  const CheckpointId id = snapshot.id;
  ASSIGN_OR_RETURN(const bool is_pinned, PinInSlots(snapshot));
  const Change end_pinning = [&](SnapshotList& list) -> Status {
    list.EndPinning(id, is_pinned);
    return {};
  };
  ASSIGN_OR_RETURN(const SnapshotList after, Edit(end_pinning));
  const ListedSnapshot* const listed = after.Find(id);
  if (listed != nullptr && listed->phase == ListedSnapshot::Phase::kReady) return {};
  return Fail(ErrorCode::kBusy, "the snapshot was dropped before it was complete; try again");
}

// --- deleting ------------------------------------------------------------------------------------

Status Snapshots::Delete(CheckpointId id) const {
  RETURN_IF_ERROR(Edit([&](SnapshotList& list) -> Status {
    list.Delete(id);
    return {};
  }));
  return {};
}

Status Snapshots::Erase(CheckpointId id) const {
  // Each command can move a MiB, and clients' writes wait behind them.
  constexpr size_t kSlotsAtATime = 8;
  Status outcome;
  std::vector<SlotId> left = AllSlots();
  while (!left.empty()) {
    if (parts_.steps.closed()) return Fail(ErrorCode::kCancelled, "the node is shutting down");
    const size_t count = std::min(left.size(), kSlotsAtATime);
    const std::vector<SlotId> slots(left.end() - static_cast<ptrdiff_t>(count), left.end());
    left.resize(left.size() - count);
    const auto erased = parts_.checkpoints.InAll(slots, [&](SlotId slot) {
      return CommandOf(ground_, slot, 0, state::EditSnapshots{Action::kErase, id});
    });
    for (size_t i = 0; i < count; ++i) {
      if (!erased[i]) outcome = Fail(erased[i].error());
      if (erased[i] && !erased[i]->succeeded) left.push_back(slots[i]);
    }
  }
  RETURN_IF_ERROR(outcome);
  RETURN_IF_ERROR(Edit([&](SnapshotList& list) -> Status {
    std::erase_if(list.snapshots, [&](const ListedSnapshot& each) { return each.id == id; });
    return {};
  }));
  return {};
}

}  // namespace metaring::server
