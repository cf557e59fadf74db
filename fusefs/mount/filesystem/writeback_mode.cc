// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/filesystem/writeback_mode.h"

#include <pthread.h>

#include <chrono>
#include <string>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/writeback/buffered_kv.h"

namespace metaring::fusefs::mount {
namespace {

constexpr std::chrono::seconds kFinishPatience{10};
// Replies that were computed before a loss have reached the kernel by then.
constexpr std::chrono::milliseconds kInvalidateAgainAfter{200};
constexpr std::chrono::seconds kAvoidBusyDirectoriesFor{1};
constexpr std::chrono::microseconds kLookAtDirectoryEvery{500};
constexpr size_t kUnreportedMax = 1'000'000;

std::unique_ptr<client::Kv> BackgroundKvOf(writeback::Buffer* buffer) {
  if (buffer == nullptr) return nullptr;
  return std::make_unique<writeback::BufferedKv>(*buffer, writeback::Role::kBackground);
}

}  // namespace

WritebackMode::WritebackMode(Filesystem& filesystem, writeback::Buffer* buffer)
    : filesystem_(filesystem),
      buffer_(buffer),
      background_kv_(BackgroundKvOf(buffer)),
      session_kv_(BackgroundKvOf(buffer)),
      background_context_(is_on() ? filesystem.context.Over(*background_kv_) : filesystem.context),
      session_context_(is_on() ? filesystem.context.Over(*session_kv_) : filesystem.context) {}

WritebackMode::~WritebackMode() {
  static_cast<void>(Finish());
}

void WritebackMode::Start(Notifier& kernel) {
  if (!is_on()) return;
  kernel_ = &kernel;
  writeback::BufferEvents events;
  events.lost = [this](const writeback::Loss& loss) { NoteLoss(loss); };
  events.uncovered = [this](const std::vector<Ino>& homes) {
    if (!is_finishing_) filesystem_.coherence.Uncover(homes);
  };
  buffer_->Start(std::move(events));
  flusher_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "writeback");
    buffer_->RunFlusher();
  });
  releaser_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "releases");
    buffer_->RunReleaser();
  });
}

Status WritebackMode::Finish() {
  if (!flusher_.joinable()) return {};
  is_finishing_ = true;
  buffer_->Close(kFinishPatience);
  flusher_.join();
  releaser_.join();
  return buffer_->Flush();
}

// --- barriers ------------------------------------------------------------------------------------

Status WritebackMode::Barrier(Ino ino) {
  if (!is_on()) return {};
  RETURN_IF_ERROR(buffer_->AwaitDurable());
  const MutexLock lock(mutex_);
  if (unreported_.contains(ino)) return Fail(*loss_);
  return {};
}

Status WritebackMode::FlushMount(Ino ino) {
  if (!is_on()) return {};
  for (const auto& file : filesystem_.files.WithAcceptedChanges()) file->WriteBackForLater();
  return FlushBuffer(ino);
}

Status WritebackMode::FlushDirectory(Ino ino) {
  Status stored;
  for (const auto& file : filesystem_.files.WithAcceptedChanges()) {
    if (Status status = StoreFile(*file); stored && !status) stored = std::move(status);
  }
  RETURN_IF_ERROR(FlushBuffer(ino));
  return stored;
}

Status WritebackMode::FlushBuffer(Ino ino) {
  // Only the root ends a halt. Otherwise one program's fsync would let another continue that has
  // not seen the error, and that may be about to delete the original of a lost copy.
  const bool is_root = ino == filesystem_.kernel_io.root.ino();
  Status flushed = is_root ? buffer_->Flush() : buffer_->AwaitDurable();
  const bool gave_up = !flushed && (flushed.error().code == ErrorCode::kCancelled ||
                                    flushed.error().code == ErrorCode::kDeadlineExceeded);
  if (!gave_up) RETURN_IF_ERROR(ConsumeLoss(ino));
  return flushed;
}

Status WritebackMode::StoreFile(OpenFile& file) {
  filesystem_.write_leases.SettleLoss(file.ino());
  Status stored = file.WriteBack();
  // kStale: another client has removed the file.
  return !stored && stored.error().code == ErrorCode::kStale ? Status{} : stored;
}

// --- order ---------------------------------------------------------------------------------------

void WritebackMode::StoreKeptData() const {
  if (!is_on() || filesystem_.files.dirty_bytes() == 0) return;
  for (const auto& file : filesystem_.files.WithAcceptedChanges()) {
    // Without a lease, the write has either not returned yet or has failed.
    if (filesystem_.write_leases.HasLease(file->ino())) file->WriteBackForLater();
  }
}

bool WritebackMode::MayBeIncomplete() const {
  return is_on() && (has_unreported_ || filesystem_.files.dirty_bytes() > 0);
}

Status WritebackMode::MakeComplete(Ino ino) {
  if (!MayBeIncomplete()) return {};
  const auto file = filesystem_.files.Find(ino);
  Status stored = file ? StoreFile(*file) : Status{};
  RETURN_IF_ERROR(ConsumeLoss(ino));
  return stored;
}

// --- losses --------------------------------------------------------------------------------------

Status WritebackMode::ConsumeLoss(Ino ino) {
  // While the buffer is halted the change fails anyway, and its repeat must still be checked.
  if (!has_unreported_ || buffer_->stats().is_halted) return {};
  const MutexLock lock(mutex_);
  if (unreported_.erase(ino) == 0) return {};
  has_unreported_ = !unreported_.empty();
  return Fail(*loss_);
}

// Also marks the directories above them, because `sync DIRECTORY` stands for all that is below.
void WritebackMode::MarkUnreported(std::unordered_set<Ino> inodes, const Error& why) {
  std::vector<Ino> next(inodes.begin(), inodes.end());
  while (!next.empty()) {
    const auto ref = filesystem_.inodes.Find(next.back());
    next.pop_back();
    if (ref && !ref->place.own() && inodes.insert(ref->place.parent).second) {
      next.push_back(ref->place.parent);
    }
  }
  inodes.insert(filesystem_.kernel_io.root.ino());
  const MutexLock lock(mutex_);
  loss_ = why;
  if (unreported_.size() > kUnreportedMax) unreported_.clear();
  unreported_.merge(inodes);
  has_unreported_ = true;
}

void WritebackMode::NoteFileLoss(Ino ino, const Error& why) {
  if (is_on()) MarkUnreported({ino}, why);
}

WritebackMode::Affected WritebackMode::AffectedBy(const writeback::Loss& loss) {
  Affected affected;
  for (const writeback::Write& write : loss.writes) {
    const auto under = keys::ParseUnder(write.key);
    if (!under || under->rest.empty()) continue;
    affected.inodes.insert(under->ino);
    if (const auto entry = keys::ParseEntry(under->ino, write.key)) {
      affected.names.push_back({under->ino, std::string(entry->name)});
      if (!write.value) continue;
      if (const auto record = DecodeEntry(*write.value)) affected.inodes.insert(record->ino);
    } else if (!under->rest.starts_with('b')) {
      if (const auto beside = keys::ParseBeside(under->rest)) affected.inodes.insert(*beside);
    }
  }
  return affected;
}

void WritebackMode::NoteLoss(const writeback::Loss& loss) {
  const auto affected = std::make_shared<const Affected>(AffectedBy(loss));
  MarkUnreported(affected->inodes, loss.error);
  for (const Ino ino : affected->inodes) {
    filesystem_.inodes.Distrust(ino);
    // A later write would leave a hole where the lost ones were.
    if (filesystem_.files.Find(ino)) filesystem_.write_leases.FenceHandles(ino);
  }
  const Context& context = filesystem_.context;
  if (const auto epoch = context.epochs != nullptr ? context.epochs->current() : nullptr) {
    epoch->DoubtNotes();
  }
  for (const writeback::Write& write : loss.writes) {
    const auto under = keys::ParseUnder(write.key);
    if (under && keys::ParseUsedInDirectory(under->rest)) context.usage.Note(under->ino, {});
  }
  // Nobody waits for this: an fsync of a directory holds the lock that it needs.
  filesystem_.invalidator.Queue([this, affected] {
    Invalidate(*affected);
    std::this_thread::sleep_for(kInvalidateAgainAfter);
    Invalidate(*affected);
  });
}

void WritebackMode::Invalidate(const Affected& affected) {
  for (const Ino ino : affected.inodes) {
    if (filesystem_.inodes.Find(ino)) filesystem_.invalidator.Queue(ino, Stale::kContent);
  }
  // A thread that waits for a directory's lock cannot be killed.
  const auto deadline = std::chrono::steady_clock::now() + kAvoidBusyDirectoriesFor;
  for (const Place& name : affected.names) {
    while (filesystem_.kernel_io.IsServing(name.parent.value()) &&
           std::chrono::steady_clock::now() < deadline) {
      std::this_thread::sleep_for(kLookAtDirectoryEvery);
    }
    if (filesystem_.inodes.Find(name.parent)) kernel_->ExpireEntry(name);
  }
}

void WritebackMode::AddTo(metrics::Families& families) const {
  if (!is_on()) return;
  const writeback::BufferStats stats = buffer_->stats();
  families
      .Gauge("metaring_mount_writeback_bytes",
             "Memory used by changes that are acknowledged and not yet committed.")
      .Add(static_cast<double>(stats.dirty_bytes));
  families
      .Counter("metaring_mount_writeback_changes_total",
               "Changes by path: buffered, or written through before they were acknowledged.")
      .Add(static_cast<double>(stats.buffered), {{"path", "buffered"}})
      .Add(static_cast<double>(stats.written_through), {{"path", "through"}});
  families
      .Counter("metaring_mount_writeback_batches_total",
               "Batches of buffered changes by outcome: committed or failed.")
      .Add(static_cast<double>(stats.batches), {{"outcome", "committed"}})
      .Add(static_cast<double>(stats.failures), {{"outcome", "failed"}});
  families
      .Counter("metaring_mount_writeback_lost_changes_total",
               "Acknowledged changes that were discarded because a batch failed.")
      .Add(static_cast<double>(stats.lost));
  families
      .Gauge("metaring_mount_writeback_halted",
             "1 if changes fail after a lost batch until sync MOUNTPOINT is run, otherwise 0.")
      .Add(stats.is_halted ? 1 : 0);
}

}  // namespace metaring::fusefs::mount
