// SPDX-License-Identifier: Apache-2.0
//
// QuotaLedger: how one client enforces directory quotas without a read for each change.
//
// A read of a quota gives the client *credit* for a second: its part of 1 % of the limit, at most
// what is left. A change within the credit is counted in a shard of the counter that is in the
// change's own slot. The client moves its shards to the main counter before it reads again. A
// larger change goes to the main counter, under a compare if the limit is near. A slow client
// could lose that compare every time, so after a loss it reserves its bytes with a *hold* instead.
#ifndef METARING_FUSEFS_META_QUOTA_LEDGER_H_
#define METARING_FUSEFS_META_QUOTA_LEDGER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/directory_quota.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. What it is given outlives it.
class QuotaLedger {
 public:
  static constexpr std::chrono::seconds kCreditTerm{1};

  // kInVolume uses no shards. It suits a client that commits many changes at once.
  QuotaLedger(client::Kv& kv, const Clock& clock, Counting counting)
      : kv_(kv), clock_(clock), counting_(counting) {}

  // `noted` is called when there is something to settle. Set it once, before any change.
  void NotifyBy(std::function<void()> noted) { noted_ = std::move(noted); }

  // Checks and counts the batch's charges, and commits it to `kv`. It may add compares at the end.
  // kNoSpace with kOverQuota.
  Result<client::TransactReply> Commit(client::Kv& kv, Batch& batch);

  // Whether `bytes` may be acknowledged before they are charged: they are within this client's
  // share, and a tenth of each limit is free. Does not wait.
  bool HasAmpleRoom(const QuotaTags& quotas, int64_t bytes) const;
  // The same up to the limits. It reads the quotas.
  Result<bool> FitsInShare(const QuotaTags& quotas, int64_t bytes);
  // For `bytes` that must be buffered however small the share is. True: they exceed it, so other
  // clients now count them, until a batch calls EndHolds or for half a minute. `holder` is not 0,
  // and has one hold at a time. kNoSpace with kOverQuota.
  Result<bool> MakeRoom(const QuotaTags& quotas, int64_t bytes, uint64_t holder);

  // Includes this client's changes.
  Result<DirectoryQuota> Load(Ino quota);

  bool is_used() const;
  bool is_settled() const;
  // Moves the shards that this client has changed to the main counters.
  Status Settle() { return SettleShards(std::nullopt); }
  // The same for all shards, including those of clients that have crashed. It scans every slot.
  Status SettleAll();

 private:
  struct Account {
    DirectoryQuota quota;  // as last read, with the changes since that took no credit
    std::optional<int64_t> read_ns;
    int64_t contended_until_ns = INT64_MIN;
    // Sums of all growth on credit.
    Usage taken;
    Usage finished;  // its transactions have returned
    Usage ceiling;   // for `taken`
  };
  struct Shard {
    keys::QuotaCounter counter;
    uint64_t change = 0;  // the number of the last one
  };
  using NamedShard = std::pair<Bytes, Shard>;
  // What one batch has taken.
  struct Admission {
    std::vector<std::pair<Ino, Usage>> credit;
    std::vector<NamedShard> shards;
    size_t guards = 0;
    std::vector<Bytes> holds;
  };

  Status Admit(Batch& batch, Admission& admission);
  // False: the change has no credit, and belongs into the main counter.
  Result<bool> AdmitGrowth(Ino quota, Usage growth, Batch& batch, Admission& admission);
  // Before a refusal it collects all shards, where other clients may have freed space.
  Result<DirectoryQuota> LoadFor(Ino quota, Usage growth, uint64_t holder);
  Result<DirectoryQuota> LoadWithHolds(Ino quota, uint64_t holder);
  Status Hold(Ino quota, int64_t bytes, uint64_t holder);
  // False: the bytes are not reserved, and need a compare.
  Result<bool> HoldForBatch(Ino quota, int64_t bytes, Batch& batch, Admission& admission);
  void DropHolds(const std::vector<Bytes>& holds);
  void NoteLoss(const Batch& batch, size_t failed_compare);
  bool IsCurrent(const Account& account) const;
  void Finish(const Admission& admission);
  uint64_t ShardFor(const Batch& batch);
  Status SettleShards(std::optional<Ino> quota);

  client::Kv& kv_;
  const Clock& clock_;
  const Counting counting_;
  std::function<void()> noted_ = [] {};

  mutable Mutex mutex_;
  std::map<Ino, Account> accounts_ GUARDED_BY(mutex_);
  std::vector<Ino> held_ GUARDED_BY(mutex_);  // the quotas of the last hold
  std::map<Bytes, Shard> unsettled_ GUARDED_BY(mutex_);
  int64_t next_collection_ns_ GUARDED_BY(mutex_) = INT64_MIN;
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
  std::map<SlotId, uint64_t> shards_of_slots_ GUARDED_BY(mutex_);
  uint64_t shards_tried_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_QUOTA_LEDGER_H_
