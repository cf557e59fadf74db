// SPDX-License-Identifier: Apache-2.0
//
// Batch: builds the one transaction in which an operation ends. It gives the index of each compare,
// so that an operation can tell which one did not hold, and counts its size against kBatchBytesMax.
#ifndef METARING_FUSEFS_META_BATCH_H_
#define METARING_FUSEFS_META_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "fusefs/meta/epochs.h"
#include "fusefs/meta/inode.h"
#include "fusefs/meta/usage.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// What an operation that moves much puts into one transaction: half of what the layer below allows,
// the rest is for keys and the record. Items: less than half for the same reason.
inline constexpr size_t kBatchBytesMax = state::kTransactionBytesMax / 2;
inline constexpr size_t kBatchItemsMax = 3072;
// What one transaction may touch: each place (keys.h) can be in a slot of its own. Nodes of
// the first release accept no more slots than this.
inline constexpr size_t kBatchPlacesMax = 64;
static_assert(kBatchPlacesMax <= state::kTransactionSlotsMax);

// One caller.
class Batch {
 public:
  size_t RequireExists(Bytes key) {
    return Require(client::Compare::Kind::kExists, std::move(key));
  }
  size_t RequireAbsent(Bytes key) {
    return Require(client::Compare::Kind::kAbsent, std::move(key));
  }
  size_t RequireVersion(Bytes key, uint64_t version) {
    const size_t index = Require(client::Compare::Kind::kVersion, std::move(key));
    transaction_.compares.back().version = version;
    return index;
  }
  size_t RequireValue(Bytes key, Bytes value) {
    const size_t index = Require(client::Compare::Kind::kValue, std::move(key));
    bytes_ += value.size();
    transaction_.compares.back().value = std::move(value);
    return index;
  }
  // No key starts with `prefix`.
  size_t RequireEmpty(Bytes prefix) {
    return Require(client::Compare::Kind::kRangeEmpty, std::move(prefix));
  }

  void Put(Bytes key, Bytes value, bool may_stage = false) {
    client::Op& op = Append(client::Op::Kind::kPut, std::move(key));
    bytes_ += value.size();
    op.value = std::move(value);
    op.may_stage = may_stage;
  }
  void PutExpiring(Bytes key, Bytes value, int64_t ttl_ms) {
    Put(std::move(key), std::move(value));
    transaction_.then_ops.back().ttl_ms = ttl_ms;
  }
  void Delete(Bytes key) { Append(client::Op::Kind::kDelete, std::move(key)); }
  // Nothing for 0.
  void Add(Bytes key, int64_t delta) {
    if (delta != 0) Append(client::Op::Kind::kAdd, std::move(key)).delta = delta;
  }
  void Max(Bytes key, int64_t candidate) {
    Append(client::Op::Kind::kMax, std::move(key)).delta = candidate;
  }
  // An inode whose record is at `place` takes more of the volume, or less.
  void Count(Counting counting, const Place& place, Usage change);
  // The same of what was counted elsewhere, which the batch deletes there.
  void TakeCounts(Counting counting, const Place& place, Usage counts);
  // The same for the inode's directory quotas. They are checked when an operation commits.
  void Charge(const Inode& inode, Usage change) {
    if (inode.is_uncharged) return;
    for (const Ino quota : inode.quotas) charges_[quota] += change;
  }
  // Directory quotas count the batch, but do not refuse it.
  void PassQuotas() { passes_quotas_ = true; }
  // It takes the space that QuotaLedger::MakeRoom holds for `holder`. 0: none.
  void EndHolds(uint64_t holder) { quota_holder_ = holder; }
  // It makes a directory (1), or removes one (-1).
  void CountDirectory(Ino directory, int64_t change) {
    directories_.emplace_back(directory, change);
  }
  // Something is left beside `home` in this epoch, which does not end before the batch does;
  // `erasable` is what it takes of the volume until it is swept.
  void Leave(std::shared_ptr<Epoch> epoch, Ino home, const Usage& erasable) {
    epoch_ = std::move(epoch);
    left_.emplace_back(home, erasable);
  }
  // This gives space back: it may use the store's reserve.
  void FreesSpace() { transaction_.frees_space = true; }
  void SetRequestId(const client::RequestId& id) { transaction_.request_id = id; }

  // What is counted beside directories, and is not in the volume's counters.
  const std::vector<std::pair<Ino, Usage>>& counted() const { return counted_; }
  const std::vector<std::pair<Ino, int64_t>>& directories() const { return directories_; }
  // What is left beside directories, in `epoch`; null: nothing.
  const std::vector<std::pair<Ino, Usage>>& left() const { return left_; }
  const std::shared_ptr<Epoch>& epoch() const { return epoch_; }
  const client::Transaction& transaction() const { return transaction_; }
  const std::map<Ino, Usage>& charges() const { return charges_; }
  bool passes_quotas() const { return passes_quotas_; }
  uint64_t quota_holder() const { return quota_holder_; }
  size_t bytes() const { return bytes_; }
  size_t items() const { return transaction_.compares.size() + transaction_.then_ops.size(); }

  Result<client::TransactReply> Commit(client::Kv& kv) const;

 private:
  void AddUsage(Counting counting, const Place& place, Usage change, Usage noted);
  size_t Require(client::Compare::Kind kind, Bytes key) {
    bytes_ += key.size();
    client::Compare& compare = transaction_.compares.emplace_back();
    compare.kind = kind;
    compare.key = std::move(key);
    return transaction_.compares.size() - 1;
  }
  client::Op& Append(client::Op::Kind kind, Bytes key) {
    bytes_ += key.size();
    client::Op& op = transaction_.then_ops.emplace_back();
    op.kind = kind;
    op.key = std::move(key);
    return op;
  }

  client::Transaction transaction_;
  size_t bytes_ = 0;
  std::vector<std::pair<Ino, Usage>> counted_;
  std::vector<std::pair<Ino, int64_t>> directories_;
  std::map<Ino, Usage> charges_;
  bool passes_quotas_ = false;
  uint64_t quota_holder_ = 0;
  std::shared_ptr<Epoch> epoch_;
  std::vector<std::pair<Ino, Usage>> left_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_BATCH_H_
