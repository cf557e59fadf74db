// SPDX-License-Identifier: Apache-2.0
//
// What a daemon's successor must know about the kernel's inodes and open files.
// fusefs/mount/handover/format.h encodes these values.
#ifndef METARING_FUSEFS_CACHE_SAVED_CACHES_H_
#define METARING_FUSEFS_CACHE_SAVED_CACHES_H_

#include <cstdint>
#include <utility>
#include <vector>

#include "fusefs/cache/file_store.h"
#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

template <typename T>
using ByInode = std::vector<std::pair<Ino, T>>;

// The kernel may follow it with a truncation (vfs/operations/write_rollback.h).
struct FailedDirectWrite {
  HandleId handle = kNoHandle;  // if there is no such write
  int64_t kernel_size_min = 0;
};

// PageState describes the fields.
struct SavedPages {
  Time mtime;
  Time ctime;
  int64_t size = 0;
  int64_t kernel_size = 0;
  int64_t forced_size = 0;
  int64_t peak_size = 0;
  uint32_t permissions = 0;
  bool is_suspect = false;
  bool doubts_size = false;
  bool is_read = false;
  std::vector<std::pair<int64_t, int64_t>> tails = {};
  FailedDirectWrite failed_direct_write = {};
};

// An entry of the InodeTable.
struct KnownInode {
  Place place;
  uint64_t references = 0;
  bool directory = false;
  bool is_distrusted = false;
  bool is_retired = false;
  bool had_other_digest = false;
  uint32_t digest = 0;
};

struct SavedInodes {
  ByInode<KnownInode> entries;
  std::vector<Inode> erased;
  std::vector<Inode> symlinks;
  ByInode<Place> seen;
  ByInode<std::vector<Place>> names;
  ByInode<SavedPages> pages;
  ByInode<std::vector<uint64_t>> aliases;
  uint64_t aliases_used = 0;
  ByInode<uint32_t> revivals;
};

struct SavedOpen {
  uint32_t handles = 0;
  bool is_orphan = false;
  bool is_unnamed = false;
};

struct SavedWriters {
  Inode inode;
  uint32_t writers = 0;
  uint32_t mappable = 0;
};

struct OpenDirectory {
  Inode inode;
  uint32_t handles = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_SAVED_CACHES_H_
