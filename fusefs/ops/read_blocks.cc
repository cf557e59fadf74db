// SPDX-License-Identifier: Apache-2.0
//
// ReadBlocks. A file's record and its blocks are read at different times. A gap, which is a missing
// or short block, reads as zeros. But a truncation or rename in between leaves a gap too, so each
// gap is checked against a later reading of the record.
#include <algorithm>
#include <map>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/block_allocation.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

// Up to so many blocks are read by their keys; more by a scan, which skips holes of any length.
constexpr uint64_t kPointReadsMax = 8;

// The blocks [first, end) of a file. The range is not empty, and begins within the file.
class BlockReader {
 public:
  using Records = std::map<uint64_t, client::Record>;  // by index

  BlockReader(const Context& ctx, const Node& node, uint64_t first, uint64_t end)
      : ctx_(ctx), node_(node), first_(first), end_(end) {}

  Result<Records> Read() const {
    for (int attempt = 1;; ++attempt) {
      ASSIGN_OR_RETURN(Records found, Load());
      if (!HasGaps(found)) return found;
      ASSIGN_OR_RETURN(const Stored now, LoadByRef(ctx_, node_.ref()));
      if (!StillCovers(now)) return Changed();
      if (now.version != node_.version) {
        RETURN_IF_ERROR(CheckGapsLast(found, now.inode));
        return found;
      }
      if (!LacksContent(found, now.inode)) return found;
      if (attempt == kLagAttemptsMax) {
        return Fail(ErrorCode::kCorrupt,
                    "a part of the file's content is lost, unless a stale read has reached a "
                    "lagging replica; run `fusefs check`");
      }
      BackOff(attempt);
    }
  }

 private:
  static tl::unexpected<Error> Changed() {
    return Fail(ErrorCode::kStale, "the file was moved or changed during the read");
  }

  uint32_t block_bytes() const { return ctx_.volume.options.block_bytes; }

  Bytes KeyOf(uint64_t index) const {
    return keys::Block(node_.inode.ino, node_.inode.generation, index);
  }

  Result<Records> Load() const {
    if (node_.inode.small_content) return LoadSmall();
    return end_ - first_ <= kPointReadsMax ? LoadByKeys() : LoadByScan();
  }

  Result<Records> LoadSmall() const {
    Records found;
    if (node_.inode.bytes_allocated == 0) return found;
    const Ino home = node_.place.own() ? node_.inode.ino : node_.place.parent;
    ASSIGN_OR_RETURN(auto record, ctx_.kv.Get(keys::SmallContent(home, node_.inode.ino)));
    if (record) found.emplace(0, *std::move(record));
    return found;
  }

  Result<Records> LoadByKeys() const {
    std::vector<Bytes> wanted;
    for (uint64_t index = first_; index < end_; ++index) wanted.push_back(KeyOf(index));
    ASSIGN_OR_RETURN(auto records, ctx_.kv.MultiGet(wanted));
    Records found;
    for (size_t i = 0; i < records.size(); ++i) {
      if (auto& record = records[i]) found.emplace(first_ + i, *std::move(record));
    }
    return found;
  }

  Result<Records> LoadByScan() const {
    Records found;
    client::ScanRequest scan;
    scan.one_place = true;
    scan.begin = KeyOf(first_);
    scan.end = KeyOf(end_);
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(scan));
      for (client::ScanItem& item : page.items) {
        const auto index = keys::ParseBlock(item.key);
        if (!index) return Fail(ErrorCode::kCorrupt, "a block has an invalid key");
        found.emplace(*index, std::move(item.record));
      }
      scan.cursor = std::move(page.cursor);
    } while (!scan.cursor.empty());
    return found;
  }

  bool IsShort(uint64_t index, const client::Record& block) const {
    const int64_t rest = node_.inode.size - static_cast<int64_t>(index * block_bytes());
    return std::ssize(block.value) < std::min<int64_t>(rest, block_bytes());
  }

  bool HasGaps(const Records& found) const {
    return found.size() < end_ - first_ || std::ranges::any_of(found, [this](const auto& each) {
             return IsShort(each.first, each.second);
           });
  }

  // Whether the content is still under the same keys, and reaches as far.
  bool StillCovers(const Stored& now) const {
    const Inode& before = node_.inode;
    return now.place == node_.place && now.inode.generation == before.generation &&
           now.inode.small_content == before.small_content && !now.inode.content_absent &&
           now.inode.size >= std::min(before.size, static_cast<int64_t>(end_ * block_bytes()));
  }

  // Whether the record alone rules out one of the gaps.
  bool LacksContent(const Records& found, const Inode& inode) const {
    if (inode.small_content && !found.empty()) {
      return std::ssize(found.begin()->second.value) < inode.bytes_allocated;
    }
    return found.size() < end_ - first_ && MustHaveBlock(ctx_, inode, first_);
  }

  // For a file that is being written, whose record may never stay the same during a read. Gaps that
  // are the same before and after `now` was read belong to that state of the file.
  Status CheckGapsLast(const Records& found, const Inode& now) const {
    if (LacksContent(found, now)) return Changed();
    ASSIGN_OR_RETURN(const Records again, Load());
    const bool are_same = std::ranges::equal(found, again, [this](const auto& a, const auto& b) {
      return a.first == b.first &&
             (a.second.version == b.second.version || !IsShort(a.first, a.second));
    });
    return are_same ? Status{} : Changed();
  }

  const Context& ctx_;
  const Node& node_;
  const uint64_t first_;
  const uint64_t end_;
};

}  // namespace

Status CheckHasContent(const Inode& inode) {
  if (!inode.content_absent) return {};
  return Fail(ErrorCode::kNoData,
              "the file was imported without its content; use the original, or import it again "
              "without --metadata-only");
}

Result<std::vector<Block>> ReadBlocks(const Context& ctx, const Node& node, uint64_t first,
                                      uint64_t count) {
  std::vector<Block> blocks;
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  const uint64_t blocks_in_file = BlocksOf(node.inode.size, block_bytes);
  if (first >= blocks_in_file || count == 0) return blocks;
  RETURN_IF_ERROR(CheckHasContent(node.inode));
  if (node.inode.small_content && first > 0) return blocks;
  const uint64_t end = first + std::min(count, blocks_in_file - first);
  ASSIGN_OR_RETURN(auto found, BlockReader(ctx, node, first, end).Read());
  blocks.reserve(found.size());
  for (auto& [index, record] : found) {
    if (record.value.size() > block_bytes) {
      return Fail(ErrorCode::kCorrupt, "a block exceeds the volume's block size");
    }
    blocks.push_back({index, std::move(record.value)});
  }
  return blocks;
}

}  // namespace metaring::fusefs
