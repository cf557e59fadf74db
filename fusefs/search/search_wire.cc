// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/search_wire.h"

#include <fmt/format.h>

#include <memory>
#include <string_view>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/ops/quota_rules.h"

namespace metaring::fusefs::search {
namespace {

constexpr int32_t kFilterVersion = 3;

Status CheckField(std::string_view field, int64_t value, int64_t min, int64_t max) {
  if (value >= min && value <= max) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("{} is {}; it must be {} to {}", field, value, min, max));
}

int64_t InoToWire(Ino ino) {
  return static_cast<int64_t>(ino.value());
}

Ino InoFromWire(int64_t ino) {
  return Ino(static_cast<uint64_t>(ino));
}

std::unique_ptr<Attributes> AttributesFromWire(wire::FileStat& stat) {
  auto attributes = std::make_unique<Attributes>();
  Inode& inode = attributes->inode;
  inode.ino = InoFromWire(stat.ino);
  inode.mode = static_cast<uint32_t>(stat.mode);
  inode.nlink = static_cast<uint32_t>(stat.nlink);
  inode.uid = static_cast<uint32_t>(stat.uid);
  inode.gid = static_cast<uint32_t>(stat.gid);
  inode.rdev = static_cast<uint64_t>(stat.rdev);
  inode.size = stat.size;
  inode.bytes_allocated = stat.bytes_allocated;
  inode.atime = {stat.atime_seconds, stat.atime_nanos};
  inode.mtime = {stat.mtime_seconds, stat.mtime_nanos};
  inode.ctime = {stat.ctime_seconds, stat.ctime_nanos};
  inode.symlink_target = std::move(stat.symlink_target);
  inode.content_absent = stat.content_absent;
  attributes->version = static_cast<uint64_t>(stat.version);
  return attributes;
}

wire::FileFilter FilterToWire(const Criteria& criteria) {
  wire::FileFilter filter;
  filter.__set_names(criteria.names);
  filter.__set_types(criteria.types);
  filter.__set_sizes(criteria.sizes);
  filter.__set_mtimes(criteria.mtimes);
  if (criteria.uid) filter.__set_uid(*criteria.uid);
  filter.__isset.xattrs = true;
  for (const XattrTest& test : criteria.xattrs) {
    wire::FileXattrTest& sent = filter.xattrs.emplace_back();
    sent.__set_name(test.name);
    if (test.value) sent.__set_value(*test.value);
  }
  if (!criteria.NeedsVersion3()) return filter;
  filter.__set_inames(criteria.inames);
  filter.__set_paths(criteria.paths);
  filter.__set_mmins(criteria.mmins);
  filter.__set_perms(criteria.perms);
  if (criteria.newer) {
    filter.newer.__set_seconds(criteria.newer->seconds);
    filter.newer.__set_nanos(criteria.newer->nanos);
    filter.__isset.newer = true;
  }
  if (criteria.gid) filter.__set_gid(*criteria.gid);
  filter.__set_empty(criteria.is_empty);
  filter.__set_min_depth(criteria.depth_min);
  if (criteria.depth_max) filter.__set_max_depth(*criteria.depth_max);
  return filter;
}

Result<std::optional<uint32_t>> NumberFromWire(std::string_view field, bool is_set, int64_t value) {
  if (!is_set) return std::nullopt;
  RETURN_IF_ERROR(CheckField(field, value, 0, UINT32_MAX));
  return static_cast<uint32_t>(value);
}

Result<Criteria> CriteriaFromWire(const wire::FileFilter& filter) {
  Criteria criteria{filter.names, filter.types, filter.sizes, filter.mtimes};
  criteria.inames = filter.inames;
  criteria.paths = filter.paths;
  criteria.mmins = filter.mmins;
  criteria.perms = filter.perms;
  criteria.is_empty = filter.empty;
  const auto& has = filter.__isset;
  ASSIGN_OR_RETURN(criteria.uid, NumberFromWire("filter.uid", has.uid, filter.uid));
  ASSIGN_OR_RETURN(criteria.gid, NumberFromWire("filter.gid", has.gid, filter.gid));
  ASSIGN_OR_RETURN(criteria.depth_max,
                   NumberFromWire("filter.max_depth", has.max_depth, filter.max_depth));
  RETURN_IF_ERROR(CheckField("filter.min_depth", filter.min_depth, 0, UINT32_MAX));
  criteria.depth_min = static_cast<uint32_t>(filter.min_depth);
  RETURN_IF_ERROR(CheckField("filter.newer.nanos", filter.newer.nanos, 0, 999'999'999));
  if (has.newer) criteria.newer = Time{filter.newer.seconds, filter.newer.nanos};
  for (const wire::FileXattrTest& sent : filter.xattrs) {
    criteria.xattrs.push_back({sent.name});
    if (sent.__isset.value) criteria.xattrs.back().value = sent.value;
  }
  return criteria;
}

template <typename Sent>
Sent PagingToWire(const Request& request) {
  Sent sent;
  sent.__set_path(request.path);
  sent.__set_cursor(request.cursor);
  sent.__set_limit(static_cast<int32_t>(request.limit));
  return sent;
}

template <typename Sent>
Result<Request> PagingFromWire(const Sent& sent, Output output) {
  Request request{.output = output, .cursor = sent.cursor};
  if (sent.__isset.path) request.path = sent.path;
  if (sent.__isset.limit) {
    RETURN_IF_ERROR(CheckField("limit", sent.limit, 1, kPageResultsMax));
    request.limit = static_cast<size_t>(sent.limit);
  }
  return request;
}

Result<Position> PositionFromWire(int64_t hash, std::string name) {
  if (name.empty() || IsEntryName(name)) {
    return Position{static_cast<uint64_t>(hash), std::move(name)};
  }
  return Fail(ErrorCode::kInvalidArgument, "a position does not name a directory entry");
}

wire::FileScanItem ItemToWire(Item& item) {
  wire::FileScanItem sent;
  sent.__set_kind(static_cast<int32_t>(item.kind));
  if (item.at.hash != 0) sent.__set_hash(static_cast<int64_t>(item.at.hash));
  sent.__isset.name = !item.at.name.empty();
  sent.name = std::move(item.at.name);
  if (item.ino != Ino{}) sent.__set_ino(InoToWire(item.ino));
  if (item.bytes != 0) sent.__set_bytes(item.bytes);
  if (item.attributes) {
    sent.__set_stat(StatToWire(item.attributes->inode, item.attributes->version));
  }
  return sent;
}

Result<Item> ItemFromWire(wire::FileScanItem& sent) {
  RETURN_IF_ERROR(CheckField("kind", sent.kind, 0, static_cast<int64_t>(Item::Kind::kEnd)));
  RETURN_IF_ERROR(CheckField("bytes", sent.bytes, 0, INT64_MAX));
  Item item{.kind = static_cast<Item::Kind>(sent.kind),
            .ino = InoFromWire(sent.ino),
            .bytes = sent.bytes};
  ASSIGN_OR_RETURN(item.at, PositionFromWire(sent.hash, std::move(sent.name)));
  if (sent.__isset.stat) item.attributes = AttributesFromWire(sent.stat);
  return item;
}

}  // namespace

wire::FileStat StatToWire(const Inode& inode, uint64_t version) {
  wire::FileStat stat;
  stat.__set_ino(InoToWire(inode.ino));
  stat.__set_mode(static_cast<int32_t>(inode.mode));
  stat.__set_nlink(static_cast<int32_t>(inode.nlink));
  stat.__set_uid(inode.uid);
  stat.__set_gid(inode.gid);
  if (inode.rdev != 0) stat.__set_rdev(static_cast<int64_t>(inode.rdev));
  stat.__set_size(inode.size);
  stat.__set_bytes_allocated(inode.bytes_allocated);
  stat.__set_atime_seconds(inode.atime.seconds);
  stat.__set_atime_nanos(inode.atime.nanos);
  stat.__set_mtime_seconds(inode.mtime.seconds);
  stat.__set_mtime_nanos(inode.mtime.nanos);
  stat.__set_ctime_seconds(inode.ctime.seconds);
  stat.__set_ctime_nanos(inode.ctime.nanos);
  if (inode.IsSymlink()) stat.__set_symlink_target(inode.symlink_target);
  if (inode.content_absent) stat.__set_content_absent(true);
  if (HasOwnQuota(inode)) stat.__set_has_quota(true);
  stat.__set_version(static_cast<int64_t>(version));
  return stat;
}

// --- requests of clients -------------------------------------------------------------------------

wire::FileFindRequest FindRequestOf(const Request& request) {
  auto sent = PagingToWire<wire::FileFindRequest>(request);
  sent.__set_filter(FilterToWire(request.criteria));
  sent.__set_attributes(request.output == Output::kAttributes);
  return sent;
}

wire::FileDuRequest DuRequestOf(const Request& request) {
  auto sent = PagingToWire<wire::FileDuRequest>(request);
  if (request.depth_max && *request.depth_max <= INT32_MAX) {
    sent.__set_max_depth(static_cast<int32_t>(*request.depth_max));
  }
  return sent;
}

Result<Request> FromWire(const wire::FileFindRequest& request) {
  const Output output = request.attributes ? Output::kAttributes : Output::kPaths;
  ASSIGN_OR_RETURN(Request received, PagingFromWire(request, output));
  ASSIGN_OR_RETURN(received.criteria, CriteriaFromWire(request.filter));
  return received;
}

Result<Request> FromWire(const wire::FileDuRequest& request) {
  ASSIGN_OR_RETURN(Request received, PagingFromWire(request, Output::kSizes));
  if (request.__isset.max_depth) {
    RETURN_IF_ERROR(CheckField("max_depth", request.max_depth, 0, INT32_MAX));
    received.depth_max = static_cast<uint32_t>(request.max_depth);
  }
  return received;
}

// --- pages ---------------------------------------------------------------------------------------

wire::FileFindReply FindReplyOf(Page page) {
  wire::FileFindReply reply;
  reply.__set_filter_version(kFilterVersion);
  reply.__isset.matches = true;
  reply.matches.reserve(page.matches.size());
  for (Match& match : page.matches) {
    wire::FileMatch& sent = reply.matches.emplace_back();
    sent.path = std::move(match.path);
    sent.__isset.path = true;
    if (match.attributes) {
      sent.__set_stat(StatToWire(match.attributes->inode, match.attributes->version));
    }
  }
  if (!page.cursor.empty()) reply.__set_cursor(page.cursor);
  return reply;
}

wire::FileDuReply DuReplyOf(Page page) {
  wire::FileDuReply reply;
  reply.__isset.directories = true;
  reply.__isset.links = true;
  for (DirectoryUsage& directory : page.directories) {
    wire::FileDirectoryUsage& sent = reply.directories.emplace_back();
    sent.path = std::move(directory.path);
    sent.__isset.path = true;
    sent.__set_ino(InoToWire(directory.ino));
    if (directory.parent != Ino{}) sent.__set_parent(InoToWire(directory.parent));
    sent.__set_bytes(directory.bytes);
  }
  for (const LinkUsage& link : page.links) {
    wire::FileLinkUsage& sent = reply.links.emplace_back();
    sent.__set_directory(InoToWire(link.directory));
    sent.__set_ino(InoToWire(link.ino));
    sent.__set_size(link.size);
    sent.__set_nlink(static_cast<int32_t>(link.nlink));
  }
  if (!page.cursor.empty()) reply.__set_cursor(page.cursor);
  return reply;
}

Result<Page> FromWire(wire::FileFindReply reply, const Request& request) {
  if (request.criteria.NeedsVersion3() && reply.filter_version < kFilterVersion) {
    return Fail(ErrorCode::kUnsupported, "the node does not know these tests; upgrade it");
  }
  Page page;
  page.cursor = std::move(reply.cursor);
  page.matches.reserve(reply.matches.size());
  for (wire::FileMatch& sent : reply.matches) {
    page.matches.push_back({std::move(sent.path)});
    if (request.output != Output::kAttributes) continue;
    if (!sent.__isset.stat) return Fail(ErrorCode::kInvalidArgument, "a match has no attributes");
    page.matches.back().attributes = AttributesFromWire(sent.stat);
  }
  return page;
}

Result<Page> FromWire(wire::FileDuReply reply) {
  Page page;
  page.cursor = std::move(reply.cursor);
  for (wire::FileDirectoryUsage& sent : reply.directories) {
    RETURN_IF_ERROR(CheckField("bytes", sent.bytes, 0, INT64_MAX));
    page.directories.push_back(
        {std::move(sent.path), InoFromWire(sent.ino), InoFromWire(sent.parent), sent.bytes});
  }
  for (const wire::FileLinkUsage& sent : reply.links) {
    RETURN_IF_ERROR(CheckField("size", sent.size, 0, INT64_MAX));
    page.links.push_back({InoFromWire(sent.directory), InoFromWire(sent.ino), sent.size,
                          static_cast<uint32_t>(sent.nlink)});
  }
  return page;
}

// --- steps ---------------------------------------------------------------------------------------

wire::FileScanRequest ToWire(const Step& step) {
  wire::FileScanRequest request;
  request.__isset.ranges = true;
  request.ranges.reserve(step.ranges.size());
  for (const Range& range : step.ranges) {
    wire::FileScanRange& sent = request.ranges.emplace_back();
    sent.__set_directory(InoToWire(range.directory));
    if (range.after.hash != 0) {
      sent.__set_after_hash(static_cast<int64_t>(range.after.hash));
      sent.__set_after_name(range.after.name);
    }
    if (range.own_name) sent.__set_own_name(*range.own_name);
    if (range.skips_entries) sent.__set_skips_entries(true);
  }
  request.__set_filter(FilterToWire(step.criteria));
  request.__set_now_nanos(step.now_nanos);
  request.__set_output(static_cast<int32_t>(step.output));
  request.__set_items_max(static_cast<int32_t>(step.items_max));
  request.__set_subdirectories_max(static_cast<int32_t>(step.subdirectories_max));
  return request;
}

Result<Step> FromWire(const wire::FileScanRequest& request) {
  RETURN_IF_ERROR(
      CheckField("the number of ranges", std::ssize(request.ranges), 1, kStepRangesMax));
  RETURN_IF_ERROR(CheckField("output", request.output, 0, static_cast<int64_t>(Output::kSizes)));
  RETURN_IF_ERROR(CheckField("items_max", request.items_max, 1, kPageResultsMax));
  RETURN_IF_ERROR(CheckField("subdirectories_max", request.subdirectories_max, 1, kPageResultsMax));
  Step step{.now_nanos = request.now_nanos,
            .output = static_cast<Output>(request.output),
            .items_max = static_cast<size_t>(request.items_max),
            .subdirectories_max = static_cast<size_t>(request.subdirectories_max)};
  ASSIGN_OR_RETURN(step.criteria, CriteriaFromWire(request.filter));
  for (const wire::FileScanRange& sent : request.ranges) {
    RETURN_IF_ERROR(
        CheckField("the length of own_name", std::ssize(sent.own_name), 0, kNameBytesMax));
    Range& range = step.ranges.emplace_back(Range{.directory = InoFromWire(sent.directory)});
    ASSIGN_OR_RETURN(range.after, PositionFromWire(sent.after_hash, sent.after_name));
    if (sent.__isset.own_name) range.own_name = sent.own_name;
    range.skips_entries = sent.skips_entries;
  }
  return step;
}

wire::FileScanReply ToWire(StepResult result) {
  wire::FileScanReply reply;
  reply.__isset.results = true;
  reply.results.reserve(result.size());
  for (std::vector<Item>& items : result) {
    wire::FileScanResult& sent = reply.results.emplace_back();
    sent.__isset.items = true;
    sent.items.reserve(items.size());
    for (Item& item : items) sent.items.push_back(ItemToWire(item));
  }
  return reply;
}

Result<StepResult> FromWire(wire::FileScanReply reply, const Step& step) {
  RETURN_IF_ERROR(
      CheckField("the number of results", std::ssize(reply.results), 1, std::ssize(step.ranges)));
  StepResult result;
  for (wire::FileScanResult& sent : reply.results) {
    std::vector<Item>& items = result.emplace_back();
    items.reserve(sent.items.size());
    for (wire::FileScanItem& item : sent.items) {
      ASSIGN_OR_RETURN(items.emplace_back(), ItemFromWire(item));
    }
  }
  return result;
}

}  // namespace metaring::fusefs::search
