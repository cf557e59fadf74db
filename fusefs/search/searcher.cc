// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/searcher.h"

#include <unordered_map>

#include "fusefs/search/read_context.h"
#include "fusefs/search/remote_search.h"

namespace metaring::fusefs::search {
namespace {

// Adds each hard-linked file once to the sums of a du. One caller.
class LinkCounter {
 public:
  void Complete(Page& page) {
    for (const LinkUsage& link : page.links) {
      const auto [seen, is_first] = names_seen_.try_emplace(link.ino, 0);
      if (is_first) Add(link.directory, link.size);
      if (++seen->second >= link.nlink) names_seen_.erase(seen);
    }
    for (DirectoryUsage& directory : page.directories) {
      const auto linked = bytes_below_.extract(directory.ino);
      if (linked.empty()) continue;
      directory.bytes = AddSizes(directory.bytes, linked.mapped());
      Add(directory.parent, linked.mapped());
    }
  }

 private:
  void Add(Ino directory, int64_t bytes) {
    int64_t& sum = bytes_below_[directory];
    sum = AddSizes(sum, bytes);
  }

  std::unordered_map<Ino, uint32_t> names_seen_;  // of files that have more names to come
  std::unordered_map<Ino, int64_t> bytes_below_;  // of directories that are not reported yet
};

}  // namespace

Status Searcher::ForEachPage(Request request, const std::function<bool(Page& page)>& take) const {
  ASSIGN_OR_RETURN(Volume volume, LoadVolume(kv_));
  const ReadContext ctx(kv_, std::move(volume), clock_);
  LocalSteps steps(ctx.get());
  const bool on_nodes = cluster_ != nullptr && NodesCanSearch(*cluster_, request.criteria);
  do {
    ASSIGN_OR_RETURN(Page page, on_nodes ? RequestPage(*cluster_, volume_, request, snapshot_)
                                         : SearchPage(ctx.get(), steps, request));
    if (!take(page)) break;
    request.cursor = std::move(page.cursor);
  } while (!request.cursor.empty());
  return {};
}

Result<Time> Searcher::MtimeOf(std::string_view path) const {
  ASSIGN_OR_RETURN(Volume volume, LoadVolume(kv_));
  const ReadContext ctx(kv_, std::move(volume), clock_);
  const Result<Node> node = path.empty() ? Fail(ErrorCode::kNotFound, "the path is empty")
                                         : Walk(ctx.get(), path, Follow::kNotLast);
  if (node) return node->inode.mtime;
  return Fail(node.error().code,
              "newer than \"" + Escaped(path, kPathBytesMax) + "\": " + node.error().message);
}

Status Searcher::Find(std::string path, Criteria criteria, bool attributes,
                      const std::function<bool(std::vector<Match>& matches)>& take) const {
  return ForEachPage({.path = std::move(path),
                      .output = attributes ? Output::kAttributes : Output::kPaths,
                      .criteria = std::move(criteria)},
                     [&take](Page& page) { return take(page.matches); });
}

Status Searcher::DiskUsage(
    std::string path, std::optional<uint32_t> depth_max,
    const std::function<bool(std::vector<DirectoryUsage>& directories)>& take) const {
  LinkCounter links;
  return ForEachPage({.path = std::move(path), .output = Output::kSizes, .depth_max = depth_max},
                     [&](Page& page) {
                       links.Complete(page);
                       return take(page.directories);
                     });
}

}  // namespace metaring::fusefs::search
