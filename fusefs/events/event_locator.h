// SPDX-License-Identifier: Apache-2.0
//
// EventLocator finds the paths of a page of events, and which of them are below the watched
// directory. Events name only a parent, so it follows directory headers to the root. Directories
// may have moved or been removed since the event, so it also reads their histories.
//
// An event and the moves of its own directory are in one slot, which orders them exactly. The moves
// of higher directories are in other slots, and may be delivered long before or after the event. An
// event is therefore kept if it is inside by the order of delivery or by the writers' clocks.
#ifndef METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_
#define METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/events/commit_merger.h"
#include "fusefs/events/directory_history.h"
#include "fusefs/events/file_cursor.h"
#include "fusefs/events/file_event.h"
#include "fusefs/ops/ops.h"
#include "kvnode/base/mutex.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

// A hard-linked file does not record its names, so the watched tree is searched, up to these.
inline constexpr size_t kLinkSearchEntriesMax = 100'000;
inline constexpr size_t kLinkSearchListingsMax = 2000;

// Caches what is costly to find: the history of a directory, and a name of a hard-linked file.
// Thread-safe. Watchers of any volumes may share one.
class PlaceHints {
 public:
  std::optional<Place> Find(const watch::Origin& origin, Ino ino) const;
  void Keep(const watch::Origin& origin, Ino ino, Place place);
  std::optional<DirectoryHistory> FindHistory(const watch::Origin& origin, Ino directory) const;
  void KeepHistory(const watch::Origin& origin, Ino directory, const DirectoryHistory& history);

 private:
  static constexpr size_t kHintsMax = 16'384;

  mutable Mutex mutex_;
  std::map<std::pair<uint32_t, Ino>, Place> places_ GUARDED_BY(mutex_);
  std::map<std::pair<uint32_t, Ino>, DirectoryHistory> histories_ GUARDED_BY(mutex_);
};

// For one page. One caller. All arguments outlive it.
class EventLocator {
 public:
  // `cursor` is the one before the page.
  EventLocator(const Context& ctx, watch::Watcher& watcher, PlaceHints& hints,
               const FileCursor& cursor, std::span<const MergedCommits> page);

  // Says for each event whether to deliver it, and sets the paths of those.
  Result<std::vector<bool>> Locate(std::span<FileEvent> events);

 private:
  Status LoadAncestors(std::set<Ino> directories);
  Status LoadDirectory(Ino directory, const std::optional<client::Record>& header);
  Result<DirectoryHistory*> LoadHistory(Ino directory, const std::optional<client::Record>& header);
  Result<std::optional<Ino>> ParentAt(Ino directory, int64_t time);
  Result<bool> CheckLinkHint(Ino file);
  Result<bool> SearchLinks(std::set<Ino> files);
  Ino ParentOf(Ino directory) const;
  bool IsInside(Ino directory) const;
  Result<bool> WasInside(Ino directory, int64_t time);
  Result<bool> IsWatched(const FileEvent& event);
  Result<std::vector<bool>> Select(std::span<FileEvent> events, bool found_all_links);
  std::string PathOf(const Place& place) const;

  const Context& ctx_;
  watch::Watcher& watcher_;
  PlaceHints& hints_;
  const FileCursor& cursor_;
  FileCursor after_;                     // the page
  std::map<SlotId, uint64_t> versions_;  // of the last commit of the page in each slot
  std::map<Ino, DirectoryHistory> histories_;
  std::map<Ino, Place> places_;  // of directories, now or at their removal
  std::map<Ino, Ino> parents_;   // of directories that moved, at the event that is being judged
  std::map<Ino, Place> links_;   // of hard-linked files, a name below the watched directory
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_
