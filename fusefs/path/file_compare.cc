// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/file_compare.h"

#include <algorithm>
#include <map>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/read_dir.h"

namespace metaring::fusefs {
namespace {

constexpr uint32_t kComparedBytes = 2 << 20;

Result<bool> HaveSameBlocks(const Context& from, const Context& to, const Inode& inode) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.keys_only = true;
  scan.begin = keys::BlockPrefix(inode.ino, inode.generation);
  scan.end = PrefixEnd(scan.begin);
  const auto is_same = [](const client::ScanItem& a, const client::ScanItem& b) {
    return a.key == b.key && a.record.version == b.record.version;
  };
  for (;;) {
    ASSIGN_OR_RETURN(const client::ScanPage before, from.kv.Scan(scan));
    ASSIGN_OR_RETURN(const client::ScanPage after, to.kv.Scan(scan));
    const size_t common = std::min(before.items.size(), after.items.size());
    if (common == 0) return before.items.empty() && after.items.empty();
    if (!std::ranges::equal(std::span(before.items).first(common),
                            std::span(after.items).first(common), is_same)) {
      return false;
    }
    if (before.cursor.empty() && after.cursor.empty())
      return before.items.size() == after.items.size();
    scan.begin = before.items[common - 1].key + '\0';
  }
}

Result<int64_t> NextDataOrEnd(const Context& ctx, const Node& file, int64_t offset) {
  Result<int64_t> data = SeekContent(ctx, file, offset, Seek::kData);
  if (!data && data.error().code == ErrorCode::kNoData) return file.inode.size;
  return data;
}

// By block, without final zeros, so that they equal a hole.
Result<std::map<uint64_t, Bytes>> ReadWithoutZeros(const Context& ctx, const Node& file,
                                                   uint64_t first) {
  ASSIGN_OR_RETURN(auto blocks,
                   ReadBlocks(ctx, file, first, kComparedBytes / ctx.volume.options.block_bytes));
  std::map<uint64_t, Bytes> piece;
  for (Block& block : blocks) {
    block.data.resize(block.data.find_last_not_of('\0') + 1);
    if (!block.data.empty()) piece.emplace(block.index, std::move(block.data));
  }
  return piece;
}

// The files have the same size.
Result<bool> HaveSameContent(const Context& from, const Node& before, const Context& to,
                             const Node& after) {
  const Inode& a = before.inode;
  const Inode& b = after.inode;
  if (a.content_absent || b.content_absent) return a.content_absent == b.content_absent;
  if (a.ino == b.ino && a.generation == b.generation && !a.small_content && !b.small_content) {
    ASSIGN_OR_RETURN(const bool is_untouched, HaveSameBlocks(from, to, a));
    if (is_untouched) return true;
  }
  const uint32_t block_bytes = from.volume.options.block_bytes;
  for (int64_t offset = 0;;) {
    ASSIGN_OR_RETURN(const int64_t old_data, NextDataOrEnd(from, before, offset));
    ASSIGN_OR_RETURN(const int64_t new_data, NextDataOrEnd(to, after, offset));
    if (std::min(old_data, new_data) == a.size) return true;
    const uint64_t first = static_cast<uint64_t>(std::min(old_data, new_data)) / block_bytes;
    ASSIGN_OR_RETURN(const auto old_piece, ReadWithoutZeros(from, before, first));
    ASSIGN_OR_RETURN(const auto new_piece, ReadWithoutZeros(to, after, first));
    if (old_piece != new_piece) return false;
    offset = static_cast<int64_t>(first * block_bytes + kComparedBytes);
  }
}

}  // namespace

Result<const DirectoryEntry*> EntryReader::Next() {
  constexpr size_t kPageEntries = 1000;
  if (next_ == page_.entries.size() && !page_.end) {
    const Cookie after = page_.entries.empty() ? 0 : page_.entries.back().cookie;
    ASSIGN_OR_RETURN(page_,
                     ReadDir(ctx_, {directory_, after, kPageEntries, true}, DamagedEntry::kFail));
    next_ = 0;
  }
  if (next_ == page_.entries.size()) return nullptr;
  const DirectoryEntry& entry = page_.entries[next_++];
  if (entry.node) return &entry;
  return Fail(ErrorCode::kCorrupt, "the inode of \"" + Escaped(entry.name) + "\" is missing");
}

Result<XattrList> ReadXattrs(const Context& ctx, const Node& node) {
  const auto& small = node.inode.xattrs;
  XattrList all(small.begin(), small.end());
  if (!node.inode.has_large_xattrs) return all;
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListXattr(ctx, node.ref()));
  for (const std::string& name : names) {
    if (small.contains(name)) continue;
    ASSIGN_OR_RETURN(Bytes value, GetXattr(ctx, node.ref(), name));
    all.emplace_back(name, std::move(value));
  }
  std::ranges::sort(all);
  return all;
}

Result<bool> HasChanged(const Context& from, const Node& before, const Context& to,
                        const Node& after) {
  const Inode& a = before.inode;
  const Inode& b = after.inode;
  if (a.mode != b.mode || a.uid != b.uid || a.gid != b.gid) return true;
  if (!a.IsDirectory()) {
    if (a.size != b.size || a.mtime != b.mtime) return true;
    if (a.rdev != b.rdev || a.symlink_target != b.symlink_target) return true;
    // Every change of a file writes its record.
    if (a.ino == b.ino && before.place == after.place && before.version == after.version)
      return false;
  }
  ASSIGN_OR_RETURN(const XattrList old_xattrs, ReadXattrs(from, before));
  ASSIGN_OR_RETURN(const XattrList new_xattrs, ReadXattrs(to, after));
  if (old_xattrs != new_xattrs) return true;
  if (!a.IsRegular()) return false;
  ASSIGN_OR_RETURN(const bool is_same, HaveSameContent(from, before, to, after));
  return !is_same;
}

}  // namespace metaring::fusefs
