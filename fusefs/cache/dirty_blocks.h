// SPDX-License-Identifier: Apache-2.0
//
// DirtyBlocks: the byte ranges that were written to one file and are not stored yet, as a value.
// It holds no other bytes of the file, so storing it cannot undo another mount's writes.
#ifndef METARING_FUSEFS_CACHE_DIRTY_BLOCKS_H_
#define METARING_FUSEFS_CACHE_DIRTY_BLOCKS_H_

#include <cstdint>
#include <iterator>
#include <map>
#include <vector>

#include "fusefs/ops/ops.h"
#include "kvnode/base/bytes.h"

namespace metaring::fusefs {

// The part of a byte range that lies in one block.
struct BlockPart {
  uint64_t index = 0;
  size_t begin = 0;   // offset inside the block
  size_t length = 0;  // > 0; begin + length <= block_bytes
};
// The parts of [offset, offset + length) in order.
std::vector<BlockPart> SplitIntoBlocks(int64_t offset, size_t length, uint32_t block_bytes);

// Copies the part of `data`, which lies at `data_offset` of a file, that falls into `window`, which
// lies at `window_offset`.
void CopyOverlap(ByteView data, int64_t data_offset, Bytes& window, int64_t window_offset);

// One caller.
class DirtyBlocks {
 public:
  explicit DirtyBlocks(uint32_t block_bytes) : block_bytes_(block_bytes) {}

  bool empty() const { return ranges_.empty(); }
  // Of content; what the bound on dirty memory counts.
  uint64_t bytes() const { return bytes_; }
  // Ranges that touch inside a block count as one.
  size_t range_count() const { return ranges_.size(); }
  // One past the last written byte; not while empty.
  int64_t end() const { return ranges_.rbegin()->first + std::ssize(ranges_.rbegin()->second); }

  void Write(int64_t offset, ByteView data);
  // Copies the written bytes into `window`, which lies at `offset` of the file.
  void CopyTo(Bytes& window, int64_t offset) const;

  // All ranges in file order; empty afterwards.
  std::vector<BlockRange> Take();
  // Brings back ranges that were taken and could not be stored. Newer writes stay on top.
  void PutBack(const std::vector<BlockRange>& older);
  // Forgets what is at `size` and beyond.
  void CutTo(int64_t size);
  void Clear();
  // Written bytes in the blocks from `first` on.
  uint64_t BytesFrom(uint64_t first) const;

 private:
  // `data` lies inside one block.
  void WriteInBlock(int64_t offset, ByteView data);

  const int64_t block_bytes_;
  std::map<int64_t, Bytes> ranges_;  // by file offset; none overlaps another or crosses a block
  uint64_t bytes_ = 0;               // sum of the sizes in ranges_
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_DIRTY_BLOCKS_H_
