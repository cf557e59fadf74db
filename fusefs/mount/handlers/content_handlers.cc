// SPDX-License-Identifier: Apache-2.0
//
// read, write, lseek, fallocate, copy_file_range.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

// O_DIRECT does not show whether a request bypasses the page cache: mappings use the cache, and so
// does the rest of a short direct write (direct_write_fallback in fs/libfs.c). Only fuse_direct_io
// names a lock owner.
vfs::Access AccessOf(const Call& call, fuse_ino_t ino, const fuse_file_info& file) {
  return {call.InoOf(ino), HandleOf(file), file.flags, file.writepage != 0, file.lock_owner != 0};
}

void HandleRead(fuse_req_t raw, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* file) {
  Call call(raw);
  const vfs::Access access = AccessOf(call, ino, *file);
  if (offset < 0) {
    call.reply.Errno(EINVAL);
  } else if (offset >= kFileBytesMax) {
    call.reply.Bytes({});
  } else if (const auto bytes =
                 call.filesystem.content().Read(call.request, access, offset, size)) {
    call.reply.Bytes(*bytes);
  } else {
    call.reply.Fail(bytes.error());
  }
}

void HandleWrite(fuse_req_t raw, fuse_ino_t ino, const char* data, size_t size, off_t offset,
                 fuse_file_info* file) {
  Call call(raw);
  if (offset < 0) {
    call.reply.Errno(EINVAL);
  } else if (const Status written = call.filesystem.content().Write(
                 call.request, AccessOf(call, ino, *file), offset, {data, size})) {
    call.reply.Written(size);
  } else {
    call.reply.Fail(written.error());
  }
}

void HandleLseek(fuse_req_t raw, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* file) {
  Call call(raw);
  if (whence != SEEK_DATA && whence != SEEK_HOLE) {
    call.reply.Errno(EINVAL);
    return;
  }
  call.filesystem.content().NoteOtherCall(call.request, call.InoOf(ino));
  const Seek what = whence == SEEK_DATA ? Seek::kData : Seek::kHole;
  const Result<int64_t> found =
      offset < 0 ? Fail(ErrorCode::kNoData, "")
                 : call.filesystem.content().Seek(AccessOf(call, ino, *file), offset, what);
  if (found) {
    call.reply.Offset(*found);
  } else if (found.error().code == ErrorCode::kNoData) {
    call.reply.Errno(ENXIO);
  } else {
    call.reply.Fail(found.error());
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

void HandleFallocate(fuse_req_t raw, fuse_ino_t ino, int mode, off_t offset, off_t length,
                     fuse_file_info* file) {
  Call call(raw);
  const auto fallocate = FallocateFor(mode, offset, length);
  if (!fallocate) {
    call.reply.Errno(EOPNOTSUPP);
  } else if (offset < 0 || length <= 0) {
    call.reply.Errno(EINVAL);
  } else if (length > kFileBytesMax - std::min(offset, off_t{kFileBytesMax})) {
    call.reply.Errno(EFBIG);
  } else {
    call.Answer(
        call.filesystem.content().Fallocate(call.request, AccessOf(call, ino, *file), *fallocate));
  }
}

void HandleCopyFileRange(fuse_req_t raw, fuse_ino_t from, off_t from_offset,
                         fuse_file_info* from_file, fuse_ino_t to, off_t to_offset,
                         fuse_file_info* to_file, size_t length, int flags) {
  Call call(raw);
  if (flags != 0 || from_offset < 0 || to_offset < 0) {
    call.reply.Errno(EINVAL);
    return;
  }
  if (to_offset >= kFileBytesMax) {
    call.reply.Errno(EFBIG);
    return;
  }
  length = std::min(length, static_cast<size_t>(kFileBytesMax - to_offset));
  const auto copied =
      call.filesystem.content().Copy(call.request, AccessOf(call, from, *from_file), from_offset,
                                     AccessOf(call, to, *to_file), to_offset, length);
  if (copied) {
    call.reply.Written(*copied);
  } else {
    call.reply.Fail(copied.error());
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
