// SPDX-License-Identifier: Apache-2.0
//
// Writer: registers a client that changes a cluster volume, for the sake of mounts of release
// 0.1.0. Such a mount takes a whole-volume delegation when it is the only registered writer, and
// then answers from its cache. This version never takes it. README.md has the rules.
//
// A writer registers before its first change. If a mount holds the delegation, the writer revokes
// it and waits for one term. It reads the record again from time to time, and deregisters at its
// end. WriterKv (writer_kv.h) does the first step for each change.
#ifndef METARING_FUSEFS_SESSION_WRITER_H_
#define METARING_FUSEFS_SESSION_WRITER_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "fusefs/meta/records.h"
#include "fusefs/meta/volume.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {

// The same for all writers of a volume, but for the last.
struct WriterOptions {
  // A holder's knowledge lasts for so long, by its clock, after the read that it is from was sent.
  std::chrono::nanoseconds term = std::chrono::seconds(1);
  // No change is begun when the last look at the record is older.
  std::chrono::nanoseconds look_age_max = std::chrono::seconds(60);
  // Who does not object for so long is gone. What it had on its way is over by then: a node closes
  // a connection on which nothing comes for ten minutes.
  std::chrono::nanoseconds silence = std::chrono::minutes(15);
  // How a term is waited for.
  std::function<void(std::chrono::nanoseconds time)> wait = fiber::SleepFor;
};

// Random, so that no two are the same.
WritersRecord::Id NewWriterId();

// Thread-safe.
class Writer {
 public:
  // Clocks that differ from true time by a ninth: the one who waits is fast, the other one slow.
  static constexpr std::chrono::nanoseconds WaitFor(std::chrono::nanoseconds term) {
    return term + term / 4;
  }

  // `kv` is the volume's, and both outlive it, as does the clock. `id` was never used before.
  Writer(client::Kv& kv, const Volume& volume, const Clock& clock, WritersRecord::Id id,
         WriterOptions options = {})
      : kv_(kv),
        clock_(clock),
        is_named_(volume.names_writers),
        id_(id),
        options_(std::move(options)) {}

  // Before each change, which is not made if this fails. Costs nothing but at first, and when
  // nobody has called Look for long.
  Status Enter() {
    if (!is_named_ || MayChange()) return {};
    return EnterAnew();
  }
  // The outcome of a change is not known: it may still be on its way.
  void Doubt();

  // Looks who else is there: to be called each look_every() once it has entered, so that no change
  // has to wait for Enter, and dead writers are removed.
  Status Look();
  // Several looks may fail before a change has to wait for one.
  std::chrono::nanoseconds look_every() const { return options_.look_age_max / 4; }

  // After the last change. Who cannot be told, or has changes on their way, is gone after a
  // silence.
  Status Leave();

 private:
  struct Seen {
    WritersRecord record;
    uint64_t version = 0;  // 0: there is none
  };

  bool MayChange() const {
    return clock_.MonotonicNanos() < may_change_until_.load(std::memory_order_acquire);
  }
  // What waits for the store is done by one at a time.
  enum class For : uint8_t { kChange, kPlace };
  // Nothing: it is the caller's turn. Else it need not have one, or cannot.
  std::optional<Status> TakeTurn(For what);
  template <typename Work>
  Status InTurn(For what, const Work& work);
  Status EnterAnew();
  Status TakePlace();
  Result<std::optional<bool>> TryToTakePlace(bool& has_waited);
  Status LookInTurn();
  Status LeaveInTurn();
  Result<Seen> Read();
  // Returns when it was sent. Nothing: the record has changed since it was seen.
  Result<std::optional<int64_t>> Write(const Seen& seen, const WritersRecord& next);

  bool IsAlone(const WritersRecord& record) const;
  // This one's entry, or that of all who are not named. Null: it has none.
  WritersRecord::Writer* Find(WritersRecord& record) const;
  void Add(WritersRecord& record) const;
  // Asks the others to say that they are there, and takes out who has not for long enough.
  void DoubtOthers(WritersRecord& record, int64_t now);
  void NoteLook(int64_t sent_at);

  client::Kv& kv_;
  const Clock& clock_;
  const bool is_named_;  // else nobody is in this volume, and nothing is done
  const WritersRecord::Id id_;
  const WriterOptions options_;

  std::atomic<int64_t> may_change_until_{0};
  std::atomic<int64_t> doubtful_until_{0};  // a change may be on its way

  Mutex mutex_;
  fiber::CondVar turn_ended_;
  bool in_turn_ GUARDED_BY(mutex_) = false;
  Status last_turn_ GUARDED_BY(mutex_);  // what came of it

  // Of whose turn it is.
  bool has_entered_ = false;  // and has waited, if that was due
  int64_t looked_at_ = 0;
  int64_t doubts_again_at_ = 0;
  using DoubtOf = std::pair<WritersRecord::Id, uint64_t>;
  std::map<DoubtOf, int64_t> doubted_since_;  // as this one has seen it
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_SESSION_WRITER_H_
