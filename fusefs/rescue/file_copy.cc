// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/file_copy.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string>
#include <utility>

namespace metaring::fusefs::rescue {
namespace {

constexpr int64_t kCopyStepBytes = 1 << 20;

}  // namespace

Status CopyBytes(const Descriptor& from, Piece piece, const Descriptor& to, int64_t offset,
                 bool is_sparse) {
  for (int64_t done = 0; done < piece.length;) {
    Bytes step(static_cast<size_t>(std::min(piece.length - done, kCopyStepBytes)), '\0');
    const ssize_t got = ::pread(from.get(), step.data(), step.size(), piece.data_offset + done);
    if (got < 0) return Fail(ErrnoError(errno, "read"));
    if (got == 0) return Fail(ErrorCode::kCorrupt, "the data ends too early");
    step.resize(static_cast<size_t>(got));
    if (!is_sparse || step.find_first_not_of('\0') != Bytes::npos)
      RETURN_IF_ERROR(WriteAll(to, step, offset + done));
    done += got;
  }
  return {};
}

bool SetAttributes(const Descriptor& file, const Inode& inode) {
  const bool has_owner = ::fchown(file.get(), inode.uid, inode.gid) == 0;
  bool has_all = ::fchmod(file.get(), inode.mode & (has_owner ? 07777 : 0777)) == 0 && has_owner;
  for (const auto& [name, value] : inode.xattrs) {
    if (::fsetxattr(file.get(), name.c_str(), value.data(), value.size(), 0) != 0) has_all = false;
  }
  const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {inode.mtime.seconds, inode.mtime.nanos}}};
  return ::futimens(file.get(), times.data()) == 0 && has_all;
}

Status ZeroBytes(const Descriptor& file, vfs::ByteSpan span) {
  const int64_t end = std::min<int64_t>(span.end, ::lseek(file.get(), 0, SEEK_END));
  constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  if (span.begin >= end || ::fallocate(file.get(), kPunch, span.begin, end - span.begin) == 0)
    return {};
  if (errno != EOPNOTSUPP) return Fail(ErrnoError(errno, "punch a hole"));
  for (int64_t at = span.begin; at < end; at += kCopyStepBytes) {
    const Bytes zeros(static_cast<size_t>(std::min(end - at, kCopyStepBytes)), '\0');
    RETURN_IF_ERROR(WriteAll(file, zeros, at));
  }
  return {};
}

Result<Descriptor> Reopen(const Descriptor& parent, const char* name) {
  constexpr int kFlags = O_RDWR | O_NOFOLLOW | O_CLOEXEC;
  Descriptor file(::openat(parent.get(), name, kFlags));
  struct stat found {};
  if (!file && errno == EACCES && ::fstatat(parent.get(), name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
      ::fchmodat(parent.get(), name, 0600, AT_SYMLINK_NOFOLLOW) == 0) {
    file = Descriptor(::openat(parent.get(), name, kFlags));
    if (file) ::fchmod(file.get(), found.st_mode & 07777);
  }
  if (!file) return Fail(ErrnoError(errno, "open"));
  return file;
}

bool CopyXattrs(const Descriptor& from, const Descriptor& to) {
  std::string names(XATTR_LIST_MAX, '\0');
  std::string value(XATTR_SIZE_MAX, '\0');
  const ssize_t listed = ::flistxattr(from.get(), names.data(), names.size());
  bool has_all = listed >= 0;
  for (size_t at = 0; std::cmp_less(at, listed); at = names.find('\0', at) + 1) {
    const ssize_t size = ::fgetxattr(from.get(), &names[at], value.data(), value.size());
    if (size < 0 ||
        ::fsetxattr(to.get(), &names[at], value.data(), static_cast<size_t>(size), 0) != 0)
      has_all = false;
  }
  return has_all;
}

Status CopyWholeFile(const Descriptor& from, const Descriptor& to) {
  const int64_t size = ::lseek(from.get(), 0, SEEK_END);
  if (size < 0) return Fail(ErrnoError(errno, "seek"));
  RETURN_IF_ERROR(CopyBytes(from, {0, size}, to, 0, /*is_sparse=*/true));
  if (::ftruncate(to.get(), size) != 0) return Fail(ErrnoError(errno, "truncate"));
  return {};
}

bool AreEqual(const Descriptor& one, Piece piece, const Descriptor& other, int64_t offset) {
  for (int64_t done = 0; done < piece.length; done += kCopyStepBytes) {
    const int64_t length = std::min(piece.length - done, kCopyStepBytes);
    Bytes first(static_cast<size_t>(length), '\0');
    Bytes second = first;
    if (::pread(one.get(), first.data(), first.size(), piece.data_offset + done) != length ||
        ::pread(other.get(), second.data(), second.size(), offset + done) != length ||
        first != second) {
      return false;
    }
  }
  return true;
}

}  // namespace metaring::fusefs::rescue
