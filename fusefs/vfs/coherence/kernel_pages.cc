// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/coherence/kernel_pages.h"

#include <algorithm>
#include <array>

#include "fusefs/meta/keys.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {
namespace {

uint32_t DigestWithSize(const Inode& inode, int64_t size) {
  const std::array<int64_t, 4> fields{inode.mode, inode.uid, inode.gid, size};
  uint64_t digest = 0;
  for (const int64_t field : fields) {
    digest = (digest ^ static_cast<uint64_t>(field)) * 0x9E3779B97F4A7C15;
  }
  return static_cast<uint32_t>(digest >> 32) | 1;
}

}  // namespace

int64_t BeginningOf(const Request& request, const Clock& clock) {
  const int64_t now_ns = clock.MonotonicNanos();
  return now_ns - std::chrono::nanoseconds(fiber::Now() - request.began).count();
}

uint32_t DigestOf(const Inode& inode) {
  return DigestWithSize(inode, inode.IsRegular() ? inode.size : 0);
}

std::optional<Covered> KernelPages::LeaseOf(Ino ino) const {
  const auto ref = parts_.leases != nullptr ? parts_.inodes.Find(ino) : std::nullopt;
  if (!ref) return std::nullopt;
  return parts_.leases->Of(keys::PlaceOf(HomeOfRecord(ino, false, ref->place)));
}

Observation KernelPages::Observe(const Request& request, const Inode& inode) const {
  // The times of unflushed writes hide those of other clients' writes, so only a lease rules them
  // out.
  const auto file = parts_.files.Find(inode.ino);
  const bool is_hidden = file && file->HasPending() && !parts_.has_write_lease(inode.ino);
  return {.mtime = inode.mtime,
          .ctime = is_hidden ? TimeFromNanos(parts_.clock.WallNanos()) : inode.ctime,
          .size = inode.size,
          .read_ns = BeginningOf(request, parts_.clock),
          .lease = LeaseOf(inode.ino),
          .permissions = DigestWithSize(inode, 0),
          .began_ns = std::chrono::nanoseconds(request.began.time_since_epoch()).count()};
}

bool KernelPages::IsMappable(Ino ino) const {
  return parts_.files.IsMappable(ino);
}

std::vector<Ino> KernelPages::MappableFiles() const {
  std::vector<Ino> files = parts_.opens.OpenInodes();
  std::erase_if(files, [this](Ino ino) { return !IsMappable(ino); });
  return files;
}

// --- notifications -------------------------------------------------------------------------------

// The refreshes of a file run one after the other, so that the second finds nothing to do.
bool KernelPages::AwaitRefresh(Ino ino, std::chrono::nanoseconds timeout) {
  const auto ticket = parts_.invalidator.QueueInOrder(ino, [this, ino] { SendRefresh(ino); });
  if (parts_.invalidator.Await(ticket, timeout)) return true;
  // The caller's reply raises the size anyway.
  parts_.inodes.WithPages(ino, [](PageState& pages) { pages.NoteSizeForced(); });
  GuardTail(ino);
  return false;
}

Status KernelPages::RequireRefresh(Ino ino) {
  if (AwaitRefresh(ino, parts_.options.wait_max)) return {};
  return Fail(ErrorCode::kDeadlineExceeded,
              "the kernel did not drop a changed file's cached pages");
}

void KernelPages::GuardTail(Ino ino) {
  if (!IsMappable(ino)) return;
  parts_.inodes.WithPages(ino, [this](PageState& pages) {
    if (pages.size() <= pages.kernel_size()) return;
    pages.tails().BeginRaise(pages.kernel_size(), pages.size(), parts_.options.page_bytes);
    pages.tails().EndRaise(pages.size());
  });
}

// Pages go first: the old last page has zeros where the file has grown.
void KernelPages::SendRefresh(Ino ino) {
  std::optional<uint32_t> seen;  // nothing if the refresh before has done it
  int64_t size = 0;              // a later growth may lie in a page that is read after the drop
  parts_.inodes.WithPages(ino, [&](const PageState& pages) {
    size = pages.size();
    if (pages.suspect() || pages.size() > pages.kernel_size()) seen = pages.suspicions();
  });
  if (!seen) return;
  if (!IsPlanted(Plant::kPagesKept)) parts_.kernel.DropPages(ino, 0, 0);
  if (SendRaise(ino, size)) parts_.kernel.DropPages(ino, 0, 0);
  parts_.inodes.WithPages(ino, [&](PageState& pages) { pages.NoteDropped(*seen); });
}

bool KernelPages::SendRaise(Ino ino, int64_t size) {
  const bool is_mappable = IsMappable(ino);
  bool is_tracked = false;
  bool is_guarded = false;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    is_tracked = true;
    size = std::min(size, pages.size());  // it may have been truncated meanwhile
    pages.NoteRaiseBegins(size);
    is_guarded = is_mappable && size > pages.kernel_size();
    if (is_guarded) pages.tails().BeginRaise(pages.kernel_size(), size, parts_.options.page_bytes);
  });
  if (!is_tracked) return false;
  parts_.kernel.RaiseSize(ino, size);
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    pages.NoteKernelSizeRaised(std::min(size, pages.size()));
    pages.tails().EndRaise(size);
    pages.NoteRaiseEnds(size);
  });
  return is_guarded;
}

// --- replies -------------------------------------------------------------------------------------

Result<bool> KernelPages::NoteOpen(const Request& request, const Inode& inode, bool reads) {
  if (!parts_.options.shared) return true;
  const Ino ino = inode.ino;
  const Observation now = Observe(request, inode);
  parts_.inodes.TrackPages(ino, now, DigestOf(inode));
  bool has_grown = false;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    pages.Observe(now);
    has_grown = pages.size() > pages.kernel_size();
  });
  // sendfile(2) and mappings use the size without asking.
  if (reads && has_grown) RETURN_IF_ERROR(RequireRefresh(ino));
  if (!reads) return true;
  const bool is_only_handle = parts_.opens.handles(ino) <= 1;
  bool keep = false;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    keep = pages.KeepAtOpen(is_only_handle) && parts_.leases != nullptr;
    if (keep && now.lease) pages.NoteLeasedPages();
    if (is_only_handle) pages.tails().Clear();
  });
  return keep;
}

void KernelPages::NoteCreate(const Request& request, const Inode& inode, bool reads) {
  if (!parts_.options.shared) return;
  parts_.inodes.TrackPages(inode.ino, Observe(request, inode), DigestOf(inode));
  if (!reads) return;
  parts_.inodes.WithPages(inode.ino,
                          [](PageState& pages) { pages.KeepAtOpen(/*is_only_handle=*/false); });
}

Result<bool> KernelPages::PrepareReply(const Request& request, const Inode& inode, Use use) {
  const Ino ino = inode.ino;
  bool is_tracked = false;
  if (parts_.options.shared && inode.IsRegular()) {
    parts_.inodes.WithPages(ino, [&](const PageState&) { is_tracked = true; });
  }
  if (!is_tracked) return true;
  const Observation now = Observe(request, inode);
  // The next open drops the pages of a closed file.
  const bool is_open = parts_.opens.handles(ino) > 0;
  // The kernel's last page may lack bytes that the new size includes.
  const auto file = parts_.files.Find(ino);
  const bool has_stale_tail = file && (file->mappable_handles() > 0 || file->direct_appends() > 0);
  bool is_current = true;
  bool needs_drop = false;
  bool needs_raise = false;
  bool is_reply_enough = false;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    const bool is_latest = pages.Observe(now);
    const bool is_suspect = is_open && pages.suspect() && parts_.leases != nullptr;
    is_current = is_latest && !is_suspect;
    is_reply_enough = use != Use::kNoReply && pages.NoteReply(request.thread, now.read_ns);
    needs_drop = is_suspect && use != Use::kStat;
    // The kernel would raise its size before it drops that page, and a reader could come between.
    // But a notification makes it discard this reply, which must not happen to new permissions.
    const bool has_new_permissions = use != Use::kNoReply && pages.NotePermissions(now);
    const bool is_tail_read = is_open && pages.is_read() && !has_new_permissions;
    const bool has_grown = now.size > pages.kernel_size();
    needs_raise = has_grown && (has_stale_tail || is_tail_read || use == Use::kNoReply);
    if (has_grown && !needs_raise) pages.NoteSizeForced();
    if (is_current && !needs_raise && use != Use::kNoReply) pages.NoteKernelSize(now.size);
  });
  if (use == Use::kBeforeRead) RETURN_IF_ERROR(sizes_.Lower(request, ino));
  // lseek(2) uses no pages, and would keep a larger size if a notification overtook this reply.
  if (needs_drop && use == Use::kBeforeRead) {
    needs_drop = !parts_.kernel.IsSeeking(request).value_or(is_reply_enough);
  }
  if (!needs_drop && !needs_raise) return is_current;
  if (use == Use::kBeforeRead) {
    RETURN_IF_ERROR(RequireRefresh(ino));
  } else {
    AwaitRefresh(ino, Invalidator::kWaitMax);
  }
  return is_current;
}

void KernelPages::NoteAskBegins(Ino ino) {
  if (parts_.leases == nullptr) return;
  parts_.inodes.WithPages(ino, [](PageState& pages) { pages.NoteAskBegins(); });
}

void KernelPages::NoteAskEnds(Ino ino) {
  if (parts_.leases == nullptr) return;
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  parts_.inodes.WithPages(ino, [now_ns](PageState& pages) { pages.NoteAskEnds(now_ns); });
}

// Only a reply lowers the kernel's size, so no notification should be sent while a program asks for
// the size after a truncation. A read of the attributes waits for a running truncation, and ends at
// just that time. Under a lease, the next truncation waits for the notification (AwaitPush).
bool KernelPages::Push(const Request& request, const Inode& inode, bool is_overdue) {
  constexpr int64_t kAppliedWithinNanos = 15'000'000;
  constexpr int64_t kAskedWithinNanos = 1'000'000'000;
  pushed_ = inode.ino.value();
  const Observation now = Observe(request, inode);
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  bool may_push = true;
  parts_.inodes.WithPages(inode.ino, [&](PageState& pages) {
    pages.Observe(now);
    const bool may_be_asked = pages.shrunk_ns() > now_ns - kAskedWithinNanos ||
                              pages.WasAskedSince(now_ns - kAppliedWithinNanos);
    may_push = inode.size > pages.kernel_size() || (!may_be_asked && (now.lease || is_overdue));
  });
  if (may_push) static_cast<void>(PrepareReply(request, inode, Use::kNoReply));
  pushed_ = 0;
  return may_push;
}

// The wait is short, because the notification can wait for a write that waits for the other client.
// It only has to start: that is when the kernel marks the running requests as overtaken.
void KernelPages::AwaitPush(Ino ino) const {
  constexpr std::chrono::milliseconds kStartsWithin{100};
  const auto deadline = fiber::Now() + kStartsWithin;
  while (pushed_ == ino.value() && !fiber::Cancelled() && fiber::Now() < deadline)
    fiber::SleepFor(Invalidator::kPollEvery);
}

void KernelPages::PrepareSetattrReply(const Request& request, const Inode& inode, bool sets_size) {
  if (!parts_.options.shared || !inode.IsRegular()) return;
  // After a truncation, the zeros in the kernel's last page are right.
  if (!sets_size) static_cast<void>(PrepareReply(request, inode, Use::kStat));
  const Observation now = Observe(request, inode);
  parts_.inodes.WithPages(inode.ino, [&](PageState& pages) {
    pages.Observe(now);
    pages.NoteKernelSize(now.size);
    if (!sets_size) return;
    pages.ResetPeak();
    if (pages.size() == now.size) pages.NoteSizeLowered(pages.size_doubts());
  });
}

bool KernelPages::Revalidate(const Request& request, const Inode& inode,
                             std::chrono::nanoseconds timeout) {
  const Observation now = Observe(request, inode);
  parts_.inodes.WithPages(inode.ino, [&](PageState& pages) {
    pages.Observe(now);
    pages.Suspect();
    pages.ResetPeak();
  });
  return AwaitRefresh(inode.ino, timeout);
}

bool KernelPages::HasShrunkSinceLock(const Inode& inode) const {
  int64_t peak = 0;
  parts_.inodes.WithPages(inode.ino, [&](const PageState& pages) { peak = pages.peak_size(); });
  return inode.size < peak;
}

// --- reads and writes ----------------------------------------------------------------------------

void KernelPages::NoteReadBegins(const Request& request, Ino ino, Span pages) {
  if (!parts_.options.shared) return;
  parts_.inodes.WithPages(ino, [&](PageState& state) {
    state.NoteRead(request.thread);
    state.reads().Begin(pages.begin);
    state.tails().NoteFilled(pages.begin, pages.end);
  });
}

void KernelPages::NoteReadEnds(Ino ino, Span pages) {
  if (!parts_.options.shared) return;
  parts_.inodes.WithPages(ino, [&](PageState& state) { state.reads().End(pages.begin); });
}

// The kernel takes the offset of an empty reply for the file's size, and then ignores the short
// replies to the READs that it has sent before. Their pages would show zeros up to that offset. So
// they go first, with time for those that are on their way to or from the kernel.
void KernelPages::AwaitLowerReads(Ino ino, int64_t offset) {
  constexpr std::chrono::milliseconds kQuietTime{25};
  constexpr int kRoundsMax = 20;
  std::optional<uint32_t> ended;
  for (int round = 0; round < kRoundsMax; ++round) {
    bool is_quiet = true;
    parts_.inodes.WithPages(ino, [&](PageState& state) {
      is_quiet = ended == state.reads().ended() && !state.reads().HasBelow(offset);
      ended = state.reads().ended();
    });
    if (is_quiet) return;
    fiber::SleepFor(kQuietTime);
  }
}

bool KernelPages::NoteLoaded(const Request& request, const Inode& inode) {
  if (!parts_.options.shared || parts_.leases == nullptr) return true;
  const Observation now = Observe(request, inode);
  if (now.lease && now.lease->since_ns <= now.read_ns) return true;
  parts_.inodes.WithPages(inode.ino, [&](PageState& state) { state.Observe(now); });
  return false;
}

int64_t KernelPages::ForcedSizeOf(Ino ino) const {
  int64_t size = 0;
  parts_.inodes.WithPages(ino, [&](const PageState& state) { size = state.forced_size(); });
  return size;
}

// A mapping or sendfile(2) goes on to the end of the file without asking for its size. The data may
// tell a program that there is more, so the size must grow first.
bool KernelPages::NoteRead(const Request& request, const Inode& inode, Span pages) {
  // The kernel raises the size before it waits for the last page, which this READ may hold.
  constexpr std::chrono::milliseconds kRaiseStartsWithin{2};
  constexpr std::chrono::milliseconds kRaiseWaitMax{200};
  if (!parts_.options.shared) return true;
  const Ino ino = inode.ino;
  const Observation now = Observe(request, inode);
  int64_t old_size = 0;
  int64_t size = 0;
  parts_.inodes.WithPages(ino, [&](PageState& state) {
    state.Observe(now);
    old_size = state.kernel_size();
    size = state.size();
    if (now.lease) state.NoteLeasedPages();
  });
  // A short reply has zeros where a later observation has found bytes.
  if (inode.size < pages.end) size = std::min(size, inode.size);
  if (pages.begin > inode.size) AwaitLowerReads(ino, pages.begin);
  if (size > old_size) {
    const int64_t last_page = old_size - old_size % parts_.options.page_bytes;
    const auto raise = [this, ino, pages, last_page, size] {
      if (last_page < pages.begin) parts_.kernel.DropPages(ino, last_page, pages.begin - last_page);
      parts_.kernel.DropPages(ino, std::max(last_page, pages.end), 0);
      if (SendRaise(ino, size)) parts_.invalidator.Queue(ino, Stale::kContent);
    };
    const bool holds_last_page = pages.begin < size && size <= pages.end;
    parts_.invalidator.Await(parts_.invalidator.Queue(raise),
                             holds_last_page ? kRaiseStartsWithin : kRaiseWaitMax);
  }
  return now.lease || parts_.leases == nullptr;
}

void KernelPages::NoteWriteBegins(Ino ino, Span written) {
  if (!parts_.options.shared) return;
  const int64_t page_bytes = parts_.options.page_bytes;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    pages.NoteKernelSizeRaised(written.end);
    // Only whole pages become valid without a READ.
    pages.tails().NoteFilled((written.begin + page_bytes - 1) / page_bytes * page_bytes,
                             written.end - written.end % page_bytes);
  });
}

void KernelPages::NoteWrite(const Request& request, Ino ino, int64_t end) {
  if (!parts_.options.shared) return;
  parts_.inodes.WithPages(ino, [&](PageState& pages) {
    pages.NoteWrite(request.thread);
    pages.NoteKernelSizeRaised(end);
  });
}

// Linux 6.1 marks those pages invalid itself, but 7.3 does not (fuse_send_write_pages in
// fs/fuse/file.c). A last page that was not cached and is filled only in part stays locked until
// the reply. It is invalid anyway, but looks like a slow drop. So the wait for it is short if its
// bytes lie beyond the end of the file, where no read finds them.
void KernelPages::DropFailedWrite(Ino ino, Span written) {
  constexpr std::chrono::milliseconds kBeyondEndWaitMax{20};
  const int64_t page_bytes = parts_.options.page_bytes;
  const auto drop = [&](int64_t begin, int64_t end, std::chrono::nanoseconds timeout) {
    if (begin >= end) return true;
    const auto send = [this, ino, begin, end] { parts_.kernel.DropPages(ino, begin, end - begin); };
    return parts_.invalidator.Await(parts_.invalidator.Queue(send), timeout);
  };
  const int64_t first_page = written.begin - written.begin % page_bytes;
  const int64_t last_page = (written.end - 1) / page_bytes * page_bytes;
  const bool fills_last_page = written.begin <= last_page && written.end == last_page + page_bytes;
  const int64_t unlocked_end = fills_last_page ? written.end : last_page;
  const bool has_dropped_others = drop(first_page, unlocked_end, Invalidator::kWaitMax);
  const auto file = parts_.files.Find(ino);
  const bool is_beyond_end = file && std::max(written.begin, last_page) >= file->Attributes().size;
  const auto last_wait_max = is_beyond_end ? kBeyondEndWaitMax : Invalidator::kWaitMax;
  if (drop(unlocked_end, written.end, last_wait_max) && has_dropped_others) return;
  // Under leases, the next read waits for a drop.
  parts_.inodes.WithPages(ino, [](PageState& pages) { pages.Suspect(); });
}

// If the drop is slow, the next read under leases waits for it.
void KernelPages::DropOrSuspect(Ino ino) {
  if (!Drop(ino)) parts_.inodes.WithPages(ino, [](PageState& pages) { pages.Suspect(); });
}

void KernelPages::NoteDirectWrite(Ino ino, int64_t end) {
  if (!IsMappable(ino)) return DropOrSuspect(ino);
  parts_.inodes.WithPages(ino, [end](PageState& pages) {
    pages.NoteAppended(end);
    pages.Suspect();
  });
  AwaitRefresh(ino, Invalidator::kWaitMax);
}

std::vector<TailGuards::Part> KernelPages::FilterPages(Ino ino, TailGuards::Part pages) {
  std::vector<TailGuards::Part> parts{pages};
  parts_.inodes.WithPages(ino, [&](PageState& state) { parts = state.tails().Filter(pages); });
  return parts;
}

// --- leases --------------------------------------------------------------------------------------

bool KernelPages::IsLeasedSince(Ino ino, int64_t since_ns) const {
  const auto lease = LeaseOf(ino);
  return lease && lease->since_ns <= since_ns;
}

bool KernelPages::NoteIfLeased(Ino ino, int64_t since_ns) {
  if (!IsLeasedSince(ino, since_ns)) return false;
  parts_.inodes.WithPages(ino, [](PageState& pages) { pages.NoteLeasedPages(); });
  return true;
}

// For mappings and splice, which use pages without revalidating them. Closed files are checked at
// their next open. Files that are open for writing are not waited for: their pages can be locked by
// a write that waits for the other client.
std::vector<Ino> KernelPages::DropLeasedPages(Ino home, std::chrono::nanoseconds blocked_max) {
  std::vector<Ino> read;
  std::vector<PendingDrop> drops;
  for (const Ino ino : parts_.opens.OpenInodes()) {
    const auto ref = parts_.inodes.Find(ino);
    if (!ref || HomeOfRecord(ino, false, ref->place) != home) continue;
    AwaitPush(ino);
    const bool is_written = parts_.files.Find(ino) != nullptr;
    bool has_pages = false;
    parts_.inodes.WithPages(ino, [&](PageState& pages) {
      if (pages.is_read()) read.push_back(ino);
      has_pages = !is_written && pages.TakeLeasedPages();
    });
    if (has_pages) drops.push_back({ino, parts_.invalidator.Queue(ino, Stale::kContent)});
  }
  AwaitDrops(std::move(drops), blocked_max);
  return read;
}

// The kernel locks each page that it drops (invalidate_inode_pages2_range in mm/truncate.c). A
// request that holds the page can be waiting for the client that waits for this recall. A drop that
// is only slow, as that of a large file, is awaited.
void KernelPages::AwaitDrops(std::vector<PendingDrop> drops, std::chrono::nanoseconds blocked_max) {
  const auto deadline = fiber::Now() + parts_.options.wait_max;
  while (!drops.empty() && !fiber::Cancelled() && fiber::Now() < deadline) {
    for (PendingDrop& drop : drops) {
      parts_.inodes.WithPages(drop.ino,
                              [&](PageState& pages) { drop.reads_ended = pages.reads().ended(); });
    }
    const auto until = fiber::Now() + blocked_max;
    std::erase_if(drops, [&](const PendingDrop& drop) {
      return parts_.invalidator.Await(drop.ticket, until - fiber::Now()) || MayBeBlocked(drop);
    });
  }
}

bool KernelPages::MayBeBlocked(const PendingDrop& drop) const {
  bool has_stuck_read = false;
  parts_.inodes.WithPages(drop.ino, [&](PageState& pages) {
    has_stuck_read = pages.reads().HasBelow(INT64_MAX) && pages.reads().ended() == drop.reads_ended;
  });
  return has_stuck_read || parts_.files.Find(drop.ino) != nullptr;
}

}  // namespace metaring::fusefs::vfs
