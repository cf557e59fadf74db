// SPDX-License-Identifier: Apache-2.0
//
// CheckpointPauses: the pauses that checkpoints have requested while they are being created. Each
// checkpoint sets and ends only its own, and a pause expires if its coordinator dies.
#ifndef METARING_KVNODE_SERVER_REPLICATED_CHECKPOINT_PAUSES_H_
#define METARING_KVNODE_SERVER_REPLICATED_CHECKPOINT_PAUSES_H_

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <vector>

#include "kvnode/state/checkpoint.h"

namespace metaring::server {

// Not thread-safe.
class CheckpointPauses {
 public:
  // A length of zero ends the checkpoint's pause.
  void Set(state::CheckpointId id, int64_t now_ns, std::chrono::nanoseconds length) {
    std::erase_if(pauses_, [&](const Pause& each) {
      return each.id == id || each.from_ns + each.length_ns <= now_ns;
    });
    if (length.count() > 0) pauses_.push_back({id, now_ns, length.count()});
  }

  // When the wait that began at `since_ns` ends. It lasts no longer than the longest pause, so that
  // a series of overlapping checkpoints cannot starve anyone.
  int64_t EndFor(int64_t since_ns) const {
    int64_t end_ns = since_ns;
    for (const Pause& each : pauses_) {
      end_ns = std::max(end_ns, std::min(each.from_ns, since_ns) + each.length_ns);
    }
    return end_ns;
  }

  bool IsPaused(int64_t now_ns) const { return EndFor(now_ns) > now_ns; }

 private:
  struct Pause {
    state::CheckpointId id;
    int64_t from_ns;
    int64_t length_ns;
  };

  std::vector<Pause> pauses_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_CHECKPOINT_PAUSES_H_
