// SPDX-License-Identifier: Apache-2.0
//
// The updates of Files. Each resolves its paths and runs one operation of fusefs/ops on an
// UpdateKv.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/ops/retry.h"
#include "fusefs/path/files.h"
#include "fusefs/path/tree_removal.h"

namespace metaring::fusefs {
namespace {

// Whether the error says nothing about the request, so that a retry may succeed.
bool IsTransient(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kBusy ||
         code == ErrorCode::kDeadlineExceeded || code == ErrorCode::kCancelled ||
         code == ErrorCode::kUnknownOutcome;
}

// The result of an update whose execution has failed with `error`.
Result<Node> AfterFailure(UpdateKv& kv, Error error) {
  if (kv.committed()) {
    return Fail(ErrorCode::kUnknownOutcome, "the update may be incomplete: " + error.message);
  }
  if (IsTransient(error.code)) return Fail(std::move(error));
  ASSIGN_OR_RETURN(const bool applied_before, kv.Close());
  if (applied_before) return Node{};
  return Fail(std::move(error));
}

Status CheckWrite(WriteMode mode, int64_t offset, size_t bytes) {
  if (bytes > kWriteBytesMax) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("data has {} bytes; one write is limited to {}", bytes, kWriteBytesMax));
  }
  if (mode != WriteMode::kAtOffset) return {};
  if (offset < 0) return Fail(ErrorCode::kInvalidArgument, "offset must not be negative");
  if (offset > kFileBytesMax - static_cast<int64_t>(bytes)) {
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  }
  return {};
}

Result<Node> RemoveName(const Context& ctx, Ino parent, const std::string& name, Ino expected,
                        bool is_directory, const EntryCheck& check = {}) {
  if (is_directory) {
    RETURN_IF_ERROR(Rmdir(ctx, parent, name));
    return Node{};
  }
  UnlinkRequest request;
  request.parent = parent;
  request.name = name;
  request.expected = expected;
  request.check = check;
  RETURN_IF_ERROR(Unlink(ctx, request));
  return Node{};
}

Result<Node> RenameName(const Context& ctx, const LastName& from, const LastName& to,
                        bool no_replace) {
  RETURN_IF_ERROR(CheckRenamedNames(ctx, from, to, no_replace));
  RenameRequest request;
  request.old_parent = from.parent;
  request.old_name = from.name;
  request.new_parent = to.parent;
  request.new_name = to.name;
  request.no_replace = no_replace;
  ASSIGN_OR_RETURN(Renamed renamed, Rename(ctx, request));
  return std::move(renamed.moved);
}

}  // namespace

Status Files::CheckWritable() const {
  if (linearizable_) return Fail(ErrorCode::kReadOnly, "an update cannot use read mode stale");
  if (!volume_.read_only) return {};
  return Fail(ErrorCode::kReadOnly,
              "the volume uses features of a newer version and is read-only for this one");
}

Result<Node> Files::Update(const UpdateOptions& options, bool frees, const Step& step) {
  RETURN_IF_ERROR(CheckWritable());
  UpdateKv kv(kv_, options, contended_);
  const Context ctx = context().Over(kv);
  Result<Node> node = Retry<Node>("update", [&]() -> Result<std::optional<Node>> {
    Result<Node> attempt = step(ctx, kv);
    if (attempt) return std::optional<Node>(*std::move(attempt));
    const bool has_moved = attempt.error().code == ErrorCode::kStale && !kv.condition_failed();
    if (has_moved && !kv.committed()) return kLost;
    return Fail(std::move(attempt).error());
  });
  if (!node) {
    node = AfterFailure(kv, node.error());
  } else if (kv.committed() && node->inode.ino != Ino{}) {
    node->version = kv.WrittenVersion(ctx, *node);
  }
  const bool is_unknown = !node && node.error().code == ErrorCode::kUnknownOutcome;
  if (is_unknown) node.error().retry_settles = options.request_id.has_value();
  // Files that a client removed just before it crashed count against the quota until a sweep.
  const bool is_full = !node && node.error().code == ErrorCode::kNoSpace;
  if (is_full || (frees && (node || is_unknown))) needs_sweep_ = true;
  if ((node || is_full) && cleanup_ == Cleanup::kAfterEachUpdate) CleanUp();
  if (node && node->version == 0) RETURN_IF_ERROR(kv.CheckFinished());
  return node;
}

Result<Node> Files::UpdateObject(std::string_view path, Follow follow, const UpdateOptions& options,
                                 bool frees, const ObjectStep& step) {
  return Update(options, frees, [&](const Context& ctx, UpdateKv& kv) -> Result<Node> {
    ASSIGN_OR_RETURN(const Node node, resolver_.Resolve(ctx, path, follow));
    RETURN_IF_ERROR(kv.Require(ctx, node));
    if (options.if_ino && *options.if_ino != node.inode.ino) {
      return Fail(ErrorCode::kConflict, "another client has replaced the file");
    }
    InodeRef ref = node.ref();
    ref.closed = true;  // if it loses this name first, the path is resolved again
    return step(ctx, ref);
  });
}

// --- attributes and content ----------------------------------------------------------------------

Result<Node> Files::SetXattr(std::string_view path, SetXattrRequest request, Follow follow,
                             const UpdateOptions& options) {
  return UpdateObject(path, follow, options, false, [&](const Context& ctx, const InodeRef& ref) {
    request.ref = ref;
    return fusefs::SetXattr(ctx, request);
  });
}

Result<Node> Files::RemoveXattr(std::string_view path, std::string_view name, Follow follow,
                                const UpdateOptions& options) {
  return UpdateObject(path, follow, options, false, [&](const Context& ctx, const InodeRef& ref) {
    return fusefs::RemoveXattr(ctx, ref, name);
  });
}

Result<Node> Files::SetAttr(std::string_view path, SetAttrRequest request, Follow follow,
                            const UpdateOptions& options) {
  if (request.mode && *request.mode > 07777) {
    return Fail(ErrorCode::kInvalidArgument,
                "mode must contain only permission bits (at most 07777)");
  }
  for (const std::optional<Time>& time : {request.atime, request.mtime}) {
    if (time && (time->nanos < 0 || time->nanos > 999'999'999)) {
      return Fail(ErrorCode::kInvalidArgument, "nanoseconds must be 0 to 999999999");
    }
  }
  const bool resizes = request.size.has_value();
  const auto set = [&](const Context& ctx, const InodeRef& ref) {
    request.ref = ref;
    return fusefs::SetAttr(ctx, request);
  };
  UpdateOptions with_size = options;
  with_size.final_size = request.size;
  Result<Node> node = UpdateObject(path, follow, with_size, resizes, set);
  if (!node || node->version != 0 || !options.request_id || request.size.value_or(0) == 0) {
    return node;
  }
  // This may repeat a long truncation begun by a node of 0.2.0, which does not announce its steps.
  const Result<Node> now = Stat(path, follow);
  if (now ? now->inode.size <= *request.size : now.error().code == ErrorCode::kNotFound)
    return node;
  return Fail(ErrorCode::kUnknownOutcome,
              "the file is longer than requested: it has grown again, or the truncation is "
              "incomplete");
}

Result<Node> Files::Write(std::string_view path, WriteMode mode, int64_t offset, ByteView data,
                          const UpdateOptions& options) {
  RETURN_IF_ERROR(CheckWrite(mode, offset, data.size()));
  WriteBackRequest request;
  request.replace = mode == WriteMode::kReplace;
  request.drop_capability = true;
  if (request.replace || (mode == WriteMode::kAtOffset && !data.empty())) {
    const int64_t begin = request.replace ? 0 : offset;
    request.ranges = RangesOf(begin, data, volume_.options.block_bytes);
    request.size = begin + static_cast<int64_t>(data.size());
  }
  const auto write = [&](const Context& ctx, const InodeRef& ref) -> Result<Node> {
    if (ref.directory) return Fail(ErrorCode::kIsDirectory, "is a directory");
    request.ref = ref;
    if (mode != WriteMode::kAppend) return WriteBack(ctx, request);
    PendingAppend append;
    append.data = data;
    return Append(ctx, request, append);
  };
  return UpdateObject(path, Follow::kAll, options, request.replace, write);
}

// --- names ---------------------------------------------------------------------------------------

Result<Node> Files::MakeAt(std::string_view path, MakeRequest request,
                           const UpdateOptions& options) {
  return Update(options, false, [&](const Context& ctx, UpdateKv& /*kv*/) -> Result<Node> {
    ASSIGN_OR_RETURN(LastName at, resolver_.ResolveParent(ctx, path));
    RETURN_IF_ERROR(CheckNewName(ctx, at, request.mode));
    request.parent = at.parent;
    request.name = std::move(at.name);
    return fusefs::Make(ctx, request);
  });
}

Result<Node> Files::Make(std::string_view path, uint32_t mode, const Caller& caller,
                         const UpdateOptions& options) {
  MakeRequest request;
  request.mode = mode;
  request.caller = caller;
  return MakeAt(path, std::move(request), options);
}

Result<Node> Files::MakeDirectories(std::string_view path, uint32_t mode, const Caller& caller) {
  Result<Node> node = Stat(path, Follow::kAll);
  if (!node && node.error().code == ErrorCode::kNotFound) {
    const size_t length = path.find_last_not_of('/') + 1;
    for (size_t end = 0; end < length;) {
      end = std::min(path.find('/', end + 1), length);
      if (Stat(path.substr(0, end), Follow::kAll)) continue;
      Result<Node> made =
          Make(path.substr(0, end), S_IFDIR | (end == length ? mode : 0755), caller);
      if (!made && made.error().code != ErrorCode::kExists) return made;
    }
    node = Stat(path, Follow::kAll);
  }
  if (!node || node->inode.IsDirectory()) return node;
  return Fail(ErrorCode::kNotDirectory, "it exists in the volume, but is not a directory");
}

Result<Node> Files::Symlink(std::string_view path, std::string_view target, const Caller& caller,
                            const UpdateOptions& options) {
  if (target.empty()) return Fail(ErrorCode::kNotFound, "the target of a link must not be empty");
  MakeRequest request;
  request.mode = S_IFLNK | 0777;
  request.symlink_target = target;
  request.caller = caller;
  return MakeAt(path, std::move(request), options);
}

Result<Node> Files::Link(std::string_view path, std::string_view new_path,
                         const UpdateOptions& options) {
  const auto link = [&](const Context& ctx, const InodeRef& ref) -> Result<Node> {
    ASSIGN_OR_RETURN(LastName at, resolver_.ResolveParent(ctx, new_path));
    RETURN_IF_ERROR(CheckNewName(ctx, at, 0));
    if (ref.directory) RETURN_IF_ERROR(CheckIsFree(ctx, at));  // EEXIST comes before EPERM
    LinkRequest request;
    request.target = ref;
    request.new_parent = at.parent;
    request.new_name = std::move(at.name);
    return fusefs::Link(ctx, request);
  };
  return UpdateObject(path, Follow::kNotLast, options, false, link);
}

Status Files::Remove(std::string_view path, Removable what, const UpdateOptions& options) {
  const auto remove = [&](const Context& ctx, UpdateKv& kv) -> Result<Node> {
    ASSIGN_OR_RETURN(const LastName at, resolver_.ResolveParent(ctx, path));
    ASSIGN_OR_RETURN(const Node node, FindRemoved(ctx, at, what));
    RETURN_IF_ERROR(kv.Require(ctx, node));
    const bool is_directory =
        what == Removable::kAny ? node.inode.IsDirectory() : what == Removable::kDirectory;
    return RemoveName(ctx, at.parent, at.name, node.inode.ino, is_directory);
  };
  RETURN_IF_ERROR(Update(options, what != Removable::kDirectory, remove));
  return {};
}

// Not through Update, which would clean up after each file. The caller does that for many at once.
Status Files::RemoveEntry(Ino directory, const std::string& name, const Inode& inode,
                          const EntryCheck& check) {
  RETURN_IF_ERROR(CheckWritable());
  const Result<Node> removed =
      RemoveName(context(), directory, name, inode.ino, inode.IsDirectory(), check);
  needs_sweep_ = true;  // a client that crashed may have emptied this directory
  if (removed) return {};
  if (removed.error().code != ErrorCode::kStale) return Fail(removed.error());
  return Fail(ErrorCode::kConflict, "another client has replaced the file");
}

Status Files::RemoveAll(std::string_view path) {
  ASSIGN_OR_RETURN(const LastName at, resolver_.ResolveParent(context(), path));
  DirectoryEntry top;
  top.name = at.name;
  ASSIGN_OR_RETURN(top.node, FindRemoved(context(), at, Removable::kAny));
  return RemoveTrees(*this, at.parent, {&top, 1}, {});
}

Result<Node> Files::Rename(std::string_view from, std::string_view to, bool no_replace,
                           const UpdateOptions& options) {
  return Update(options, true, [&](const Context& ctx, UpdateKv& kv) -> Result<Node> {
    ASSIGN_OR_RETURN(const LastName old_at, resolver_.ResolveParent(ctx, from));
    ASSIGN_OR_RETURN(const LastName new_at, resolver_.ResolveParent(ctx, to));
    if (options.if_version && old_at.IsEntry()) {
      ASSIGN_OR_RETURN(const Node node, Lookup(ctx, old_at.parent, old_at.name));
      RETURN_IF_ERROR(kv.Require(ctx, node));
    }
    Result<Node> moved = RenameName(ctx, old_at, new_at, no_replace);
    if (!moved && (moved.error().code == ErrorCode::kNotDirectory ||
                   moved.error().code == ErrorCode::kIsDirectory)) {
      RETURN_IF_ERROR(CheckNeitherIsAbove(ctx, old_at, new_at));
    }
    return moved;
  });
}

}  // namespace metaring::fusefs
