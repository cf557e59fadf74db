// SPDX-License-Identifier: Apache-2.0
#include "fusefs/service/watch_method.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "fusefs/service/file_methods.h"

namespace metaring::fusefs::service {
namespace {

constexpr int32_t kWatchWaitMsMax = 30'000;
constexpr size_t kWatchReplyBytesMax = 2 << 20;  // but at least one event

// Leaves a third of the time to find the paths and to reply.
std::chrono::milliseconds WaitWithinDeadline(std::chrono::milliseconds wait,
                                             std::chrono::steady_clock::time_point deadline) {
  const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
      deadline - std::chrono::steady_clock::now());
  return std::clamp(left * 2 / 3, std::chrono::milliseconds(0), wait);
}

wire::FileEvent ToWireEvent(const FileEvent& event) {
  wire::FileEvent sent;
  sent.__set_type(static_cast<wire::FileEventType::type>(event.type));
  sent.__set_ino(static_cast<int64_t>(event.ino.value()));
  sent.__set_file_type(static_cast<int32_t>(event.file_type));
  if (!event.place.own()) {
    sent.__set_parent(static_cast<int64_t>(event.place.parent.value()));
    sent.__set_name(event.place.name);
  }
  if (!event.path.empty()) sent.__set_path(event.path);
  if (event.type == EventType::kRename) {
    sent.__set_old_parent(static_cast<int64_t>(event.old_place.parent.value()));
    sent.__set_old_name(event.old_place.name);
  }
  if (!event.old_path.empty()) sent.__set_old_path(event.old_path);
  if (event.type == EventType::kChange) sent.__set_changed(event.changed);
  sent.__set_cursor(event.cursor);
  return sent;
}

}  // namespace

Result<wire::FileWatchReply> Watch(FileWatcher::Parts parts, const wire::FileWatchRequest& request,
                                   std::chrono::steady_clock::time_point deadline) {
  const int32_t limit = request.__isset.limit ? request.limit : int32_t{kWatchEventsMax};
  if (limit < 1 || limit > int32_t{kWatchEventsMax}) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("limit is {}; it must be 1 to {}", limit, kWatchEventsMax));
  }
  if (request.wait_ms < 0 || request.wait_ms > kWatchWaitMsMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("wait_ms is {}; it must be 0 to {}", request.wait_ms, kWatchWaitMsMax));
  }
  ASSIGN_OR_RETURN(const auto watcher,
                   FileWatcher::Open(std::move(parts), PathOf(request), request.cursor));
  std::vector<FileEvent> events;
  if (!request.cursor.empty()) {
    ASSIGN_OR_RETURN(
        events,
        watcher->Poll(WaitWithinDeadline(std::chrono::milliseconds(request.wait_ms), deadline),
                      static_cast<size_t>(limit)));
  }
  wire::FileWatchReply reply;
  reply.__isset.events = true;
  reply.__set_cursor(watcher->cursor());
  size_t bytes = 0;
  for (const FileEvent& event : events) {
    if (bytes >= kWatchReplyBytesMax) {
      reply.cursor = reply.events.back().cursor;
      break;
    }
    bytes += event.path.size() + event.old_path.size() + event.cursor.size();
    reply.events.push_back(ToWireEvent(event));
  }
  return reply;
}

}  // namespace metaring::fusefs::service
