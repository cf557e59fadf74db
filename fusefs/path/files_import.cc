// SPDX-License-Identifier: Apache-2.0
//
// The batch updates of Files. They need no UpdateKv, because repeating them is harmless.
#include <iterator>

#include "fusefs/path/files.h"

namespace metaring::fusefs {

Result<std::vector<ImportResult>> Files::Import(std::string_view directory,
                                                std::span<const ImportEntry> entries) {
  RETURN_IF_ERROR(CheckWritable());
  ASSIGN_OR_RETURN(const Node root, Stat(directory, Follow::kAll));
  if (!root.inode.IsDirectory()) return Fail(ErrorCode::kNotDirectory, "not a directory");
  Result<std::vector<ImportResult>> results = fusefs::Import(context(), root.inode.ino, entries);
  for (size_t i = 0; i < entries.size(); ++i) {
    const bool may_have_replaced = !results || (*results)[i].outcome == ImportOutcome::kUpdated ||
                                   entries[i].content == ImportContent::kStage;
    // As in Files::Update, a sweep may free the quota.
    const bool is_full =
        results && (*results)[i].error && (*results)[i].error->code == ErrorCode::kNoSpace;
    if (may_have_replaced || is_full) needs_sweep_ = true;
  }
  if (results && cleanup_ == Cleanup::kAfterEachUpdate) CleanUp();
  return results;
}

Result<std::vector<ImportResult>> Files::PreviewImport(std::string_view directory,
                                                       std::span<const ImportEntry> entries) {
  ASSIGN_OR_RETURN(const Node root, Stat(directory, Follow::kAll));
  if (!root.inode.IsDirectory()) return Fail(ErrorCode::kNotDirectory, "not a directory");
  return fusefs::PreviewImport(context(), root.inode.ino, entries);
}

Status Files::WriteStaged(const InodeRef& staged, int64_t offset, ByteView data) {
  RETURN_IF_ERROR(CheckWritable());
  WriteBackRequest request;
  request.ref = staged;
  request.ranges = RangesOf(offset, data, volume_.options.block_bytes);
  request.size = offset + std::ssize(data);
  RETURN_IF_ERROR(WriteBack(context(), request));
  if (cleanup_ == Cleanup::kAfterEachUpdate) CleanUp();
  return {};
}

}  // namespace metaring::fusefs
