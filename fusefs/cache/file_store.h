// SPDX-License-Identifier: Apache-2.0
//
// FileStore: what the cache of written data needs of the mount. fusefs/vfs implements it; tests
// implement it in memory.
#ifndef METARING_FUSEFS_CACHE_FILE_STORE_H_
#define METARING_FUSEFS_CACHE_FILE_STORE_H_

#include <vector>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Numbers the open file descriptions of a mount, in the order in which they were opened.
using HandleId = StrongId<struct HandleIdTag>;
// For changes that come through no handle.
inline constexpr HandleId kNoHandle{UINT64_MAX};

// Acknowledged changes of a file that will not be stored.
struct LostChanges {
  Node node;  // with the changed attributes
  std::vector<BlockRange> ranges = {};
  Bytes appended = {};
  bool is_pages_only = false;  // see vfs::RescueNotes
};

// Thread-safe.
class FileStore {
 public:
  virtual ~FileStore() = default;

  // The file's record as it is now.
  virtual Result<Node> Load(Ino ino) = 0;
  // As fusefs::ReadBlocks. After kStale the caller loads the record again, because the size may
  // have changed too.
  virtual Result<std::vector<Block>> ReadBlocks(const Node& node, uint64_t first,
                                                uint64_t count) = 0;
  // As fusefs::Append; `append` may be empty. The place in `request.ref` is filled in by the store.
  // After kStale or WriteBasis::was_rejected, the changes can never be stored.
  virtual Result<Node> WriteBack(WriteBackRequest& request, PendingAppend& append) = 0;

  // A loss takes two calls, so that no write falls between the changes that are saved and those
  // that are refused. After FenceHandles, CheckHandle fails for all handles that are open now.
  virtual void FenceHandles(Ino ino, const Error& why) = 0;
  virtual void Rescue(LostChanges changes, const Error& why) = 0;
  // Called under the file's mutex.
  virtual Status CheckHandle(Ino ino, HandleId handle) = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_FILE_STORE_H_
