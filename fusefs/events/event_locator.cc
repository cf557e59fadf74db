// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/event_locator.h"

#include <algorithm>
#include <deque>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kLinkSearchPageEntries = 2000;
constexpr size_t kDepthMax = 4096;  // ends a walk through headers that form a loop

}  // namespace

std::optional<Place> PlaceHints::Find(const watch::Origin& origin, Ino ino) const {
  const MutexLock lock(mutex_);
  const auto found = places_.find({origin.keyspace, ino});
  return found == places_.end() ? std::nullopt : std::optional(found->second);
}

void PlaceHints::Keep(const watch::Origin& origin, Ino ino, Place place) {
  const MutexLock lock(mutex_);
  if (places_.size() >= kHintsMax) places_.clear();
  places_[{origin.keyspace, ino}] = std::move(place);
}

std::optional<DirectoryHistory> PlaceHints::FindHistory(const watch::Origin& origin,
                                                        Ino directory) const {
  const MutexLock lock(mutex_);
  const auto found = histories_.find({origin.keyspace, directory});
  return found == histories_.end() ? std::nullopt : std::optional(found->second);
}

void PlaceHints::KeepHistory(const watch::Origin& origin, Ino directory,
                             const DirectoryHistory& history) {
  const MutexLock lock(mutex_);
  if (histories_.size() >= kHintsMax) histories_.clear();
  histories_.insert_or_assign({origin.keyspace, directory}, history);
}

EventLocator::EventLocator(const Context& ctx, watch::Watcher& watcher, PlaceHints& hints,
                           const FileCursor& cursor, std::span<const MergedCommits> page)
    : ctx_(ctx), watcher_(watcher), hints_(hints), cursor_(cursor), after_(cursor) {
  for (const MergedCommits& transaction : page) {
    transaction.Advance(after_);
    for (size_t i = 0; i < transaction.commits.size(); ++i) {
      uint64_t& version = versions_[transaction.commits[i].slot];
      if (!transaction.is_ahead[i]) version = std::max(version, transaction.commits[i].version);
    }
  }
}

// --- directories ---------------------------------------------------------------------------------

Result<DirectoryHistory*> EventLocator::LoadHistory(Ino directory,
                                                    const std::optional<client::Record>& header) {
  const SlotId slot = ctx_.kv.slots().Of(keys::Header(directory));
  if (slot.value() >= after_.keyspace.positions.size()) {
    return Fail(ErrorCode::kTrimmed, "the cursor belongs to another cluster; start a new watch");
  }
  const uint64_t position = (header ? after_ : cursor_).keyspace.positions[slot.value()];
  std::optional<DirectoryHistory> history = hints_.FindHistory(cursor_.keyspace.origin, directory);
  if (!history || history->version() != (header ? header->version : 0)) {
    const bool is_older_than_page = header && header->version <= versions_[slot];
    history.emplace(directory, slot, header, is_older_than_page ? position : UINT64_MAX);
  }
  RETURN_IF_ERROR(history->ReadBackTo(watcher_, position));
  return &histories_.insert_or_assign(directory, *std::move(history)).first->second;
}

Status EventLocator::LoadDirectory(Ino directory, const std::optional<client::Record>& header) {
  if (header && cursor_.root == kRootIno) {  // everything is inside, so only the path is needed
    const std::optional<Place> place = DirectoryHistory(directory, {}, header).place();
    if (place) places_[directory] = *place;
    return {};
  }
  ASSIGN_OR_RETURN(const DirectoryHistory* const history, LoadHistory(directory, header));
  const std::optional<Place> place = history->place();
  if (!place) return {};
  places_[directory] = *place;
  parents_[directory] = history->ParentAfter([&](uint64_t position) {
    return position <= after_.keyspace.positions[history->slot().value()] ||
           after_.ahead.contains({history->slot(), position});
  });
  return {};
}

Status EventLocator::LoadAncestors(std::set<Ino> directories) {
  for (std::set<Ino> seen = {kRootIno, Ino{}}; !directories.empty();) {
    std::vector<Ino> level;
    std::vector<Bytes> wanted;
    while (!directories.empty() && level.size() < state::kMultiGetKeysMax) {
      const Ino directory = directories.extract(directories.begin()).value();
      if (!seen.insert(directory).second) continue;
      if (const auto known = places_.find(directory); known != places_.end()) {
        directories.insert(known->second.parent);
      } else {
        level.push_back(directory);
        wanted.push_back(keys::Header(directory));
      }
    }
    if (level.empty()) break;
    ASSIGN_OR_RETURN(const auto records, ctx_.kv.MultiGet(wanted));
    for (size_t i = 0; i < level.size(); ++i) {
      RETURN_IF_ERROR(LoadDirectory(level[i], records[i]));
      const auto place = places_.find(level[i]);
      if (place != places_.end()) directories.insert({place->second.parent, ParentOf(level[i])});
    }
  }
  return {};
}

// By the order of delivery. Zero: it is not known.
Ino EventLocator::ParentOf(Ino directory) const {
  if (const auto moved = parents_.find(directory); moved != parents_.end()) return moved->second;
  const auto place = places_.find(directory);
  return place == places_.end() ? Ino{} : place->second.parent;
}

Result<std::optional<Ino>> EventLocator::ParentAt(Ino directory, int64_t time) {
  if (!histories_.contains(directory)) {
    ASSIGN_OR_RETURN(const auto header, ctx_.kv.Get(keys::Header(directory)));
    RETURN_IF_ERROR(LoadHistory(directory, header));
  }
  return histories_.at(directory).ParentAt(watcher_, time);
}

bool EventLocator::IsInside(Ino directory) const {
  if (cursor_.root == kRootIno) return true;
  for (size_t steps = places_.size() + parents_.size(); directory != cursor_.root; --steps) {
    if (steps == 0 || directory == kRootIno || directory == Ino{}) return false;
    directory = ParentOf(directory);
  }
  return true;
}

Result<bool> EventLocator::WasInside(Ino directory, int64_t time) {
  if (IsInside(directory)) return true;
  if (time == 0) return false;
  Ino above = ParentOf(directory);
  for (size_t steps = kDepthMax; above != cursor_.root; --steps) {
    if (steps == 0 || above == kRootIno || above == Ino{}) return false;
    ASSIGN_OR_RETURN(const std::optional<Ino> parent, ParentAt(above, time));
    if (!parent) return true;  // in doubt, an event from outside is better than a missing one
    above = *parent;
  }
  return true;
}

std::string EventLocator::PathOf(const Place& place) const {
  std::vector<std::string_view> names = {place.name};
  for (Ino directory = place.parent; directory != kRootIno;) {
    const auto above = places_.find(directory);
    if (above == places_.end() || names.size() > places_.size()) return {};
    names.push_back(above->second.name);
    directory = above->second.parent;
  }
  std::string path;
  for (; !names.empty(); names.pop_back()) path.append("/").append(names.back());
  return path;
}

// --- hard links ----------------------------------------------------------------------------------

Result<bool> EventLocator::CheckLinkHint(Ino file) {
  const std::optional<Place> hint = hints_.Find(cursor_.keyspace.origin, file);
  if (!hint) return false;
  ASSIGN_OR_RETURN(const auto entry, LoadEntry(ctx_, hint->parent, hint->name));
  if (!entry || entry->record.ino != file) return false;
  RETURN_IF_ERROR(LoadAncestors({hint->parent}));
  if (!IsInside(hint->parent)) return false;
  links_[file] = *hint;
  return true;
}

// False if the tree is too large to tell about all of them.
Result<bool> EventLocator::SearchLinks(std::set<Ino> files) {
  std::deque<ReadDirRequest> listings = {{cursor_.root, 0, kLinkSearchPageEntries}};
  size_t entries = 0;
  for (size_t done = 0; !files.empty() && !listings.empty(); ++done, listings.pop_front()) {
    if (done == kLinkSearchListingsMax || entries >= kLinkSearchEntriesMax) return false;
    const Ino directory = listings.front().directory;
    const Result<ReadDirReply> page = ReadDir(ctx_, listings.front());
    if (!page && page.error().code != ErrorCode::kNotFound) return Fail(page.error());
    if (!page || page->entries.empty()) continue;
    entries += page->entries.size();
    if (!page->end) {
      listings.push_back({directory, page->entries.back().cookie, kLinkSearchPageEntries});
    }
    for (const DirectoryEntry& entry : page->entries) {
      if (S_ISDIR(entry.type)) listings.push_back({entry.ino, 0, kLinkSearchPageEntries});
      if (files.erase(entry.ino) == 0) continue;
      links_[entry.ino] = {directory, entry.name};
      hints_.Keep(cursor_.keyspace.origin, entry.ino, links_[entry.ino]);
    }
  }
  return true;
}

// --- the page ------------------------------------------------------------------------------------

Result<bool> EventLocator::IsWatched(const FileEvent& event) {
  if (event.ino == cursor_.root) return true;
  ASSIGN_OR_RETURN(const bool is_inside, WasInside(event.place.parent, event.time));
  if (is_inside || event.type != EventType::kRename) return is_inside;
  return WasInside(event.old_place.parent, event.time);
}

// Goes backwards and undoes the page's moves, so that each event is judged by the tree of its time.
Result<std::vector<bool>> EventLocator::Select(std::span<FileEvent> events, bool found_all_links) {
  std::vector<bool> selected(events.size());
  for (size_t i = events.size(); i-- > 0;) {
    FileEvent& event = events[i];
    if (event.place.own()) {
      const auto link = links_.find(event.ino);
      if (link != links_.end()) event.place = link->second;
      selected[i] = link != links_.end() || !found_all_links;
      continue;
    }
    ASSIGN_OR_RETURN(const bool is_watched, IsWatched(event));
    selected[i] = is_watched;
    const Place& before = event.type == EventType::kRename ? event.old_place : event.place;
    if (S_ISDIR(event.file_type)) {
      parents_[event.ino] = before.parent;
    } else if (event.type != EventType::kCreate && IsInside(before.parent)) {
      links_[event.ino] = before;
    } else if (const auto link = links_.find(event.ino);
               link != links_.end() && link->second == event.place) {
      links_.erase(link);
    }
  }
  return selected;
}

Result<std::vector<bool>> EventLocator::Locate(std::span<FileEvent> events) {
  std::set<Ino> directories;
  std::set<Ino> linked_files;
  for (const FileEvent& event : events) {
    if (event.type == EventType::kRemove && S_ISDIR(event.file_type)) {
      places_[event.ino] = event.place;
    }
    if (event.place.own()) linked_files.insert(event.ino);
    directories.insert({event.place.parent, event.old_place.parent});
  }
  std::set<Ino> unnamed;
  for (const Ino file : linked_files) {
    ASSIGN_OR_RETURN(const bool is_known, CheckLinkHint(file));
    if (!is_known) unnamed.insert(file);
  }
  ASSIGN_OR_RETURN(const bool found_all_links, SearchLinks(std::move(unnamed)));
  for (const auto& [file, place] : links_) directories.insert(place.parent);
  RETURN_IF_ERROR(LoadAncestors(std::move(directories)));
  ASSIGN_OR_RETURN(std::vector<bool> selected, Select(events, found_all_links));
  for (const auto& [directory, history] : histories_) {
    hints_.KeepHistory(cursor_.keyspace.origin, directory, history);
  }
  for (size_t i = 0; i < events.size(); ++i) {
    if (!selected[i]) continue;
    events[i].path = PathOf(events[i].place);
    events[i].old_path = PathOf(events[i].old_place);
  }
  return selected;
}

}  // namespace metaring::fusefs
