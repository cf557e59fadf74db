// SPDX-License-Identifier: Apache-2.0
#include "fusefs/service/file_methods.h"

#include <fmt/format.h>

#include <cstdint>
#include <limits>
#include <optional>
#include <string_view>
#include <utility>

#include "fusefs/search/search_wire.h"
#include "kvnode/base/errno_table.h"

namespace metaring::fusefs::service {
namespace {

// The value that chown(2) reserves is not an id.
constexpr int64_t kOwnerIdMax = std::numeric_limits<uint32_t>::max() - 1;

Status CheckRange(std::string_view field, int64_t value, int64_t min, int64_t max) {
  if (value >= min && value <= max) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{} is {}; it must be {} to {}", field, value, min, max));
}

Result<uint32_t> Unsigned(std::string_view field, int64_t value, int64_t max) {
  RETURN_IF_ERROR(CheckRange(field, value, 0, max));
  return static_cast<uint32_t>(value);
}

template <typename Request>
Follow FollowOf(const Request& request) {
  return request.no_follow ? Follow::kNotLast : Follow::kAll;
}

Result<client::RequestId> RequestIdOf(const wire::RequestId& id) {
  if (id.client == 0) return Fail(ErrorCode::kInvalidArgument, "request_id.client must not be 0");
  RETURN_IF_ERROR(
      CheckRange("request_id.sequence", id.sequence, 1, std::numeric_limits<int64_t>::max()));
  RETURN_IF_ERROR(
      CheckRange("request_id.lowest_outstanding", id.lowest_outstanding, 0, id.sequence));
  return client::RequestId{static_cast<uint64_t>(id.client), static_cast<uint64_t>(id.sequence),
                           static_cast<uint64_t>(id.lowest_outstanding)};
}

template <typename Request>
Result<UpdateOptions> OptionsOf(const Request& request) {
  UpdateOptions options;
  if (request.__isset.request_id) {
    ASSIGN_OR_RETURN(options.request_id, RequestIdOf(request.request_id));
  }
  if constexpr (requires { request.if_version; }) {
    if (request.__isset.if_version) options.if_version = static_cast<uint64_t>(request.if_version);
  }
  return options;
}

Result<Caller> CallerOf(const wire::FileOwner& owner) {
  Caller caller;
  ASSIGN_OR_RETURN(caller.uid, Unsigned("owner.uid", owner.uid, kOwnerIdMax));
  ASSIGN_OR_RETURN(caller.gid, Unsigned("owner.gid", owner.gid, kOwnerIdMax));
  return caller;
}

wire::FileStat StatOf(const Node& node) {
  return search::StatToWire(node.inode, FileVersion(node));
}

wire::KvError ErrorOf(const Error& error) {
  wire::KvError sent;
  sent.__set_code(static_cast<wire::ErrorCode::type>(error.code));
  sent.__set_message(error.message);
  sent.__set_error_number(ToErrno(error));
  return sent;
}

Updated ReplyOf(const Result<Node>& node) {
  if (!node) return Fail(node.error());
  wire::FileUpdateReply reply;
  if (node->version != 0) reply.__set_stat(StatOf(*node));
  return reply;
}

Updated MakeEmpty(Files& files, const wire::FileCreateRequest& request, uint32_t type,
                  int32_t default_mode) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  ASSIGN_OR_RETURN(Caller caller, CallerOf(request.owner));
  ASSIGN_OR_RETURN(caller.umask, Unsigned("umask", request.umask, 0777));
  ASSIGN_OR_RETURN(const uint32_t mode,
                   Unsigned("mode", request.__isset.mode ? request.mode : default_mode, 07777));
  return ReplyOf(files.Make(PathOf(request), type | mode, caller, options));
}

}  // namespace

// --- reads ---------------------------------------------------------------------------------------

Result<wire::FileStatReply> Stat(Files& files, const wire::FileStatRequest& request) {
  ASSIGN_OR_RETURN(const Node node, files.Stat(PathOf(request), FollowOf(request)));
  wire::FileStatReply reply;
  reply.__set_stat(StatOf(node));
  return reply;
}

Result<wire::FileStatManyReply> StatMany(Files& files, const wire::FileStatManyRequest& request) {
  ASSIGN_OR_RETURN(const auto nodes, files.StatMany(request.paths, FollowOf(request)));
  wire::FileStatManyReply reply;
  reply.__isset.results = true;
  reply.results.reserve(nodes.size());
  for (const Result<Node>& node : nodes) {
    wire::FileStatResult& result = reply.results.emplace_back();
    if (node) {
      result.__set_stat(StatOf(*node));
    } else {
      result.__set_error(ErrorOf(node.error()));
    }
  }
  return reply;
}

Result<wire::FileListReply> List(Files& files, const wire::FileListRequest& request) {
  const int32_t limit = request.__isset.limit ? request.limit : int32_t{kListEntriesMax};
  RETURN_IF_ERROR(CheckRange("limit", limit, 1, kListEntriesMax));
  ASSIGN_OR_RETURN(const DirectoryPage page,
                   files.ListPage(PathOf(request), request.cursor, static_cast<size_t>(limit),
                                  request.attributes));
  wire::FileListReply reply;
  reply.__isset.entries = true;
  reply.entries.reserve(page.entries.size());
  for (const DirectoryEntry& entry : page.entries) {
    wire::FileEntry& sent = reply.entries.emplace_back();
    sent.__set_name(entry.name);
    sent.__set_ino(static_cast<int64_t>(entry.ino.value()));
    sent.__set_type(static_cast<int32_t>(entry.type));
    if (entry.node) sent.__set_stat(StatOf(*entry.node));
  }
  if (!page.cursor.empty()) reply.__set_cursor(page.cursor);
  return reply;
}

Result<wire::FileReadReply> Read(Files& files, const wire::FileReadRequest& request) {
  wire::FileReadReply reply;
  if (request.find_data) {
    ASSIGN_OR_RETURN(const int64_t found, files.FindData(PathOf(request), request.offset));
    reply.__set_data_offset(found);
    return reply;
  }
  const int32_t length = request.__isset.length ? request.length : int32_t{kReadBytesMax};
  RETURN_IF_ERROR(CheckRange("length", length, 0, kReadBytesMax));
  ASSIGN_OR_RETURN(FileContent content,
                   files.Read(PathOf(request), request.offset, static_cast<size_t>(length)));
  reply.data = std::move(content.data);
  reply.__isset.data = true;
  if (content.node.version != 0) reply.__set_stat(StatOf(content.node));
  return reply;
}

Result<wire::FileReadlinkReply> Readlink(Files& files, const wire::FileReadlinkRequest& request) {
  ASSIGN_OR_RETURN(const std::string target, files.ReadLink(PathOf(request)));
  wire::FileReadlinkReply reply;
  reply.__set_symlink_target(target);
  return reply;
}

Result<wire::FileGetXattrReply> GetXattr(Files& files, const wire::FileGetXattrRequest& request) {
  ASSIGN_OR_RETURN(const Bytes value,
                   files.GetXattr(PathOf(request), request.name, FollowOf(request)));
  wire::FileGetXattrReply reply;
  reply.__set_value(value);
  return reply;
}

Result<wire::FileListXattrReply> ListXattr(Files& files,
                                           const wire::FileListXattrRequest& request) {
  wire::FileListXattrReply reply;
  ASSIGN_OR_RETURN(reply.names, files.ListXattr(PathOf(request), FollowOf(request)));
  reply.__isset.names = true;
  return reply;
}

// --- updates -------------------------------------------------------------------------------------

Updated Mkdir(Files& files, const wire::FileCreateRequest& request) {
  return MakeEmpty(files, request, S_IFDIR, 0755);
}

Updated Create(Files& files, const wire::FileCreateRequest& request) {
  return MakeEmpty(files, request, S_IFREG, 0644);
}

Updated Symlink(Files& files, const wire::FileSymlinkRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  ASSIGN_OR_RETURN(const Caller caller, CallerOf(request.owner));
  return ReplyOf(files.Symlink(PathOf(request), request.symlink_target, caller, options));
}

Updated Write(Files& files, const wire::FileWriteRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  if (int{request.offset != 0} + int{request.append} + int{request.replace} > 1) {
    return Fail(ErrorCode::kInvalidArgument, "give at most one of offset, append and replace");
  }
  WriteMode mode = WriteMode::kAtOffset;
  if (request.append) mode = WriteMode::kAppend;
  if (request.replace) mode = WriteMode::kReplace;
  return ReplyOf(files.Write(PathOf(request), mode, request.offset, request.data, options));
}

Updated Setattr(Files& files, const wire::FileSetattrRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  SetAttrRequest change;
  if (request.__isset.mode) {
    ASSIGN_OR_RETURN(change.mode, Unsigned("mode", request.mode, 07777));
  }
  if (request.__isset.uid) {
    ASSIGN_OR_RETURN(change.uid, Unsigned("uid", request.uid, kOwnerIdMax));
  }
  if (request.__isset.gid) {
    ASSIGN_OR_RETURN(change.gid, Unsigned("gid", request.gid, kOwnerIdMax));
  }
  if (request.__isset.size) change.size = request.size;
  if (request.__isset.atime) change.atime = Time{request.atime.seconds, request.atime.nanos};
  if (request.__isset.mtime) change.mtime = Time{request.mtime.seconds, request.mtime.nanos};
  return ReplyOf(files.SetAttr(PathOf(request), std::move(change), FollowOf(request), options));
}

Updated SetXattr(Files& files, const wire::FileSetXattrRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  SetXattrRequest change;
  change.name = request.name;
  change.value = request.value;
  change.create = request.create;
  change.replace = request.replace;
  return ReplyOf(files.SetXattr(PathOf(request), std::move(change), FollowOf(request), options));
}

Updated RemoveXattr(Files& files, const wire::FileRemoveXattrRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  return ReplyOf(files.RemoveXattr(PathOf(request), request.name, FollowOf(request), options));
}

Updated Link(Files& files, const wire::FileLinkRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  return ReplyOf(files.Link(PathOf(request), request.new_path, options));
}

Updated Rename(Files& files, const wire::FileRenameRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  return ReplyOf(files.Rename(PathOf(request), request.new_path, request.no_replace, options));
}

Updated Remove(Files& files, const wire::FileRemoveRequest& request) {
  ASSIGN_OR_RETURN(const UpdateOptions options, OptionsOf(request));
  Removable what = Removable::kAny;
  if (request.__isset.directory)
    what = request.directory ? Removable::kDirectory : Removable::kFile;
  RETURN_IF_ERROR(files.Remove(PathOf(request), what, options));
  return wire::FileUpdateReply();
}

}  // namespace metaring::fusefs::service
