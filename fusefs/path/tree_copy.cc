// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_copy.h"

#include <algorithm>

#include "fusefs/ops/block_allocation.h"
#include "fusefs/path/file_compare.h"

namespace metaring::fusefs {
namespace {

Result<Bytes> ReadWholeFile(const Context& ctx, const Node& file) {
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  ASSIGN_OR_RETURN(const auto blocks,
                   ReadBlocks(ctx, file, 0, BlocksOf(file.inode.size, block_bytes)));
  Bytes data;
  for (const Block& block : blocks) {
    data.resize(block.index * block_bytes);
    data += block.data;
  }
  data.resize(static_cast<size_t>(file.inode.size));
  return data;
}

}  // namespace

Result<ImportEntry> TreeCopy::EntryOf(const Node& source, const std::string& name) const {
  const Inode& inode = source.inode;
  ImportEntry entry{.path = name,
                    .mode = inode.mode,
                    .uid = inode.uid,
                    .gid = inode.gid,
                    .rdev = inode.rdev,
                    .size = inode.IsRegular() ? inode.size : 0,
                    .atime = inode.atime,
                    .mtime = inode.mtime,
                    .symlink_target = inode.symlink_target};
  if (inode.content_absent) entry.content = ImportContent::kOmit;
  ASSIGN_OR_RETURN(entry.xattrs, ReadXattrs(from_, source));
  return entry;
}

Result<InodeRef> TreeCopy::ImportOne(Ino directory, const ImportEntry& entry) const {
  ASSIGN_OR_RETURN(const std::vector<ImportResult> results, Import(to_, directory, {&entry, 1}));
  if (const auto& error = results.front().error) return Fail(*error);
  return results.front().object;
}

Status TreeCopy::Flush() {
  if (batch_.empty()) return {};
  batch_bytes_ = 0;
  ASSIGN_OR_RETURN(const auto results, Import(to_, batch_directory_, std::exchange(batch_, {})));
  for (const ImportResult& result : results) {
    if (result.error) return Fail(*result.error);
  }
  return {};
}

Status TreeCopy::CopyBlocks(const Node& source, const InodeRef& staged) {
  constexpr uint32_t kPieceBytes = 4 << 20;
  const uint32_t block_bytes = from_.volume.options.block_bytes;
  for (int64_t offset = 0; offset < source.inode.size;) {
    RETURN_IF_ERROR(check_());
    const Result<int64_t> data = SeekContent(from_, source, offset, Seek::kData);
    if (!data && data.error().code == ErrorCode::kNoData) break;
    RETURN_IF_ERROR(data);
    const uint64_t first = static_cast<uint64_t>(*data) / block_bytes;
    offset = static_cast<int64_t>(first * block_bytes + kPieceBytes);
    ASSIGN_OR_RETURN(auto blocks, ReadBlocks(from_, source, first, kPieceBytes / block_bytes));
    WriteBackRequest request;
    request.ref = staged;
    request.size = std::min(offset, source.inode.size);
    for (Block& block : blocks) {
      bytes_ += block.data.size();
      if (!block.data.empty()) request.ranges.push_back({block.index, std::move(block.data)});
    }
    if (!request.ranges.empty()) RETURN_IF_ERROR(WriteBack(to_, request));
  }
  return {};
}

Result<InodeRef> TreeCopy::CopyLarge(const Node& source, Ino directory, ImportEntry entry) {
  entry.content = ImportContent::kStage;
  ASSIGN_OR_RETURN(const InodeRef staged, ImportOne(directory, entry));
  const Status copied = CopyBlocks(source, staged);
  if (!copied && copied.error().code != ErrorCode::kCorrupt) return Fail(copied.error());
  entry.content = copied ? ImportContent::kPublish : ImportContent::kDiscard;
  entry.staged = staged.ino;
  ASSIGN_OR_RETURN(InodeRef copy, ImportOne(directory, entry));
  RETURN_IF_ERROR(copied);
  return copy;
}

Result<bool> TreeCopy::Add(const Node& source, const Place& place, const std::string& path) {
  RETURN_IF_ERROR(check_());
  const bool is_full = batch_.size() == kImportEntriesMax || batch_bytes_ >= kImportBytesMax / 2;
  if (is_full || place.parent != batch_directory_) RETURN_IF_ERROR(Flush());
  batch_directory_ = place.parent;
  const Status added = AddOne(source, place, path);
  if (added) {
    ++objects_;
    return true;
  }
  if (added.error().code != ErrorCode::kCorrupt || source.inode.IsDirectory()) {
    return Fail(added.error().code, Escaped(path, kPathBytesMax) + ": " + added.error().message);
  }
  damaged_.push_back(path);
  return false;
}

Status TreeCopy::AddOne(const Node& source, const Place& place, const std::string& path) {
  const Inode& inode = source.inode;
  if (const auto first = linked_.find(inode.ino); first != linked_.end()) {
    LinkRequest link{first->second, place.parent, place.name};
    link.spans_quotas = true;
    ASSIGN_OR_RETURN(const Node linked, Link(to_, link));
    first->second = linked.ref();
    return {};
  }
  ASSIGN_OR_RETURN(ImportEntry entry, EntryOf(source, place.name));
  const bool has_content = inode.IsRegular() && !inode.content_absent;
  const bool is_large = has_content && static_cast<size_t>(inode.size) > kImportDataBytesMax;
  if (has_content && !is_large) {
    entry.content = ImportContent::kData;
    ASSIGN_OR_RETURN(entry.data, ReadWholeFile(from_, source));
    bytes_ += entry.data.size();
  }
  if (is_large || inode.IsDirectory() || IsHardLinked(inode)) {
    ASSIGN_OR_RETURN(const InodeRef copy, is_large ? CopyLarge(source, place.parent, entry)
                                                   : ImportOne(place.parent, entry));
    if (inode.IsDirectory()) directories_.push_back({source, copy.ino, path});
    if (IsHardLinked(inode)) LinkTo(inode.ino, copy);
    return {};
  }
  batch_bytes_ += entry.Size();
  batch_.push_back(std::move(entry));
  return {};
}

Status TreeCopy::Finish() {
  while (!directories_.empty()) {
    const auto [source, copy, path] = std::move(directories_.back());
    directories_.pop_back();
    bool has_links = false;
    for (EntryReader entries(from_, source.inode.ino);;) {
      ASSIGN_OR_RETURN(const DirectoryEntry* const entry, entries.Next());
      if (entry == nullptr) break;
      has_links = has_links || IsHardLinked(entry->node->inode);
      RETURN_IF_ERROR(Add(*entry->node, {copy, entry->name}, path + '/' + entry->name));
    }
    // Unlike an import, a link changes the directory's mtime.
    if (has_links) RETURN_IF_ERROR(CopyAttributes(source, copy));
  }
  return Flush();
}

Status TreeCopy::CopyAttributes(const Node& source, Ino directory) {
  ASSIGN_OR_RETURN(const ImportEntry entry, EntryOf(source, ""));
  const InodeRef ref{directory, {}, /*directory=*/true};
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListXattr(to_, ref));
  for (const std::string& name : names) {
    if (std::ranges::count(entry.xattrs, name, &XattrList::value_type::first) > 0) continue;
    RETURN_IF_ERROR(RemoveXattr(to_, ref, name));
  }
  RETURN_IF_ERROR(ImportOne(directory, entry));
  return {};
}

}  // namespace metaring::fusefs
