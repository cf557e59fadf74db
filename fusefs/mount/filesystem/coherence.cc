// SPDX-License-Identifier: Apache-2.0
//
// Coherence: the timeouts of replies. Recalls are in coherence_recall.cc.
#include "fusefs/mount/filesystem/coherence.h"

#include <algorithm>
#include <array>
#include <chrono>

#include "fusefs/meta/keys.h"
#include "fusefs/mount/filesystem/filesystem.h"

namespace metaring::fusefs::mount {
namespace {

// A kernel that cannot expire entries (before Linux 6.5) makes each recall wait for them.
constexpr double kUnexpirableEntrySecondsMax = 0.1;
constexpr double kGrantSecondsMax = 3600;

int64_t GrantNanos(double seconds) {
  return static_cast<int64_t>(std::min(seconds, kGrantSecondsMax) * 1e9);
}

double GrantSeconds(int64_t nanos) {
  return static_cast<double>(nanos) / 1e9;
}

// Of the attributes that the kernel acts on, for reads and permission checks. Never 0.
uint32_t DigestOf(const Inode& inode) {
  const std::array<int64_t, 4> fields{inode.mode, inode.uid, inode.gid,
                                      inode.IsRegular() ? inode.size : 0};
  uint64_t digest = 0;
  for (const int64_t field : fields) {
    digest = (digest ^ static_cast<uint64_t>(field)) * 0x9E3779B97F4A7C15;
  }
  return static_cast<uint32_t>(digest >> 32) | 1;
}

}  // namespace

Coherence::Coherence(Filesystem& filesystem, LeasedKv* leases)
    : filesystem_(filesystem),
      leases_(leases),
      grants_(leases != nullptr ? std::make_unique<KernelGrants>(*leases, filesystem.context.clock)
                                : nullptr) {}

int64_t Coherence::Now() const {
  return filesystem_.context.clock.MonotonicNanos();
}

int64_t Coherence::RequestBegan() const {
  const int64_t now = Now();
  const std::chrono::nanoseconds age =
      std::chrono::steady_clock::now() - CurrentRequestExtras().began;
  return now - age.count();
}

// --- attributes ----------------------------------------------------------------------------------

std::optional<Place> Coherence::RecordOf(Ino ino) const {
  auto ref = filesystem_.inodes.Find(ino);
  if (!ref) return std::nullopt;
  return std::move(ref->place);
}

Observation Coherence::Observe(const Inode& inode, const Place& record) const {
  return {inode.mtime,
          inode.ctime,
          inode.size,
          RequestBegan(),
          leases_->Of(keys::PlaceOf(HomeOfRecord(inode.ino, inode.IsDirectory(), record))),
          Now(),
          CurrentRequestExtras().thread};
}

Coherence::Compared Coherence::Compare(const Inode& inode, const Place& record) {
  Compared compared;
  bool is_tracked = false;
  filesystem_.inodes.WithPages(inode.ino, [&](const PageState&) { is_tracked = true; });
  if (!is_tracked) return compared;
  const Observation now = Observe(inode, record);
  filesystem_.inodes.WithPages(inode.ino, [&](PageState& pages) {
    compared.may_notify = pages.NoteReply(now);
    compared.shrunk_ns = pages.ShrunkForOther(now.thread);
    compared.suspect = pages.suspect();
    compared.suspicions = pages.suspicions();
  });
  compared.suspect = compared.suspect && filesystem_.opens.handles(inode.ino) > 0;
  return compared;
}

// Pages go first: the old last page has zeros where the file has grown.
void Coherence::RefreshPages(const Inode& inode, const Compared& compared) {
  if (compared.shrunk_ns) {
    const int64_t left_ns = *compared.shrunk_ns + PageState::kAppliedWithinNanos - Now();
    if (left_ns > 0) fiber::SleepFor(std::chrono::nanoseconds(left_ns));
  }
  const auto refresh = [this, ino = inode.ino, size = inode.size, seen = compared.suspicions] {
    bool is_needed = false;  // not if another reader has had it done
    filesystem_.inodes.WithPages(ino, [&, now = Now()](PageState& pages) {
      is_needed = pages.suspect();
      if (is_needed) pages.NoteNotifying(now);
    });
    if (is_needed) kernel_->DropPages(ino);
    int64_t size_max = 0;  // lower if the file was truncated meanwhile
    filesystem_.inodes.WithPages(ino, [&](const PageState& pages) { size_max = pages.size_max(); });
    kernel_->RaiseSize(ino, std::min(size, size_max));
    filesystem_.inodes.WithPages(ino, [&](PageState& pages) { pages.NoteDropped(seen); });
  };
  filesystem_.invalidator.Await(filesystem_.invalidator.Queue(refresh), Invalidator::kWaitMax);
}

double Coherence::GrantAttributes(const Inode& inode, const Place& record) {
  const Ino home = HomeOfRecord(inode.ino, inode.IsDirectory(), record);
  // The kernel discards a reply that an invalidation overtakes, and goes on with the size and mode
  // that it had. So a reply that changes them is not cached, and no recall has to invalidate it.
  const bool differs = filesystem_.inodes.ExchangeDigest(inode.ino, DigestOf(inode));
  if (differs && grants_->WasRecalled(home)) return 0;
  const int64_t timeout_ns = GrantNanos(filesystem_.options.attr_timeout_seconds);
  return GrantSeconds(grants_->GrantAttributes(home, inode.ino, {RequestBegan(), timeout_ns}));
}

double Coherence::EntryAttributeTimeout(const Inode& inode, const Place& record) {
  if (!has_leases()) return filesystem_.options.attr_timeout_seconds;
  // Without a timeout, the next read of suspect pages sends GETATTR first.
  if (Compare(inode, record).suspect) return 0;
  // The kernel applies the reply to LINK even if an invalidation has overtaken it.
  return CurrentRequestExtras().is_link ? 0 : GrantAttributes(inode, record);
}

double Coherence::GetattrTimeout(const Inode& inode, bool before_read) {
  if (!has_leases()) return filesystem_.options.attr_timeout_seconds;
  const auto record = RecordOf(inode.ino);
  if (!record) return 0;
  const Compared compared = Compare(inode, *record);
  if (!compared.suspect) return GrantAttributes(inode, *record);
  if (before_read && compared.may_notify) RefreshPages(inode, compared);
  return 0;
}

// The kernel applies this reply even if an invalidation has overtaken it, so it is never cached.
double Coherence::SetattrTimeout(const Inode& inode) {
  if (!has_leases()) return filesystem_.options.attr_timeout_seconds;
  filesystem_.inodes.ExchangeDigest(inode.ino, DigestOf(inode));
  if (const auto record = inode.IsRegular() ? RecordOf(inode.ino) : std::nullopt) {
    const Observation now = Observe(inode, *record);
    filesystem_.inodes.WithPages(inode.ino, [&](PageState& pages) { pages.NoteSetattrReply(now); });
  }
  return 0;
}

// --- entries -------------------------------------------------------------------------------------

double Coherence::GrantEntry(const Place& name, double timeout_seconds) {
  if (!has_leases()) return timeout_seconds;
  // A retry after ESTALE must leave no cached entry (WouldEscapeLease).
  if (name.name.empty() || filesystem_.retries.IsRetrying(CurrentRequestExtras().thread)) return 0;
  if (!filesystem_.kernel_io.expires_entries()) {
    timeout_seconds = std::min(timeout_seconds, kUnexpirableEntrySecondsMax);
  }
  return GrantSeconds(grants_->GrantEntry(name, {RequestBegan(), GrantNanos(timeout_seconds)}));
}

double Coherence::EntryTimeout(const Place& name) {
  return GrantEntry(name, filesystem_.options.entry_timeout_seconds);
}

double Coherence::MissingEntryTimeout(const Place& name) {
  const double timeout_seconds = filesystem_.options.negative_timeout_seconds;
  return timeout_seconds > 0 ? GrantEntry(name, timeout_seconds) : 0;
}

bool Coherence::WouldEscapeLease(const Place& from, const Place& to) {
  return has_leases() && from.parent != to.parent && !leases_->Of(keys::PlaceOf(to.parent)) &&
         grants_->HasEntry(from);
}

void Coherence::NoteRenamed(const Place& from, const Place& to, const Node& moved) {
  if (!has_leases()) return;
  if (!grants_->MoveEntry(from, to, RequestBegan())) {
    // Not on this fiber: the kernel holds the directory's lock until the rename is answered.
    pool_.Spawn([this, directory = to.parent] { Invalidate(directory); });
  }
  // The cached attributes were granted under the old directory's lease.
  if (from.parent != to.parent && !moved.inode.IsDirectory() && !moved.place.own()) {
    filesystem_.invalidator.AttributesChanged(moved.inode.ino);
  }
}

// --- pages ---------------------------------------------------------------------------------------

void Coherence::TrackPages(const Node& node) {
  if (!has_leases()) return;
  filesystem_.inodes.TrackPages(node.inode.ino, Observe(node.inode, node.place),
                                DigestOf(node.inode));
}

bool Coherence::KeepsPages(const Inode& inode, const Place& record) {
  const Observation now = Observe(inode, record);
  filesystem_.inodes.TrackPages(inode.ino, now, DigestOf(inode));
  const bool is_only_handle = filesystem_.opens.handles(inode.ino) <= 1;
  bool keep = false;
  filesystem_.inodes.WithPages(inode.ino, [&](PageState& pages) {
    keep = pages.KeepAtOpen(now, is_only_handle);
    if (keep && now.lease) pages.NoteLeasedPages();
  });
  return keep;
}

void Coherence::NoteReadBegins(Ino ino) {
  if (!has_leases()) return;
  const uint32_t thread = CurrentRequestExtras().thread;
  filesystem_.inodes.WithPages(ino, [&](PageState& pages) { pages.NoteRead(thread); });
}

void Coherence::NoteWrite(Ino ino, int64_t end) {
  if (!has_leases()) return;
  const uint32_t thread = CurrentRequestExtras().thread;
  const int64_t now = Now();
  filesystem_.inodes.WithPages(ino, [&](PageState& pages) { pages.NoteWrite(end, thread, now); });
}

void Coherence::NotePagesRead(Ino ino) {
  const auto record = has_leases() ? RecordOf(ino) : std::nullopt;
  if (!record || !leases_->Of(keys::PlaceOf(HomeOfRecord(ino, false, *record)))) return;
  filesystem_.inodes.WithPages(ino, [](PageState& pages) { pages.NoteLeasedPages(); });
}

}  // namespace metaring::fusefs::mount
