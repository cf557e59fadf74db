// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/block_merge.h"

#include <algorithm>
#include <map>
#include <utility>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/content.h"

namespace metaring::fusefs {
namespace {

// Whether the block may hold stored bytes that `range` does not overwrite.
bool LeavesStoredBytes(const Inode& inode, const BlockRange& range, uint32_t block_bytes) {
  const int64_t rest = inode.size - static_cast<int64_t>(range.index * block_bytes);
  const int64_t stored_bytes = std::min<int64_t>(rest, block_bytes);
  if (stored_bytes <= 0) return false;
  return range.begin > 0 || static_cast<int64_t>(range.data.size()) < stored_bytes;
}

// The stored content of these blocks; holes are missing.
Result<std::map<uint64_t, Bytes>> LoadBases(const Context& ctx, const Stored& stored,
                                            const std::vector<uint64_t>& indexes) {
  std::map<uint64_t, Bytes> bases;
  if (indexes.empty()) return bases;
  const Inode& inode = stored.inode;
  if (inode.small_content) {
    ASSIGN_OR_RETURN(bases[0], LoadSmallContent(ctx, stored));
    return bases;
  }
  std::vector<Bytes> wanted;
  wanted.reserve(indexes.size());
  for (const uint64_t index : indexes) {
    wanted.push_back(keys::Block(inode.ino, inode.generation, index));
  }
  ASSIGN_OR_RETURN(auto records, ctx.kv.MultiGet(wanted));
  for (size_t i = 0; i < records.size(); ++i) {
    if (records[i]) {
      bases[indexes[i]] = std::move(records[i]->value);
    } else {
      RETURN_IF_ERROR(CheckNotLost(ctx, stored, indexes[i]));
    }
  }
  return bases;
}

}  // namespace

std::vector<BlockRange> RangesOf(int64_t offset, ByteView data, uint32_t block_bytes) {
  std::vector<BlockRange> ranges;
  for (auto position = static_cast<uint64_t>(offset); !data.empty();) {
    const size_t begin = position % block_bytes;
    const size_t length = std::min<size_t>(data.size(), block_bytes - begin);
    ranges.push_back({position / block_bytes, Bytes(data.substr(0, length)), begin});
    position += length;
    data.remove_prefix(length);
  }
  return ranges;
}

bool MergeReadsBlocks(const Inode& inode, std::span<const BlockRange> ranges,
                      uint32_t block_bytes) {
  return std::ranges::any_of(ranges, [&](const BlockRange& range) {
    return LeavesStoredBytes(inode, range, block_bytes);
  });
}

Result<std::vector<Block>> MergeRanges(const Context& ctx, const Stored& stored,
                                       std::span<const BlockRange> ranges) {
  std::vector<uint64_t> partial;
  for (const BlockRange& range : ranges) {
    if (!partial.empty() && partial.back() == range.index) continue;
    if (LeavesStoredBytes(stored.inode, range, ctx.volume.options.block_bytes)) {
      partial.push_back(range.index);
    }
  }
  ASSIGN_OR_RETURN(auto bases, LoadBases(ctx, stored, partial));
  std::vector<Block> blocks;
  for (const BlockRange& range : ranges) {
    if (blocks.empty() || blocks.back().index != range.index) {
      blocks.push_back({range.index, std::move(bases[range.index])});
    }
    Bytes& content = blocks.back().data;
    if (content.size() < range.begin) content.resize(range.begin);
    content.replace(range.begin, range.data.size(), range.data);
  }
  return blocks;
}

}  // namespace metaring::fusefs
