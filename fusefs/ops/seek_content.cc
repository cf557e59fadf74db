// SPDX-License-Identifier: Apache-2.0
//
// Holes are missing blocks, so they are found by scanning keys; blocks that fallocate made count as
// data, which lseek(2) allows.
#include "fusefs/ops/seek_content.h"

#include <algorithm>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/block_allocation.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

tl::unexpected<Error> Nowhere() {
  return Fail(ErrorCode::kNoData, "there is no data at or after the offset");
}

// Stored bytes, then the hole up to the end.
Result<int64_t> SeekSmall(const Inode& inode, int64_t offset, Seek what) {
  if (what == Seek::kHole) return std::max(offset, inode.bytes_allocated);
  if (offset < inode.bytes_allocated) return offset;
  return Nowhere();
}

// The first block at or after `first` that exists (kData) or does not (kHole); BlocksOf(size) for
// none.
Result<uint64_t> FindBlock(const Context& ctx, const Inode& inode, uint64_t first, Seek what) {
  const uint64_t end = BlocksOf(inode.size, ctx.volume.options.block_bytes);
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::Block(inode.ino, inode.generation, first);
  scan.end = keys::Block(inode.ino, inode.generation, end);
  scan.limit = what == Seek::kData ? 1 : 1000;
  scan.keys_only = true;
  scan.keep_damaged = true;
  uint64_t next = first;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, ctx.kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      const auto index = keys::ParseBlock(item.key);
      if (!index) return Fail(ErrorCode::kCorrupt, "a block has an invalid key");
      if (what == Seek::kData) return *index;
      if (*index != next) return next;
      ++next;
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return what == Seek::kData ? end : next;
}

// Whether the leader confirms that the file's content has not been deleted.
bool IsContentLive(const Context& ctx, const Node& node) {
  const Result<Stored> now = LoadByRef(ctx.Over(*ctx.kv.slots().leaders), node.ref());
  return now && now->inode.generation == node.inode.generation;
}

// For stale reads, whose replica may lack blocks: where the hole at `offset` ends at the earliest.
// read_blocks.cc lists what proves a hole.
Result<int64_t> EndOfProvenHole(const Context& ctx, const Node& node, int64_t offset) {
  const Inode& inode = node.inode;
  if (offset >= inode.DataEnd()) return inode.size;
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  const uint64_t first = static_cast<uint64_t>(offset) / block_bytes;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::Block(inode.ino, inode.generation, first == 0 ? 0 : first - 1);
  scan.end = keys::Block(inode.ino, inode.generation, BlocksOf(inode.size, block_bytes));
  scan.limit = 2;
  scan.keep_damaged = true;
  ASSIGN_OR_RETURN(const client::ScanPage page, ctx.kv.Scan(scan));
  const auto next = std::ranges::find_if(
      page.items, [&](const auto& item) { return keys::ParseBlock(item.key) >= first; });
  if (next == page.items.end() || next->record.value.empty()) return offset;
  const uint64_t index = keys::ParseBlock(next->key).value_or(first);
  const bool follows_block = next != page.items.begin();
  if (index == first || (!follows_block && !IsContentLive(ctx, node))) return offset;
  return static_cast<int64_t>(index * block_bytes);
}

// Whatever is not a proven hole counts as data.
Result<int64_t> SeekStale(const Context& ctx, const Node& node, int64_t offset, Seek what) {
  const Inode& inode = node.inode;
  if (what == Seek::kData) {
    ASSIGN_OR_RETURN(const int64_t data, EndOfProvenHole(ctx, node, offset));
    if (data >= inode.DataEnd()) return Nowhere();
    return data;
  }
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  ASSIGN_OR_RETURN(const uint64_t index,
                   FindBlock(ctx, inode, static_cast<uint64_t>(offset) / block_bytes, what));
  const int64_t gap = std::max(offset, static_cast<int64_t>(index * block_bytes));
  ASSIGN_OR_RETURN(const int64_t end, EndOfProvenHole(ctx, node, gap));
  return std::max(offset, std::min(end > gap ? gap : inode.size, inode.DataEnd()));
}

}  // namespace

bool MayHideHoles(const Context& ctx, const Inode& inode) {
  constexpr int64_t kScannedBlocksMax = 1000;
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  if (ctx.kv.slots().leaders == nullptr || !inode.IsRegular() || inode.small_content) return false;
  if (inode.bytes_allocated >= inode.size || inode.DataEnd() < inode.size) return false;
  if (inode.bytes_allocated == 0) return false;
  Node node;
  node.inode = inode;
  node.inode.size = std::min(inode.size, kScannedBlocksMax * block_bytes);
  const uint64_t gap = FindBlock(ctx, node.inode, 0, Seek::kHole).value_or(0);
  if (gap == 0) return true;
  node.inode.size = inode.size;
  const auto offset = static_cast<int64_t>(gap * block_bytes);
  return EndOfProvenHole(ctx, node, offset).value_or(offset) <= offset;
}

Result<int64_t> SeekContent(const Context& ctx, const Node& node, int64_t offset, Seek what) {
  const Inode& inode = node.inode;
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  if (offset < 0 || offset >= inode.size) return Nowhere();
  // Not kNoData, which would say that the rest of the file is a hole.
  if (const Status has = CheckHasContent(inode); !has) {
    return Fail(ErrorCode::kIo, has.error().message);
  }
  if (inode.small_content) return SeekSmall(inode, offset, what);
  if (IsDense(inode, block_bytes)) return what == Seek::kData ? offset : inode.size;
  if (ctx.kv.slots().leaders != nullptr) return SeekStale(ctx, node, offset, what);
  ASSIGN_OR_RETURN(const uint64_t index,
                   FindBlock(ctx, inode, static_cast<uint64_t>(offset) / block_bytes, what));
  if (what == Seek::kData && index >= BlocksOf(inode.size, block_bytes)) return Nowhere();
  return std::min(inode.size, std::max(offset, static_cast<int64_t>(index * block_bytes)));
}

}  // namespace metaring::fusefs
