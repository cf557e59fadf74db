// SPDX-License-Identifier: Apache-2.0
//
// Delegation: a mount's knowledge that nobody else changes its volume, so that what it has read or
// written is how things are, without asking a node again. Whoever else wants to change something
// ends the delegation first and waits until it has run out, so it is renewed all the time
// (fusefs/session/writer.h).
#ifndef METARING_FUSEFS_META_DELEGATION_H_
#define METARING_FUSEFS_META_DELEGATION_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Times are of the clock's monotonic side. `clock` outlives it.
class Delegation {
 public:
  explicit Delegation(const Clock& clock) : clock_(clock) {}

  // `used` is called by Since when nobody had asked since TakeUsed; it must not call back. Before
  // anything else, once.
  void NotifyBy(std::function<void()> used) { notify_ = std::move(used); }

  // Since when all changes of the volume were made through this mount: what was asked after that,
  // with all that was changed here since, is how things are at this moment. Nothing: others may
  // have changed something, or it is not known. To be asked by who would make use of it: what
  // nobody asks for is not renewed.
  std::optional<int64_t> Since() const;
  // A change was tried, and nobody knows what came of it: it may yet be made before `until`.
  void Doubt(int64_t until);

  // What the session has learned: nobody else changes anything from `since` to `until`. Called
  // again with the same `since` it goes on, also after it had run out.
  void Hold(int64_t since, int64_t until);
  void End() { Hold(0, 0); }
  // Whether somebody has asked since the last call.
  bool TakeUsed() { return used_.exchange(false); }

 private:
  const Clock& clock_;
  std::function<void()> notify_;
  mutable std::atomic<bool> used_{false};
  mutable Mutex mutex_;
  int64_t since_ GUARDED_BY(mutex_) = 0;
  int64_t until_ GUARDED_BY(mutex_) = 0;
  int64_t doubtful_until_ GUARDED_BY(mutex_) = 0;  // what was asked before is not certain
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_DELEGATION_H_
