// SPDX-License-Identifier: Apache-2.0
//
// Opening, closing and reading. The updates are in files_update.cc.
#include "fusefs/path/files.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/read_dir.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/stored.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kReadPieceBytes = 4 << 20;
constexpr int64_t kUsageAgeMaxNanos = 1'000'000'000;
// After so many attempts a read returns data that may mix two versions of the file.
constexpr int kExactReadsMax = 4;

Status CheckLimit(std::string_view what, size_t value, size_t limit) {
  if (value <= limit) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{} is {}; the limit is {}", what, value, limit));
}

bool HasSmallContent(const Inode& inode) {
  return inode.IsRegular() && inode.small_content && !inode.content_absent && inode.size > 0;
}

// A replacement keeps the key of small content, so only one read of the record and the content
// gives a size that fits. kStale if the file has moved or is no longer small.
Result<FileContent> ReadSmall(const Context& ctx, const Node& node) {
  const Ino ino = node.inode.ino;
  const bool is_own = node.place.own();
  const Bytes wanted[] = {is_own ? keys::OwnInode(ino) : EntryKey(ctx, node.place),
                          keys::SmallContent(is_own ? ino : node.place.parent, ino)};
  ASSIGN_OR_RETURN(auto records, ctx.kv.MultiGet(wanted));
  std::optional<Inode> inode;
  if (records[0] && is_own) {
    ASSIGN_OR_RETURN(inode, DecodeInode(records[0]->value));
  } else if (records[0]) {
    ASSIGN_OR_RETURN(EntryRecord entry, DecodeEntry(records[0]->value));
    inode = std::move(entry.inode);
  }
  if (!inode || inode->ino != ino || !HasSmallContent(*inode))
    return Fail(ErrorCode::kStale, "the file was moved or changed during the read");
  Bytes data = records[1] ? std::move(records[1]->value) : Bytes();
  if (std::ssize(data) < std::min(inode->bytes_allocated, inode->size))
    return Fail(ErrorCode::kCorrupt, "a part of the file's content is lost; run `fusefs check`");
  data.resize(static_cast<size_t>(inode->size));
  return FileContent{std::move(data), {*std::move(inode), node.place, records[0]->version}};
}

}  // namespace

Result<std::unique_ptr<Files>> Files::Open(client::Kv& kv, const Clock& clock, Cleanup cleanup) {
  ASSIGN_OR_RETURN(Volume volume, LoadVolume(kv));
  std::unique_ptr<Files> files(new Files(kv, std::move(volume), clock, cleanup));
  if (client::Kv* const leaders = kv.slots().leaders)
    files->linearizable_.reset(new Files(*leaders, files->volume_, clock, cleanup));
  return files;
}

Files::~Files() {
  CleanUp();
  SettleUsage();
  const Status left = writer_.Leave();
  if (!left)
    LogDebug("files",
             "cannot deregister as a writer; mounts get no delegation until the entry expires: {}",
             left.error().message);
}

void Files::CleanUp() {
  if (needs_sweep_.exchange(false)) {
    const Result<uint64_t> swept = SweepSharedVolume(context());
    if (!swept) {
      needs_sweep_ = true;
      LogDebug("files", "cannot delete the content of removed files: {}", swept.error().message);
    }
  }
  const int64_t now = clock_.MonotonicNanos();
  int64_t settled_at = usage_settled_at_;
  if (now - settled_at < kUsageAgeMaxNanos) return;
  if (usage_settled_at_.compare_exchange_strong(settled_at, now)) SettleUsage();
}

void Files::SettleUsage() {
  Status settled = usage_.Settle(kv_);
  if (settled) settled = quotas_.Settle();
  if (!settled) LogDebug("files", "cannot update the usage counters: {}", settled.error().message);
}

template <typename Reply, typename Body>
Result<Reply> Files::ReadObject(std::string_view path, Follow follow, const Body& body) {
  return Retry<Reply>("read", [&]() -> Result<std::optional<Reply>> {
    ASSIGN_OR_RETURN(const Node node, Stat(path, follow));
    Result<Reply> reply = body(node);
    if (reply) return std::optional<Reply>(*std::move(reply));
    if (reply.error().code == ErrorCode::kStale) return kLost;
    return Fail(std::move(reply).error());
  });
}

// --- attributes ----------------------------------------------------------------------------------

Result<Node> Files::Stat(std::string_view path, Follow follow) {
  return resolver_.Resolve(context(), path, follow);
}

Result<std::vector<Result<Node>>> Files::StatMany(std::span<const std::string> paths,
                                                  Follow follow) {
  RETURN_IF_ERROR(CheckLimit("the number of paths", paths.size(), kStatPathsMax));
  size_t bytes = 0;
  for (const std::string& path : paths) bytes += path.size();
  RETURN_IF_ERROR(CheckLimit("the total length of the paths", bytes, kStatPathBytesMax));
  const std::vector<std::string_view> views(paths.begin(), paths.end());
  return resolver_.ResolveAll(context(), views, follow);
}

Result<std::string> Files::ReadLink(std::string_view path) {
  ASSIGN_OR_RETURN(Node node, Stat(path, Follow::kNotLast));
  if (!node.inode.IsSymlink()) return Fail(ErrorCode::kInvalidArgument, "not a symbolic link");
  return std::move(node.inode.symlink_target);
}

Result<Bytes> Files::GetXattr(std::string_view path, std::string_view name, Follow follow) {
  return ReadObject<Bytes>(path, follow, [&](const Node& node) {
    return fusefs::GetXattr(context(), node.ref(), name);
  });
}

Result<std::vector<std::string>> Files::ListXattr(std::string_view path, Follow follow) {
  return ReadObject<std::vector<std::string>>(
      path, follow, [&](const Node& node) { return fusefs::ListXattr(context(), node.ref()); });
}

// --- directories ---------------------------------------------------------------------------------

Result<std::vector<DirectoryEntry>> Files::List(std::string_view path) {
  std::vector<DirectoryEntry> all;
  RETURN_IF_ERROR(List(path, [&](DirectoryEntry entry) -> Status {
    all.push_back(std::move(entry));
    return {};
  }));
  return all;
}

Status Files::List(std::string_view path, const std::function<Status(DirectoryEntry entry)>& take) {
  Bytes cursor;
  do {
    ASSIGN_OR_RETURN(DirectoryPage page, ListPage(path, cursor, kListEntriesMax, true));
    for (DirectoryEntry& entry : page.entries) {
      // Without attributes it has gone meanwhile.
      if (entry.node) RETURN_IF_ERROR(take(std::move(entry)));
    }
    cursor = std::move(page.cursor);
  } while (!cursor.empty());
  return {};
}

// cursor = directory(u64 BE) cookie(u64 BE)
Result<DirectoryPage> Files::ListPage(std::string_view path, ByteView cursor, size_t limit,
                                      bool attributes) {
  if (limit == 0) return Fail(ErrorCode::kInvalidArgument, "limit must be at least 1");
  RETURN_IF_ERROR(CheckLimit("limit", limit, kListEntriesMax));
  ReadDirRequest request;
  request.limit = limit;
  request.attributes = attributes;
  if (cursor.empty()) {
    ASSIGN_OR_RETURN(const Node node, Stat(path, Follow::kAll));
    if (!node.inode.IsDirectory()) return Fail(ErrorCode::kNotDirectory, "not a directory");
    request.directory = node.inode.ino;
  } else {
    Reader reader(cursor);
    request.directory = Ino(reader.BigU64());
    request.after = reader.BigU64();
    if (!reader.Done() || request.directory == Ino{}) {
      return Fail(ErrorCode::kInvalidArgument, "the cursor is not from a directory listing");
    }
  }
  ASSIGN_OR_RETURN(ReadDirReply reply, ReadDir(context(), request, DamagedEntry::kFail));
  DirectoryPage page;
  page.entries = std::move(reply.entries);
  if (!reply.end && !page.entries.empty()) {
    AppendBigU64(page.cursor, request.directory.value());
    AppendBigU64(page.cursor, page.entries.back().cookie);
  }
  return page;
}

Result<ReadDirReply> Files::ListEntries(Ino directory, Cookie after, bool attributes) {
  return ReadDir(context(), {directory, after, kListEntriesMax, attributes}, DamagedEntry::kFail);
}

Result<std::optional<Node>> Files::FindDirectory(Ino directory) {
  ASSIGN_OR_RETURN(const std::optional<Stored> stored, LoadDirectory(context(), directory));
  return stored ? std::optional(stored->node()) : std::nullopt;
}

Result<Node> Files::StatEntry(Ino directory, std::string_view name) {
  return Lookup(context(), directory, name);
}

// --- content -------------------------------------------------------------------------------------

Result<Bytes> Files::ReadRange(const Node& node, int64_t offset, size_t length) {
  if (offset >= node.inode.size || length == 0) return Bytes();
  const uint64_t block_bytes = volume_.options.block_bytes;
  const auto begin = static_cast<uint64_t>(offset);
  const uint64_t end = std::min(begin + length, static_cast<uint64_t>(node.inode.size));
  const uint64_t first = begin / block_bytes;
  ASSIGN_OR_RETURN(const auto blocks,
                   ReadBlocks(context(), node, first, (end - 1) / block_bytes - first + 1));
  Bytes data(end - begin, '\0');
  for (const Block& block : blocks) {
    const uint64_t start = block.index * block_bytes;
    const uint64_t from = std::max(start, begin);
    const uint64_t to = std::min(start + block.data.size(), end);
    if (from < to) data.replace(from - begin, to - from, block.data, from - start, to - from);
  }
  return data;
}

Status Files::Read(std::string_view path, const std::function<Status(ByteView piece)>& take) {
  ASSIGN_OR_RETURN(Node node, Stat(path, Follow::kAll));
  if (!node.inode.IsRegular()) {
    return Fail(ErrorCode::kInvalidArgument, "not a regular file");
  }
  int64_t offset = 0;
  const auto read_once = [&]() -> Result<Bytes> {
    if (offset > 0 || !HasSmallContent(node.inode)) return ReadRange(node, offset, kReadPieceBytes);
    ASSIGN_OR_RETURN(FileContent small, ReadSmall(context(), node));
    node = std::move(small.node);
    return std::move(small.data);
  };
  // It follows a truncation, but never joins the pieces of two different contents.
  const auto read_piece = [&]() -> Result<std::optional<Bytes>> {
    Result<Bytes> piece = read_once();
    if (piece) return *std::move(piece);
    if (piece.error().code != ErrorCode::kStale) return Fail(piece.error());
    Result<Node> now = Stat(path, Follow::kAll);
    if (!now || !now->inode.IsRegular()) return Fail(piece.error());
    const bool is_same =
        now->inode.ino == node.inode.ino && now->inode.generation == node.inode.generation;
    if (!is_same && offset > 0) return Fail(piece.error());
    node = *std::move(now);
    return kLost;
  };
  while (offset < node.inode.size) {
    ASSIGN_OR_RETURN(const Bytes piece, Retry<Bytes>("read", read_piece));
    RETURN_IF_ERROR(take(piece));
    offset += static_cast<int64_t>(piece.size());
  }
  return {};
}

Result<FileContent> Files::Read(std::string_view path, int64_t offset, size_t length) {
  if (offset < 0) return Fail(ErrorCode::kInvalidArgument, "offset must not be negative");
  RETURN_IF_ERROR(CheckLimit("length", length, kReadBytesMax));
  int attempts = 0;
  return ReadObject<FileContent>(path, Follow::kAll, [&](const Node& node) -> Result<FileContent> {
    if (node.inode.IsDirectory()) return Fail(ErrorCode::kIsDirectory, "is a directory");
    if (!node.inode.IsRegular()) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
    if (HasSmallContent(node.inode) && length > 0 && offset < node.inode.size) {
      ASSIGN_OR_RETURN(FileContent small, ReadSmall(context(), node));
      small.data = small.data.erase(0, static_cast<size_t>(offset)).substr(0, length);
      return small;
    }
    FileContent content{{}, node};
    ASSIGN_OR_RETURN(content.data, ReadRange(node, offset, length));
    if (content.data.empty()) return content;
    ASSIGN_OR_RETURN(const Node after, GetAttr(context(), node.ref()));
    if (FileVersion(after) == FileVersion(node)) return content;
    if (++attempts < kExactReadsMax) return Fail(ErrorCode::kStale, "changed during the read");
    content.node.version = 0;
    return content;
  });
}

Result<int64_t> Files::FindData(std::string_view path, int64_t offset) {
  if (offset < 0) return Fail(ErrorCode::kInvalidArgument, "offset must not be negative");
  return ReadObject<int64_t>(path, Follow::kAll, [&](const Node& node) -> Result<int64_t> {
    if (!node.inode.IsRegular()) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
    Result<int64_t> found = SeekContent(context(), node, offset, Seek::kData);
    if (!found && found.error().code == ErrorCode::kNoData) return node.inode.size;
    return found;
  });
}

}  // namespace metaring::fusefs
