// SPDX-License-Identifier: Apache-2.0
//
// What clients did to one key, and what a read of it may therefore return. Each put has a value of
// its own. Times are ticks of a counter that every call and every answer advances.
#ifndef METARING_TESTS_SIM_EVENTUAL_KEY_HISTORY_H_
#define METARING_TESTS_SIM_EVENTUAL_KEY_HISTORY_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/bytes.h"

namespace metaring::sim::eventual_world {

inline constexpr uint64_t kNever = UINT64_MAX;

struct WriteEvent {
  std::optional<Bytes> value = std::nullopt;  // none: a delete
  uint64_t called = 0;
  uint64_t ended = kNever;
  // From this time on a read must reflect it. For a write at ONE, that is the end of the run.
  uint64_t binding = kNever;
  uint64_t stamp = 0;             // lww: as acknowledged
  uint64_t stamp_max = 0;         // lww: no attempt got a higher one
  std::vector<Bytes> replaces{};  // siblings: the values that came with its context
  bool replaces_any = false;      // siblings: a delete without a context
};

struct ReadEvent {
  uint64_t called = 0;
  std::vector<Bytes> values{};
  uint64_t stamp = 0;
};

// Each returns what is wrong with a read that has just been answered, or nothing.
std::string CheckLastWriterWins(const std::deque<WriteEvent>& writes, const ReadEvent& read);
std::string CheckSiblings(const std::deque<WriteEvent>& writes, const ReadEvent& read);

}  // namespace metaring::sim::eventual_world

#endif  // METARING_TESTS_SIM_EVENTUAL_KEY_HISTORY_H_
