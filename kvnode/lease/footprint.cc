// SPDX-License-Identifier: Apache-2.0
#include "kvnode/lease/footprint.h"

#include <algorithm>
#include <iterator>

#include "kvnode/base/plant.h"

namespace metaring::lease {
namespace {

// A shorter prefix covers more, so cutting it is safe.
ByteView OwnMarkOf(ByteView prefix) {
  return prefix.substr(0, state::kLeaseMarkBytesMax);
}

// Never empty, because the empty mark stands for a session without marks.
ByteView DirectoryMarkOf(ByteView prefix) {
  const size_t slash = prefix.rfind('/');
  return OwnMarkOf(slash == ByteView::npos ? prefix : prefix.substr(0, slash + 1));
}

Mode ModeOfMark(const state::LeaseMark& mark) {
  return mark.is_write ? Mode::kWrite : Mode::kRead;
}

void MoveLastMarks(std::vector<state::LeaseMark>& from, size_t count_max,
                   std::vector<state::LeaseMark>& to) {
  const auto first = from.end() - static_cast<ptrdiff_t>(std::min(from.size(), count_max));
  to.assign(std::make_move_iterator(first), std::make_move_iterator(from.end()));
  from.erase(first, from.end());
  from.shrink_to_fit();
}

}  // namespace

Footprint::Marks::value_type& Footprint::MarkAt(Mode mode, ByteView prefix) {
  Side& side = SideOf(mode);
  const auto [at, is_new] = side.marks.try_emplace(Bytes(prefix));
  if (is_new) side.unheld.emplace(prefix);
  return *at;
}

void Footprint::Restore(const state::LeaseSession& logged) {
  for (const state::LeaseMark& mark : logged.marks) {
    MarkAt(ModeOfMark(mark), mark.prefix).second.stored = Stored::kYes;
  }
  if (logged.has_marks && !IsPlanted(Plant::kWholeSlotAwaited)) return;
  MarkAt(Mode::kRead, {}).second.stored = Stored::kYes;
  if (logged.may_write) MarkAt(Mode::kWrite, {}).second.stored = Stored::kYes;
}

bool Footprint::Overlaps(Mode mode, const Span& span) const {
  bool overlaps = false;
  ForEachOverlap(SideOf(mode).marks, span, [&](const auto& /*mark*/) { overlaps = true; });
  return overlaps;
}

void Footprint::Hold(Mode mode, ByteView prefix) {
  Side& side = SideOf(mode);
  const auto [at, is_new] = side.marks.try_emplace(Bytes(OwnMarkOf(prefix)));
  if (++at->second.leases == 1 && !is_new) side.unheld.erase(at->first);
}

void Footprint::Release(Mode mode, ByteView prefix) {
  Side& side = SideOf(mode);
  const auto at = side.marks.find(OwnMarkOf(prefix));
  if (--at->second.leases > 0) return;
  if (at->second.stored == Stored::kNo) {
    side.marks.erase(at);
  } else {
    side.unheld.insert(at->first);
  }
}

void Footprint::Add(Mode mode, Marks::value_type& mark) {
  if (mark.second.stored >= Stored::kSoon) return;
  mark.second.stored = Stored::kSoon;
  added_.push_back({mark.first, mode == Mode::kWrite});
}

void Footprint::Log(Mode mode, ByteView prefix, Reach reach, int64_t now_ns) {
  if (IsPlanted(Plant::kGrantNotLogged)) return;
  const bool widens = mode == Mode::kWrite && reach == Reach::kDirectory;
  Marks::value_type& mark = MarkAt(mode, widens ? DirectoryMarkOf(prefix) : OwnMarkOf(prefix));
  mark.second.used_ns = now_ns;
  Add(mode, mark);
}

LogState Footprint::StateOf(Mode mode, ByteView prefix) const {
  LogState best = IsPlanted(Plant::kGrantNotLogged) ? LogState::kLogged : LogState::kMissing;
  ForEachPrefixOf(SideOf(mode).marks, prefix, [&](const Marks::value_type& mark) {
    if (mark.second.stored == Stored::kYes) best = LogState::kLogged;
    if (mark.second.stored == Stored::kSoon) best = std::max(best, LogState::kPending);
  });
  return best;
}

bool Footprint::Narrow(Mode mode, ByteView prefix) {
  if (IsPlanted(Plant::kHeldMarkDropped)) return true;
  Marks& marks = SideOf(mode).marks;
  bool are_logged = true;
  for (auto at = marks.upper_bound(prefix); at != marks.end() && at->first.starts_with(prefix);
       ++at) {
    if (at->second.leases == 0 || at->second.stored == Stored::kYes) continue;
    Add(mode, *at);
    are_logged = false;
  }
  return are_logged;
}

void Footprint::Prune(int64_t used_before_ns) {
  for (const Mode mode : {Mode::kRead, Mode::kWrite}) {
    Side& side = SideOf(mode);
    for (auto prefix = side.unheld.begin(); prefix != side.unheld.end();) {
      const auto at = side.marks.find(*prefix);
      const Mark& mark = at->second;
      if (mark.stored == Stored::kSoon || mark.used_ns > used_before_ns || !Narrow(mode, *prefix)) {
        ++prefix;
        continue;
      }
      dropped_.push_back({*prefix, mode == Mode::kWrite});
      side.marks.erase(at);
      prefix = side.unheld.erase(prefix);
    }
  }
}

void Footprint::TakeChanges(state::LeaseSession& update) {
  MoveLastMarks(dropped_, kChangesPerUpdateMax, update.dropped);
  // A mark that is dropped and then needed again must end up stored.
  if (dropped_.empty()) MoveLastMarks(added_, kChangesPerUpdateMax, update.marks);
  update.has_marks = std::ranges::none_of(
      sides_, [](const Side& side) { return side.marks.contains(ByteView()); });
}

void Footprint::Logged(const state::LeaseSession& update, bool committed) {
  // Marks that are on their way are never pruned, so they all exist.
  for (const state::LeaseMark& added : update.marks) {
    MarkAt(ModeOfMark(added), added.prefix).second.stored =
        committed ? Stored::kYes : Stored::kMaybe;
  }
  if (committed) return;
  for (const state::LeaseMark& dropped : update.dropped) {
    Stored& stored = MarkAt(ModeOfMark(dropped), dropped.prefix).second.stored;
    stored = std::max(stored, Stored::kMaybe);
  }
}

}  // namespace metaring::lease
