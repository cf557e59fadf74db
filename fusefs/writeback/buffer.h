// SPDX-License-Identifier: Apache-2.0
//
// Buffer: decides a volume's transactions in memory and commits them later, in order and in
// batches. fusefs/ops runs on it unchanged, through BufferedKv. README.md has the design.
//
// It has no threads. Its owner runs RunFlusher and RunReleaser, each on a thread or a fiber.
#ifndef METARING_FUSEFS_WRITEBACK_BUFFER_H_
#define METARING_FUSEFS_WRITEBACK_BUFFER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "fusefs/writeback/batch_queue.h"
#include "fusefs/writeback/committer.h"
#include "fusefs/writeback/footprint.h"
#include "fusefs/writeback/ownership.h"
#include "fusefs/writeback/store.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::writeback {

struct BufferOptions {
  size_t dirty_bytes_max = size_t{64} << 20;  // then writers wait
  size_t clean_bytes_max = size_t{32} << 20;
  size_t batch_ops_max = 4096;
  size_t inherited_max = 16'384;  // directories without a lease of their own; at least 1
  // A batch is sent at this age. At twice this age, writers wait for it.
  std::chrono::nanoseconds age_max = std::chrono::seconds(1);
  std::chrono::nanoseconds idle_max = std::chrono::seconds(5);   // then a lease is released
  std::chrono::nanoseconds wait_max = std::chrono::seconds(30);  // then kDeadlineExceeded
  // After the store was full, changes are written through for at least this long. A batch waits as
  // long for a store whose reserve is full too.
  std::chrono::nanoseconds full_for = std::chrono::seconds(10);
  uint64_t client_id = 1;  // of the batches' request ids: random, and not 0
};

// Changes that were acknowledged and will never be committed.
struct Loss {
  Error error = {};
  std::vector<Step> steps = {};  // in their order
};

struct BufferEvents {
  // Runs on the flusher, while barriers and changes wait. It must not use the buffer.
  std::function<void(const Loss&)> lost = [](const Loss&) {};
  // Runs after a lease is granted, and before a change is buffered under it. It may wait.
  std::function<Status()> may_own = [] { return Status(); };
  ReplayGate may_replay = [](int64_t) { return Bytes(); };
  // Runs on the releaser: other clients can reach these places once it returns. Whatever was cached
  // under Buffer::Covers alone must be dropped. It may wait for a limited time.
  std::function<void(const std::vector<Ino>&)> uncovered = [](const std::vector<Ino>&) {};
};

struct BufferStats {
  uint64_t dirty_bytes = 0;
  uint64_t places = 0;
  bool is_retiring = false;  // places are being given up
  uint64_t buffered = 0;     // transactions; this and the following count since the start
  uint64_t written_through = 0;
  uint64_t batches = 0;
  uint64_t replayed = 0;  // batches that were committed without their leases
  uint64_t failures = 0;  // batches that have lost steps
  uint64_t lost = 0;      // transactions that programs had asked for
};

enum class Role : uint8_t {
  kRequest,
  // Access times, usage counts and sweeps. These take no leases and move no objects.
  kBackground,
};

// Thread-safe. Calls wait as a fiber or a thread does. `store` and `clock` outlive it.
class Buffer {
 public:
  Buffer(Store& store, const Clock& clock, const BufferOptions& options);
  Buffer(const Buffer&) = delete;
  Buffer& operator=(const Buffer&) = delete;
  ~Buffer() = default;

  // Buffering begins with this call; until then every transaction is written through.
  void Start(BufferEvents events);
  // Call both after Start. They return after Close, when their work is done.
  void RunFlusher();
  void RunReleaser();
  // What the flusher cannot commit within `patience` from now is lost. Does not wait.
  void GiveUpAfter(std::chrono::nanoseconds patience) {
    committer_.GiveUpAt(Now() + patience.count());
  }
  // The same, and ends buffering.
  void Close(std::chrono::nanoseconds patience);

  // A barrier: waits until all earlier changes are durable, or BufferEvents::lost has reported
  // them. After kDeadlineExceeded or kCancelled they stay buffered.
  Status AwaitDurable();

  // Whether the store's grant has room for that many bytes besides the batches.
  bool HasGrantFor(size_t bytes);
  // The store has refused a write for lack of space. Changes are written through for a while.
  void NoteFull();

  // As client::Kv, except that a successful transaction may not be durable yet. Buffered records
  // have versions that the store does not know; after their commit a compare may fail once.
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> wanted);
  Result<std::optional<client::Record>> Get(ByteView key);
  Result<client::ScanPage> Scan(const client::ScanRequest& request);
  Result<client::TransactReply> Transact(const client::Transaction& transaction, Role role);
  client::KeySlots slots() { return store_.cached().slots(); }

  // Starts to flush and release a lease from Store::Acquire. Does not block.
  void Recall(const lease::LeasePtr& lease);
  // As Coverage::Of, for the places that the buffer owns.
  std::optional<Covered> Covers(ByteView key);
  BufferStats stats() const;

 private:
  using MaybeRecord = std::optional<client::Record>;
  // What a scan found for a kRangeEmpty compare.
  struct RangeResult {
    uint64_t epoch = 0;
    bool is_empty = false;
  };
  using RangeResults = std::map<size_t, RangeResult>;  // by the index of the compare
  // What has to happen before a transaction can be decided.
  struct Need {
    // Of several needs, the later in this list comes first.
    enum class Kind : uint8_t { kNothing, kKeys, kRange, kLease, kWait, kWriteThrough };
    Kind kind = Kind::kNothing;
    Ino home = {};                 // kLease
    std::vector<Bytes> keys = {};  // kKeys
    size_t compare = 0;            // kRange
    uint64_t epoch = 0;            // kRange
  };
  // A key of an owned place that has to be read from the store.
  struct Miss {
    size_t index = 0;
    Ino home = {};
    uint64_t epoch = 0;
  };

  int64_t Now() const { return clock_.MonotonicNanos(); }

  // buffer.cc: waiting, flushing and releasing
  Status Wait(int64_t began_ns, std::chrono::nanoseconds step = std::chrono::seconds(1))
      REQUIRES(mutex_);
  Result<OwnedPlace*> AwaitPlace(Ino home) REQUIRES(mutex_);
  void Demand(uint64_t number) REQUIRES(mutex_);
  Status AwaitBatch(uint64_t number) REQUIRES(mutex_);
  void Advance() REQUIRES(mutex_);
  const PendingBatch* AwaitDueBatch();
  Result<size_t> CommitFrom(const PendingBatch& oldest) EXCLUDES(mutex_);
  void NoteCommitted();
  void ReplayAll(Status status);
  std::optional<Ownership::Retirement> AwaitRetirement();

  // buffer_read.cc
  Status Load(std::span<const Bytes> wanted, const std::vector<Miss>& misses,
              std::vector<MaybeRecord>& records);
  Status ReadAhead(const Miss& miss, ByteView key);
  OwnedPlace* LearningPlace(const Miss& miss) REQUIRES(mutex_);
  void LearnItems(const Miss& miss, const client::ScanPage& page);
  void LimitImages() REQUIRES(mutex_);
  void DropUsage() REQUIRES(mutex_);
  Status RefreshUsage();
  Result<std::vector<MaybeRecord>> ReadUsage(std::span<const Bytes> wanted);
  Status AwaitSharedKeys(ByteView begin, ByteView end) REQUIRES(mutex_);
  Result<client::ScanPage> ScanHeader(const client::ScanRequest& request, Ino home);
  Result<client::ScanPage> ScanAfter(client::ScanRequest request, const KeyClass& of,
                                     Bytes last_key);
  Result<client::ScanPage> ScanOnce(const client::ScanRequest& request, const KeyClass& of);

  // buffer_write.cc
  Result<Need> AwaitTurn(const Footprint& footprint, Role role) REQUIRES(mutex_);
  Need NeedOfPlaces(const Footprint& footprint, Role role, int64_t now_ns) REQUIRES(mutex_);
  Need NeedOfPlace(Ino home, Role role, int64_t now_ns) REQUIRES(mutex_);
  Need NeedOfRecords(const client::Transaction& transaction, const Footprint& footprint,
                     const RangeResults& ranges) REQUIRES(mutex_);
  bool MayExpose(const Footprint& footprint, Role role) REQUIRES(mutex_);
  bool IsFull(int64_t now_ns) const REQUIRES(mutex_);
  bool IsGranted(size_t bytes, int64_t now_ns) REQUIRES(mutex_);
  Status Satisfy(const Need& need, const client::Transaction& transaction, RangeResults& ranges);
  Status Acquire(Ino home);
  bool Install(Ino home, const lease::LeasePtr& lease) REQUIRES(mutex_);
  bool Holds(const client::Compare& compare, const RangeResult* range) REQUIRES(mutex_);
  std::optional<client::TransactReply> Decide(const client::Transaction& transaction,
                                              const Footprint& footprint, Role role,
                                              const RangeResults& ranges) REQUIRES(mutex_);
  OwnedPlace* GuardedPlace(ByteView key) REQUIRES(mutex_);
  Extent WithGuards(const client::Transaction& transaction, const Footprint& footprint)
      REQUIRES(mutex_);
  void AddGuards(const client::Transaction& transaction, const Footprint& footprint)
      REQUIRES(mutex_);
  void AddStep(const client::Transaction& transaction, const std::vector<Write>& writes, Role role)
      REQUIRES(mutex_);
  void Apply(Write write, uint64_t version) REQUIRES(mutex_);

  // buffer_through.cc
  Result<client::TransactReply> WriteThrough(const client::Transaction& transaction,
                                             const Footprint& footprint, Role role);
  Result<client::TransactReply> FlushAndSend(const client::Transaction& transaction,
                                             const Footprint& footprint, Role role);
  Status EndInheritance(const Footprint& footprint);
  std::optional<size_t> ForgetKeysOf(const client::Transaction& transaction) REQUIRES(mutex_);

  Store& store_;
  const Clock& clock_;
  const BufferOptions options_;
  BufferEvents events_;  // constant after Start
  Committer committer_;  // the flusher's

  mutable Mutex mutex_;
  fiber::CondVar changed_;
  fiber::CondVar flusher_woken_;
  fiber::CondVar releaser_woken_;
  BatchQueue queue_ GUARDED_BY(mutex_);
  Ownership owned_ GUARDED_BY(mutex_);
  Entries blocks_ GUARDED_BY(mutex_);                                 // all dirty
  std::map<Bytes, Position, std::less<>> shared_ GUARDED_BY(mutex_);  // keys with buffered writes
  std::unordered_map<Ino, int> passing_ GUARDED_BY(mutex_);           // write-throughs, by place
  uint64_t last_version_ GUARDED_BY(mutex_);
  uint64_t wanted_batch_ GUARDED_BY(mutex_) = 0;  // somebody waits for it, so it is due
  int64_t next_idle_check_ns_ GUARDED_BY(mutex_) = 0;

  // The volume's usage counters with the buffered changes, for quota checks.
  struct UsageCache {
    std::map<Bytes, std::optional<int64_t>, std::less<>> values = {};
    int64_t read_ns = 0;
    int readers = 0;
    int writers = 0;     // write-throughs
    uint64_t epoch = 0;  // grows whenever `values` is dropped
  };
  UsageCache usage_ GUARDED_BY(mutex_);

  enum class Phase : uint8_t { kNew, kBuffering, kClosed };
  Phase phase_ GUARDED_BY(mutex_) = Phase::kNew;
  bool is_replaying_ GUARDED_BY(mutex_) = false;  // meanwhile the queue does not change
  uint64_t granted_bytes_ GUARDED_BY(mutex_) = 0;
  int64_t grant_read_ns_ GUARDED_BY(mutex_) = 0;
  // Set after a batch found no space. Buffering resumes when a later write-through has found some.
  std::optional<int64_t> full_until_ns_ GUARDED_BY(mutex_);
  BufferStats stats_ GUARDED_BY(mutex_);
};

// Versions of buffered records start here. No store reaches it.
inline constexpr uint64_t kBufferedVersionMin = uint64_t{1} << 62;

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_BUFFER_H_
