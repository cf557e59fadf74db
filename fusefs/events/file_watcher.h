// SPDX-License-Identifier: Apache-2.0
//
// FileWatcher reports the changes below one directory of a cluster volume. It follows the
// directory through renames. All its state is in the cursor, so a new watcher at that cursor goes
// on without a missed or repeated event.
#ifndef METARING_FUSEFS_EVENTS_FILE_WATCHER_H_
#define METARING_FUSEFS_EVENTS_FILE_WATCHER_H_

#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/events/commit_merger.h"
#include "fusefs/events/event_locator.h"
#include "fusefs/events/file_cursor.h"
#include "fusefs/events/file_event.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

inline constexpr size_t kWatchEventsMax = 1000;  // of one call

// One caller. Waits as a fiber or a thread does.
class FileWatcher {
 public:
  // The references outlive the watcher.
  struct Parts {
    client::Kv& kv;
    watch::OpenWatcher open_watcher;  // of the same keyspace
    PlaceHints& hints;
    const Clock& clock;
  };

  // Without a cursor it sees every change that begins after the call has returned. kNotFound,
  // kNotDirectory; kInvalidArgument for the cursor of another directory; the errors of a Watcher.
  static Result<std::unique_ptr<FileWatcher>> Open(Parts parts, std::string_view path,
                                                   std::string_view cursor);

  // Returns as soon as there are events, or empty after `wait`. kNotFound once the removal of the
  // directory has been returned. An error changes nothing, so the call may be repeated.
  Result<std::vector<FileEvent>> Poll(std::chrono::milliseconds wait, size_t limit);
  // Resumes after everything that Poll has returned.
  std::string cursor() const;

 private:
  using TimePoint = std::chrono::steady_clock::time_point;
  struct Page : EventPage {
    TimePoint began;                      // with its first transaction
    std::optional<TimePoint> awaited_at;  // when it first had to wait for a part
  };

  FileWatcher(Parts parts, Volume volume);
  Context context() { return {parts_.kv, volume_, inos_, usage_, parts_.clock}; }
  Status Start(std::string_view path);
  Result<bool> OpenAtPresent();
  Status Resume(std::string_view path, std::string_view cursor);
  Status Connect();
  Status Check(const watch::Batch& batch);
  Result<bool> Receive(std::chrono::milliseconds wait);
  Result<bool> Feed(const CommitMerger::Step& step, Page& page, TimePoint until);
  Result<Page> Gather(TimePoint until);
  Status ReadPage(TimePoint until);

  const Parts parts_;
  const Volume volume_;
  InoAllocator inos_;
  UsageLedger usage_;
  FileCursor cursor_;  // after `ready_`
  std::deque<FileEvent> ready_;
  std::string returned_cursor_;  // while `ready_` is not empty

  // These are dropped together, and are then made again from `cursor_`.
  std::unique_ptr<watch::Watcher> watcher_;
  std::optional<CommitMerger> merger_;
  bool has_more_ = true;  // some slot may have commits that the watcher has not returned
  bool has_delivered_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_FILE_WATCHER_H_
