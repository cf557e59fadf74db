// SPDX-License-Identifier: Apache-2.0
//
// EventStream: a Watcher's commits as single events, with a cursor after each of them.
#ifndef METARING_KVNODE_WATCH_EVENTS_H_
#define METARING_KVNODE_WATCH_EVENTS_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "kvnode/watch/watcher.h"

namespace metaring::watch {

std::string_view ChangeTypeName(ChangeType type);  // "put"
// Decompresses the values. kCorrupt.
Status DecodeValues(Change& change);

// One caller, except for Cancel. Errors as Watcher's.
class EventStream {
 public:
  // Values stay in their codec until the caller decodes them, so a batch never expands in memory.
  // An empty `cursor` starts at the present. kInvalidArgument for text that is no cursor.
  static Result<EventStream> Open(const OpenWatcher& open, Filter filter, std::string_view cursor);

  // Waits up to `wait` for the cursor to advance. That may be without an event, past changes that
  // do not match. It returns at once while there are events to take.
  Status Fill(std::chrono::milliseconds wait);
  // The next event that Fill has received, or null. Valid until Take or Fill.
  const Change* Peek() const;
  // Peek() must not be null.
  Change Take();
  // The same with decompressed values. After kCorrupt the event is still the next one.
  Result<Change> TakeDecoded();
  // The cursor after the last event that was taken.
  const Cursor& cursor() const { return cursor_; }
  void Cancel() { watcher_->Cancel(); }

 private:
  explicit EventStream(std::unique_ptr<Watcher> watcher)
      : watcher_(std::move(watcher)), cursor_(watcher_->cursor()) {}
  void FinishBatchIfTaken();

  std::unique_ptr<Watcher> watcher_;
  Cursor cursor_;
  Batch batch_;
  size_t commit_ = 0;  // the next event: in batch_.commits,
  size_t change_ = 0;  // and in the changes of that commit
};

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_EVENTS_H_
