// SPDX-License-Identifier: Apache-2.0
//
// EventLocator finds the paths of a page of events, and which of them are below the watched
// directory. Events name only a parent, so it follows directory headers to the root. Directories
// may have moved or been removed since the event, so it also reads their histories.
//
// Slots have no common order, so a directory may have had one of several parents at an event. The
// event is kept if any of them leads to the watched directory. README.md lists what rules one out.
#ifndef METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_
#define METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/events/commit_merger.h"
#include "fusefs/events/derive_events.h"
#include "fusefs/events/directory_history.h"
#include "fusefs/events/file_cursor.h"
#include "fusefs/events/file_event.h"
#include "fusefs/ops/ops.h"
#include "kvnode/base/mutex.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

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

struct EventPage {
  std::vector<MergedCommits> transactions;  // without their changes
  std::vector<size_t> ends;                 // for each transaction, the end of its events
  std::vector<FileEvent> events;
  std::multimap<size_t, DirectoryMove> moves;  // by the index of their transaction
};

// What the events of a page are located with.
struct PageSource {
  const Context& ctx;
  watch::Watcher& watcher;
  const watch::OpenWatcher& open_watcher;
  PlaceHints& hints;
  FileCursor& cursor;  // starts before the page; EventLocator::Pass moves it

  // The present end of each slot's change list. It needs a leader in every slot.
  Result<std::vector<uint64_t>> ReadEnds() const;
};

// For one page. One caller. All arguments outlive it.
class EventLocator {
 public:
  EventLocator(const PageSource& source, const EventPage& page);

  // Reads the directories of the page's events in a few requests. Others are read when needed.
  Status Prefetch();
  // Whether an event that has a place may have been inside. Its transaction is the next one.
  Result<bool> IsWatched(const FileEvent& event, const MergedCommits& transaction);
  // Moves the cursor over the next transaction, which has that index.
  Status Pass(size_t index);

  // Whether the directory may have been inside at `transaction`, which is the next one. Null: at
  // any undelivered one. `is_locked`: the transaction compared the directory's header.
  Result<bool> MayBeInside(Ino directory, const MergedCommits* transaction = nullptr,
                           bool is_locked = false);
  // Whether it is inside without any move from the cursor to the present.
  Result<bool> StaysInside(Ino directory);
  // Empty if it is not known.
  Result<std::string> PathOf(const Place& place);
  // The position of each slot after the page.
  const std::vector<uint64_t>& page_ends() const { return page_ends_; }

 private:
  Status LoadAncestors(std::set<Ino> directories);
  Status LoadDirectory(Ino directory, const std::optional<client::Record>& header);
  Result<std::vector<Ino>> ParentsAt(Ino directory, const MergedCommits* transaction,
                                     bool is_locked);
  const watch::Commit* CommitBeside(Ino directory, const MergedCommits* transaction) const;
  bool MayHaveLeftAfter(Ino directory, const MergedCommits* transaction, bool is_ordered) const;

  const PageSource& source_;
  FileCursor& cursor_;
  const EventPage& page_;
  const client::KeySlots slots_;
  const std::vector<uint64_t> page_starts_;
  // `moved_` may lack a move: one that overtook the page, or one that was split.
  const bool is_irregular_;
  std::vector<uint64_t> page_ends_;
  std::map<SlotId, uint64_t> versions_;  // of the last commit of the page in each slot
  std::set<Ino> moved_;                  // by the page
  std::set<Ino> loaded_ = {kRootIno, Ino{}};
  std::map<Ino, Place> places_;                // of directories, now or at their removal
  std::map<Ino, DirectoryHistory> histories_;  // of those that may have moved
  std::vector<uint64_t> fence_;                // read when the page first needs one
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_EVENT_LOCATOR_H_
