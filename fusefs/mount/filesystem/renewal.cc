// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/filesystem/renewal.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "fusefs/mount/filesystem/filesystem.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

SessionOptions ReportingTo(WriteLeases& leases, SessionOptions options) {
  options.renewed = [&leases, period = options.period(), next = std::move(options.renewed)](
                        SessionId id, int64_t sent_at) {
    leases.NoteRenewal(id, period);
    next(id, sent_at);
  };
  return options;
}

}  // namespace

Renewal::Renewal(Filesystem& filesystem, Writer& writer, SessionOptions options)
    : filesystem_(filesystem),
      writer_(writer),
      session_(filesystem.writeback.session_context(), *this,
               ReportingTo(filesystem.write_leases, WithSweepLimit(std::move(options)))) {}

// A sweep can wait for the lease of a dead mount. It must give up in time for the next renewal, or
// this mount would lose its session too.
SessionOptions Renewal::WithSweepLimit(SessionOptions options) {
  const auto limit = std::max<std::chrono::nanoseconds>(options.period(), std::chrono::seconds(1));
  options.sweeping = [this, limit](bool is_sweeping) {
    sessions_.request_time_max = is_sweeping ? std::optional(limit) : std::nullopt;
  };
  return options;
}

Status Renewal::Start() {
  filesystem_.context.epochs->NotifyBy([this] {
    const MutexLock lock(mutex_);
    left_ = true;
    changed_.NotifyAll();
  });
  const Status begun = session_.Begin();
  if (!begun && begun.error().code == ErrorCode::kPermissionDenied) {
    LogInfo("mount", "running without a session: {}", begun.error().message);
    return {};
  }
  RETURN_IF_ERROR(begun);
  pool_.Start("session");
  pool_.Run(sessions_);
  pool_.Run(looks_);
  pool_.Run(heartbeats_);
  started_ = true;
  return {};
}

void Renewal::RenewNow() {
  const MutexLock lock(mutex_);
  urgent_ = true;
  changed_.NotifyAll();
}

void Renewal::Stop() {
  if (!std::exchange(started_, false)) return;
  {
    const MutexLock lock(mutex_);
    stop_ = true;
    changed_.NotifyAll();
    const auto end = std::chrono::steady_clock::now() + kStopGrace;
    while (!renewals_ended_ && changed_.WaitFor(mutex_, end - std::chrono::steady_clock::now())) {
    }
  }
  sessions_.Cancel();
  looks_.Cancel();
  heartbeats_.Cancel();
  pool_.Stop();
}

void Renewal::Finish() {
  const Status ended = session_.End();
  if (!ended) {
    LogInfo("mount", "cannot close the session; it will expire with its lease: {}",
            ended.error().message);
  }
}

bool Renewal::AwaitTime(bool behind) {
  const auto begin = std::chrono::steady_clock::now();
  const std::chrono::nanoseconds period = session_.options().period();
  const std::chrono::nanoseconds alone = std::min<std::chrono::nanoseconds>(period, kAloneDelay);
  MutexLock lock(mutex_);
  for (;;) {
    if (stop_) return false;
    if (std::exchange(urgent_, false) || behind) break;
    const auto wait = left_ && session_.alone() ? alone : period;
    const auto left = begin + wait - std::chrono::steady_clock::now();
    if (left <= left.zero()) break;
    changed_.WaitFor(mutex_, left);
  }
  left_ = false;
  return true;
}

void Renewal::RenewSession() {
  bool behind = false;
  while (AwaitTime(behind)) {
    const Result<uint64_t> erased = session_.Renew();
    behind = erased && session_.behind();
    if (!erased) {
      LogDebug("mount", "cannot renew the session: {}", erased.error().message);
    } else if (*erased > 0) {
      filesystem_.background.Sweep();
    }
  }
  const MutexLock lock(mutex_);
  renewals_ended_ = true;
  changed_.NotifyAll();
}

bool Renewal::Pause(std::chrono::nanoseconds time) {
  const auto begin = std::chrono::steady_clock::now();
  MutexLock lock(mutex_);
  for (;;) {
    if (stop_) return false;
    const auto left = begin + time - std::chrono::steady_clock::now();
    if (left <= left.zero()) break;
    changed_.WaitFor(mutex_, left);
  }
  return true;
}

void Renewal::KeepPlace() {
  while (Pause(writer_.look_every())) {
    const Status looked = writer_.Look();
    if (!looked)
      LogDebug("mount", "cannot read the list of the volume's writers: {}", looked.error().message);
  }
}

void Renewal::KeepAlive() {
  while (Pause(session_.options().period() / 2)) {
    if (const Status kept = session_.KeepAlive(); !kept) {
      LogDebug("mount", "cannot keep the session alive: {}", kept.error().message);
    }
  }
}

// --- what is open --------------------------------------------------------------------------------

std::vector<InodeRef> Renewal::List() {
  std::unordered_set<Ino> inos;
  for (const Ino ino : filesystem_.opens.OpenInodes()) inos.insert(ino);
  for (const auto& file : filesystem_.files.PendingBefore(INT64_MAX)) inos.insert(file->ino());
  std::vector<InodeRef> open;
  open.reserve(inos.size());
  for (const Ino ino : inos) {
    // The kernel may have forgotten what is being closed just now.
    if (auto ref = filesystem_.inodes.Find(ino)) open.push_back(*std::move(ref));
  }
  return open;
}

void Renewal::Moved(const InodeRef& from, const Place& to) {
  filesystem_.inodes.MoveFrom(from.ino, from.place, to);
}

void Renewal::Lost(const InodeRef& ref) {
  LogWarn("mount",
          "inode {} \"{}\" is open here, but another mount removed or renamed it after this "
          "mount's session expired; its descriptors now fail with ESTALE",
          ref.ino.value(), Escaped(ref.place.name));
}

}  // namespace metaring::fusefs::mount
