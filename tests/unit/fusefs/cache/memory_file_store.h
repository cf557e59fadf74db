// SPDX-License-Identifier: Apache-2.0
//
// MemoryFileStore: one file's content and attributes behind the FileStore interface, with failures
// on command and a hook that runs in the middle of a store, as another thread would.
#ifndef METARING_TESTS_UNIT_FUSEFS_CACHE_MEMORY_FILE_STORE_H_
#define METARING_TESTS_UNIT_FUSEFS_CACHE_MEMORY_FILE_STORE_H_

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "fusefs/cache/file_store.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe, but for the members that a test sets before it starts threads.
class MemoryFileStore : public FileStore {
 public:
  static constexpr uint32_t kBlockBytes = 8;

  MemoryFileStore() {
    node.inode.ino = Ino{42};
    node.inode.mode = S_IFREG | 0644;
    node.place = Place{Ino{1}, "file"};
  }

  Result<Node> Load(Ino) override {
    MutexLock lock(mutex);
    return node;
  }

  Result<std::vector<Block>> ReadBlocks(const Node&, uint64_t first, uint64_t count) override {
    std::vector<Block> found;
    {
      MutexLock lock(mutex);
      for (const auto& [index, data] : blocks) {
        if (index >= first && index - first < count) found.push_back({index, data});
      }
    }
    if (after_read) std::exchange(after_read, nullptr)();
    return found;
  }

  Result<Node> WriteBack(WriteBackRequest& request, PendingAppend& append) override {
    if (during_store) during_store();
    MutexLock lock(mutex);
    ++stores;
    if (fail_with) return Fail(*fail_with, "on command");
    request.basis->is_required = requires_basis;
    if (!request.basis->Admits(node.inode)) return Fail(ErrorCode::kIo, "changed meanwhile");
    Merge(request.ranges);
    Inode& inode = node.inode;
    if (request.size) inode.size = std::max(inode.size, *request.size);
    Merge(RangesOf(inode.size, append.data, kBlockBytes));
    inode.size += static_cast<int64_t>(append.data.size());
    if (request.mode) inode.mode = (inode.mode & ~07777u) | *request.mode;
    if (request.mtime) inode.mtime = *request.mtime;
    if (request.uid) inode.uid = *request.uid;
    last_cleared = request.clear_suid_sgid;
    return node;
  }

  void FenceHandles(Ino, const Error& why) override {
    fence = why;
    if (after_fence) std::exchange(after_fence, nullptr)();
  }
  void Rescue(LostChanges changes, const Error&) override {
    if (during_rescue) during_rescue();
    rescued.push_back(std::move(changes));
  }
  Status CheckHandle(Ino, HandleId handle) override {
    return handle != kNoHandle && fence ? Fail(*fence) : Status{};
  }

  void Merge(const std::vector<BlockRange>& ranges) {
    for (const BlockRange& range : ranges) {
      Bytes& block = blocks[range.index];
      block.resize(std::max(block.size(), range.begin));
      block.replace(range.begin, range.data.size(), range.data);
    }
  }

  Mutex mutex;
  Node node;
  std::map<uint64_t, Bytes> blocks;
  int stores = 0;
  bool last_cleared = false;  // clear_suid_sgid of the last one that succeeded
  std::optional<ErrorCode> fail_with;
  bool requires_basis = false;  // as after a lease has expired
  std::optional<Error> fence;   // of all handles
  std::vector<LostChanges> rescued;
  std::function<void()> during_store;
  std::function<void()> during_rescue;
  std::function<void()> after_fence;  // once
  std::function<void()> after_read;   // once: what happens before the reader goes on
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_CACHE_MEMORY_FILE_STORE_H_
