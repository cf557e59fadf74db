// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/writer.h"

#include <algorithm>
#include <random>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/retry.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs {
namespace {

using Holder = WritersRecord::Delegation;

constexpr WritersRecord::Id kUnnamed{0};

// One that cannot be read may name anybody.
WritersRecord Named(const client::Record& record) {
  Result<WritersRecord> writers = DecodeWriters(record.value);
  if (writers) return *std::move(writers);
  return {{{kUnnamed, 0}}, Holder::kEnding, 0};
}

}  // namespace

WritersRecord::Id NewWriterId() {
  std::random_device device;
  return WritersRecord::Id{uint64_t{device()} << 32 | device() | 1};
}

// --- the record ----------------------------------------------------------------------------------

Result<Writer::Seen> Writer::Read() {
  ASSIGN_OR_RETURN(const auto record, kv_.Get(keys::Writers()));
  if (!record) return Seen{};
  return Seen{Named(*record), record->version};
}

Result<std::optional<int64_t>> Writer::Write(const Seen& seen, const WritersRecord& next) {
  Batch batch;
  batch.FreesSpace();  // it is small, and on a full volume somebody must be able to remove files
  if (seen.version == 0) {
    batch.RequireAbsent(keys::Writers());
  } else {
    batch.RequireVersion(keys::Writers(), seen.version);
  }
  if (next.writers.empty()) {
    batch.Delete(keys::Writers());
  } else {
    batch.Put(keys::Writers(), EncodeWriters(next));
  }
  const int64_t sent_at = clock_.MonotonicNanos();
  ASSIGN_OR_RETURN(const client::TransactReply reply, batch.Commit(kv_));
  if (!reply.succeeded) return std::nullopt;
  return sent_at;
}

bool Writer::IsAlone(const WritersRecord& record) const {
  return record.writers.size() == 1 && record.writers.front().id == id_;
}

WritersRecord::Writer* Writer::Find(WritersRecord& record) const {
  WritersRecord::Writer* found = nullptr;
  for (WritersRecord::Writer& writer : record.writers) {
    if (writer.id == id_) return &writer;
    if (writer.id == kUnnamed) found = &writer;
  }
  return found;
}

void Writer::Add(WritersRecord& record) const {
  const bool is_full = record.writers.size() >= WritersRecord::kWritersMax;
  WritersRecord::Writer* const own = Find(record);
  if (own != nullptr && (own->id == id_ || is_full)) {
    own->doubt = 0;
  } else {
    record.writers.push_back({is_full ? kUnnamed : id_, 0});
  }
}

void Writer::NoteLook(int64_t sent_at) {
  looked_at_ = sent_at;
  may_change_until_.store(sent_at + options_.look_age_max.count(), std::memory_order_release);
}

// --- entering and leaving ------------------------------------------------------------------------

std::optional<Status> Writer::TakeTurn(For what) {
  const MutexLock lock(mutex_);
  bool has_waited = false;
  for (; in_turn_; has_waited = true) {
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled, "interrupted before the change was sent");
    turn_ended_.Wait(mutex_);
  }
  if (what == For::kChange) {
    if (MayChange()) return Status();
    // Without a cluster all would fail, one after the other, and the last one very late.
    if (has_waited && !last_turn_ && last_turn_.error().code != ErrorCode::kCancelled) {
      return last_turn_;
    }
  }
  in_turn_ = true;
  return std::nullopt;
}

template <typename Work>
Status Writer::InTurn(For what, const Work& work) {
  if (auto done = TakeTurn(what)) return *std::move(done);
  Status done = work();
  // Of the change that wants to enter everything is known.
  if (!done && done.error().code == ErrorCode::kUnknownOutcome) {
    done.error().code = ErrorCode::kUnavailable;
  }
  const MutexLock lock(mutex_);
  in_turn_ = false;
  last_turn_ = done;
  turn_ended_.NotifyAll();
  return done;
}

Status Writer::EnterAnew() {
  return InTurn(For::kChange, [this] { return TakePlace(); });
}

Status Writer::TakePlace() {
  bool has_waited = false;
  RETURN_IF_ERROR(Retry<bool>("entering", [&] { return TryToTakePlace(has_waited); }));
  return {};
}

// It always writes: a read may be of a replica that is behind (kvctl --read-mode=stale).
Result<std::optional<bool>> Writer::TryToTakePlace(bool& has_waited) {
  ASSIGN_OR_RETURN(const Seen seen, Read());
  WritersRecord next = seen.record;
  // While it is in nobody else gets the delegation, so it waits once.
  const bool was_in = Find(next) != nullptr;
  // Also when the write below is made and its answer lost: then it is in, and has not waited.
  if (!was_in) has_entered_ = false;
  Add(next);
  if (IsAlone(next) || (was_in && has_waited)) {
    next.delegation = Holder::kNobodys;
  } else if (next.delegation == Holder::kOnes) {
    next.delegation = Holder::kEnding;
  }
  ASSIGN_OR_RETURN(const auto written, Write(seen, next));
  if (!written) return kLost;
  if (next.delegation == Holder::kEnding && !has_entered_) {
    LogInfo("session", "another mount holds the delegation; waiting for it to expire");
    if (!IsPlanted(Plant::kTermNotWaitedFor)) options_.wait(WaitFor(options_.term));
    has_waited = true;
    return kLost;
  }
  has_entered_ = true;
  NoteLook(*written);
  return true;
}

void Writer::Doubt() {
  doubtful_until_ = clock_.MonotonicNanos() + options_.silence.count();
}

Status Writer::Leave() {
  return InTurn(For::kPlace, [this] { return LeaveInTurn(); });
}

Status Writer::LeaveInTurn() {
  may_change_until_ = 0;
  if (!std::exchange(has_entered_, false)) return {};
  if (clock_.MonotonicNanos() < doubtful_until_) {
    return Fail(ErrorCode::kBusy, "a write with an unknown outcome may still be in flight");
  }
  const auto leave = [this]() -> Result<std::optional<bool>> {
    ASSIGN_OR_RETURN(const Seen seen, Read());
    WritersRecord next = seen.record;
    if (std::erase_if(next.writers, [this](const auto& writer) { return writer.id == id_; }) == 0) {
      return true;
    }
    ASSIGN_OR_RETURN(const auto written, Write(seen, next));
    if (!written) return kLost;
    return true;
  };
  RETURN_IF_ERROR(Retry<bool>("leaving", leave));
  return {};
}

// --- looking -------------------------------------------------------------------------------------

Status Writer::Look() {
  if (!is_named_) return {};
  return InTurn(For::kPlace, [this] { return LookInTurn(); });
}

Status Writer::LookInTurn() {
  const int64_t sent_at = clock_.MonotonicNanos();
  ASSIGN_OR_RETURN(const Seen seen, Read());
  WritersRecord next = seen.record;
  if (Find(next) == nullptr || !has_entered_) {
    // It was silent for so long that it was taken for gone.
    has_entered_ = false;
    may_change_until_ = 0;
    return TakePlace();
  }
  Add(next);
  DoubtOthers(next, clock_.MonotonicNanos());
  if (next == seen.record) {
    NoteLook(sent_at);
    return {};
  }
  ASSIGN_OR_RETURN(const auto written, Write(seen, next));
  if (written) NoteLook(*written);
  return {};
}

void Writer::DoubtOthers(WritersRecord& record, int64_t now) {
  // While nobody looked the others may not have been able to object either.
  if (now - looked_at_ > options_.look_age_max.count()) doubted_since_.clear();
  const WritersRecord::Writer* const own = Find(record);
  const WritersRecord::Id own_id = own->id;
  std::map<DoubtOf, int64_t> doubted;
  const size_t gone = std::erase_if(record.writers, [&](const WritersRecord::Writer& writer) {
    if (writer.id == own_id || writer.doubt == 0) return false;
    const DoubtOf doubt{writer.id, writer.doubt};
    const auto known = doubted_since_.find(doubt);
    const int64_t since = known == doubted_since_.end() ? now : known->second;
    if (now - since >= options_.silence.count()) return true;
    doubted.emplace(doubt, since);
    return false;
  });
  if (gone > 0) LogInfo("session", "removed {} writers that stopped without deregistering", gone);
  doubted_since_ = std::move(doubted);
  if (now < doubts_again_at_) return;
  for (WritersRecord::Writer& writer : record.writers) {
    if (writer.id == own_id || writer.doubt != 0) continue;
    writer.doubt = ++record.last_doubt;
    doubts_again_at_ = now + options_.silence.count();
  }
}

}  // namespace metaring::fusefs
