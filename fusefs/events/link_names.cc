// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/link_names.h"

#include <algorithm>
#include <deque>

#include "fusefs/events/derive_events.h"
#include "fusefs/ops/read_dir.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kLinkSearchPageEntries = 2000;
constexpr size_t kLinkSearchRoundsMax = 4;  // directories can move during each search

bool GivesName(const FileEvent& event) {
  return event.type == EventType::kCreate || event.type == EventType::kRename;
}

// Null if the event takes no name away.
const Place* LostName(const FileEvent& event) {
  if (event.type == EventType::kRemove) return &event.place;
  return event.type == EventType::kRename ? &event.old_place : nullptr;
}

}  // namespace

LinkNames::LinkNames(const PageSource& source, EventLocator& locator, const EventPage& page)
    : source_(source), locator_(locator), page_(page), read_to_(locator.page_ends()) {
  for (const FileEvent& event : page.events) {
    if (event.place.own()) wanted_.insert(event.ino);
  }
  for (size_t i = 0; i < page.events.size(); ++i) {
    const FileEvent& event = page.events[i];
    NoteLoss(event, i);
    if (GivesName(event) && wanted_.contains(event.ino)) {
      gained_.emplace(event.ino, Name{event.place, i});
    }
  }
}

bool LinkNames::WasGained(Ino file, const Place& place, size_t from, size_t to) const {
  const auto [begin, end] = gained_.equal_range(file);
  return std::any_of(begin, end, [&](const auto& gain) {
    return gain.second.index >= from && gain.second.index < to && gain.second.place == place;
  });
}

void LinkNames::NoteLoss(const FileEvent& event, size_t index) {
  const Place* const lost = LostName(event);
  if (lost != nullptr && wanted_.contains(event.ino)) {
    candidates_.emplace(event.ino, Name{*lost, index});
  }
}

Status LinkNames::NoteMove(Ino directory, Ino old_parent) {
  ASSIGN_OR_RETURN(const bool was_inside, locator_.MayBeInside(old_parent));
  if (was_inside) tops_.insert(directory);
  return {};
}

// The commit may be one part of a move: the header's, or the old entry's, which looks like a
// removal.
Status LinkNames::NoteCommit(const watch::Commit& commit) {
  for (const DirectoryMove& move : DeriveMoves({&commit, 1})) {
    RETURN_IF_ERROR(NoteMove(move.directory, move.from));
  }
  for (const FileEvent& event : DeriveEvents({&commit, 1})) {
    NoteLoss(event, SIZE_MAX);
    const Place* const lost = LostName(event);
    if (lost == nullptr || !S_ISDIR(event.file_type)) continue;
    RETURN_IF_ERROR(NoteMove(event.ino, lost->parent));
  }
  return {};
}

void LinkNames::NoteEntry(Ino file, const Place& place, bool is_inside) {
  if (!is_inside || WasGained(file, place, 0, SIZE_MAX)) {
    candidates_.emplace(file, Name{place});
    return;
  }
  wanted_.erase(file);
  inside_[file] = place;
  source_.hints.Keep(source_.cursor.keyspace.origin, file, place);
}

Status LinkNames::CheckHint(Ino file) {
  const std::optional<Place> hint = source_.hints.Find(source_.cursor.keyspace.origin, file);
  if (!hint) return {};
  ASSIGN_OR_RETURN(const auto entry, LoadEntry(source_.ctx, hint->parent, hint->name));
  if (!entry || entry->record.ino != file) return {};
  ASSIGN_OR_RETURN(const bool is_inside, locator_.StaysInside(hint->parent));
  if (is_inside) NoteEntry(file, *hint, true);
  return {};
}

Status LinkNames::SearchBelow(Ino top) {
  if (!searched_.insert(top).second) return {};
  std::deque<ReadDirRequest> listings = {{top, 0, kLinkSearchPageEntries}};
  for (; !wanted_.empty() && !listings.empty(); listings.pop_front()) {
    if (++listings_ > kLinkSearchListingsMax || entries_ >= kLinkSearchEntriesMax) {
      is_cut_short_ = true;
      break;
    }
    const Ino directory = listings.front().directory;
    const Result<ReadDirReply> page = ReadDir(source_.ctx, listings.front(), DamagedEntry::kList);
    if (!page && page.error().code != ErrorCode::kNotFound) return Fail(page.error());
    if (!page || page->entries.empty()) continue;
    entries_ += page->entries.size();
    if (!page->end) {
      listings.push_back({directory, page->entries.back().cookie, kLinkSearchPageEntries});
    }
    for (const DirectoryEntry& entry : page->entries) {
      if (entry.type == 0) is_cut_short_ = true;  // a damaged entry may be the name
      if (S_ISDIR(entry.type)) listings.push_back({entry.ino, 0, kLinkSearchPageEntries});
      if (!wanted_.contains(entry.ino)) continue;
      NoteEntry(entry.ino, {directory, entry.name}, top == source_.cursor.root);
    }
  }
  return {};
}

// Reads up to the present, and so sees the removal of every entry that a search has missed.
Status LinkNames::ReadAhead() {
  ASSIGN_OR_RETURN(const std::vector<uint64_t> ends, source_.ReadEnds());
  for (size_t slot = 0; slot < ends.size(); ++slot) {
    commits_ += ends[slot] - std::min(ends[slot], read_to_[slot]);
  }
  if (commits_ > kLinkSearchCommitsMax) is_cut_short_ = true;
  for (size_t slot = 0; slot < ends.size() && !is_cut_short_; ++slot) {
    watch::Progress at{SlotId(static_cast<uint16_t>(slot)), read_to_[slot], false};
    while (!at.at_end && at.position < ends[slot]) {
      ASSIGN_OR_RETURN(const watch::Batch batch,
                       source_.watcher.ReadSlot(at.slot, at.position, FileFilter()));
      for (const watch::Commit& commit : batch.commits) RETURN_IF_ERROR(NoteCommit(commit));
      at = batch.progress.front();
    }
    read_to_[slot] = at.position;
  }
  return {};
}

Status LinkNames::Search() {
  for (const Ino file : std::set(wanted_)) RETURN_IF_ERROR(CheckHint(file));
  RETURN_IF_ERROR(SearchBelow(source_.cursor.root));
  if (wanted_.empty()) return {};
  const Departures& departures = source_.cursor.departures;
  tops_ = departures.fenced;
  tops_.insert(departures.waiting.begin(), departures.waiting.end());
  for (const auto& [transaction, move] : page_.moves) {
    RETURN_IF_ERROR(NoteMove(move.directory, move.from));
  }
  for (size_t round = 0; round < kLinkSearchRoundsMax && !is_cut_short_; ++round) {
    for (const Ino top : tops_) RETURN_IF_ERROR(SearchBelow(top));
    RETURN_IF_ERROR(ReadAhead());
    if (std::ranges::includes(searched_, tops_)) return {};
  }
  is_cut_short_ = true;
  return {};
}

Result<std::optional<Place>> LinkNames::NameAt(size_t index, const MergedCommits& transaction) {
  const Ino file = page_.events[index].ino;
  if (const auto found = inside_.find(file); found != inside_.end()) return found->second;
  // A transaction's changes are listed after its removals, but may have preceded them.
  const auto next = std::ranges::upper_bound(page_.ends, index);
  const size_t first = next == page_.ends.begin() ? 0 : *(next - 1);
  std::vector<Place> names;
  for (auto [each, end] = gained_.equal_range(file); each != end; ++each) {
    const Name& name = each->second;
    if (name.index >= first && name.index < index) names.push_back(name.place);
  }
  for (auto [each, end] = candidates_.equal_range(file); each != end; ++each) {
    const Name& name = each->second;
    if (name.index >= first && !WasGained(file, name.place, index, name.index)) {
      names.push_back(name.place);
    }
  }
  for (const Place& name : names) {
    ASSIGN_OR_RETURN(const bool is_inside, locator_.MayBeInside(name.parent, &transaction));
    if (is_inside) return name;
  }
  if (is_cut_short_ || transaction.is_split || source_.cursor.root == kRootIno) return Place{};
  return std::nullopt;
}

}  // namespace metaring::fusefs
