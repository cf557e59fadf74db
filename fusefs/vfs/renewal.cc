// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/renewal.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "fusefs/meta/quota.h"
#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/sessions.h"
#include "fusefs/ops/space.h"
#include "fusefs/vfs/cluster_refusals.h"
#include "kvnode/base/logging.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

Renewal::Renewal(Parts parts)
    : parts_(std::move(parts)),
      session_(parts_.context, *this, SessionOptionsOfMount()),
      tasks_(parts_.scheduler) {}

SessionOptions Renewal::SessionOptionsOfMount() const {
  SessionOptions options = parts_.options.session;
  options.renewed = parts_.renewed;
  if (parts_.options.read_only) options.reader_seed = parts_.options.seed;
  // A sweep can wait for the lease of a dead mount. It must give up in time for the next renewal,
  // or this mount would lose its session too.
  const auto limit = std::max<std::chrono::nanoseconds>(options.period(), std::chrono::seconds(1));
  options.sweeping = [limit](bool is_sweeping) {
    TaskGroup::LimitRequests(is_sweeping ? std::optional(limit) : std::nullopt);
  };
  return options;
}

bool Renewal::NoteIfRefused(const Error& error) {
  if (has_begun_ || !parts_.options.read_only || !ClusterRefusals::IsRefusal(error)) return false;
  parts_.refused("its certificate has no write grant for the volume");
  return true;
}

Status Renewal::Start(const SavedSession& saved) {
  Repeat(kReadQuotaEvery, "read the volume's quota", [this] { return ReadQuota(); });
  if (parts_.context.volume.read_only) {
    parts_.refused("the volume uses features of a newer version");
    return {};
  }
  parts_.context.epochs->NotifyBy([this] {
    const MutexLock lock(mutex_);
    left_ = true;
    changed_.NotifyAll();
  });
  if (saved.id != SessionId{}) {
    RETURN_IF_ERROR(session_.Resume(saved));
    has_begun_ = true;
  } else if (!parts_.options.reads_stale) {
    const Status begun = session_.Begin();
    if (!begun && NoteIfRefused(begun.error())) return {};
    if (!parts_.options.read_only) RETURN_IF_ERROR(begun);
    has_begun_ = begun.has_value();
  }
  {
    const MutexLock lock(mutex_);
    is_renewing_ = true;
    urgent_ = !has_begun_;
  }
  tasks_.SpawnCancellable([this] { RenewSession(); });
  Repeat(session_.options().period() / 2, "keep the session alive",
         [this] { return session_.KeepAlive(); });
  if (Writer* const writer = parts_.writer) {
    Repeat(writer->look_every(), "read the list of the volume's writers",
           [writer] { return writer->Look(); });
  }
  return {};
}

void Renewal::RenewNow() {
  const MutexLock lock(mutex_);
  urgent_ = true;
  changed_.NotifyAll();
}

Status Renewal::AwaitSession(int64_t since_ns) {
  constexpr std::chrono::milliseconds kLookAgainAfter{20};
  if (confirmed_ns_ > since_ns) return {};
  const auto deadline = fiber::Now() + parts_.options.wait_max;
  for (;;) {
    std::shared_ptr<const Epoch> epoch = parts_.context.epochs->current();
    if (!epoch) return {};  // the mount is read-only
    const SessionId session = std::exchange(epoch, nullptr)->session();
    const int64_t asked_ns = parts_.context.clock.MonotonicNanos();
    ASSIGN_OR_RETURN(const bool exists, HasSessionRecord(parts_.raw_kv, session));
    if (exists) {
      confirmed_ns_ = asked_ns;
      return {};
    }
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled, "interrupted while waiting for a new session");
    if (fiber::Now() >= deadline)
      return Fail(ErrorCode::kDeadlineExceeded, "timed out waiting for a new session");
    RenewNow();
    fiber::SleepFor(kLookAgainAfter);
  }
}

void Renewal::Stop() {
  {
    const MutexLock lock(mutex_);
    stop_ = true;
    changed_.NotifyAll();
    const auto end = fiber::Now() + kStopGrace;
    while (is_renewing_ && changed_.WaitFor(mutex_, end - fiber::Now())) {
    }
  }
  tasks_.Cancel();
  tasks_.Join();
}

bool Renewal::Finish() {
  const Status ended = session_.End();
  if (!ended) {
    LogInfo("mount", "cannot close the session; it will expire with its lease: {}",
            ended.error().message);
  }
  return ended.has_value();
}

bool Renewal::AwaitTime(bool behind) {
  const auto begin = fiber::Now();
  const std::chrono::nanoseconds period = session_.options().period();
  const std::chrono::nanoseconds alone = std::min<std::chrono::nanoseconds>(period, kAloneDelay);
  const MutexLock lock(mutex_);
  for (;;) {
    if (stop_) return false;
    if (std::exchange(urgent_, false) || behind) break;
    const auto wait = left_ && session_.alone() ? alone : period;
    const auto left = begin + wait - fiber::Now();
    if (left <= left.zero()) break;
    changed_.WaitFor(mutex_, left);
  }
  left_ = false;
  return true;
}

void Renewal::RenewSession() {
  for (bool behind = false; AwaitTime(behind);) {
    const int64_t began_ns = parts_.context.clock.MonotonicNanos();
    const Result<uint64_t> erased = session_.Renew();
    if (erased) confirmed_ns_ = began_ns;
    behind = erased && session_.behind();
    parts_.context.quota->SetMounts(session_.mounts());
    if (!erased && NoteIfRefused(erased.error())) break;
    if (!erased) LogDebug("mount", "cannot renew the session: {}", erased.error().message);
    has_begun_ = has_begun_ || erased;
    if (erased && *erased > 0) parts_.background.Sweep();
  }
  const MutexLock lock(mutex_);
  is_renewing_ = false;
  changed_.NotifyAll();
}

bool Renewal::Pause(std::chrono::nanoseconds time) {
  const auto end = fiber::Now() + time;
  const MutexLock lock(mutex_);
  while (!stop_ && fiber::Now() < end) changed_.WaitFor(mutex_, end - fiber::Now());
  return !stop_;
}

void Renewal::Repeat(std::chrono::nanoseconds period, const char* what,
                     std::function<Status()> work) {
  tasks_.SpawnCancellable([this, period, what, work = std::move(work)] {
    while (Pause(period)) {
      if (const Status done = work(); !done)
        LogDebug("mount", "cannot {}: {}", what, done.error().message);
    }
  });
}

Status Renewal::ReadQuota() {
  constexpr uint64_t kReadsPerCollection = 200;
  ASSIGN_OR_RETURN(const Volume volume, LoadVolume(parts_.raw_kv));
  parts_.context.quota->SetLimits(LimitsOf(volume.options));
  // Collects what crashed clients have left in the shards of directory quotas.
  QuotaLedger& ledger = *parts_.context.directory_quotas;
  if (!ledger.is_used() || quota_reads_++ % kReadsPerCollection != 0) return {};
  return ledger.SettleAll();
}

// --- what is open --------------------------------------------------------------------------------

std::vector<InodeRef> Renewal::List() {
  std::set<Ino> inos;
  for (const Ino ino : parts_.opens.OpenInodes()) inos.insert(ino);
  for (const auto& file : parts_.files.Pending()) inos.insert(file->ino());
  std::vector<InodeRef> open;
  open.reserve(inos.size());
  for (const Ino ino : inos) {
    // The kernel may have forgotten a file that is being closed just now.
    if (auto ref = parts_.inodes.Find(ino)) open.push_back(*std::move(ref));
  }
  return open;
}

void Renewal::Moved(const InodeRef& from, const Place& to) {
  parts_.inodes.MoveFrom(from.ino, from.place, to);
}

void Renewal::Lost(const InodeRef& ref) {
  const bool is_unnamed = parts_.opens.IsUnnamed(ref.ino) || parts_.inodes.FindErased(ref.ino);
  if (is_unnamed && parts_.opens.handles(ref.ino) > 0) {
    // Even an fsync with nothing to flush must fail: the stored content is gone.
    const Error why{ErrorCode::kStale, "the file was deleted when this mount's session was ended"};
    parts_.losses.FenceHandles(ref.ino, why);
    return LogError("mount", "inode {} is open here without a name, but {}", ref.ino.value(),
                    why.message);
  }
  LogWarn("mount",
          "inode {} \"{}\" is open here, but another mount removed or renamed it after this "
          "mount's session expired; its descriptors now fail with ESTALE",
          ref.ino.value(), Escaped(ref.place.name));
}

}  // namespace metaring::fusefs::vfs
