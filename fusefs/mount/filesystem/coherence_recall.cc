// SPDX-License-Identifier: Apache-2.0
//
// Coherence: answering recalls. Each runs on a fiber and hands its notifications to the
// Invalidator. Every wait here is limited, because the kernel may hold a lock for a request of this
// mount that waits for the very client that sent the recall.
#include <algorithm>
#include <chrono>
#include <thread>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/mount/filesystem/coherence.h"
#include "fusefs/mount/filesystem/filesystem.h"

namespace metaring::fusefs::mount {
namespace {

// Longer than the default entry_timeout, so that by default no entry outlives a recall.
constexpr std::chrono::milliseconds kRecallWaitMax{1100};
// How long the kernel may need to apply a reply, since the caller's thread has to run for that.
constexpr std::chrono::milliseconds kReplyAppliedWithin{100};
constexpr std::chrono::microseconds kNotifyAgainAfter{500};

constexpr int64_t kReplyAppliedNanos = std::chrono::nanoseconds(kReplyAppliedWithin).count();

// Until the last of `grants` has expired.
template <typename Map>
std::chrono::nanoseconds RecallWaitFor(const Map& grants, int64_t now_ns) {
  int64_t until_ns = now_ns;
  for (const auto& [key, period] : grants) until_ns = std::max(until_ns, period.until_ns);
  return std::min<std::chrono::nanoseconds>(std::chrono::nanoseconds(until_ns - now_ns),
                                            kRecallWaitMax);
}

}  // namespace

void Coherence::Start(Notifier& kernel) {
  if (!has_leases()) return;
  kernel_ = &kernel;
  pool_.Start("recalls");
  running_ = true;
  leases_->SetRecallHandler(
      [this](const lease::LeasePtr& lease) { pool_.Spawn([this, lease] { Recall(lease); }); });
}

void Coherence::Stop() {
  if (!running_.exchange(false)) return;
  filesystem_.write_leases.EndSoon();
  leases_->session().Close();
  leases_->SetRecallHandler(nullptr);
  pool_.Stop();
}

void Coherence::Recall(const lease::LeasePtr& lease) {
  const auto home = HomeOf(lease->prefix());
  if (!home || lease->mode() == lease::Mode::kWrite) {
    filesystem_.write_leases.Recall(lease);
    return;
  }
  grants_->NoteRecall(*home);
  const Grants grants = Invalidate(*home);
  DropPages(*home);
  leases_->session().Release(lease);
  ExpireRecentEntriesAgain(*home, grants);
}

void Coherence::Uncover(const std::vector<Ino>& homes) {
  for (const Ino home : homes) {
    if (leases_->ReadLeaseOf(keys::PlaceOf(home))) continue;
    const Grants grants = Invalidate(home);
    DropPages(home);
    if (grants->entries.empty()) continue;
    pool_.Spawn([this, home, grants] { ExpireRecentEntriesAgain(home, grants); });
  }
}

// Entries go first. Their lock orders them after the lookups that are still creating inodes.
Coherence::Grants Coherence::Invalidate(Ino home) {
  Grants grants = std::make_shared<const KernelGrants::Group>(grants_->Take(home));
  if (!grants->entries.empty()) ExpireEntries(home, grants);
  if (!grants->attributes.empty()) DropAttributes(grants);
  return grants;
}

// --- entries -------------------------------------------------------------------------------------

void Coherence::SendExpiry(const Place& name, int64_t until_ns) {
  // A request in this directory holds its lock. A thread that waits for it cannot be killed.
  while (Now() < until_ns && filesystem_.kernel_io.IsServing(name.parent.value())) {
    std::this_thread::sleep_for(kNotifyAgainAfter);
  }
  if (Now() < until_ns) kernel_->ExpireEntry(name);
}

// Two mounts that each hold the directory's lock and wait for the other would deadlock here. The
// wait therefore also ends when the entries have expired by themselves.
void Coherence::ExpireEntries(Ino directory, const Grants& grants) {
  const std::chrono::nanoseconds wait = RecallWaitFor(grants->entries, Now());
  if (!filesystem_.kernel_io.expires_entries()) {
    fiber::SleepFor(wait);
    return;
  }
  const auto ticket = filesystem_.invalidator.Queue([this, directory, grants] {
    for (const auto& [name, period] : grants->entries) {
      SendExpiry({directory, name}, period.until_ns);
    }
  });
  filesystem_.invalidator.Await(ticket, wait);
}

// The kernel revalidates an entry without the directory's lock, so it may have applied such a reply
// after the expiry.
void Coherence::ExpireRecentEntriesAgain(Ino directory, const Grants& grants) {
  const int64_t recent_ns = Now() - kReplyAppliedNanos;
  const auto is_recent = [recent_ns](const auto& item) {
    return item.second.granted_ns >= recent_ns;
  };
  if (!filesystem_.kernel_io.expires_entries() ||
      std::none_of(grants->entries.begin(), grants->entries.end(), is_recent)) {
    return;
  }
  fiber::SleepFor(kReplyAppliedWithin / 2);
  const auto ticket = filesystem_.invalidator.Queue([this, directory, grants, is_recent] {
    for (const auto& item : grants->entries) {
      if (is_recent(item)) SendExpiry({directory, item.first}, item.second.until_ns);
    }
  });
  filesystem_.invalidator.Await(ticket, kRecallWaitMax);
}

// --- attributes and pages ------------------------------------------------------------------------

void Coherence::DropAttributes(const Grants& grants) {
  const auto ticket = filesystem_.invalidator.Queue([this, grants] {
    for (const auto& [ino, period] : grants->attributes) {
      // The kernel may not have created the inode from its reply yet.
      while (Now() < period.until_ns && !kernel_->DropAttributes(ino) &&
             Now() < period.granted_ns + kReplyAppliedNanos && filesystem_.inodes.Find(ino)) {
        std::this_thread::sleep_for(kNotifyAgainAfter);
      }
    }
  });
  filesystem_.invalidator.Await(ticket, RecallWaitFor(grants->attributes, Now()));
}

// For mappings and splice, which use pages without revalidating them. Closed files are checked at
// their next open. Files that are open for writing are left to read(2): their pages can be locked
// by a write that waits for the other client.
void Coherence::DropPages(Ino home) {
  std::vector<Invalidator::Ticket> tickets;
  for (const Ino ino : filesystem_.opens.OpenInodes()) {
    const auto record = RecordOf(ino);
    if (!record || HomeOfRecord(ino, false, *record) != home || filesystem_.files.Find(ino)) {
      continue;
    }
    bool has_pages = false;
    filesystem_.inodes.WithPages(ino,
                                 [&](PageState& pages) { has_pages = pages.TakeLeasedPages(); });
    if (has_pages) tickets.push_back(filesystem_.invalidator.Queue(ino, Stale::kContent));
  }
  const auto deadline = std::chrono::steady_clock::now() + kRecallWaitMax;
  for (const auto& ticket : tickets) {
    filesystem_.invalidator.Await(ticket, deadline - std::chrono::steady_clock::now());
  }
}

}  // namespace metaring::fusefs::mount
