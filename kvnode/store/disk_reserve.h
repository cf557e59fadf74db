// SPDX-License-Identifier: Apache-2.0
//
// DiskReserve: blocks of the disk taken for the data file ahead of its end (fallocate with
// FALLOC_FL_KEEP_SIZE), so that a flush finds room although others have filled the disk. On a
// filesystem that cannot take blocks ahead it only looks whether that much is free.
//
// ZFS and btrfs are treated that way too. They copy on write, so a rewritten page needs a new block
// whatever was allocated before, and ZFS accepts fallocate without reserving anything. XFS fails a
// fallocate unless the whole range is free, even where it is allocated already, so only holes and
// the range past the end of the file are requested.
#ifndef METARING_KVNODE_STORE_DISK_RESERVE_H_
#define METARING_KVNODE_STORE_DISK_RESERVE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "kvnode/base/result.h"

namespace metaring::store {

// One caller.
class DiskReserve {
 public:
  // `path` must exist.
  static Result<std::unique_ptr<DiskReserve>> Open(const std::string& path, uint64_t reserve_bytes);
  ~DiskReserve();
  DiskReserve(const DiskReserve&) = delete;
  DiskReserve& operator=(const DiskReserve&) = delete;

  // Allocates the reserve behind `data_end_bytes`, and `spare_wanted_bytes` more if the disk has
  // plenty. full() tells whether it refused the reserve itself.
  void Cover(uint64_t data_end_bytes, uint64_t spare_wanted_bytes);
  bool full() const { return full_; }
  // The file can grow by this much and still have its whole reserve.
  uint64_t spare_bytes() const { return spare_bytes_; }
  uint64_t bytes() const { return reserve_bytes_; }
  // Whether the disk gives another piece now.
  bool DiskHasRoom();

 private:
  enum class Outcome { kDone, kFull, kUnsupported };
  DiskReserve(int fd, uint64_t reserve_bytes, bool copy_on_write)
      : fd_(fd), reserve_bytes_(reserve_bytes), copy_on_write_(copy_on_write) {}
  // From allocated_end_ to `end`. Moves allocated_end_ as far as it succeeds.
  Outcome Allocate(uint64_t end);
  Outcome FillHoles(uint64_t end);
  Outcome AllocateRange(uint64_t begin, uint64_t end) const;
  uint64_t FreeBytes() const;

  const int fd_;
  const uint64_t reserve_bytes_;
  const bool copy_on_write_;
  uint64_t allocated_end_ = 0;  // everything before it has its blocks; moves up
  uint64_t spare_bytes_ = 0;
  bool full_ = false;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_DISK_RESERVE_H_
