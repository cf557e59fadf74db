// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/lock_service.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "fusefs/mount/cluster_refusals.h"
#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/mount/filesystem/renewal.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {

LockService::LockService(client::Kv& kv, const Clock& clock, std::chrono::nanoseconds wait_max,
                         bool enabled)
    : kv_(kv), enabled_(enabled), locks_(kv, clock, *this, wait_max) {}

Context LockService::Fence(Context context) {
  if (enabled_) context.fence = &locks_;
  return context;
}

SessionOptions LockService::Observe(SessionOptions options) {
  // Others wait a whole lease by their clocks, which may be faster.
  const int64_t valid_nanos = std::chrono::nanoseconds(options.lease).count() / 10 * 9;
  options.renewed = [this, valid_nanos](SessionId id, int64_t sent_at) {
    has_session_ = true;
    locks_.SetSession(id, sent_at + valid_nanos);
  };
  return options;
}

void LockService::Start(Filesystem& filesystem, Renewal* renewal, SessionOptions options) {
  if (filesystem.options.shared) {
    const char* const otherwise = filesystem.options.local_locks
                                      ? "local, among the users of this mount only"
                                      : "disabled by -o locks=none";
    LogInfo("mount", "locks (flock, fcntl): {}", enabled_ ? "across all mounts" : otherwise);
  }
  if (!enabled_) return;
  filesystem.locks = &locks_;
  filesystem_ = &filesystem;
  renewal_ = renewal;
  period_ = options.period();
  if (filesystem.context.volume.read_only) {
    LockWithoutSession("the volume uses features of a newer version");
  } else if (filesystem.options.read_only) {
    reader_context_.emplace(filesystem.context.Over(kv_));
    reader_.emplace(*reader_context_, Observe(std::move(options)));
  } else if (!has_session_) {
    LockWithoutSession("the mount has no session");
  }
  pool_.Start("locks");
  pool_.Run(*this);
}

void LockService::Stop() {
  if (!enabled_) return;
  Cancel();
  pool_.Stop();
}

void LockService::Finish() {
  locks_.ReleaseAll();
  if (!reader_) return;
  if (const Status ended = reader_->End(); !ended) {
    LogInfo("locks", "cannot close the session; it will expire with its lease: {}",
            ended.error().message);
  }
}

void LockService::LockWithoutSession(std::string_view why) {
  LogWarn("locks",
          "this mount cannot record locks: {}; exclusive locks fail with ENOLCK, and shared locks "
          "wait for other mounts but do not keep them out",
          why);
  locks_.SetSession(SessionId{}, INT64_MAX);
}

// --- background ----------------------------------------------------------------------------------

void LockService::Wake() {
  const MutexLock lock(wake_mutex_);
  woken_ = true;
  woke_.NotifyAll();
}

std::optional<std::chrono::nanoseconds> LockService::RenewReader() {
  if (!reader_ || !locks_.has_locked()) return std::nullopt;
  const auto now = std::chrono::steady_clock::now();
  if (now < renew_at_ && !locks_.needs_renewal()) return renew_at_ - now;
  const Status renewed = reader_->Renew();
  if (!renewed && !has_session_ && ClusterRefusals::IsRefusal(renewed.error())) {
    reader_.reset();
    LockWithoutSession("its certificate has no write grant for the volume");
    return std::nullopt;
  }
  if (!renewed) LogDebug("locks", "cannot renew the session: {}", renewed.error().message);
  renew_at_ = now + (renewed ? period_ : std::min<std::chrono::nanoseconds>(period_, kRetryEvery));
  return renew_at_ - std::chrono::steady_clock::now();
}

void LockService::Run() {
  while (!fiber::Cancelled()) {
    std::chrono::nanoseconds pause = RenewReader().value_or(std::chrono::hours(1));
    const bool needs_renewal = locks_.needs_renewal();
    if (needs_renewal && renewal_ != nullptr) renewal_->RenewNow();
    if (!locks_.Settle() || needs_renewal)
      pause = std::min<std::chrono::nanoseconds>(pause, kRetryEvery);
    const MutexLock lock(wake_mutex_);
    if (!woken_ && pause > pause.zero()) woke_.WaitFor(wake_mutex_, pause);
    woken_ = false;
  }
}

// --- the mount's caches --------------------------------------------------------------------------

Status LockService::FlushFile(Ino file) {
  const auto open = filesystem_->files.Find(file);
  if (open) RETURN_IF_ERROR(open->WriteBack());
  return filesystem_->writeback.Barrier(file);
}

// Also under leases: a lock holder that reads a stale page corrupts the file.
Status LockService::RevalidateFile(Ino file) {
  Invalidator& invalidator = filesystem_->invalidator;
  const auto ticket = invalidator.Queue(file, Stale::kContent);
  if (invalidator.Await(ticket, filesystem_->options.wait_max)) return {};
  return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not drop a locked file's cached pages");
}

Status LockService::AbandonFile(Ino file, const Error& why) {
  // First, because the kernel writes the dirty pages of a mapping before it drops them.
  filesystem_->invalidator.ContentChanged(file);
  const auto open = filesystem_->files.Find(file);
  if (!open || !open->HasPending()) return {};
  const auto ref = filesystem_->inodes.Find(file);
  LogError("locks", "unflushed changes to inode {} \"{}\" are dropped: {}", file.value(),
           ref ? Escaped(ref->place.name) : "", why.message);
  RETURN_IF_ERROR(open->Abandon(why));
  filesystem_->invalidator.ContentChanged(file);
  return {};
}

Status LockService::AbandonAll(const Error& why) {
  for (const auto& open : filesystem_->files.PendingBefore(INT64_MAX)) {
    RETURN_IF_ERROR(AbandonFile(open->ino(), why));
  }
  return {};
}

Place LockService::PlaceOfFile(Ino file) {
  const auto ref = filesystem_->inodes.Find(file);
  return ref ? ref->place : Place{};
}

}  // namespace metaring::fusefs::mount
