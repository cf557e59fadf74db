// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/event_locator.h"

#include <algorithm>
#include <deque>

#include "fusefs/events/derive_events.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kLinkSearchPageEntries = 2000;

std::optional<Place> PlaceInHeader(ByteView raw) {
  Result<DirectoryHeader> header = DecodeDirectory(raw);
  if (!header) return std::nullopt;
  return Place{header->parent, std::move(header->name)};
}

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

// --- directories ---------------------------------------------------------------------------------

Result<std::optional<Place>> EventLocator::FindRemoved(Ino directory) {
  const watch::Cursor& from = cursor_.keyspace;
  if (std::optional<Place> known = hints_.Find(from.origin, directory)) return known;
  const Bytes key = keys::Header(directory);
  const SlotId slot = ctx_.kv.slots().Of(key);
  if (slot.value() >= from.positions.size()) return std::nullopt;
  const watch::Filter filter{
      .prefixes = {key}, .value_bytes_max = kObjectRecordBytesMax, .previous_values = true};
  for (watch::Progress at{slot, from.positions[slot.value()], false}; !at.at_end;) {
    ASSIGN_OR_RETURN(const watch::Batch page, watcher_.ReadSlot(slot, at.position, filter));
    for (const watch::Commit& commit : page.commits) {
      for (const watch::Change& change : commit.changes) {
        if (change.key != key || change.type == watch::ChangeType::kPut) continue;
        std::optional<Place> place;
        if (change.previous_value) place = PlaceInHeader(change.previous_value->value);
        if (place) hints_.Keep(from.origin, directory, *place);
        return place;
      }
    }
    at = page.progress.empty() ? watch::Progress{} : page.progress.front();
  }
  return std::nullopt;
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
      std::optional<Place> place;
      if (records[i]) {
        place = PlaceInHeader(records[i]->value);
      } else {
        ASSIGN_OR_RETURN(place, FindRemoved(level[i]));
      }
      if (!place) continue;
      directories.insert(place->parent);
      places_[level[i]] = *std::move(place);
    }
  }
  return {};
}

// Headers are read at different moments, so they may form a loop. Both walks are bounded.
bool EventLocator::IsInside(Ino directory) const {
  if (cursor_.root == kRootIno) return true;
  for (size_t steps = places_.size() + parents_.size(); directory != cursor_.root; --steps) {
    const auto moved = parents_.find(directory);
    const auto place = places_.find(directory);
    if (steps == 0 || (moved == parents_.end() && place == places_.end())) return false;
    directory = moved != parents_.end() ? moved->second : place->second.parent;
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

bool EventLocator::IsWatched(const FileEvent& event) const {
  return event.ino == cursor_.root || IsInside(event.place.parent) ||
         (event.type == EventType::kRename && IsInside(event.old_place.parent));
}

// Goes backwards and undoes the page's moves, so that each event is judged by the tree of its time.
std::vector<bool> EventLocator::Select(std::span<FileEvent> events, bool found_all_links) {
  std::vector<bool> selected(events.size());
  for (size_t i = events.size(); i-- > 0;) {
    FileEvent& event = events[i];
    if (event.place.own()) {
      const auto link = links_.find(event.ino);
      if (link != links_.end()) event.place = link->second;
      selected[i] = link != links_.end() || !found_all_links;
      continue;
    }
    selected[i] = IsWatched(event);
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
  std::vector<bool> selected = Select(events, found_all_links);
  for (size_t i = 0; i < events.size(); ++i) {
    if (!selected[i]) continue;
    events[i].path = PathOf(events[i].place);
    events[i].old_path = PathOf(events[i].old_place);
  }
  return selected;
}

}  // namespace metaring::fusefs
