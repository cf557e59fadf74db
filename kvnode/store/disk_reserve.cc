// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/disk_reserve.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace metaring::store {
namespace {

constexpr uint64_t kPieceBytes = 4 << 20;  // more than LMDB writes with one call
constexpr uint64_t kStatBlockBytes = 512;
constexpr uint64_t kFreeBytesPerSpareByte = 16;
constexpr uint32_t kZfsMagic = 0x2fc12fc1;
constexpr uint32_t kBcachefsMagic = 0xca451a4e;

bool CopiesOnWrite(int fd) {
  struct statfs fs {};
  if (::fstatfs(fd, &fs) != 0) return false;
  const auto type = static_cast<uint32_t>(fs.f_type);
  return type == BTRFS_SUPER_MAGIC || type == kZfsMagic || type == kBcachefsMagic;
}

}  // namespace

Result<std::unique_ptr<DiskReserve>> DiskReserve::Open(const std::string& path,
                                                       uint64_t reserve_bytes) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (fd < 0) return Fail(ErrnoError(errno, "open " + path));
  return std::unique_ptr<DiskReserve>(new DiskReserve(fd, reserve_bytes, CopiesOnWrite(fd)));
}

DiskReserve::~DiskReserve() {
  ::close(fd_);
}

void DiskReserve::Cover(uint64_t data_end_bytes, uint64_t spare_wanted_bytes) {
  const uint64_t needed = data_end_bytes + reserve_bytes_;
  // On a disk that is nearly full, the log and snapshots need the space more.
  spare_wanted_bytes = std::min(spare_wanted_bytes, FreeBytes() / kFreeBytesPerSpareByte);
  Outcome outcome = Outcome::kDone;
  if (needed + spare_wanted_bytes > allocated_end_) {
    // A quarter of the reserve more, so that not every flush allocates.
    outcome = Allocate(needed + spare_wanted_bytes + reserve_bytes_ / 4);
    if (outcome == Outcome::kFull)
      outcome = needed <= allocated_end_ ? Outcome::kDone : Allocate(needed);
  }
  if (outcome == Outcome::kUnsupported) {
    const uint64_t free_bytes = FreeBytes();
    full_ = free_bytes < reserve_bytes_;
    spare_bytes_ = full_ ? 0 : std::min(spare_wanted_bytes, free_bytes - reserve_bytes_);
    return;
  }
  full_ = outcome == Outcome::kFull;
  spare_bytes_ = allocated_end_ - std::min(allocated_end_, needed);
}

bool DiskReserve::DiskHasRoom() {
  struct stat file {};
  if (::fstat(fd_, &file) != 0) return false;
  const uint64_t end = std::max(allocated_end_, static_cast<uint64_t>(file.st_size));
  const Outcome outcome = Allocate(end + kPieceBytes);
  return outcome == Outcome::kUnsupported ? FreeBytes() >= kPieceBytes : outcome == Outcome::kDone;
}

DiskReserve::Outcome DiskReserve::Allocate(uint64_t end) {
  if (copy_on_write_) return Outcome::kUnsupported;
  struct stat file {};
  if (::fstat(fd_, &file) != 0) return Outcome::kFull;
  Outcome outcome = FillHoles(std::min(end, static_cast<uint64_t>(file.st_size)));
  if (outcome == Outcome::kDone && allocated_end_ < end) {
    outcome = AllocateRange(allocated_end_, end);
  }
  // After a restart the file still has the blocks that were reserved before it.
  const bool has_blocks = static_cast<uint64_t>(file.st_blocks) * kStatBlockBytes >= end;
  if (outcome == Outcome::kFull && has_blocks) outcome = Outcome::kDone;
  if (outcome == Outcome::kDone) allocated_end_ = std::max(allocated_end_, end);
  return outcome;
}

// LMDB never writes some pages, and leaves holes. `end` is within the file.
DiskReserve::Outcome DiskReserve::FillHoles(uint64_t end) {
  const auto seek = [&](uint64_t from, int whence) {
    const off_t found = ::lseek(fd_, static_cast<off_t>(from), whence);
    return found < 0 ? end : std::min(end, static_cast<uint64_t>(found));
  };
  while (allocated_end_ < end) {
    allocated_end_ = seek(allocated_end_, SEEK_HOLE);
    if (allocated_end_ == end) break;
    const uint64_t hole_end = std::max(seek(allocated_end_, SEEK_DATA), allocated_end_ + 1);
    const Outcome outcome = AllocateRange(allocated_end_, hole_end);
    if (outcome != Outcome::kDone) return outcome;
    allocated_end_ = hole_end;
  }
  return Outcome::kDone;
}

DiskReserve::Outcome DiskReserve::AllocateRange(uint64_t begin, uint64_t end) const {
  const auto length = static_cast<off_t>(end - begin);
  while (::fallocate(fd_, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(begin), length) != 0) {
    if (errno == EINTR) continue;
    const bool unsupported = errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL;
    return unsupported ? Outcome::kUnsupported : Outcome::kFull;
  }
  return Outcome::kDone;
}

uint64_t DiskReserve::FreeBytes() const {
  struct statvfs fs {};
  if (::fstatvfs(fd_, &fs) != 0) return 0;
  // On btrfs f_bfree includes space that can only hold metadata.
  const uint64_t blocks = ::geteuid() == 0 && !copy_on_write_ ? fs.f_bfree : fs.f_bavail;
  return blocks * fs.f_frsize;
}

}  // namespace metaring::store
