// SPDX-License-Identifier: Apache-2.0
//
// read, write, lseek, fallocate, copy_file_range.
#include <fcntl.h>
#include <linux/falloc.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>

#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/handlers/permission_rules.h"

namespace metaring::fusefs::mount {
namespace {

// One step of copy_file_range, and what one request copies at most; the caller goes on from there.
constexpr size_t kCopyStepBytes = 1 << 20;
constexpr size_t kCopyBytesMax = 64 << 20;

// Of a file that is not open for writing: what the store has is all there is.
Result<Bytes> ReadStored(Filesystem& filesystem, const Node& node, int64_t offset, size_t length) {
  if (offset >= node.inode.size) return Bytes{};
  length = std::min(length, static_cast<size_t>(node.inode.size - offset));
  const uint32_t block_bytes = filesystem.context.volume.options.block_bytes;
  const auto parts = SplitIntoBlocks(offset, length, block_bytes);
  Bytes bytes(length, '\0');
  const uint64_t first = parts.front().index;
  ASSIGN_OR_RETURN(const auto blocks, filesystem.ReadBlocks(node, first, parts.size()));
  for (const Block& block : blocks) {
    if (block.index < first || block.index - first >= parts.size()) continue;
    const BlockPart& part = parts[block.index - first];
    if (block.data.size() <= part.begin) continue;
    const auto at = static_cast<int64_t>(part.index * block_bytes + part.begin) - offset;
    block.data.copy(bytes.data() + at, part.length, part.begin);
  }
  return bytes;
}

Result<Bytes> ReadContent(Filesystem& filesystem, Ino ino, int64_t offset, size_t length,
                          bool note_access) {
  if (const auto file = filesystem.files.Find(ino)) {
    ASSIGN_OR_RETURN(Bytes bytes, file->Read(offset, length));
    if (note_access && filesystem.options.atime) {
      if (const auto inode = filesystem.Attributes(ino)) filesystem.NoteAccess(*inode);
    }
    return bytes;
  }
  ASSIGN_OR_RETURN(const Node node, filesystem.Stored(ino));
  if (note_access) {
    Inode inode = node.inode;
    filesystem.Overlay(inode);
    filesystem.NoteAccess(inode);
  }
  return ReadStored(filesystem, node, offset, length);
}

void HandleRead(fuse_req_t request, fuse_ino_t ino, size_t size, off_t offset,
                fuse_file_info* /*file*/) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  if (offset < 0) {
    reply.Errno(EINVAL);
    return;
  }
  filesystem.coherence.NoteReadBegins(ToIno(ino));
  const auto bytes = ReadContent(filesystem, ToIno(ino), offset, size, /*note_access=*/true);
  if (bytes) {
    filesystem.coherence.NotePagesRead(ToIno(ino));
    reply.Bytes(*bytes);
  } else {
    reply.Fail(bytes.error());
  }
}

// A writer of the file while it lives: pages of a mapping may be written after the last close, so a
// handler that writes does not rely on a handle.
class Writer {
 public:
  static Result<Writer> Of(Filesystem& filesystem, Ino ino) {
    // A write to a catalogued file must fail at once, not at the flush.
    auto file = filesystem.files.Find(ino);
    if (file && !(filesystem.context.volume.options.catalog && file->Attributes().content_absent)) {
      return Writer(filesystem, std::move(file), false);
    }
    ASSIGN_OR_RETURN(const Node node, filesystem.Stored(ino));
    RETURN_IF_ERROR(CheckHasContent(node.inode));
    if (!node.inode.IsRegular()) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
    return Writer(filesystem, filesystem.files.Acquire(node), true);
  }
  ~Writer() {
    if (acquired_ && file_) filesystem_->files.Release(file_->ino());
  }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;
  Writer(Writer&&) = default;
  Writer& operator=(Writer&&) = default;
  OpenFile& operator*() const { return *file_; }
  OpenFile* operator->() const { return file_.get(); }

 private:
  Writer(Filesystem& filesystem, std::shared_ptr<OpenFile> file, bool acquired)
      : filesystem_(&filesystem), file_(std::move(file)), acquired_(acquired) {}
  Filesystem* filesystem_;
  std::shared_ptr<OpenFile> file_;
  bool acquired_;
};

// Call before a change of content by a caller who may not keep set-user-ID and set-group-ID bits.
// True when the file loses one.
bool DropPrivileges(OpenFile& file, const Reply& reply) {
  const Inode inode = file.Attributes();
  PendingAttributes change;
  change.clear_suid_sgid = true;
  change.clear_sgid = ClearsPlainSgid(reply, inode);
  if (!change.clear_sgid && WithoutSuidSgid(inode.mode) == inode.mode) return false;
  file.Change(change);
  return true;
}

// The kernel says for WRITE whether the writer may keep these bits, but not for FALLOCATE and
// COPY_FILE_RANGE: there it is the superuser.
bool MayKeepSuidSgid(const Reply& reply) {
  return reply.caller().uid == 0;
}

// The kernel puts O_DSYNC into the flags of each request, also for RWF_DSYNC. It sends no FSYNC
// after an asynchronous direct write, so the write itself must be durable.
bool MustBeDurable(const Filesystem& filesystem, const fuse_file_info& handle) {
  return filesystem.options.sync || (handle.fh & kHandleSync) != 0 || (handle.flags & O_DSYNC) != 0;
}

// The kernel takes the offset of an append from its cached size, which is exact only on an embedded
// volume. Pages of a mapping have a fixed offset, whichever handle carries them.
bool IsSharedAppend(const Filesystem& filesystem, const fuse_file_info& handle) {
  return filesystem.options.shared && (handle.flags & O_APPEND) != 0 && handle.writepage == 0;
}

AppendMode AppendModeOf(Filesystem& filesystem, Ino ino, const fuse_file_info& handle) {
  if (MustBeDurable(filesystem, handle)) return AppendMode::kWriteThrough;
  // Through the page cache one write(2) may arrive in two requests; the buffer joins them again.
  const bool may_be_split = (handle.fh & kHandleDirect) == 0;
  const bool is_leased =
      filesystem.coherence.has_leases() && filesystem.write_leases.MayBuffer(ino);
  return may_be_split || is_leased ? AppendMode::kBuffered : AppendMode::kWriteThrough;
}

// Whether the rest of the same write(2) may follow in another request.
bool MayBeContinued(const fuse_file_info& handle, int64_t end) {
  return (handle.fh & kHandleDirect) == 0 && end % ::sysconf(_SC_PAGESIZE) == 0;
}

// A buffered append will be stored even if this flush fails, so the failure is left to fsync or
// close. The caller would otherwise append the data again.
Status PublishAppend(Filesystem& filesystem, OpenFile& file, const fuse_file_info& handle) {
  if (filesystem.write_leases.Publish(file)) return {};
  return CheckNotFenced(filesystem, file.ino(), &handle);
}

// Never EINTR or ETIMEDOUT: the data stays buffered, and the caller would append it again.
Status SyncAppend(Filesystem& filesystem, Ino ino) {
  Status synced = filesystem.writeback.Barrier(ino);
  if (synced || synced.error().code == ErrorCode::kNoSpace) return synced;
  return Fail(ErrorCode::kIo, "an append may or may not be stored: " + synced.error().message);
}

Status AppendShared(Filesystem& filesystem, OpenFile& file, ByteView data, bool clear_suid_sgid,
                    const fuse_file_info& handle) {
  const bool direct = (handle.fh & kHandleDirect) != 0;
  if (direct) ++file.direct_appends();
  Status status = file.Append(data, clear_suid_sgid, AppendModeOf(filesystem, file.ino(), handle));
  // A direct write bypasses the page cache, whose last page would show zeros in its place.
  const bool has_readers =
      (handle.fh & kHandleReads) != 0 || filesystem.opens.handles(file.ino()) > 1;
  if (status && direct && has_readers) filesystem.invalidator.ContentChanged(file.ino());
  if (direct) --file.direct_appends();
  // Never EINTR for data that may be in the file: the caller would append it again.
  if (!status && status.error().code == ErrorCode::kUnknownOutcome) {
    return Fail(ErrorCode::kIo, "an append may or may not be stored: " + status.error().message);
  }
  return status;
}

Status WriteContent(Filesystem& filesystem, Ino ino, int64_t offset, ByteView data,
                    const fuse_file_info& handle, const Reply& reply) {
  RETURN_IF_ERROR(CheckNotFenced(filesystem, ino, &handle));
  filesystem.write_leases.SettleLoss(ino);
  ASSIGN_OR_RETURN(const Writer writer, Writer::Of(filesystem, ino));
  const bool clear = CurrentRequestExtras().kill_suidgid;
  if (clear && DropPrivileges(*writer, reply)) filesystem.invalidator.AttributesChanged(ino);
  if (IsSharedAppend(filesystem, handle)) {
    RETURN_IF_ERROR(AppendShared(filesystem, *writer, data, clear, handle));
    if (MustBeDurable(filesystem, handle)) RETURN_IF_ERROR(SyncAppend(filesystem, ino));
    if (MayBeContinued(handle, offset + std::ssize(data))) return {};
    return PublishAppend(filesystem, *writer, handle);
  }
  const bool is_durable = MustBeDurable(filesystem, handle);
  const bool may_buffer = !is_durable && filesystem.write_leases.MayBuffer(ino);
  // Nobody would repeat the write of a mapped page, so that is kept even if it fails.
  const bool may_time_out = filesystem.options.shared || filesystem.writeback.is_on();
  const bool is_through = !may_buffer && may_time_out && handle.writepage == 0;
  RETURN_IF_ERROR(is_through ? writer->WriteThrough(offset, data, clear)
                             : writer->Write(offset, data, clear));
  // Direct I/O stays in effect when fcntl(2) removes O_APPEND.
  if ((handle.fh & kHandleDirect) != 0 && handle.writepage == 0) {
    filesystem.invalidator.ContentChanged(ino);
  }
  return is_durable ? filesystem.Sync(ino) : filesystem.write_leases.Publish(*writer);
}

void HandleWrite(fuse_req_t request, fuse_ino_t ino, const char* data, size_t size, off_t offset,
                 fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  if (offset < 0) {
    reply.Errno(EINVAL);
    return;
  }
  if (offset > kFileBytesMax - static_cast<off_t>(size)) {
    reply.Errno(EFBIG);
    return;
  }
  Status status = WriteContent(filesystem, ToIno(ino), offset, {data, size}, *file, reply);
  filesystem.coherence.NoteWrite(ToIno(ino), offset + static_cast<off_t>(size));
  // A flush also succeeds if a fence has just discarded the change.
  if (status) status = CheckNotFenced(filesystem, ToIno(ino), file);
  filesystem.background.Wake();
  if (status) {
    reply.Written(size);
  } else {
    reply.Fail(status.error());
  }
}

// --- holes and space
// ---------------------------------------------------------------------------------

Status StorePending(Filesystem& filesystem, Ino ino) {
  const auto file = filesystem.files.Find(ino);
  return file ? file->WriteBack() : Status{};
}

Result<int64_t> SeekIn(Filesystem& filesystem, Ino ino, int64_t offset, Seek what) {
  RETURN_IF_ERROR(StorePending(filesystem, ino));
  return filesystem.WithRef(ino, [&](const InodeRef& ref) -> Result<int64_t> {
    ASSIGN_OR_RETURN(const Node node, GetAttr(filesystem.context, ref));
    return SeekContent(filesystem.context, node, offset, what);
  });
}

void HandleLseek(fuse_req_t request, fuse_ino_t ino, off_t offset, int whence,
                 fuse_file_info* /*file*/) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  if (whence != SEEK_DATA && whence != SEEK_HOLE) {
    reply.Errno(EINVAL);
    return;
  }
  if (offset < 0) {
    reply.Errno(ENXIO);
    return;
  }
  const auto found =
      SeekIn(filesystem, ToIno(ino), offset, whence == SEEK_DATA ? Seek::kData : Seek::kHole);
  if (found) {
    reply.Offset(*found);
  } else if (found.error().code == ErrorCode::kNoData) {
    reply.Errno(ENXIO);
  } else {
    reply.Fail(found.error());
  }
}

// Nothing for a combination that is not honoured: fallocate(2) has EOPNOTSUPP for it.
std::optional<FallocateRequest> FallocateFor(int mode, off_t offset, off_t length) {
  FallocateRequest request;
  request.offset = offset;
  request.length = length;
  switch (mode) {
    case 0:
      return request;
    case FALLOC_FL_KEEP_SIZE:
      request.keep_size = true;
      return request;
    case FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE:
      request.keep_size = true;
      request.punch_hole = true;
      return request;
    case FALLOC_FL_ZERO_RANGE:
      request.zero_range = true;
      return request;
    case FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE:
      request.zero_range = true;
      request.keep_size = true;
      return request;
    default:
      return std::nullopt;
  }
}

void HandleFallocate(fuse_req_t request, fuse_ino_t ino, int mode, off_t offset, off_t length,
                     fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  auto fallocate = FallocateFor(mode, offset, length);
  if (!fallocate) {
    reply.Errno(EOPNOTSUPP);
    return;
  }
  if (offset < 0 || length <= 0) {
    reply.Errno(EINVAL);
    return;
  }
  if (length > kFileBytesMax - std::min(offset, off_t{kFileBytesMax})) {
    reply.Errno(EFBIG);
    return;
  }
  if (const Status usable = CheckNotFenced(filesystem, ToIno(ino), file); !usable) {
    reply.Fail(usable.error());
    return;
  }
  const auto writer = Writer::Of(filesystem, ToIno(ino));
  if (!writer) {
    reply.Fail(writer.error());
    return;
  }
  if (!MayKeepSuidSgid(reply) && DropPrivileges(**writer, reply)) {
    filesystem.invalidator.AttributesChanged(ToIno(ino));
  }
  const auto node = (*writer)->Alter(/*write_back_first=*/true, {}, [&] {
    return filesystem.WithRef(ToIno(ino), [&](const InodeRef& ref) {
      fallocate->ref = ref;
      return Fallocate(filesystem.context, *fallocate);
    });
  });
  filesystem.background.Wake();
  if (!node) {
    reply.Fail(node.error());
    return;
  }
  filesystem.coherence.NoteWrite(ToIno(ino), fallocate->keep_size ? 0 : offset + length);
  reply.Ok();
}

// --- copying
// -----------------------------------------------------------------------------------------

// As much as could be copied; an error only when nothing was.
Result<size_t> Copy(Filesystem& filesystem, Ino from, int64_t from_offset, Ino to,
                    int64_t to_offset, size_t length, const Reply& reply) {
  ASSIGN_OR_RETURN(const Writer writer, Writer::Of(filesystem, to));
  const bool clear_suid_sgid = !MayKeepSuidSgid(reply);
  filesystem.write_leases.MayBuffer(to);
  size_t copied = 0;
  while (copied < length) {
    const auto done = static_cast<int64_t>(copied);
    const size_t step = std::min(length - copied, kCopyStepBytes);
    const auto bytes =
        ReadContent(filesystem, from, from_offset + done, step, /*note_access=*/copied == 0);
    if (!bytes && copied == 0) return Fail(bytes.error());
    if (!bytes || bytes->empty()) break;
    if (copied == 0 && clear_suid_sgid && DropPrivileges(*writer, reply)) {
      filesystem.invalidator.AttributesChanged(to);
    }
    const Status status = writer->Write(to_offset + done, *bytes, clear_suid_sgid);
    if (!status && copied == 0) return Fail(status.error());
    if (!status) break;
    copied += bytes->size();
  }
  filesystem.background.Wake();
  RETURN_IF_ERROR(filesystem.write_leases.Publish(*writer));
  return copied;
}

void HandleCopyFileRange(fuse_req_t request, fuse_ino_t from, off_t from_offset,
                         fuse_file_info* /*from_file*/, fuse_ino_t to, off_t to_offset,
                         fuse_file_info* to_file, size_t length, int flags) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  if (flags != 0 || from_offset < 0 || to_offset < 0) {
    reply.Errno(EINVAL);
    return;
  }
  if (const Status usable = CheckNotFenced(filesystem, ToIno(to), to_file); !usable) {
    reply.Fail(usable.error());
    return;
  }
  const auto copied = Copy(filesystem, ToIno(from), from_offset, ToIno(to), to_offset,
                           std::min(length, kCopyBytesMax), reply);
  if (!copied) {
    reply.Fail(copied.error());
    return;
  }
  filesystem.coherence.NoteWrite(ToIno(to), to_offset + static_cast<off_t>(*copied));
  Status stored = MustBeDurable(filesystem, *to_file) ? filesystem.Sync(ToIno(to)) : Status{};
  if (stored) stored = CheckNotFenced(filesystem, ToIno(to), to_file);
  if (stored) {
    reply.Written(*copied);
  } else {
    reply.Fail(stored.error());
  }
}

}  // namespace

void AddContentHandlers(fuse_lowlevel_ops& handlers) {
  handlers.read = HandleRead;
  handlers.write = HandleWrite;
  handlers.lseek = HandleLseek;
  handlers.fallocate = HandleFallocate;
  handlers.copy_file_range = HandleCopyFileRange;
}

}  // namespace metaring::fusefs::mount
