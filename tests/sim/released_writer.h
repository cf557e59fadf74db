// SPDX-License-Identifier: Apache-2.0
//
// ReleasedWriter: the writer of a mount of release 0.1.0. It registers and revokes through the
// production Writer, and also takes the delegation whenever it is the only registered writer.
#ifndef METARING_TESTS_SIM_RELEASED_WRITER_H_
#define METARING_TESTS_SIM_RELEASED_WRITER_H_

#include <chrono>
#include <cstdint>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/session/writer.h"
#include "kvnode/client/passing_kv.h"
#include "tests/sim/delegation.h"

namespace metaring::fusefs {

// One thread. As a Kv it registers before each change.
class ReleasedWriter final : public client::PassingKv {
 public:
  // Without a `delegation` it is a writer of this version.
  ReleasedWriter(client::Kv& kv, const Volume& volume, const Clock& clock, WritersRecord::Id id,
                 Delegation* delegation, const WriterOptions& options)
      : PassingKv(kv),
        store_(kv),
        clock_(clock),
        id_(id),
        delegation_(delegation),
        options_(options),
        writer_(kv, volume, clock, id, options) {}

  Writer& production() { return writer_; }

  Status Enter() {
    RETURN_IF_ERROR(writer_.Enter());
    return std::exchange(has_entered_, true) ? Status{} : TakeDelegation();
  }
  Status Look() {
    RETURN_IF_ERROR(writer_.Look());
    return TakeDelegation();
  }
  Status Leave() {
    has_entered_ = false;
    ++departures_;
    if (delegation_ != nullptr) delegation_->End();
    return writer_.Leave();
  }
  void Doubt() {
    writer_.Doubt();
    if (delegation_ == nullptr) return;
    delegation_->Doubt(clock_.MonotonicNanos() + options_.silence.count());
  }
  std::chrono::nanoseconds look_every(bool is_used) const {
    if (!is_used) return writer_.look_every();
    return held_version_ != 0 ? options_.term / 3 : options_.term;
  }

  Result<uint64_t> Put(ByteView key, ByteView value) override {
    RETURN_IF_ERROR(writer_.Enter());
    return Noted(store_.Put(key, value));
  }
  Result<bool> Delete(ByteView key) override {
    RETURN_IF_ERROR(writer_.Enter());
    return Noted(store_.Delete(key));
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    RETURN_IF_ERROR(writer_.Enter());
    return Noted(store_.Transact(transaction));
  }

 private:
  template <typename T>
  Result<T> Noted(Result<T> outcome) {
    if (!outcome && outcome.error().code == ErrorCode::kUnknownOutcome) Doubt();
    return outcome;
  }

  // The version of the record that shows this writer as the holder; 0: it is not the holder.
  Result<uint64_t> Claim() {
    ASSIGN_OR_RETURN(const auto stored, store_.Get(keys::Writers()));
    if (!stored) return 0;
    auto record = DecodeWriters(stored->value);
    if (!record || record->writers.size() != 1 || record->writers.front().id != id_) return 0;
    if (record->delegation == WritersRecord::Delegation::kOnes) return stored->version;
    record->delegation = WritersRecord::Delegation::kOnes;
    Batch batch;
    batch.RequireVersion(keys::Writers(), stored->version);
    batch.Put(keys::Writers(), EncodeWriters(*record));
    ASSIGN_OR_RETURN(const auto reply, batch.Commit(store_));
    return reply.succeeded ? reply.version : 0;
  }

  Status TakeDelegation() {
    if (delegation_ == nullptr) return {};
    const int64_t sent_at = clock_.MonotonicNanos();
    const uint64_t departures = departures_;
    ASSIGN_OR_RETURN(const uint64_t version, Claim());
    if (std::exchange(held_version_, version) != version) held_since_ = clock_.MonotonicNanos();
    if (version == 0 || departures != departures_) {
      delegation_->End();
    } else {
      delegation_->Hold(held_since_, sent_at + options_.term.count());
    }
    return {};
  }

  client::Kv& store_;
  const Clock& clock_;
  const WritersRecord::Id id_;
  Delegation* const delegation_;
  const WriterOptions options_;
  Writer writer_;
  bool has_entered_ = false;
  uint64_t departures_ = 0;
  uint64_t held_version_ = 0;
  int64_t held_since_ = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_SIM_RELEASED_WRITER_H_
