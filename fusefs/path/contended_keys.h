// SPDX-License-Identifier: Apache-2.0
//
// ContendedKeys remembers the records for which updates have lately lost a race. It is only a hint:
// keys share counters, and a wrong answer costs one request or one lost race.
#ifndef METARING_FUSEFS_PATH_CONTENDED_KEYS_H_
#define METARING_FUSEFS_PATH_CONTENDED_KEYS_H_

#include <array>
#include <atomic>

#include "kvnode/base/bytes.h"

namespace metaring::fusefs {

// Thread-safe.
class ContendedKeys {
 public:
  // After a loss, a key counts as contended until it has been won so many times in a row.
  static constexpr int kWinsToForget = 16;

  bool Contains(ByteView key) { return WinsLeft(key) > 0; }
  void NoteLoss(ByteView key) { WinsLeft(key) = kWinsToForget; }
  void NoteWin(ByteView key) {
    if (Contains(key)) --WinsLeft(key);
  }

 private:
  std::atomic<int>& WinsLeft(ByteView key) { return wins_left_[Xxh3(key) % wins_left_.size()]; }

  std::array<std::atomic<int>, 256> wins_left_{};
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_CONTENDED_KEYS_H_
