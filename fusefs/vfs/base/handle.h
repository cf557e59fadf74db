// SPDX-License-Identifier: Apache-2.0
//
// Handle: an open file description, packed into the number that the kernel keeps for it.
#ifndef METARING_FUSEFS_VFS_BASE_HANDLE_H_
#define METARING_FUSEFS_VFS_BASE_HANDLE_H_

#include <cstdint>

#include "fusefs/cache/file_store.h"

namespace metaring::fusefs::vfs {

// Immutable.
class Handle {
 public:
  static constexpr uint64_t kWrites = 1;
  static constexpr uint64_t kReads = 2;
  static constexpr uint64_t kDirect = 4;  // its reads and writes bypass the page cache
  static constexpr uint64_t kSync = 8;    // opened with O_SYNC or O_DSYNC

  explicit Handle(uint64_t packed = 0) : packed_(packed) {}
  Handle(HandleId id, uint64_t flags) : packed_(id.value() << kIdShift | flags) {}

  uint64_t packed() const { return packed_; }
  HandleId id() const { return HandleId{packed_ >> kIdShift}; }
  bool writes() const { return (packed_ & kWrites) != 0; }
  bool reads() const { return (packed_ & kReads) != 0; }
  bool is_direct() const { return (packed_ & kDirect) != 0; }
  bool is_sync() const { return (packed_ & kSync) != 0; }
  // mmap(2) allows a writable shared mapping of it.
  bool is_mappable() const { return writes() && reads(); }

 private:
  static constexpr int kIdShift = 4;
  uint64_t packed_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_HANDLE_H_
