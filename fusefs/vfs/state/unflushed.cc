// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/unflushed.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "fusefs/meta/quota.h"
#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/content.h"
#include "kvnode/base/errno_table.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::vfs {
namespace {

// What the handles of a file say after it has lost changes.
Error LossErrorOf(const Error& why) {
  const bool keeps_code = why.code == ErrorCode::kStale || why.code == ErrorCode::kNoSpace;
  return {keeps_code ? why.code : ErrorCode::kIo,
          "acknowledged changes could not be stored (" + why.message +
              "); open the file again, and see `fusefs rescue`",
          keeps_code ? why.ask : decltype(why.ask){}};
}

}  // namespace

Unflushed::Unflushed(const Parts& parts)
    : parts_(parts),
      files_(*this, parts.context.clock, parts.context.volume.options.block_bytes,
             parts.options.wait_max),
      leases_({parts.context, parts.leases, parts.inodes, files_, parts.evictions}),
      first_parts_(files_, parts.options.wait_max) {
  if (is_writeback()) parts.inodes.KeepForgottenNames();
}

// --- writing -------------------------------------------------------------------------------------

// In or after a hole, a change can take more space than it has bytes. Blocks past the end of the
// file hide holes from the count.
bool Unflushed::IsDense(const Inode& inode, int64_t offset) const {
  const uint64_t preallocated_end =
      inode.preallocated_blocks_end * parts_.context.volume.options.block_bytes;
  return std::max(inode.size, offset) <= inode.bytes_allocated &&
         preallocated_end <= static_cast<uint64_t>(inode.size);
}

bool Unflushed::HasAmpleQuota(const Inode& inode, size_t bytes, int64_t offset) const {
  const int64_t at_most =
      IsDense(inode, offset) ? static_cast<int64_t>(files_.dirty_bytes() + bytes) : kFileBytesMax;
  return inode.quotas.empty() ||
         parts_.context.directory_quotas->HasAmpleRoom(inode.quotas, at_most);
}

// A directory quota refuses the write itself. Data that it refused later would stay in the mount's
// memory, and fail the barriers of all other users.
bool Unflushed::TakeQuotaGrant(OpenFile& file, size_t bytes, int64_t offset) {
  if (HasAmpleQuota(file.Attributes(), bytes, offset)) {
    file.has_quota_grant() = true;
    return true;
  }
  // Pages are buffered all the same, and must not pass with earlier writes.
  if (file.has_quota_grant() && !collects_pages() && file.WriteBack())
    file.has_quota_grant() = false;
  return false;
}

// A first part must be buffered even if it exceeds the mount's share of a small quota. It is then
// all that the mount buffers, and the quota holds its space.
Status Unflushed::MakeRoomForFirstPart(OpenFile& file, size_t bytes) {
  QuotaLedger& ledger = *parts_.context.directory_quotas;
  const Inode inode = file.Attributes();
  // The append also fills up a last block that is a hole.
  const int64_t padding =
      IsDense(inode, 0) ? 0 : inode.size % parts_.context.volume.options.block_bytes;
  const int64_t growth = static_cast<int64_t>(bytes) + padding;
  if (const auto buffered = static_cast<int64_t>(files_.dirty_bytes()); buffered > 0) {
    ASSIGN_OR_RETURN(const bool fits, ledger.FitsInShare(inode.quotas, buffered + growth));
    if (fits) return {};
    RETURN_IF_ERROR(file.WriteBack());
    // Other files report their own errors.
    for (const auto& each : files_.WithAcceptedChanges()) static_cast<void>(each->WriteBack());
  }
  ASSIGN_OR_RETURN(const bool holds, ledger.MakeRoom(inode.quotas, growth, HolderId()));
  quota_held_for_ = holds ? file.ino() : Ino{};
  return {};
}

Result<Unflushed::Buffering> Unflushed::AdmitCachedAppend(OpenFile& file, int64_t offset,
                                                          size_t bytes, bool may_be_first_part) {
  const bool may_be_second_part =
      offset % parts_.options.page_bytes == 0 && file.HasPendingAppend();
  // Only the recall of a write lease says that the file has got a quota. A second part without a
  // lease is flushed at once, which checks the quotas.
  if (!leases_.IsValid(file.ino()) && !may_be_second_part) RETURN_IF_ERROR(file.RefreshQuotas());
  const bool is_ample = HasAmpleQuota(file.Attributes(), bytes, 0);
  if (is_ample) file.has_quota_grant() = true;
  if (is_ample && HasLeaseAndSpace(file, bytes)) return Buffering::kAllowed;
  if (may_be_second_part) return Buffering::kJoined;
  if (!may_be_first_part) return Buffering::kRefused;
  if (!is_ample) return Buffering::kFirstPart;
  file.has_quota_grant() = true;
  return Buffering::kUntilComplete;
}

Status Unflushed::BufferFirstPart(OpenFile& file, uint32_t thread, size_t bytes,
                                  const std::function<Status()>& buffer) {
  return first_parts_.Replace(file.ino(), thread, [&]() -> Status {
    RETURN_IF_ERROR(MakeRoomForFirstPart(file, bytes));
    file.has_quota_grant() = true;
    return buffer();
  });
}

bool Unflushed::MayBuffer(OpenFile& file, size_t bytes, int64_t offset) {
  if ((bytes > 0 || offset > 0) && !TakeQuotaGrant(file, bytes, offset)) return false;
  return HasLeaseAndSpace(file, bytes);
}

// On a cluster only a write lease lets snapshots and new quotas ask for buffered changes.
// In write-back mode close is no barrier, so a write may be buffered only if it will find space.
bool Unflushed::HasLeaseAndSpace(OpenFile& file, size_t bytes) {
  if (!parts_.options.shared) return !is_writeback();
  if (!leases_.MayBuffer(file)) {
    // It may have quotas that are unknown here, and pages are buffered all the same.
    if (!file.HasPending()) file.has_quota_grant() = false;
    return false;
  }
  if (!is_writeback() || bytes == 0) return true;
  const uint64_t dirty_bytes = files_.dirty_bytes() + bytes;
  const bool is_granted = parts_.buffer->HasGrantFor(dirty_bytes) &&
                          parts_.context.quota->HasAmpleRoom(static_cast<int64_t>(dirty_bytes));
  if (is_granted) file.has_grant() = true;
  return is_granted;
}

Status Unflushed::Publish(OpenFile& file, bool may_buffer) {
  if (may_buffer && (!parts_.options.shared || leases_.IsValid(file.ino()))) return {};
  return file.WriteBack();
}

Result<Node> Unflushed::WriteBack(WriteBackRequest& request, PendingAppend& append) {
  const InodeRef given = request.ref;
  if (!append.data.empty() && quota_held_for_ == given.ino) request.quota_holder = HolderId();
  const auto store = [&](const InodeRef& ref) {
    request.ref = parts_.inodes.Find(given.ino) ? ref : given;
    return Append(parts_.context, request, append);
  };
  const auto flush = [&] {
    const auto file = files_.Find(given.ino);
    request.passes_directory_quotas =
        request.basis->is_acknowledged && file && file->has_quota_grant();
    Result<Node> node = parts_.locator.WithRef(given.ino, store);
    if (node || node.error().code != ErrorCode::kNoSpace || !is_writeback()) return node;
    if (node.error().ask == kOverQuota) return node;
    if (!request.basis->is_acknowledged || !file || !file->has_grant().exchange(false)) return node;
    parts_.buffer->NoteFull();
    request.is_granted = true;
    return parts_.locator.WithRef(given.ino, store);
  };
  Result<Node> stored = leases_.Fenced(request, !append.data.empty(), flush);
  if (Ino held_for = given.ino; stored && request.quota_holder != 0)
    quota_held_for_.compare_exchange_strong(held_for, Ino{});
  return stored;
}

// --- barriers ------------------------------------------------------------------------------------

Status Unflushed::Flush(Ino ino, HandleId handle) {
  RETURN_IF_ERROR(CheckHandle(ino, handle));
  const auto file = files_.Find(ino);
  // A file without a name does not outlive a crash, stored or not.
  Status stored = file && !parts_.opens.IsOrphan(ino) ? file->WriteBack() : Status{};
  // The changes may have been lost while this waited for its turn.
  RETURN_IF_ERROR(CheckHandle(ino, handle));
  return stored;
}

Status Unflushed::AwaitBuffer() const {
  return is_writeback() ? parts_.buffer->AwaitDurable() : Status{};
}

Status Unflushed::Sync(Ino ino, HandleId handle) {
  RETURN_IF_ERROR(Flush(ino, handle));
  RETURN_IF_ERROR(AwaitBuffer());
  return CheckHandle(ino, handle);
}

Status Unflushed::StoreFiles() {
  Status first_error;
  for (const auto& file : files_.WithAcceptedChanges()) {
    Status stored = parts_.opens.IsOrphan(file->ino()) ? Status{} : file->WriteBack();
    // Mapped pages beyond a directory quota must fail only their own file and its directories.
    if (!stored && stored.error().ask == kOverQuota && file->Abandon(stored.error()) &&
        is_writeback())
      continue;
    // kStale: another client has removed the file.
    if (first_error && !stored && stored.error().code != ErrorCode::kStale) first_error = stored;
  }
  return first_error;
}

// The barrier also runs after an error, so that one fsync reports one loss.
Status Unflushed::Fsync(Ino ino, HandleId handle) {
  Status flushed = Flush(ino, handle);
  if (!is_writeback()) return flushed;
  // Other files report their own errors.
  static_cast<void>(StoreFiles());
  RETURN_IF_ERROR(AwaitBuffer());
  RETURN_IF_ERROR(parts_.losses.Consume(ino));
  return flushed ? CheckHandle(ino, handle) : flushed;
}

Status Unflushed::FsyncDirectory(Ino ino) {
  Status stored = StoreFiles();
  RETURN_IF_ERROR(AwaitBuffer());
  RETURN_IF_ERROR(parts_.losses.Consume(ino));
  return stored;
}

Status Unflushed::StoreAll() {
  Status stored = StoreFiles();
  RETURN_IF_ERROR(AwaitBuffer());
  return stored;
}

// --- order ---------------------------------------------------------------------------------------

void Unflushed::StoreLeasedData() {
  if (!is_writeback() || leases_.empty()) return;
  for (const auto& file : files_.WithAcceptedChanges()) {
    // Without a lease, the write has either not returned yet or its flush has failed.
    if (leases_.HasLease(file->ino())) static_cast<void>(file->WriteBack());
  }
}

// A file stays known until its loss is marked, so the marks are read last.
bool Unflushed::MayBeIncomplete() const {
  return is_writeback() && (files_.AnyKnown() || parts_.losses.has_marks());
}

Status Unflushed::MakeComplete(Ino ino) {
  if (!MayBeIncomplete()) return {};
  const auto file = files_.Find(ino);
  Status stored = file ? file->WriteBack() : Status{};
  RETURN_IF_ERROR(CheckComplete(ino));
  return stored;
}

Status Unflushed::CheckComplete(Ino ino) {
  if (IsPlanted(Plant::kLostFileRenamed)) return {};
  Status complete = parts_.losses.Consume(ino);
  // A file of O_TMPFILE has no descriptors other than the fenced ones.
  if (complete && parts_.losses.has_fences() && parts_.opens.IsUnnamed(ino))
    complete = CheckHandle(ino, HandleId{0});
  // After kStale the call would be repeated, and succeed.
  if (!complete && complete.error().code == ErrorCode::kStale)
    return Fail(ErrorCode::kIo, complete.error().message);
  return complete;
}

// --- losses --------------------------------------------------------------------------------------

bool Unflushed::IsDiscarded(Ino ino) const {
  if (parts_.locator.FindDiscarded(ino)) return true;
  const auto file = files_.Find(ino);
  return file && file->is_removed() && parts_.opens.handles(ino) == 0;
}

// The directories above are marked too, because `sync DIRECTORY` stands for all that is below.
void Unflushed::MarkWithAncestors(std::unordered_set<Ino> inodes, const Error& why) {
  std::vector<Ino> next(inodes.begin(), inodes.end());
  while (!next.empty()) {
    const std::vector<Place> names = parts_.inodes.NamesOf(next.back());
    next.pop_back();
    for (const Place& name : names) {
      if (!name.own() && inodes.insert(name.parent).second) next.push_back(name.parent);
    }
  }
  parts_.losses.Mark(inodes, parts_.locator.root(), LossErrorOf(why));
}

void Unflushed::FenceHandles(Ino ino, const Error& why) {
  if (parts_.opens.handles(ino) == 0) return;
  // First, so that an open which escapes the fence finds the inode retired.
  parts_.inodes.Retire(ino);
  parts_.losses.FenceHandles(ino, LossErrorOf(why));
}

void Unflushed::Rescue(LostChanges changes, const Error& why) {
  const Ino ino = changes.node.inode.ino;
  // The kernel's pages and size include the changes.
  parts_.invalidator.Queue(ino, Stale::kContent);
  if (IsDiscarded(ino) || parts_.opens.IsOrphan(ino)) return;
  ++files_lost_;
  MarkAndSave(std::move(changes), why);
}

void Unflushed::MarkAndSave(LostChanges changes, const Error& why) {
  Inode& inode = changes.node.inode;
  const Ino ino = inode.ino;
  // A mapping can cover what another client has added since this mount's open or last flush.
  const auto extend = [&](PageState& pages) { inode.size = std::max(inode.size, pages.size()); };
  if (const auto file = files_.Find(ino); file && file->was_mapped())
    parts_.inodes.WithPages(ino, extend);
  if (is_writeback()) MarkWithAncestors({ino}, why);
  const uint64_t unsaved = parts_.rescuer.counts().unsaved;
  parts_.rescuer.Save(std::move(changes), why);
  // No descriptor is left to report it, so the root or the unmount does.
  if (!is_writeback() && files_.writers(ino) == 0 && parts_.rescuer.counts().unsaved > unsaved)
    MarkWithAncestors({}, why);
}

void Unflushed::RescuePages(Ino ino, HandleId handle, int64_t offset, ByteView data,
                            const Error& why) {
  if (parts_.losses.CheckHandle(ino, handle)) {
    FenceHandles(ino, why);
    parts_.invalidator.Queue(ino, Stale::kContent);
  }
  const auto file = files_.Find(ino);
  if (!file || parts_.locator.FindDiscarded(ino)) return;
  file->was_mapped() = true;
  LostChanges changes{{file->Attributes(), {}},
                      RangesOf(offset, data, parts_.context.volume.options.block_bytes)};
  changes.is_pages_only = true;
  changes.node.inode.ctime = TimeFromNanos(parts_.context.clock.WallNanos());
  MarkAndSave(std::move(changes), why);
}

void Unflushed::DropUnneededNames() {
  constexpr size_t kKeptMax = 4096;
  if (!is_writeback() || parts_.inodes.CountKeptNames() < kKeptMax) return;
  parts_.inodes.DropKeptNamesAfter([this] {
    const auto is_stored = [](const auto& file) { return file->WriteBack().has_value(); };
    return std::ranges::all_of(files_.Pending(), is_stored) && AwaitBuffer().has_value();
  });
}

void Unflushed::NoteBufferLoss(const writeback::Loss& loss) {
  const Context& context = parts_.context;
  LostFiles lost = LostFilesOf(loss.steps, context.volume.options.block_bytes);
  if (!lost.requested.empty()) MarkWithAncestors(lost.requested, loss.error);
  for (const Ino ino : lost.requested) {
    FenceHandles(ino, loss.error);
    // Its later writes would leave a hole where the lost ones were.
    if (const auto file = files_.Find(ino)) file->Doom(loss.error);
  }
  files_lost_ += lost.changed.size() + lost.removed.size();
  parts_.rescuer.Save(lost, loss.error);
  for (const Ino ino : lost.inodes) parts_.inodes.Distrust(ino);
  if (const auto epoch = context.epochs != nullptr ? context.epochs->current() : nullptr) {
    epoch->DoubtNotes();
  }
  for (const Ino directory : lost.counted) context.usage.Note(directory, {});
  // Nobody waits for this: an fsync of a directory holds the lock that it needs.
  parts_.invalidator.QueueLoss({lost.inodes.begin(), lost.inodes.end()}, std::move(lost.names));
}

void Unflushed::AwaitLossVisible(Ino ino, Stale what) {
  // Handles are fenced before the turn that gives up the changes has ended.
  if (const auto file = files_.Find(ino)) static_cast<void>(file->InTurn([] { return Status{}; }));
  parts_.inodes.WithPages(ino, [](PageState& pages) { pages.Suspect(); });
  parts_.invalidator.Await(parts_.invalidator.Queue(ino, what), Invalidator::kWaitMax);
}

size_t Unflushed::StoreOrRescueFiles() {
  size_t untold = 0;
  for (const auto& file : files_.Pending()) {
    // A file without a name ends with the mount.
    if (parts_.opens.IsOrphan(file->ino())) continue;
    const bool is_discarded = IsDiscarded(file->ino());
    const Status stored = file->WriteBack();
    if (stored) continue;
    // The writes, fsyncs and closes of a full volume have said so.
    if (stored.error().code != ErrorCode::kNoSpace && !is_discarded) ++untold;
    // This fails only while another flush of the file runs, and the mount's end cuts that short.
    const Error why{stored.error().code, "the mount ended first: " + stored.error().message};
    while (!file->Abandon(why) && !fiber::Cancelled()) {
    }
  }
  return untold;
}

}  // namespace metaring::fusefs::vfs
