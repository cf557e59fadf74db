// SPDX-License-Identifier: Apache-2.0
//
// The LMDB form of Store: who may freeze, flush and wait, and when. The parts are elsewhere:
// overlays (overlay.h), what readers see (snapshot.h), the file (data_file.h).
//
// A freeze makes the active overlay the frozen one and starts an empty one. It happens between
// transactions, when there is no frozen one: in Begin when the active overlay is full, in Flush,
// and in the flusher by age. The flusher writes the frozen overlay and drops it. On a full disk the
// overlay stays and is tried again each second, and sooner when Flush asks; whatever else goes
// wrong while flushing ends the process, whose log still has everything.
#include <pthread.h>

#include <atomic>
#include <chrono>
#include <thread>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/plant.h"
#include "kvnode/store/data_file.h"
#include "kvnode/store/layers.h"
#include "kvnode/store/snapshot.h"
#include "kvnode/store/store.h"

namespace metaring::store {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr auto kCareInterval = std::chrono::seconds(1);
constexpr auto kIdleInterval = std::chrono::seconds(60);
constexpr auto kRetryDelayMin = std::chrono::milliseconds(10);
// Longer than an overlay is let grow old, so that a steady load is never taken for quiet.
constexpr auto kQuietAfter = std::chrono::seconds(10);
constexpr uint64_t kOverlayBytesMin = 4096;
constexpr uint64_t kOverlayPagesMin = 16;
constexpr uint64_t kDiskFullDivisor = 8;

class LmdbView : public View {
 public:
  explicit LmdbView(Snapshot snapshot) : snapshot_(std::move(snapshot)) {}
  Result<std::optional<ByteView>> Get(ByteView key) const override { return snapshot_.Get(key); }
  Result<bool> Contains(ByteView key) const override { return snapshot_.Contains(key); }
  std::unique_ptr<Cursor> NewCursor() const override { return snapshot_.NewCursor(); }
  LoadedValues* loaded_values() const override { return snapshot_.loaded_values(); }

 private:
  const Snapshot snapshot_;
};

class LmdbStore : public Store {
 public:
  LmdbStore(std::unique_ptr<DataFile> file, const StoreOptions& options);
  LmdbStore(const LmdbStore&) = delete;
  LmdbStore& operator=(const LmdbStore&) = delete;
  ~LmdbStore() override;

  Result<std::unique_ptr<View>> NewView() const override;
  Result<std::unique_ptr<Txn>> Begin() override EXCLUDES(mutex_);
  bool BeginWaits() const override EXCLUDES(mutex_);
  uint64_t applied() const override { return applied_.load(std::memory_order_acquire); }
  uint64_t flushed() const override { return flushed_.load(std::memory_order_acquire); }
  Status Flush() override EXCLUDES(mutex_);
  void EnableValueFiles() override EXCLUDES(mutex_);
  Usage usage() const override EXCLUDES(mutex_);
  void SetBytesElsewhere(uint64_t bytes) override { bytes_elsewhere_ = bytes; }
  size_t readers() const override { return board_.Get()->env->readers(); }
  void StartCompaction() override EXCLUDES(mutex_);
  Compaction compaction() const override EXCLUDES(mutex_);

  // The open transaction's.
  void Publish(uint64_t applied) EXCLUDES(mutex_);
  void Abandon() EXCLUDES(mutex_);
  LoggedValues& logged_values() { return file_->logged_values(); }

 private:
  bool IsFull(const Overlay& overlay) const REQUIRES(mutex_);
  bool ActiveHasCommits() const REQUIRES(mutex_);
  void EndTxn() REQUIRES(mutex_);
  void FreezeIfWanted() REQUIRES(mutex_);
  void PostLayers() REQUIRES(mutex_);

  void RunFlusher() EXCLUDES(mutex_);
  bool FlushIsDue(SteadyClock::time_point now) const REQUIRES(mutex_);
  void FlushFrozen() REQUIRES(mutex_);
  void TakeCare(bool quiet) REQUIRES(mutex_);
  void RecreateIfDeleted() REQUIRES(mutex_);
  void Compact() REQUIRES(mutex_);
  void ExtendIndex() REQUIRES(mutex_);
  void ReclaimValues() REQUIRES(mutex_);
  SteadyClock::duration UntilNextWork(SteadyClock::time_point now) const REQUIRES(mutex_);

  const StoreOptions options_;
  const std::unique_ptr<DataFile> file_;  // the flusher's
  LayerBoard board_;
  std::atomic<uint64_t> sequence_ = 0;  // of the last commit; moves before applied_
  std::atomic<uint64_t> applied_;
  std::atomic<uint64_t> flushed_;  // flushed <= applied
  std::atomic<uint64_t> bytes_elsewhere_{0};
  std::atomic<bool> uses_value_files_ = false;

  mutable Mutex mutex_;
  CondVar work_;  // for the flusher
  CondVar done_;  // a flush has ended, well or not
  std::shared_ptr<Overlay> active_ GUARDED_BY(mutex_);
  std::shared_ptr<Overlay> frozen_ GUARDED_BY(mutex_);  // null: nothing to flush
  uint64_t frozen_applied_ GUARDED_BY(mutex_) = 0;      // what `frozen_` stands for
  uint64_t frozen_last_ GUARDED_BY(mutex_);             // the applied index of the last freeze
  uint64_t base_commit_ GUARDED_BY(mutex_);             // of the last flush
  std::shared_ptr<LmdbEnv> env_ GUARDED_BY(mutex_);     // that has this commit
  std::shared_ptr<const void> pin_ GUARDED_BY(mutex_);  // for its readers
  SteadyClock::time_point reclaim_at_ GUARDED_BY(mutex_);
  SteadyClock::time_point index_at_ GUARDED_BY(mutex_) = SteadyClock::time_point::max();
  DataUse use_ GUARDED_BY(mutex_);                           // as of the last flush or care
  SteadyClock::time_point active_since_ GUARDED_BY(mutex_);  // its first commit
  SteadyClock::time_point retry_at_ GUARDED_BY(mutex_);      // not to flush before it
  SteadyClock::duration retry_delay_ GUARDED_BY(mutex_) = kRetryDelayMin;  // after the next failure
  SteadyClock::time_point last_large_flush_ GUARDED_BY(mutex_);  // see DataFile::WroteMuch
  uint64_t failed_flushes_ GUARDED_BY(mutex_) = 0;
  Error last_failure_ GUARDED_BY(mutex_){ErrorCode::kNoSpace, ""};
  Compaction compaction_ GUARDED_BY(mutex_);
  bool txn_open_ GUARDED_BY(mutex_) = false;
  bool freeze_wanted_ GUARDED_BY(mutex_) = false;
  bool stop_ GUARDED_BY(mutex_) = false;

  std::thread flusher_;
};

class LmdbStoreTxn : public Txn {
 public:
  LmdbStoreTxn(LmdbStore& store, Snapshot snapshot)
      : store_(store), snapshot_(std::move(snapshot)), overlay_(snapshot_.active()) {
    snapshot_.ReadUncommitted();
  }
  LmdbStoreTxn(const LmdbStoreTxn&) = delete;
  LmdbStoreTxn& operator=(const LmdbStoreTxn&) = delete;
  ~LmdbStoreTxn() override {
    if (!open_) return;
    overlay_.Drop(snapshot_.sequence());
    store_.Abandon();
  }
  Result<std::optional<ByteView>> Get(ByteView key) const override { return snapshot_.Get(key); }
  Result<bool> Contains(ByteView key) const override { return snapshot_.Contains(key); }
  std::unique_ptr<Cursor> NewCursor() const override { return snapshot_.NewCursor(); }
  LoadedValues* loaded_values() const override { return snapshot_.loaded_values(); }
  Result<std::optional<ByteView>> GetSmall(ByteView key) const override {
    ASSIGN_OR_RETURN(const std::optional<ByteView> stored, snapshot_.GetStored(key));
    const auto reference = stored ? ParseReference(*stored) : std::nullopt;
    if (!reference) return stored;
    if (reference->head.size() + reference->length >= kLargeValueBytes) return std::nullopt;
    return Get(key);
  }
  void Put(ByteView key, ByteView value) override {
    CHECK(open_ && !key.empty() && key.size() <= kKeyBytesMax && value.size() <= kValueBytesMax);
    const Bytes escaped = ParseReference(value) ? EncodeReference({.head = value}) : Bytes();
    overlay_.Put(snapshot_.sequence(), key, escaped.empty() ? value : escaped);
  }
  // The source keeps the extent in use at least until the flush that also stores the copy.
  void PutCopy(ByteView key, ByteView value, ByteView source) override {
    const auto stored = snapshot_.GetStored(source);
    if (!stored || !*stored || !ParseReference(**stored)) return Put(key, value);
    CHECK(open_ && !key.empty() && key.size() <= kKeyBytesMax);
    overlay_.Put(snapshot_.sequence(), key, **stored);
  }
  void Delete(ByteView key) override {
    CHECK(open_ && !key.empty() && key.size() <= kKeyBytesMax);
    overlay_.Delete(snapshot_.sequence(), key);
  }
  void NoteLogged(ByteView value, const FilePlace& place) override {
    store_.logged_values().Add(value, place);
  }
  void Commit(uint64_t applied) override {
    CHECK(open_);
    open_ = false;
    overlay_.Keep();
    store_.Publish(applied);
  }

 private:
  LmdbStore& store_;
  Snapshot snapshot_;
  Overlay& overlay_;
  bool open_ = true;
};

LmdbStore::LmdbStore(std::unique_ptr<DataFile> file, const StoreOptions& options)
    : options_(options),
      file_(std::move(file)),
      applied_(file_->applied()),
      flushed_(file_->applied()),
      active_(std::make_shared<Overlay>(options.overlay_bytes_max)),
      frozen_last_(file_->applied()),
      base_commit_(file_->commit()),
      env_(file_->env()),
      pin_(file_->pin()),
      use_(file_->use()) {
  const MutexLock lock(mutex_);
  PostLayers();
  flusher_ = std::thread([this] {
    ::pthread_setname_np(::pthread_self(), "flusher");
    RunFlusher();
  });
}

LmdbStore::~LmdbStore() {
  {
    MutexLock lock(mutex_);
    CHECK(!txn_open_);
    stop_ = true;
    freeze_wanted_ = true;
    retry_at_ = {};
    work_.NotifyOne();
  }
  flusher_.join();
}

Result<std::unique_ptr<View>> LmdbStore::NewView() const {
  ASSIGN_OR_RETURN(Snapshot snapshot, Snapshot::Take(board_, sequence_));
  return std::make_unique<LmdbView>(std::move(snapshot));
}

Result<std::unique_ptr<Txn>> LmdbStore::Begin() {
  {
    MutexLock lock(mutex_);
    CHECK(!txn_open_);
    for (;;) {
      if (IsFull(*active_)) freeze_wanted_ = true;
      FreezeIfWanted();
      if (!IsFull(*active_)) break;
      done_.Wait(mutex_);
    }
    txn_open_ = true;
  }
  auto snapshot = Snapshot::Take(board_, sequence_);
  if (!snapshot) {
    Abandon();
    return Fail(std::move(snapshot).error());
  }
  return std::make_unique<LmdbStoreTxn>(*this, std::move(*snapshot));
}

bool LmdbStore::BeginWaits() const {
  MutexLock lock(mutex_);
  return IsFull(*active_) && frozen_ != nullptr;
}

void LmdbStore::Publish(uint64_t applied) {
  MutexLock lock(mutex_);
  CHECK(applied > applied_.load(std::memory_order_relaxed));
  if (!ActiveHasCommits()) {
    active_since_ = SteadyClock::now();
    work_.NotifyOne();
  }
  sequence_.fetch_add(1, std::memory_order_release);
  applied_.store(applied, std::memory_order_release);
  EndTxn();
}

void LmdbStore::Abandon() {
  MutexLock lock(mutex_);
  EndTxn();
}

void LmdbStore::EndTxn() {
  txn_open_ = false;
  FreezeIfWanted();
}

Status LmdbStore::Flush() {
  MutexLock lock(mutex_);
  const uint64_t target = applied_.load(std::memory_order_relaxed);
  const uint64_t failed_before = failed_flushes_;
  if (frozen_last_ < target) freeze_wanted_ = true;
  FreezeIfWanted();
  retry_at_ = {};
  work_.NotifyOne();
  while (flushed_.load(std::memory_order_relaxed) < target) {
    if (failed_flushes_ > failed_before) return Fail(last_failure_);
    done_.Wait(mutex_);
  }
  return {};
}

void LmdbStore::EnableValueFiles() {
  if (uses_value_files_.exchange(true)) return;
  const MutexLock lock(mutex_);
  index_at_ = {};
  work_.NotifyOne();
}

Usage LmdbStore::usage() const {
  MutexLock lock(mutex_);
  Usage usage;
  usage.overlay_bytes = active_->bytes_used() + (frozen_ == nullptr ? 0 : frozen_->bytes_used());
  usage.bytes_used = use_.bytes + use_.value_bytes + usage.overlay_bytes + bytes_elsewhere_;
  usage.value_bytes = use_.value_bytes;
  usage.bytes_quota = options_.quota_bytes;
  usage.bytes_reserve = options_.reserve_bytes;
  usage.bytes_free = use_.free_bytes;
  usage.keys_flushed = use_.keys;
  usage.disk_full = use_.disk_full;
  return usage;
}

void LmdbStore::StartCompaction() {
  const MutexLock lock(mutex_);
  compaction_.running = true;
  work_.NotifyOne();
}

Compaction LmdbStore::compaction() const {
  const MutexLock lock(mutex_);
  return compaction_;
}

// Another program can fill the disk at any time, and only the next flush notices. So both overlays
// together must fit into the spare space, or else take only a small part of the reserve.
bool LmdbStore::IsFull(const Overlay& overlay) const {
  if (overlay.bytes_used() >= std::max(options_.overlay_bytes_max, kOverlayBytesMin)) return true;
  if (options_.reserve_bytes == 0) return false;
  const uint64_t reserve = options_.reserve_bytes;
  // Free pages may be too scattered for its values.
  if (use_.tight && overlay.bytes_used() >= std::max(reserve / kDiskFullDivisor, kOverlayBytesMin))
    return true;
  const uint64_t taken = frozen_ == nullptr ? 0 : use_.PagesFor(*frozen_) * use_.page_bytes;
  const uint64_t spare = use_.spare_bytes - std::min(use_.spare_bytes, taken);
  const uint64_t room = use_.tight ? (reserve + use_.free_bytes) / kDiskFullDivisor
                                   : std::clamp(spare, reserve / kDiskFullDivisor, reserve);
  return use_.PagesFor(overlay) >= std::max(room / use_.page_bytes, kOverlayPagesMin);
}

bool LmdbStore::ActiveHasCommits() const {
  return applied_.load(std::memory_order_relaxed) > frozen_last_;
}

void LmdbStore::FreezeIfWanted() {
  if (!freeze_wanted_ || txn_open_ || frozen_ != nullptr) return;
  freeze_wanted_ = false;
  if (ActiveHasCommits()) {
    frozen_ = std::move(active_);
    frozen_applied_ = frozen_last_ = applied_.load(std::memory_order_relaxed);
    work_.NotifyOne();
  } else if (active_->bytes_used() == 0) {
    return;
  }
  active_ = std::make_shared<Overlay>(options_.overlay_bytes_max);
  PostLayers();
}

void LmdbStore::PostLayers() {
  board_.Post(std::make_shared<const Layers>(Layers{
      active_, frozen_, base_commit_, env_, &file_->value_files(), pin_, use_.index_rows != 0}));
}

void LmdbStore::RunFlusher() {
  mutex_.Lock();
  auto last_care = SteadyClock::now();
  for (;;) {
    if (SteadyClock::now() >= index_at_) ExtendIndex();
    const auto now = SteadyClock::now();
    const bool old =
        now - active_since_ >= std::chrono::nanoseconds(options_.overlay_age_max_nanos);
    if (old && ActiveHasCommits()) freeze_wanted_ = true;
    FreezeIfWanted();
    if (FlushIsDue(now)) {
      FlushFrozen();
      RecreateIfDeleted();
      ReclaimValues();
      last_care = SteadyClock::now();
      if (!compaction_.running) continue;
    }
    if (compaction_.running) {
      Compact();
      continue;
    }
    if (stop_) break;
    if (now >= reclaim_at_) {
      ReclaimValues();
      continue;
    }
    if (now - last_care >= kCareInterval) {
      RecreateIfDeleted();
      TakeCare(frozen_ == nullptr && now - last_large_flush_ >= kQuietAfter);
      last_care = SteadyClock::now();
      continue;  // the lock was away: there may be work that nobody will tell of again
    }
    work_.WaitFor(mutex_, UntilNextWork(now));
  }
  RecreateIfDeleted();
  if (env_->IsDeleted() && env_->HasItsDirectory())
    FatalExit("store", "stopping without having written the deleted data.mdb again");
  mutex_.Unlock();
}

bool LmdbStore::FlushIsDue(SteadyClock::time_point now) const {
  return frozen_ != nullptr && now >= retry_at_;
}

SteadyClock::duration LmdbStore::UntilNextWork(SteadyClock::time_point now) const {
  SteadyClock::duration wait = kIdleInterval;
  if (file_->NeedsCare()) wait = kCareInterval;
  if (frozen_ != nullptr) wait = std::max<SteadyClock::duration>(retry_at_ - now, {});
  wait = std::min<SteadyClock::duration>(wait, std::min(reclaim_at_, index_at_) - now);
  if (ActiveHasCommits()) {
    const auto due = active_since_ + std::chrono::nanoseconds(options_.overlay_age_max_nanos);
    // An overlay that is due and was not frozen now waits for a transaction or a flush to end.
    wait = std::min<SteadyClock::duration>(wait, due > now ? due - now : kCareInterval);
  }
  return wait;
}

void LmdbStore::FlushFrozen() {
  std::shared_ptr<Overlay> overlay = frozen_;
  const uint64_t applied = frozen_applied_;
  mutex_.Unlock();
  const bool was_full = file_->use().disk_full;
  const Status written = IsPlanted(Plant::kOverlayDropped)
                             ? Status()
                             : file_->Write(*overlay, applied, uses_value_files_);
  if (!written && written.error().code != ErrorCode::kNoSpace) {
    FatalExit("store", "cannot flush to data.mdb: " + written.error().message);
  }
  mutex_.Lock();
  use_ = file_->use();
  if (file_->WroteMuch()) last_large_flush_ = SteadyClock::now();
  if (written) {
    retry_delay_ = kRetryDelayMin;
    frozen_ = nullptr;
    base_commit_ = file_->commit();
    pin_ = file_->pin();
    flushed_.store(applied, std::memory_order_release);
    PostLayers();
  } else {
    if (!was_full)
      LogWarn("store", "cannot flush to data.mdb, will retry: {}", written.error().message);
    ++failed_flushes_;
    retry_at_ = SteadyClock::now() + retry_delay_;
    retry_delay_ = std::min<SteadyClock::duration>(2 * retry_delay_, kCareInterval);
    last_failure_ = written.error();
  }
  done_.NotifyAll();
  // The last reader of the overlay unmaps it; here without the lock, if it is us.
  mutex_.Unlock();
  overlay.reset();
  mutex_.Lock();
}

void LmdbStore::Compact() {
  // Deletes that are still in an overlay would not free their pages.
  const uint64_t target = applied_.load(std::memory_order_relaxed);
  const uint64_t failed_before = failed_flushes_;
  while (flushed_.load(std::memory_order_relaxed) < target && failed_flushes_ == failed_before) {
    freeze_wanted_ = true;
    FreezeIfWanted();
    if (frozen_ != nullptr) {
      FlushFrozen();
    } else {
      work_.WaitFor(mutex_, kRetryDelayMin);  // a transaction is open
    }
  }
  mutex_.Unlock();
  const Status compacted = file_->Compact([this] {
    const MutexLock lock(mutex_);
    return stop_;
  });
  mutex_.Lock();
  env_ = file_->env();
  base_commit_ = file_->commit();
  use_ = file_->use();
  PostLayers();
  TakeCare(false);
  compaction_ = {false, compaction_.finished + 1, std::nullopt};
  if (!compacted) compaction_.error = compacted.error();
}

void LmdbStore::RecreateIfDeleted() {
  mutex_.Unlock();
  const Result<bool> is_recreated = file_->RecreateIfDeleted();
  mutex_.Lock();
  if (!is_recreated) {
    const std::string text =
        "cannot write the deleted data.mdb again: " + is_recreated.error().message;
    if (!stop_) FatalExit("store", text);
    return LogError("store", "{}", text);
  }
  use_ = file_->use();
  if (!*is_recreated) return;
  env_ = file_->env();
  base_commit_ = file_->commit();
  PostLayers();
}

// Takes at most a quarter of the flusher's time.
void LmdbStore::ExtendIndex() {
  mutex_.Unlock();
  const auto start = SteadyClock::now();
  const Result<bool> is_complete = file_->ExtendIndex();
  const auto end = SteadyClock::now();
  auto next = SteadyClock::time_point::max();
  if (is_complete) {
    if (!*is_complete) next = end + 3 * (end - start);
  } else if (const Error& error = is_complete.error(); error.code == ErrorCode::kCorrupt) {
    // An embedded store has no repair, and its other keys must stay readable.
    LogError("store", "cannot index the keys: {}", error.message);
  } else if (error.code == ErrorCode::kNoSpace || error.code == ErrorCode::kBusy) {
    next = end + kCareInterval;
  } else {
    FatalExit("store", "cannot index the keys: " + error.message);
  }
  mutex_.Lock();
  index_at_ = next;
  base_commit_ = file_->commit();
  use_ = file_->use();
  PostLayers();
}

void LmdbStore::ReclaimValues() {
  mutex_.Unlock();
  const auto pause = file_->ReclaimValues();
  mutex_.Lock();
  reclaim_at_ = pause ? SteadyClock::now() + *pause : SteadyClock::time_point::max();
}

void LmdbStore::TakeCare(bool quiet) {
  mutex_.Unlock();
  const Status cared = file_->Care(quiet);
  if (!cared) FatalExit("store", "data.mdb is no longer usable: " + cared.error().message);
  mutex_.Lock();
  use_ = file_->use();
}

}  // namespace

Result<std::unique_ptr<Store>> OpenLmdbStore(const std::string& directory,
                                             const StoreOptions& options) {
  ASSIGN_OR_RETURN(auto file, DataFile::Open(directory, options));
  return std::make_unique<LmdbStore>(std::move(file), options);
}

}  // namespace metaring::store
