// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/content.h"

#include <fcntl.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "fusefs/meta/quota.h"
#include "fusefs/vfs/operations/permission_rules.h"
#include "fusefs/vfs/operations/write_rollback.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {
namespace {

// One step of copy_file_range, and what one request copies at most.
constexpr size_t kCopyStepBytes = 1 << 20;
constexpr size_t kCopyBytesMax = 64 << 20;

bool BypassesPages(const Access& access) {
  return !access.is_mapping && (access.handle.is_direct() || access.is_direct);
}

// The kernel sends FSYNC after the last part of such a write, and returns its error.
bool IsFollowedByFsync(const Access& access) {
  return !BypassesPages(access) && (access.flags & O_DSYNC) != 0;
}

Result<Bytes> ReadStored(const Context& context, const Node& node, int64_t offset, size_t length) {
  const uint32_t block_bytes = context.volume.options.block_bytes;
  if (offset >= node.inode.size || length == 0) return Bytes{};
  Bytes bytes(std::min(length, static_cast<size_t>(node.inode.size - offset)), '\0');
  const uint64_t first = static_cast<uint64_t>(offset) / block_bytes;
  const uint64_t last = (static_cast<uint64_t>(offset) + bytes.size() - 1) / block_bytes;
  ASSIGN_OR_RETURN(const auto blocks, ReadBlocks(context, node, first, last - first + 1));
  for (const Block& block : blocks) {
    CopyOverlap(block.data, static_cast<int64_t>(block.index * block_bytes), bytes, offset);
  }
  return bytes;
}

// The caller would append the data again after EINTR or ETIMEDOUT.
Status AsUncertainAppend(const Error& error) {
  return Fail(ErrorCode::kIo, "an append may or may not be stored: " + error.message);
}

}  // namespace

// Counts as a writer of the file while it lives. Pages of a mapping may be written after the last
// close, so an operation that writes does not rely on a handle.
class Content::Writer {
 public:
  // `counted_in` is null if a handle keeps the file.
  Writer(std::shared_ptr<OpenFile> file, OpenFiles* counted_in)
      : file_(std::move(file)), counted_in_(counted_in) {}
  ~Writer() {
    if (file_ && counted_in_ != nullptr) counted_in_->Release(file_->ino());
  }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;
  Writer(Writer&&) = default;
  Writer& operator=(Writer&&) = delete;

  OpenFile& file() const { return *file_; }

 private:
  std::shared_ptr<OpenFile> file_;
  OpenFiles* counted_in_;
};

Result<Content::Writer> Content::WriterOf(Ino ino) {
  OpenFiles& files = parts_.unflushed.files();
  auto file = files.Find(ino);
  // A write to a catalogued file must fail at once, not at the flush.
  if (file && !(parts_.context.volume.options.catalog && file->Attributes().content_absent)) {
    return Writer(std::move(file), nullptr);
  }
  ASSIGN_OR_RETURN(const Node node, parts_.locator.Load(ino));
  RETURN_IF_ERROR(CheckHasContent(node.inode));
  if (!node.inode.IsRegular()) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
  return Writer(files.Acquire(node), &files);
}

// --- reading -------------------------------------------------------------------------------------

Result<Content::Loaded> Content::Load(Ino ino, int64_t offset, size_t length) {
  Loaded loaded;
  if (const auto file = parts_.unflushed.files().Find(ino)) {
    if (parts_.options.atime || parts_.options.shared) {
      ASSIGN_OR_RETURN(loaded.inode, parts_.attributes.Of(ino));
    }
    ASSIGN_OR_RETURN(loaded.data, file->Read(offset, length));
    return loaded;
  }
  for (int attempt = 1;; ++attempt) {
    ASSIGN_OR_RETURN(Node node, parts_.locator.Load(ino));
    Result<Bytes> data = ReadStored(parts_.context, node, offset, length);
    if (!data && data.error().code == ErrorCode::kStale && attempt < kAttemptsMax) continue;
    ASSIGN_OR_RETURN(loaded.data, std::move(data));
    parts_.atimes.Overlay(node.inode);
    loaded.inode = std::move(node.inode);
    return loaded;
  }
}

// The kernel fills the rest of a short reply with zeros, which a larger size would expose. So a
// short load is repeated if the file has grown meanwhile, or else keeps the size that it has seen.
Result<Content::Loaded> Content::LoadPages(const Request& request, Ino ino,
                                           KernelPages::Span pages) {
  constexpr int kLoadsMax = 3;
  Request latest = request;
  for (int loads = 1;; ++loads) {
    ASSIGN_OR_RETURN(Loaded loaded,
                     Load(ino, pages.begin, static_cast<size_t>(pages.end - pages.begin)));
    if (!loaded.inode) return loaded;
    const bool is_covered = parts_.pages.NoteLoaded(latest, *loaded.inode);
    if (!is_covered) {
      const auto asked = fiber::Now();
      ASSIGN_OR_RETURN(Inode after, parts_.attributes.Of(ino));
      const auto ends_before = [&](int64_t size) {
        return pages.begin + std::ssize(loaded.data) < std::min(pages.end, size);
      };
      if (ends_before(parts_.pages.ForcedSizeOf(ino)) ||
          (ends_before(after.size) && loads < kLoadsMax)) {
        latest.began = fiber::Now();
        continue;
      }
      if (!ends_before(after.size)) {
        latest.began = asked;
        loaded.inode = std::move(after);
      }
    }
    if (!parts_.pages.NoteRead(latest, *loaded.inode, pages) || !is_covered) {
      parts_.revalidator.Watch(ino);
    }
    return loaded;
  }
}

// All handles of a file share its pages, so nobody may fill them while a lock on it is lost.
Status Content::AdmitRead(const Access& access, bool fills_pages) const {
  if (fills_pages && parts_.locks.IsLost(access.ino)) return Fail(LostLockError());
  RETURN_IF_ERROR(parts_.locks.AdmitRead(access.ino, access.handle));
  return parts_.losses.CheckHandle(access.ino, access.handle.id());
}

Result<Bytes> Content::Read(const Request& request, const Access& access, int64_t offset,
                            size_t length) {
  const bool fills_pages = !access.is_direct;
  RETURN_IF_ERROR(AdmitRead(access, fills_pages));
  const KernelPages::Span pages{offset, offset + static_cast<int64_t>(length)};
  if (fills_pages) parts_.pages.NoteReadBegins(request, access.ino, pages);
  auto loaded =
      fills_pages ? LoadPages(request, access.ino, pages) : Load(access.ino, offset, length);
  const Status verified = loaded ? parts_.locks.VerifyLocks(access.ino) : Fail(loaded.error());
  if (fills_pages) parts_.pages.NoteReadEnds(access.ino, pages);
  RETURN_IF_ERROR(verified);
  RETURN_IF_ERROR(AdmitRead(access, fills_pages));
  if (loaded->inode) NoteAccess(parts_, *loaded->inode);
  return std::move(loaded->data);
}

Result<int64_t> Content::Seek(const Access& access, int64_t offset, fusefs::Seek what) {
  Result<int64_t> found = FindContent(access.ino, offset, what);
  RETURN_IF_ERROR(parts_.locks.VerifyLocks(access.ino));
  RETURN_IF_ERROR(AdmitRead(access, /*fills_pages=*/false));
  return found;
}

// The kernel does not write a mapping's dirty pages before lseek, and they may fill any hole.
Result<int64_t> Content::FindContent(Ino ino, int64_t offset, fusefs::Seek what) {
  const bool knows_holes = !parts_.pages.IsMappable(ino) || parts_.invalidator.ContentChanged(ino);
  if (const auto file = parts_.unflushed.files().Find(ino)) RETURN_IF_ERROR(file->WriteBack());
  return parts_.locator.WithRef(ino, [&](const InodeRef& ref) -> Result<int64_t> {
    ASSIGN_OR_RETURN(const Node node, GetAttr(parts_.context, ref));
    if (knows_holes || offset >= node.inode.size)
      return SeekContent(parts_.context, node, offset, what);
    return what == fusefs::Seek::kData ? offset : node.inode.size;
  });
}

// --- writing -------------------------------------------------------------------------------------

// Call it before a change of content by a caller who may not keep set-user-ID and set-group-ID
// bits.
void Content::DropPrivileges(const Request& request, OpenFile& file) {
  const Inode inode = file.Attributes();
  PendingAttributes change;
  change.clear_suid_sgid = true;
  change.clear_sgid = ClearsPlainSgid(parts_.kernel, request, inode);
  if (!change.clear_sgid && WithoutSuidSgid(inode.mode) == inode.mode) return;
  file.Change(change);
  parts_.invalidator.AttributesChanged(file.ino());
}

// The kernel puts O_DSYNC into the flags of each request, also for RWF_DSYNC. It sends no FSYNC
// after an asynchronous direct write, so the write itself must be durable.
bool Content::MustBeDurable(const Access& access) const {
  return parts_.options.sync || access.handle.is_sync() || (access.flags & O_DSYNC) != 0;
}

// The kernel ends a request after a page that it has not cached and fills only in part
// (fuse_fill_write_pages in fs/fuse/file.c). Only the caller's arguments show whether more follows.
std::optional<SecondPart> Content::SecondPartOf(const Request& request, const Access& access,
                                                int64_t offset, size_t bytes) const {
  constexpr std::chrono::milliseconds kCertainWaitMax{5000};
  constexpr std::chrono::milliseconds kUncertainWaitMax{200};
  const int64_t page_bytes = parts_.options.page_bytes;
  const int64_t in_page = offset % page_bytes;
  if (BypassesPages(access) || in_page == 0 || in_page + static_cast<int64_t>(bytes) != page_bytes)
    return std::nullopt;
  const std::optional<size_t> total = parts_.kernel.WriteSize(request);
  if (total == bytes) return std::nullopt;
  // An error of FSYNC fails the write, but leaves its buffered data to be stored later. So a
  // durable append is buffered only if the caller shows that it may go on, and it is likely to fit.
  const bool may_buffer =
      !MustBeDurable(access) ||
      (total && IsFollowedByFsync(access) &&
       parts_.context.quota->HasAmpleRoom(static_cast<int64_t>(std::min(*total, kAppendBytesMax))));
  if (!may_buffer) return std::nullopt;
  return SecondPart{request.thread, total ? kCertainWaitMax : kUncertainWaitMax};
}

// The kernel takes the offset of an append from its cached size, which other clients do not change.
Status Content::Append(const Request& request, const Access& access, OpenFile& file, int64_t offset,
                       ByteView data) {
  Unflushed& unflushed = parts_.unflushed;
  const Ino ino = access.ino;
  const int64_t end = offset + std::ssize(data);
  const bool is_direct = access.handle.is_direct();
  const auto second_part = SecondPartOf(request, access, offset, data.size());
  const bool may_be_continued = second_part.has_value();
  const bool is_durable = MustBeDurable(access) && !may_be_continued;
  using enum Unflushed::Buffering;
  Unflushed::Buffering buffering = kRefused;
  if (!is_durable && !is_direct) {
    ASSIGN_OR_RETURN(buffering,
                     unflushed.AdmitCachedAppend(file, offset, data.size(), may_be_continued));
  } else if (!is_durable && unflushed.MayBuffer(file, data.size())) {
    buffering = kAllowed;
  } else if (IsFollowedByFsync(access) && file.AwaitsSecondPart()) {
    buffering = kJoined;
  }
  const bool may_buffer = buffering == kAllowed;
  const bool is_buffered = buffering != kRefused;
  if (is_direct) ++file.direct_appends();
  AppendMode mode = is_buffered ? AppendMode::kBuffered : AppendMode::kWriteThrough;
  if (buffering == kJoined) mode = AppendMode::kJoined;
  const auto append = [&] {
    return file.Append(data, request.kill_suidgid, mode, access.handle.id(), second_part);
  };
  Status status = buffering == kFirstPart
                      ? unflushed.BufferFirstPart(file, request.thread, data.size(), append)
                      : append();
  // The kernel's last page would show zeros in its place.
  if (status && is_direct && (access.handle.reads() || parts_.opens.handles(ino) > 1)) {
    parts_.pages.NoteDirectWrite(ino, end);
  }
  if (is_direct) --file.direct_appends();
  if (!status && status.error().code == ErrorCode::kUnknownOutcome)
    return AsUncertainAppend(status.error());
  RETURN_IF_ERROR(status);
  if (is_durable) {
    Status synced = unflushed.Sync(ino, access.handle.id());
    // An error for a second part would make a short write of an append that is kept whole.
    if (buffering == kJoined) return {};
    return synced || synced.error().code == ErrorCode::kNoSpace ? synced
                                                                : AsUncertainAppend(synced.error());
  }
  // A buffered append is stored even if this flush fails, so the failure is left to fsync or close.
  if (is_buffered && !may_be_continued) {
    static_cast<void>(unflushed.Publish(file, may_buffer));
  }
  return {};
}

Status Content::KeepPages(const Access& access, OpenFile& file, TailGuards::Part part) const {
  if (!parts_.unflushed.collects_pages()) {
    Status kept = file.Write(part.offset, part.data, false, access.handle.id());
    // The mount may have begun to end while this waited for a flush.
    if (kept || !parts_.unflushed.collects_pages()) return kept;
  }
  return file.WriteBeyondLimits(part.offset, part.data, access.handle.id());
}

// Nobody would repeat the write of a mapped page, so it is kept even if its flush fails.
Status Content::WritePages(const Access& access, OpenFile& file, int64_t offset, ByteView data) {
  file.was_mapped() = true;
  const bool is_durable = MustBeDurable(access);
  const bool may_buffer = !is_durable && parts_.unflushed.MayBuffer(file, data.size(), offset);
  for (const TailGuards::Part& part : parts_.pages.FilterPages(access.ino, {offset, data})) {
    Status kept = KeepPages(access, file, part);
    if (kept) continue;
    parts_.unflushed.RescuePages(access.ino, access.handle.id(), offset, data, kept.error());
    return kept;
  }
  if (parts_.unflushed.collects_pages()) return {};
  if (is_durable) return parts_.unflushed.Sync(access.ino, access.handle.id());
  return parts_.unflushed.Publish(file, may_buffer);
}

Status Content::WriteAt(const Request& request, const Access& access, OpenFile& file,
                        int64_t offset, ByteView data) {
  // The kernel holds the inode's lock, as it does across all parts of an append.
  file.ExpectNoSecondPart();
  const bool is_durable = MustBeDurable(access);
  const HandleId id = access.handle.id();
  const bool may_buffer = !is_durable && parts_.unflushed.MayBuffer(file, data.size(), offset);
  RETURN_IF_ERROR(may_buffer ? file.Write(offset, data, request.kill_suidgid, id)
                             : file.WriteThrough(offset, data, request.kill_suidgid, id));
  // Direct I/O stays in effect when fcntl(2) removes O_APPEND.
  if (access.handle.is_direct())
    parts_.pages.NoteDirectWrite(access.ino, offset + std::ssize(data));
  if (is_durable) return parts_.unflushed.Sync(access.ino, id);
  return may_buffer ? parts_.unflushed.Publish(file, may_buffer) : Status{};
}

Status Content::WriteData(const Request& request, const Access& access, int64_t offset,
                          ByteView data) {
  ASSIGN_OR_RETURN(const Writer writer, WriterOf(access.ino));
  OpenFile& file = writer.file();
  if (access.is_mapping) return WritePages(access, file, offset, data);
  if (request.kill_suidgid) DropPrivileges(request, file);
  if (parts_.options.shared && (access.flags & O_APPEND) != 0)
    return Append(request, access, file, offset, data);
  return WriteAt(request, access, file, offset, data);
}

// Fails if the file has lost changes since the handle was opened.
Status Content::CheckHandle(const Access& access) {
  Status status = parts_.losses.CheckHandle(access.ino, access.handle.id());
  if (!status) parts_.unflushed.AwaitLossVisible(access.ino, Stale::kAttributes);
  return status;
}

// Rescues the pages of a mapping if it refuses them.
Result<LockService::Admission> Content::AdmitWrite(const Request& request, const Access& access,
                                                   int64_t offset, ByteView data) {
  const Ino ino = access.ino;
  auto admission =
      access.is_mapping ? parts_.locks.AdmitPages(ino) : parts_.locks.AdmitChange(request, ino);
  if (!admission && !access.is_mapping) return admission;
  const Status usable = parts_.losses.CheckHandle(ino, access.handle.id());
  if (admission && usable) return admission;
  const Error& why = usable ? admission.error() : usable.error();
  if (access.is_mapping) parts_.unflushed.RescuePages(ino, access.handle.id(), offset, data, why);
  parts_.unflushed.AwaitLossVisible(ino, Stale::kAttributes);
  return Fail(why);
}

Status Content::Write(const Request& request, const Access& access, int64_t offset, ByteView data) {
  if (access.is_mapping) ++page_writes_begun_;
  Status status = AdmitAndWrite(request, access, offset, data);
  if (access.is_mapping) ++page_writes_ended_;
  if (BypassesPages(access)) {
    NoteDirectWriteOutcome(parts_, access, offset, /*has_failed=*/!status);
  } else if (!status && !access.is_mapping) {
    parts_.pages.DropFailedWrite(access.ino, {offset, offset + std::ssize(data)});
  }
  return status;
}

void Content::NoteOtherCall(const Request& request, Ino ino) {
  if (const auto file = parts_.unflushed.files().Find(ino))
    file->ExpectNoSecondPart(request.thread);
}

bool Content::AwaitPageWrites(std::chrono::nanoseconds timeout) const {
  constexpr std::chrono::milliseconds kQuietTime{50};
  // A program may never stop changing its pages. Time in which a write is stuck does not count.
  constexpr std::chrono::seconds kBusyTimeMax{5};
  const auto deadline = fiber::Now() + timeout;
  std::chrono::milliseconds busy_time{0};
  while (fiber::Now() < deadline) {
    const uint64_t ended_before = page_writes_ended_;
    fiber::SleepFor(kQuietTime);
    const uint64_t ended = page_writes_ended_;
    if (page_writes_begun_ != ended) continue;
    busy_time += kQuietTime;
    if (ended == ended_before || busy_time >= kBusyTimeMax) return true;
  }
  return false;
}

Status Content::AdmitAndWrite(const Request& request, const Access& access, int64_t offset,
                              ByteView data) {
  if (offset > kFileBytesMax - std::ssize(data))
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  const Ino ino = access.ino;
  ASSIGN_OR_RETURN(const auto admission, AdmitWrite(request, access, offset, data));
  const int64_t end = offset + std::ssize(data);
  if (!access.is_mapping && !BypassesPages(access))
    parts_.pages.NoteWriteBegins(ino, {offset, end});
  Status status = WriteData(request, access, offset, data);
  parts_.pages.NoteWrite(request, ino, status ? end : 0);
  parts_.background.Wake();
  if (!status) parts_.locks.RescueIfLost(admission, ino);
  // A flush also succeeds if the change has just been lost.
  RETURN_IF_ERROR(CheckHandle(access));
  return status;
}

// The kernel does not say for FALLOCATE and COPY_FILE_RANGE whether the caller may keep the
// set-user-ID and set-group-ID bits. Only the superuser may.
Status Content::Fallocate(const Request& request, const Access& access,
                          FallocateRequest fallocate) {
  const Ino ino = access.ino;
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, ino));
  RETURN_IF_ERROR(CheckHandle(access));
  ASSIGN_OR_RETURN(const Writer writer, WriterOf(ino));
  fallocate.clear_suid_sgid = request.uid != 0;
  if (fallocate.clear_suid_sgid) DropPrivileges(request, writer.file());
  const auto node = writer.file().Alter(/*write_back_first=*/true, {}, [&] {
    return parts_.locator.WithRef(ino, [&](const InodeRef& ref) {
      fallocate.ref = ref;
      return fusefs::Fallocate(parts_.context, fallocate);
    });
  });
  parts_.background.Wake();
  if (!node && (fallocate.punch_hole || fallocate.zero_range)) parts_.pages.DropFailedChange(ino);
  RETURN_IF_ERROR(node);
  parts_.pages.NoteWrite(request, ino,
                         fallocate.keep_size ? 0 : fallocate.offset + fallocate.length);
  return CheckHandle(access);
}

Result<size_t> Content::Copy(const Request& request, const Access& from, int64_t from_offset,
                             const Access& to, int64_t to_offset, size_t length) {
  RETURN_IF_ERROR(AdmitRead(from, /*fills_pages=*/false));
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, to.ino));
  RETURN_IF_ERROR(CheckHandle(to));
  ASSIGN_OR_RETURN(const Writer writer, WriterOf(to.ino));
  Request writing = request;
  writing.kill_suidgid = request.uid != 0;
  const Access target{to.ino, Handle(to.handle.id(), Handle::kWrites)};
  size_t copied = 0;
  std::optional<Inode> source;
  const auto copy_step = [&]() -> Result<size_t> {
    const auto done = static_cast<int64_t>(copied);
    ASSIGN_OR_RETURN(Loaded loaded,
                     Load(from.ino, from_offset + done, std::min(length - copied, kCopyStepBytes)));
    RETURN_IF_ERROR(parts_.locks.VerifyLocks(from.ino));
    RETURN_IF_ERROR(AdmitRead(from, /*fills_pages=*/false));
    source = std::move(loaded.inode);
    if (loaded.data.empty()) return 0;
    if (copied == 0 && writing.kill_suidgid) DropPrivileges(request, writer.file());
    RETURN_IF_ERROR(WriteAt(writing, target, writer.file(), to_offset + done, loaded.data));
    return loaded.data.size();
  };
  Result<size_t> step = 1;
  while (copied < std::min(length, kCopyBytesMax) && (step = copy_step()).value_or(0) > 0)
    copied += *step;
  parts_.background.Wake();
  if (!step) parts_.pages.DropFailedChange(to.ino);
  if (copied == 0 && !step) return step;
  parts_.pages.NoteWrite(request, to.ino,
                         copied > 0 ? to_offset + static_cast<int64_t>(copied) : 0);
  if (source) NoteAccess(parts_, *source);
  // The kernel has cut the request at its cached size, and would take that for the end next time.
  if (source && from.ino != to.ino)
    static_cast<void>(parts_.pages.PrepareReply(request, *source, KernelPages::Use::kNoReply));
  const Status synced =
      MustBeDurable(to) ? parts_.unflushed.Sync(to.ino, to.handle.id()) : Status{};
  if (!synced) parts_.pages.DropFailedChange(to.ino);
  RETURN_IF_ERROR(synced);
  RETURN_IF_ERROR(CheckHandle(to));
  return copied;
}

}  // namespace metaring::fusefs::vfs
