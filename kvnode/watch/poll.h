// SPDX-License-Identifier: Apache-2.0
//
// The messages between a watcher and a node, as plain values. WatchSlotsRequest and WatchSlotsReply
// in thrift/watch.thrift have the same fields and say what they mean.
#ifndef METARING_KVNODE_WATCH_POLL_H_
#define METARING_KVNODE_WATCH_POLL_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/watch/commit.h"
#include "kvnode/watch/cursor.h"

namespace metaring::watch {

inline constexpr std::chrono::milliseconds kPollWaitMax{60'000};
inline constexpr size_t kPageBytesMax = 1 << 20;

struct SlotPosition {
  SlotId slot{};
  uint64_t position = 0;
};

struct PollRequest {
  Filter filter{};
  std::optional<Origin> origin{};     // absent: start at the present
  std::vector<SlotPosition> slots{};  // ascending
  std::chrono::milliseconds wait{0};
  uint64_t watcher = 0;
  bool linearizable = false;
  size_t bytes_max = kPageBytesMax;
};

struct Move {
  std::vector<SlotId> slots{};
  std::string ask{};
};

struct PollReply {
  Origin origin{};
  Batch batch{};
  std::vector<Move> moves{};
};

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_POLL_H_
