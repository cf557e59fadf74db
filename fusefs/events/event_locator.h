// SPDX-License-Identifier: Apache-2.0
//
// EventLocator finds the paths of a page of events, and which of them are below the watched
// directory. Events name only a parent, so it follows directory headers to the root. The header of
// a removed directory is found in the change list, after the cursor.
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

#include "fusefs/events/file_cursor.h"
#include "fusefs/events/file_event.h"
#include "fusefs/ops/ops.h"
#include "kvnode/base/mutex.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

// A hard-linked file does not record its names, so the watched tree is searched, up to these.
inline constexpr size_t kLinkSearchEntriesMax = 100'000;
inline constexpr size_t kLinkSearchListingsMax = 2000;

// Caches what is costly to find: where a removed directory was last, and a name of a hard-linked
// file. Thread-safe. Watchers of any volumes may share one.
class PlaceHints {
 public:
  std::optional<Place> Find(const watch::Origin& origin, Ino ino) const;
  void Keep(const watch::Origin& origin, Ino ino, Place place);

 private:
  static constexpr size_t kHintsMax = 16'384;

  mutable Mutex mutex_;
  std::map<std::pair<uint32_t, Ino>, Place> places_ GUARDED_BY(mutex_);
};

// For one page. One caller. All arguments outlive it.
class EventLocator {
 public:
  // `cursor` is the one before the page.
  EventLocator(const Context& ctx, watch::Watcher& watcher, PlaceHints& hints,
               const FileCursor& cursor)
      : ctx_(ctx), watcher_(watcher), hints_(hints), cursor_(cursor) {}

  // Says for each event whether to deliver it, and sets the paths of those.
  Result<std::vector<bool>> Locate(std::span<FileEvent> events);

 private:
  Status LoadAncestors(std::set<Ino> directories);
  Result<std::optional<Place>> FindRemoved(Ino directory);
  Result<bool> CheckLinkHint(Ino file);
  Result<bool> SearchLinks(std::set<Ino> files);
  bool IsInside(Ino directory) const;
  bool IsWatched(const FileEvent& event) const;
  std::vector<bool> Select(std::span<FileEvent> events, bool found_all_links);
  std::string PathOf(const Place& place) const;

  const Context& ctx_;
  watch::Watcher& watcher_;
  PlaceHints& hints_;
  const FileCursor& cursor_;
  std::map<Ino, Place> places_;  // of directories, now or at their removal
  std::map<Ino, Ino> parents_;   // of directories that moved, at the event that is being judged
  std::map<Ino, Place> links_;   // of hard-linked files, a name below the watched directory
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_
