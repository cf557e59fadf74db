// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/outcomes.h"

#include <algorithm>

namespace metaring::state {
namespace {

// Looks at the outcomes of the next client from `start` on, and drops them when they are too old.
void DropOneOldClient(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t start) {
  auto cursor = txn.NewCursor();
  const Bytes range = StoreKey(scope, KeyKind::kOutcomes, "");
  cursor->Seek(OutcomesKey(scope, start), PrefixEnd(range));
  if (!cursor->Valid()) cursor->SeekPrefix(range);
  if (!cursor->Valid()) return;
  const auto outcomes = Unseal(cursor->key(), cursor->value(), DecodeOutcomes);
  // What is damaged stays: without it a retry would be applied here, and not at other replicas.
  if (!outcomes || log_time_nanos - outcomes->log_time_nanos <= kOutcomesAgeMaxNanos) return;
  const Bytes key(cursor->key());
  cursor.reset();
  txn.Delete(key);
}

// Two clients are looked at for each that is new, so that half of the table at most is old; and one
// now and then, for when there are no new ones. They are different ones each time, so no index by
// age is needed.
void Sweep(store::Txn& txn, Scope scope, int64_t log_time_nanos, bool new_client,
           uint64_t version) {
  constexpr uint64_t kWritesForOneLook = 16;
  const uint64_t start = (version ^ version >> 32) * 0x9E3779B97F4A7C15;
  const bool looks = new_client || (start >> 32) % kWritesForOneLook == 0;
  if (looks) DropOneOldClient(txn, scope, log_time_nanos, start);
  if (new_client) DropOneOldClient(txn, scope, log_time_nanos, ~start);
}

}  // namespace

const Outcome* ClientOutcomes::Find(uint64_t sequence) const {
  for (const Outcome& outcome : kept) {
    if (outcome.sequence == sequence) return &outcome;
  }
  return nullptr;
}

void ClientOutcomes::Add(const Outcome& outcome, uint64_t lowest_outstanding) {
  const auto place =
      std::upper_bound(kept.begin(), kept.end(), outcome,
                       [](const Outcome& a, const Outcome& b) { return a.sequence < b.sequence; });
  kept.insert(place, outcome);
  if (lowest_outstanding > 0) floor = std::max(floor, lowest_outstanding - 1);
  if (kept.size() > kOutcomesPerClientMax) {
    floor = std::max(floor, kept[kept.size() - kOutcomesPerClientMax - 1].sequence);
  }
  std::erase_if(kept, [this](const Outcome& o) { return o.sequence <= floor; });
}

Bytes EncodeOutcomes(const ClientOutcomes& outcomes) {
  Bytes raw;
  AppendLittleU64(raw, static_cast<uint64_t>(outcomes.log_time_nanos));
  AppendVarint(raw, outcomes.floor);
  AppendVarint(raw, outcomes.kept.size());
  for (const Outcome& outcome : outcomes.kept) {
    AppendVarint(raw, outcome.sequence);
    AppendU8(raw, outcome.succeeded ? 1 : 0);
    AppendVarint(raw, outcome.version);
    AppendVarint(raw, outcome.failed_compare);
  }
  return raw;
}

Result<ClientOutcomes> DecodeOutcomes(ByteView raw) {
  Reader reader(raw);
  ClientOutcomes outcomes;
  outcomes.log_time_nanos = static_cast<int64_t>(reader.LittleU64());
  outcomes.floor = reader.Varint();
  const uint64_t count = reader.Varint();
  for (uint64_t i = 0; reader.ok() && i < count && i < kOutcomesPerClientMax; ++i) {
    Outcome outcome;
    outcome.sequence = reader.Varint();
    outcome.succeeded = reader.U8() != 0;
    outcome.version = reader.Varint();
    outcome.failed_compare = reader.Varint();
    outcomes.kept.push_back(outcome);
  }
  if (!reader.Done())
    return Fail(ErrorCode::kCorrupt, "a client's record of request outcomes is corrupt");
  return outcomes;
}

Result<Repetition> LoadRepetition(const store::View& view, Scope scope, const RequestId& id) {
  Repetition repetition;
  const Bytes key = OutcomesKey(scope, id.client);
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (raw) {
    ASSIGN_OR_RETURN(repetition.outcomes, Unseal(key, *raw, DecodeOutcomes));
    repetition.new_client = false;
  }
  if (const Outcome* first = repetition.outcomes.Find(id.sequence)) {
    repetition.first = TransactReply{first->succeeded, first->version, first->failed_compare, {}};
  } else if (id.sequence <= repetition.outcomes.floor) {
    return Fail(ErrorCode::kUnknownOutcome,
                "the request id is too old, and its outcome is no longer stored");
  }
  return repetition;
}

void Remember(store::Txn& txn, Scope scope, int64_t log_time_nanos, uint64_t version,
              const RequestId& id, Repetition& repetition, const TransactReply& reply) {
  ClientOutcomes& outcomes = repetition.outcomes;
  outcomes.Add({id.sequence, reply.succeeded, reply.version, reply.failed_compare},
               id.lowest_outstanding);
  outcomes.log_time_nanos = log_time_nanos;
  PutSealed(txn, OutcomesKey(scope, id.client), EncodeOutcomes(outcomes));
  Sweep(txn, scope, log_time_nanos, repetition.new_client, version);
}

}  // namespace metaring::state
