// SPDX-License-Identifier: Apache-2.0
#include "kvnode/txn/errand.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"

namespace metaring::txn {
namespace {

// Nobody did it, or nobody says so: the same command may be sent again, as all steps may.
bool MayRepeat(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kBusy ||
         code == ErrorCode::kUnknownOutcome || code == ErrorCode::kDeadlineExceeded;
}

}  // namespace

Errand::Errand(SlotId slot, std::optional<TxnId> own, int64_t now_ns, const ErrandLimits& limits,
               Meetings& met)
    : slot_(slot),
      own_(own),
      began_ns_(now_ns),
      limits_(limits),
      met_(&met),
      next_(Message{Message::Kind::kOwn, slot, own.value_or(TxnId()), false}) {}

std::optional<Message> Errand::Take(int64_t now_ns) {
  if (outcome_ || in_flight_) return std::nullopt;
  if (wake_at_ns_) {
    if (now_ns < *wake_at_ns_) return std::nullopt;
    wake_at_ns_.reset();
    next_ = Message{Message::Kind::kOwn, slot_, own_.value_or(TxnId()), false};
  }
  in_flight_ = next_.has_value();
  if (next_) asked_ = next_->kind;
  return std::exchange(next_, std::nullopt);
}

std::optional<int64_t> Errand::wake_at_ns() const {
  return outcome_ ? std::nullopt : wake_at_ns_;
}

void Errand::Answered(int64_t now_ns, Result<Applied> answer) {
  in_flight_ = false;
  if (asked_ == Message::Kind::kOwn) return OwnAnswered(now_ns, std::move(answer));
  if (!answer) return Pause(now_ns, std::move(answer).error());
  if (asked_ == Message::Kind::kSettle) {
    next_ = Message{Message::Kind::kOwn, slot_, own_.value_or(TxnId()), false};
    return;
  }
  if (answer->state == TxnState::kUndecided) {
    return Pause(now_ns,
                 {ErrorCode::kBusy, "the keys stayed locked by other transactions; retry later"});
  }
  next_ = Message{Message::Kind::kSettle, slot_, holder_.id, answer->state == TxnState::kCommitted};
}

void Errand::OwnAnswered(int64_t now_ns, Result<Applied> answer) {
  if (!answer) {
    if (!limits_.repeats || !MayRepeat(answer.error().code)) {
      outcome_ = std::move(answer);
      return;
    }
    return Pause(now_ns, std::move(answer).error());
  }
  if (answer->held_by.empty()) {
    outcome_ = std::move(answer);
    return;
  }
  // One after the other, but the time of all begins now: many may share a lock.
  for (const LockHolder& holder : answer->held_by) met_->emplace(holder.id, now_ns);
  holder_ = answer->held_by.front();
  next_ = Message{Message::Kind::kInquire, holder_.home, holder_.id, MayAbort(now_ns, holder_)};
}

// The one place that says when somebody else's transaction may be ended.
bool Errand::MayAbort(int64_t now_ns, const LockHolder& holder) {
  const bool is_younger = own_ && *own_ < holder.id;
  if (is_younger) {
    // All of them together: there is always another one.
    if (!met_younger_at_ns_) met_younger_at_ns_ = now_ns;
    return now_ns - *met_younger_at_ns_ >= limits_.grace_ns;
  }
  if (IsPlanted(Plant::kOrphansKept)) return false;
  return now_ns - met_->at(holder.id) >= limits_.orphan_ns;
}

void Errand::Pause(int64_t now_ns, Error why) {
  if (now_ns - began_ns_ >= limits_.patience_ns) {
    outcome_.emplace(Fail(std::move(why)));
    return;
  }
  pause_ns_ = std::clamp(2 * pause_ns_, limits_.pause_min_ns, limits_.pause_max_ns);
  wake_at_ns_ = now_ns + pause_ns_;
}

}  // namespace metaring::txn
