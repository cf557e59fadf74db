// SPDX-License-Identifier: Apache-2.0
//
// TestBuffer: a running Buffer over a TestVolume's store, with leases that a test grants, recalls
// and takes away. It records every state of the keys above and below the buffer.
#ifndef METARING_TESTS_UNIT_FUSEFS_WRITEBACK_TEST_BUFFER_H_
#define METARING_TESTS_UNIT_FUSEFS_WRITEBACK_TEST_BUFFER_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <thread>
#include <vector>

#include "fusefs/writeback/buffered_kv.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs::writeback {

// Thread-safe. Keeps a digest of the keys after each successful transaction.
class HistoryKv final : public client::PassingKv {
 public:
  // `initial` has the keys that it starts with.
  HistoryKv(client::Kv& kv, client::Kv& initial, client::KeySlots slots);

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return slots_; }

  std::vector<uint64_t> digests() const;
  size_t reads() const { return reads_; }

 private:
  void Set(const Bytes& key, std::optional<Bytes> value) REQUIRES(mutex_);

  const client::KeySlots slots_;
  std::atomic<size_t> reads_{0};
  mutable Mutex mutex_;
  std::map<Bytes, Bytes> records_ GUARDED_BY(mutex_);
  uint64_t digest_ GUARDED_BY(mutex_) = 0;
  std::vector<uint64_t> digests_ GUARDED_BY(mutex_);
};

struct TestBufferOptions {
  // Nothing is flushed or released by age, and the test volume's clock may jump.
  BufferOptions buffer = {.age_max = std::chrono::years(1),
                          .idle_max = std::chrono::years(1),
                          .wait_max = std::chrono::years(1)};
  bool has_leases = true;
  uint32_t slots = 1;
  client::StagingLimits staging = {};
};

// Thread-safe. Makes `volume` use the buffer while it lives.
class TestBuffer final : private Store {
 public:
  using Send = std::function<Result<client::TransactReply>()>;
  // Decides what becomes of one attempt to commit a batch.
  using Fault = std::function<Result<client::TransactReply>(const Send&)>;

  explicit TestBuffer(TestVolume& volume, const TestBufferOptions& options = {});
  ~TestBuffer() override;
  TestBuffer(const TestBuffer&) = delete;
  TestBuffer& operator=(const TestBuffer&) = delete;

  Buffer& buffer() { return buffer_; }
  // The volume as another client sees it.
  const Context& stored() const { return stored_; }
  size_t store_reads() const { return below_.reads(); }
  // Whether each state of the store was a state above the buffer, in the same order.
  bool StoredOnlyPrefixes() const;

  void SetFault(Fault fault);
  void SetGate(ReplayGate gate);
  void Grant(uint64_t bytes) { granted_bytes_ = bytes; }
  // A full store takes only batches that may use its reserve.
  void SetFull(bool is_full) { is_full_ = is_full; }
  void Refuse(const Bytes& prefix, bool is_refused = true);
  std::vector<Bytes> leased() const;
  // Returns when the lease is released.
  void Recall(const Bytes& prefix);
  // The leader drops the lease without telling its holder.
  void Break(const Bytes& prefix);
  void BreakAll();
  std::vector<Loss> losses() const;
  std::set<Ino> uncovered() const;

 private:
  class TestLease;

  bool has_leases() const override { return has_leases_; }
  client::Kv& cached() override { return below_; }
  client::Kv& direct() override { return below_; }
  void NoteChanged(Ino /*home*/) override {}
  Result<lease::LeasePtr> Acquire(const Bytes& prefix) override;
  void Release(const lease::LeasePtr& lease) override;
  uint64_t granted_bytes() override { return granted_bytes_; }
  Result<client::TransactReply> Commit(const client::Transaction& batch,
                                       const std::vector<lease::LeasePtr>& fences) override;

  TestVolume& volume_;
  const bool has_leases_;
  HistoryKv below_;
  Buffer buffer_;
  BufferedKv kv_;
  HistoryKv above_;
  const Context stored_;
  std::atomic<uint64_t> granted_bytes_{UINT64_MAX};
  std::atomic<bool> is_full_{false};

  mutable Mutex mutex_;
  Fault fault_ GUARDED_BY(mutex_);
  ReplayGate gate_ GUARDED_BY(mutex_);
  bool is_replaying_ GUARDED_BY(mutex_) = false;  // from the gate until the next fenced batch
  std::map<Bytes, std::unique_ptr<TestLease>> leases_ GUARDED_BY(mutex_);
  std::set<Bytes> refused_ GUARDED_BY(mutex_);
  std::set<Bytes> broken_ GUARDED_BY(mutex_);
  std::vector<Loss> losses_ GUARDED_BY(mutex_);
  std::set<Ino> uncovered_ GUARDED_BY(mutex_);

  std::thread flusher_;
  std::thread releaser_;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_TESTS_UNIT_FUSEFS_WRITEBACK_TEST_BUFFER_H_
