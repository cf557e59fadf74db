// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/coherence/recalls.h"

#include <algorithm>
#include <chrono>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs::vfs {
namespace {

// For a notification that a lock in the kernel holds up, if no timeout ends the wait.
constexpr std::chrono::milliseconds kRecallWaitMax{1100};
// How long the kernel may need to apply a reply, since the caller's thread has to run for that.
constexpr std::chrono::milliseconds kReplyAppliedWithin{100};

constexpr int64_t kReplyAppliedNanos = std::chrono::nanoseconds(kReplyAppliedWithin).count();

// Until the last of `grants` has expired.
template <typename Map>
std::chrono::nanoseconds RecallWaitFor(const Map& grants, int64_t now_ns) {
  int64_t until_ns = now_ns;
  for (const auto& [key, period] : grants) until_ns = std::max(until_ns, period.until_ns);
  return std::chrono::nanoseconds(until_ns - now_ns);
}

// The kernel revalidates an entry without the directory's lock, and applies the reply even if an
// expiry has overtaken it (fuse_dentry_revalidate in fs/fuse/dir.c).
template <typename Map>
void AwaitReplies(const Map& grants, int64_t now_ns) {
  int64_t applied_ns = now_ns;
  for (const auto& [key, period] : grants) {
    applied_ns = std::max(applied_ns, period.granted_ns + KernelGrants::kSlackNanos);
  }
  if (applied_ns > now_ns) fiber::SleepFor(std::chrono::nanoseconds(applied_ns - now_ns));
}

}  // namespace

void Recalls::Start() {
  if (parts_.leases == nullptr) return;
  is_running_ = true;
  parts_.leases->SetRecallHandler(
      [this](const lease::LeasePtr& lease) { tasks_.Spawn([this, lease] { Recall(lease); }); });
}

void Recalls::Stop() {
  if (!is_running_.exchange(false)) return;
  parts_.file_leases.EndSoon();
  parts_.leases->session().Close();
  parts_.leases->SetRecallHandler(nullptr);
  tasks_.Join();
}

void Recalls::Recall(const lease::LeasePtr& lease) {
  const auto home = HomeOf(lease->prefix());
  if (!home || lease->mode() == lease::Mode::kWrite) {
    parts_.file_leases.Recall(lease);
    return;
  }
  parts_.grants->NoteRecall(*home);
  const Grants grants = Invalidate(*home);
  DropPages(*home);
  parts_.leases->session().Release(lease);
  ExpireRecentEntriesAgain(*home, grants);
}

void Recalls::Uncover(const std::vector<Ino>& homes) {
  for (const Ino home : homes) {
    if (parts_.leases->ReadLeaseOf(keys::PlaceOf(home))) continue;
    const Grants grants = Invalidate(home);
    DropPages(home);
    if (grants->entries.empty()) continue;
    tasks_.Spawn([this, home, grants] { ExpireRecentEntriesAgain(home, grants); });
  }
}

void Recalls::NoteRenamed(const Request& request, const Place& from, const Place& to,
                          const Node& moved) {
  if (parts_.leases == nullptr) return;
  auto entry = parts_.grants->MoveEntry(from, to, BeginningOf(request, parts_.context.clock));
  // The cached attributes were granted under the old directory's lease.
  if (from.parent != to.parent && !moved.inode.IsDirectory() && !moved.place.own()) {
    parts_.invalidator.AttributesChanged(moved.inode.ino);
  }
  if (entry.cover == KernelGrants::Cover::kNone && !entry.period.is_withdrawn()) {
    entry.cover = LeaseAgain(to, moved.inode.ino, entry.period);
  }
  if (entry.cover != KernelGrants::Cover::kWhole) EndMovedEntry(from.parent, to, entry);
}

// The first lookup may get a lease. That covers only reads which begin later, such as the second.
KernelGrants::Cover Recalls::LeaseAgain(const Place& name, Ino ino,
                                        const KernelGrants::Period& period) {
  auto cover = KernelGrants::Cover::kNone;
  for (int lookups = 0; lookups < 2 && cover == KernelGrants::Cover::kNone; ++lookups) {
    const int64_t read_ns = Now();
    const Result<Node> found = Lookup(parts_.context, name.parent, name.name);
    if (!found || found->inode.ino != ino) break;
    cover = parts_.grants->CoverOf(name, period, read_ns);
  }
  return cover;
}

// An expiry needs the directory's lock, which the kernel holds until the rename is answered. That
// is early enough only if a lease holds other clients back until then.
void Recalls::EndMovedEntry(Ino old_parent, const Place& name,
                            const KernelGrants::MovedEntry& entry) {
  const bool can_expire_in_time =
      entry.cover == KernelGrants::Cover::kShorter && parts_.kernel.expires_entries();
  if (!can_expire_in_time && !entry.period.is_withdrawn()) {
    parts_.grants->NoteRecall(old_parent);  // shortens the wait of the next renames
    fiber::SleepFor(std::chrono::nanoseconds(entry.period.until_ns - Now()));
    if (Now() >= entry.period.until_ns) return;
  }
  // Only this entry: a recall would not wait for other grants that were taken here.
  const Grants grants = std::make_shared<const KernelGrants::Group>(
      KernelGrants::Group{{}, {{name.name, entry.period}}});
  tasks_.Spawn([this, directory = name.parent, grants] { ExpireEntries(directory, grants); });
}

// Entries go first. Their lock orders them after the lookups that are still creating inodes.
Recalls::Grants Recalls::Invalidate(Ino home) {
  Grants grants = std::make_shared<const KernelGrants::Group>(parts_.grants->Take(home));
  if (!grants->entries.empty()) ExpireEntries(home, grants);
  if (!grants->attributes.empty()) DropAttributes(grants);
  return grants;
}

// --- entries -------------------------------------------------------------------------------------

void Recalls::SendExpiry(const Place& name, const KernelGrants::Period& period) {
  const std::chrono::nanoseconds left(period.until_ns - Now());
  if (!parts_.invalidator.AwaitIdleDirectory(name.parent, left)) return;
  parts_.kernel.ExpireEntry(name);
  parts_.grants->NoteExpired(name, period);
}

// Two mounts that each hold the directory's lock and wait for the other would deadlock here. The
// wait therefore also ends when the entries have expired by themselves.
void Recalls::ExpireEntries(Ino directory, const Grants& grants) {
  AwaitReplies(grants->entries, Now());
  const auto wait = RecallWaitFor(grants->entries, Now());
  if (!parts_.kernel.expires_entries()) {
    fiber::SleepFor(wait);
    return;
  }
  const auto ticket = parts_.invalidator.Queue([this, directory, grants] {
    for (const auto& [name, period] : grants->entries) SendExpiry({directory, name}, period);
  });
  parts_.invalidator.Await(ticket, wait);
}

// For a reply that the kernel applied late, because the calling thread could not run.
void Recalls::ExpireRecentEntriesAgain(Ino directory, const Grants& grants) {
  const int64_t recent_ns = Now() - kReplyAppliedNanos;
  const auto is_recent = [recent_ns](const auto& item) {
    return item.second.granted_ns >= recent_ns;
  };
  if (!parts_.kernel.expires_entries() ||
      std::none_of(grants->entries.begin(), grants->entries.end(), is_recent)) {
    return;
  }
  fiber::SleepFor(kReplyAppliedWithin / 2);
  const auto ticket = parts_.invalidator.Queue([this, directory, grants, is_recent] {
    for (const auto& item : grants->entries) {
      if (is_recent(item)) SendExpiry({directory, item.first}, item.second);
    }
  });
  parts_.invalidator.Await(ticket, kRecallWaitMax);
}

// --- attributes and pages ------------------------------------------------------------------------

void Recalls::DropAttributes(const Grants& grants) {
  const auto ticket = parts_.invalidator.Queue([this, grants] {
    for (const auto& [ino, period] : grants->attributes) {
      // The kernel may not have created the inode from its reply yet.
      while (Now() < period.until_ns && !parts_.kernel.DropAttributes(ino) &&
             Now() < period.granted_ns + kReplyAppliedNanos && parts_.inodes.Find(ino)) {
        fiber::SleepFor(Invalidator::kPollEvery);
      }
    }
  });
  parts_.invalidator.Await(ticket, RecallWaitFor(grants->attributes, Now()));
}

void Recalls::DropPages(Ino home) {
  for (const Ino ino : parts_.pages.DropLeasedPages(home, kRecallWaitMax)) {
    parts_.revalidator.Watch(ino);
  }
}

}  // namespace metaring::fusefs::vfs
