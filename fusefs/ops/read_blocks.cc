// SPDX-License-Identifier: Apache-2.0
//
// ReadBlocks. A file's record and its blocks are read at different times. A gap, which is a missing
// or short block, reads as zeros. But a truncation or rename in between leaves a gap too, and so
// does a lagging replica. A gap counts as a hole only with one of these proofs:
//
//   - Linearizable reads found the same version of the record before and after the blocks.
//   - A record says that the file has only zeros there (Inode::DataEnd).
//   - One snapshot of the blocks has data after the gap, so the file was not shorter at that time.
//     Older releases erase a deleted file from its start. So the snapshot must also have a block
//     before the gap, or a linearizable read must find the record afterwards.
//
// The last two also hold for a file that is written all the time, and for stale reads.
#include <algorithm>
#include <map>
#include <utility>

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
// Attempts to read between two changes of the record, for a hole that has no other proof.
constexpr int kRacesMax = 512;

// The blocks [first, end) of a file. The range is not empty, and begins within the file.
class BlockReader {
 public:
  using Records = std::map<uint64_t, client::Record>;  // by index

  BlockReader(const Context& ctx, const Node& node, uint64_t first, uint64_t end)
      : ctx_(ctx), node_(node), first_(first), end_(end) {}

  Result<Records> Read() const {
    uint64_t version = node_.version;
    for (int lags = 0, races = 0; races < kRacesMax;) {
      ASSIGN_OR_RETURN(Records found, Load());
      if (FirstGap(found) >= end_offset()) return found;
      ASSIGN_OR_RETURN(const Stored now, LoadByRef(ctx_, node_.ref()));
      if (!StillCovers(now)) return Changed();
      const bool is_unchanged = std::exchange(version, now.version) == now.version;
      if (!LacksContent(found, now.inode)) {
        // Most attempts skip the other proofs, whose requests would make the next race longer.
        constexpr int kRacesPerProof = 16;
        if (races++ % kRacesPerProof != 0 && !is_unchanged) continue;
        ASSIGN_OR_RETURN(auto proven, ProveHoles(std::move(found), now.inode, is_unchanged));
        if (proven) return *std::move(proven);
        continue;
      }
      if (++lags == kLagAttemptsMax) {
        if (!is_unchanged) return Changed();
        return Fail(ErrorCode::kCorrupt,
                    "a part of the file's content is lost, unless a stale read has reached a "
                    "lagging replica; run `fusefs check`");
      }
      BackOff(lags);
    }
    return Changed();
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

  // In one snapshot with the blocks in `indexes`, which are outside the range.
  Result<Records> LoadByKeys(BlockIndexes indexes = {}) const {
    for (uint64_t index = first_; index < end_; ++index) indexes.push_back(index);
    std::vector<Bytes> wanted;
    wanted.reserve(indexes.size());
    for (const uint64_t index : indexes) wanted.push_back(KeyOf(index));
    ASSIGN_OR_RETURN(auto records, ctx_.kv.MultiGet(wanted));
    Records found;
    for (size_t i = 0; i < records.size(); ++i) {
      if (auto& record = records[i]) found.emplace(indexes[i], *std::move(record));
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

  int64_t OffsetOf(uint64_t index) const { return static_cast<int64_t>(index * block_bytes()); }
  int64_t end_offset() const { return std::min(node_.inode.size, OffsetOf(end_)); }

  // The offset at which the found bytes first break off.
  int64_t FirstGap(const Records& found) const {
    int64_t offset = OffsetOf(first_);
    for (const auto& [index, block] : found) {
      if (OffsetOf(index) > offset) break;
      offset = OffsetOf(index) + std::ssize(block.value);
    }
    return offset;
  }

  // Whether the content is still under the same keys, and reaches as far.
  bool StillCovers(const Stored& now) const {
    const Inode& before = node_.inode;
    return now.place == node_.place && now.inode.generation == before.generation &&
           now.inode.small_content == before.small_content && !now.inode.content_absent &&
           now.inode.size >= end_offset();
  }

  // Whether the record alone rules out one of the gaps.
  bool LacksContent(const Records& found, const Inode& inode) const {
    if (inode.small_content && !found.empty()) {
      return std::ssize(found.begin()->second.value) < inode.bytes_allocated;
    }
    return found.size() < end_ - first_ && MustHaveBlock(ctx_, inode, first_);
  }

  // `now` was read after `found`. The result may be from a new reading of the blocks. Nothing:
  // there is no proof, because the record has changed.
  Result<std::optional<Records>> ProveHoles(Records found, const Inode& now,
                                            bool is_unchanged) const {
    if (FirstGap(found) >= now.DataEnd()) return found;
    client::Kv* const leaders = ctx_.kv.slots().leaders;
    if (leaders == nullptr && is_unchanged) return found;
    ASSIGN_OR_RETURN(auto enclosed, LoadEnclosed(now.DataEnd()));
    if (enclosed || leaders == nullptr) return enclosed;
    const Context current = ctx_.Over(*leaders);
    Result<Records> read = BlockReader(current, node_, first_, end_).Read();
    if (read) return *std::move(read);
    if (!IsTransient(read.error().code)) return Fail(std::move(read).error());
    return Fail(ErrorCode::kIo,
                "the replica may lack a part of the file, and its leader does not answer: " +
                    read.error().message);
  }

  // The blocks, if data follows each of their gaps before `data_end`.
  Result<std::optional<Records>> LoadEnclosed(int64_t data_end) const {
    if (node_.inode.small_content || end_ - first_ + 2 > state::kMultiGetKeysMax) {
      return std::nullopt;
    }
    const bool is_stale = ctx_.kv.slots().leaders != nullptr;
    BlockIndexes outside;
    if (is_stale) {
      ASSIGN_OR_RETURN(const auto earlier, FindEarlierBlock());
      if (earlier) outside.push_back(*earlier);
    }
    ASSIGN_OR_RETURN(const auto later, FindLaterData(BlocksOf(data_end, block_bytes())));
    if (later) outside.push_back(*later);
    ASSIGN_OR_RETURN(Records found, LoadByKeys(outside));
    const bool is_enclosed = std::ranges::any_of(found, [&](const auto& each) {
      const int64_t bytes = std::ssize(each.second.value);
      return bytes > 0 && OffsetOf(each.first) + bytes >= std::min(data_end, end_offset());
    });
    if (!is_enclosed || (is_stale && found.begin()->first > first_)) return std::nullopt;
    ASSIGN_OR_RETURN(const Stored after, LoadByRef(ctx_, node_.ref()));
    if (!StillCovers(after)) return Changed();
    for (const uint64_t index : outside) found.erase(index);
    return found;
  }

  // The first block in [0, first_).
  Result<std::optional<uint64_t>> FindEarlierBlock() const {
    if (first_ == 0) return std::nullopt;
    client::ScanRequest scan;
    scan.one_place = true;
    scan.begin = KeyOf(0);
    scan.end = KeyOf(first_);
    scan.limit = 1;
    scan.keys_only = true;
    ASSIGN_OR_RETURN(const client::ScanPage page, ctx_.kv.Scan(scan));
    if (page.items.empty()) return std::nullopt;
    return keys::ParseBlock(page.items.front().key);
  }

  // The first block in [end_, limit) that is not empty, as those of fallocate are.
  Result<std::optional<uint64_t>> FindLaterData(uint64_t limit) const {
    if (limit <= end_) return std::nullopt;
    client::ScanRequest scan;
    scan.one_place = true;
    scan.begin = KeyOf(end_);
    scan.end = KeyOf(limit);
    scan.limit = 1;
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(scan));
      for (const client::ScanItem& item : page.items) {
        if (!item.record.value.empty()) return keys::ParseBlock(item.key);
      }
      scan.cursor = std::move(page.cursor);
      scan.limit = std::min(4 * scan.limit, state::kScanLimitMax);
    } while (!scan.cursor.empty());
    return std::nullopt;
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
