// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/search.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <span>
#include <unordered_map>
#include <utility>

#include "fusefs/ops/file_version.h"
#include "fusefs/ops/stored.h"
#include "fusefs/search/frontier.h"

namespace metaring::fusefs::search {
namespace {

constexpr int64_t kPageNanosMax = 100'000'000;
constexpr size_t kPageBytesMax = 1 << 20;
constexpr size_t kResultBytes = 32;
constexpr size_t kResultAttributesBytes = 160;
constexpr size_t kRoundRangesMax = 512;
// A round has several steps even if one node leads all its directories, to use several threads.
constexpr size_t kRoundStepsMin = 4;
constexpr size_t kRoundStepsMax = 64;
constexpr size_t kLinksAtOnce = 1024;

// The name by which find(1) tests its starting point.
std::string BaseName(std::string_view path) {
  const size_t last = path.find_last_not_of('/');
  if (last == std::string_view::npos) return "/";
  path = path.substr(0, last + 1);
  return std::string(path.substr(path.rfind('/') + 1));
}

std::unique_ptr<Attributes> AttributesOf(const Node& node) {
  auto attributes = std::make_unique<Attributes>(Attributes{node.inode, FileVersion(node)});
  attributes->inode.xattrs.clear();
  return attributes;
}

// The steps of one round, and for each range the index of its directory in the frontier.
struct Round {
  std::vector<Step> steps;
  std::vector<std::vector<size_t>> indexes;
};

// One caller.
class PageWalk {
 public:
  PageWalk(const Context& ctx, StepRunner& runner, const Request& request, const Filter& filter,
           std::string_view root, Frontier frontier)
      : ctx_(ctx),
        runner_(runner),
        request_(request),
        filter_(filter),
        root_(root),
        frontier_(std::move(frontier)) {}

  Result<Page> Run() {
    const int64_t ends_at_nanos = ctx_.clock.MonotonicNanos() + kPageNanosMax;
    RemoveFinished();
    // A round for a nearly full page would discard most of its work.
    while (frontier_.size() > 0 && 2 * results_ < request_.limit && 2 * bytes_ < kPageBytesMax) {
      RETURN_IF_ERROR(RunRound());
      RemoveFinished();
      if (ctx_.clock.MonotonicNanos() >= ends_at_nanos) break;
    }
    page_.cursor = frontier_.Encode();
    return std::move(page_);
  }

 private:
  bool IsFull() const { return results_ >= request_.limit || bytes_ >= kPageBytesMax; }
  bool IsReported(size_t index) {
    return frontier_.at(index).depth <= request_.depth_max.value_or(UINT32_MAX);
  }
  void Count(size_t bytes) {
    ++results_;
    bytes_ += kResultBytes + bytes;
  }

  void RemoveFinished() {
    frontier_.RemoveFinished([this](size_t index) {
      if (request_.output != Output::kSizes || !IsReported(index)) return true;
      if (IsFull()) return false;
      const Frontier::Directory& directory = frontier_.at(index);
      const Ino parent = index == 0 ? Ino{} : frontier_.at(directory.parent).ino;
      page_.directories.push_back(
          {frontier_.PathOf(index, root_), directory.ino, parent, directory.bytes});
      Count(page_.directories.back().path.size());
      return true;
    });
  }

  // --- planning ---

  Range RangeOf(size_t index) {
    const Frontier::Directory& directory = frontier_.at(index);
    Range range{.directory = directory.ino, .after = directory.after};
    range.skips_entries = directory.depth >= request_.criteria.depth_max.value_or(UINT32_MAX);
    if (directory.state == Frontier::State::kNew) {
      range.own_name = index == 0 ? BaseName(root_) : directory.name;
    }
    return range;
  }

  // The newest directory is the first range of the first step, so every round advances it.
  Round Plan() {
    const std::vector<size_t> unlisted = frontier_.Unlisted(kRoundRangesMax);
    const size_t ranges_max = std::min((unlisted.size() - 1) / kRoundStepsMin + 1, kStepRangesMax);
    Round round;
    std::map<size_t, size_t> step_of_node;
    for (const size_t index : unlisted) {
      const size_t node = runner_.NodeOf(frontier_.at(index).ino);
      auto open = step_of_node.find(node);
      if (open == step_of_node.end() || round.indexes[open->second].size() == ranges_max) {
        if (round.steps.size() == kRoundStepsMax) continue;
        open = step_of_node.insert_or_assign(node, round.steps.size()).first;
        round.steps.push_back({.criteria = request_.criteria,
                               .now_nanos = frontier_.began_nanos(),
                               .output = request_.output});
        round.indexes.emplace_back();
      }
      round.steps[open->second].ranges.push_back(RangeOf(index));
      round.indexes[open->second].push_back(index);
    }
    // A round fills only part of the free space, so that the levels below still have some.
    const size_t unused = kFrontierWidthMax - std::min(frontier_.size(), kFrontierWidthMax);
    subdirectories_left_ = std::min(unused / 4, kRoundRangesMax);
    newest_ = unlisted.front();
    for (Step& step : round.steps) {
      step.items_max = std::max<size_t>((request_.limit - results_) / round.steps.size(), 1);
      step.subdirectories_max = std::max<size_t>(subdirectories_left_ / round.steps.size(), 1);
    }
    return round;
  }

  // --- merging ---

  Status RunRound() {
    const Round round = Plan();
    ASSIGN_OR_RETURN(std::vector<StepResult> results, runner_.RunAll(round.steps));
    RETURN_IF_ERROR(LoadLinks(results));
    for (size_t step = 0; step < results.size(); ++step) {
      for (size_t range = 0; range < results[step].size(); ++range) {
        RETURN_IF_ERROR(Merge(round.indexes[step][range], results[step][range]));
      }
    }
    return {};
  }

  Status LoadLinks(const std::vector<StepResult>& results) {
    links_.clear();
    std::vector<Ino> inos;
    for (const StepResult& result : results) {
      for (const std::vector<Item>& items : result) {
        for (const Item& item : items) {
          if (item.kind == Item::Kind::kLink) inos.push_back(item.ino);
        }
      }
    }
    for (size_t begin = 0; begin < inos.size(); begin += kLinksAtOnce) {
      const size_t count = std::min(kLinksAtOnce, inos.size() - begin);
      ASSIGN_OR_RETURN(const auto owns, LoadOwns(ctx_, std::span(inos).subspan(begin, count)));
      for (const std::optional<Stored>& own : owns) {
        // The others have lost their last name since the step read it.
        if (own && own->inode.nlink > 0) links_.emplace(own->inode.ino, own->node());
      }
    }
    return {};
  }

  // Accepts items until the page or the frontier is full. A later round reads the others again.
  Status Merge(size_t index, std::vector<Item>& items) {
    directory_path_.clear();
    for (Item& item : items) {
      ASSIGN_OR_RETURN(const bool accepted, Accept(index, item));
      if (!accepted) break;
      Frontier::Directory& directory = frontier_.at(index);
      directory.bytes = AddSizes(directory.bytes, item.bytes);
      directory.after = std::move(item.at);
      directory.state =
          item.kind == Item::Kind::kEnd ? Frontier::State::kListed : Frontier::State::kOpen;
    }
    return {};
  }

  Result<bool> Accept(size_t index, Item& item) {
    if (item.kind == Item::Kind::kPause || item.kind == Item::Kind::kEnd) return true;
    if (item.kind == Item::Kind::kSubdirectory) return AcceptSubdirectory(index, item);
    if (IsFull()) return false;
    if (item.kind == Item::Kind::kLink) {
      RETURN_IF_ERROR(AddLink(index, item));
    } else {
      AddMatch(index, item.at.name, std::move(item.attributes));
    }
    return true;
  }

  Result<bool> AcceptSubdirectory(size_t index, const Item& item) {
    // The newest directory may always add one, or a deep tree could not be finished.
    if (subdirectories_left_ == 0 && index != newest_) return false;
    if (subdirectories_left_ > 0) --subdirectories_left_;
    newest_.reset();
    RETURN_IF_ERROR(frontier_.Add(index, item.ino, item.at.name));
    return true;
  }

  // An empty name stands for the directory itself.
  void AddMatch(size_t index, std::string_view name, std::unique_ptr<Attributes> attributes) {
    if (directory_path_.empty()) directory_path_ = frontier_.PathOf(index, root_);
    std::string path = directory_path_;
    if (!name.empty()) AppendName(path, name);
    if (!filter_.PassesPath(path, frontier_.at(index).depth + (name.empty() ? 0 : 1))) return;
    Count(path.size());
    if (attributes) bytes_ += kResultAttributesBytes + attributes->inode.symlink_target.size();
    page_.matches.push_back({std::move(path), std::move(attributes)});
  }

  Status AddLink(size_t index, const Item& item) {
    const auto found = links_.find(item.ino);
    if (found == links_.end()) return {};
    const Inode& inode = found->second.inode;
    if (request_.output == Output::kSizes) {
      AddLinkUsage(index, inode);
      return {};
    }
    ASSIGN_OR_RETURN(const bool passes, filter_.PassesAttributes(ctx_.kv, inode, inode.ino));
    if (!passes) return {};
    AddMatch(index, item.at.name,
             request_.output == Output::kAttributes ? AttributesOf(found->second) : nullptr);
    return {};
  }

  void AddLinkUsage(size_t index, const Inode& inode) {
    if (inode.nlink == 1) {
      frontier_.at(index).bytes = AddSizes(frontier_.at(index).bytes, inode.size);
      return;
    }
    while (!IsReported(index)) index = frontier_.at(index).parent;
    page_.links.push_back({frontier_.at(index).ino, inode.ino, inode.size, inode.nlink});
    Count(0);
  }

  const Context& ctx_;
  StepRunner& runner_;
  const Request& request_;
  const Filter& filter_;
  const std::string_view root_;

  Frontier frontier_;
  Page page_;
  size_t results_ = 0;
  size_t bytes_ = 0;

  // Of the current round.
  size_t subdirectories_left_ = 0;
  std::optional<size_t> newest_;  // nothing once a directory has been added
  std::unordered_map<Ino, Node> links_;
  std::string directory_path_;  // of the range that is being merged; empty until it is needed
};

// The whole result of a search whose path is not a directory.
Result<Page> PageOfFile(const Context& ctx, const Request& request, const Filter& filter,
                        const Node& node) {
  Page page;
  const Inode& inode = node.inode;
  if (request.output == Output::kSizes) {
    page.directories.push_back({request.path, inode.ino, Ino{}, inode.size});
    return page;
  }
  if (!filter.PassesEntry(BaseName(request.path), inode.mode)) return page;
  if (!filter.PassesPath(request.path, 0)) return page;
  const Ino home = node.place.own() ? inode.ino : node.place.parent;
  ASSIGN_OR_RETURN(const bool passes, filter.PassesAttributes(ctx.kv, inode, home));
  if (!passes) return page;
  page.matches.push_back(
      {request.path, request.output == Output::kAttributes ? AttributesOf(node) : nullptr});
  return page;
}

}  // namespace

Result<std::vector<StepResult>> LocalSteps::RunAll(const std::vector<Step>& steps) {
  std::vector<StepResult> results;
  for (const Step& step : steps) {
    ASSIGN_OR_RETURN(results.emplace_back(), RunStep(ctx_, step));
  }
  return results;
}

Result<Page> SearchPage(const Context& ctx, StepRunner& runner, const Request& request) {
  if (request.limit < 1 || request.limit > kPageResultsMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("limit must be 1 to {}", kPageResultsMax));
  }
  if (request.path.size() > kPathBytesMax) {
    return Fail(ErrorCode::kNameTooLong, "a path must not exceed 4095 bytes");
  }
  if (request.path.empty()) return Fail(ErrorCode::kNotFound, "the path is empty; the root is /");
  const std::string_view root = request.path;
  const uint64_t tag = Xxh3(ctx.volume.id, request.output == Output::kSizes ? 1 : 0);
  if (!request.cursor.empty()) {
    ASSIGN_OR_RETURN(Frontier frontier, Frontier::Decode(tag, request.cursor));
    ASSIGN_OR_RETURN(const Filter filter, Filter::Parse(request.criteria, frontier.began_nanos()));
    return PageWalk(ctx, runner, request, filter, root, std::move(frontier)).Run();
  }
  const int64_t now_nanos = ctx.clock.WallNanos();
  ASSIGN_OR_RETURN(const Filter filter, Filter::Parse(request.criteria, now_nanos));
  ASSIGN_OR_RETURN(const Node node, Walk(ctx, root, Follow::kNotLast));
  if (!node.inode.IsDirectory()) return PageOfFile(ctx, request, filter, node);
  return PageWalk(ctx, runner, request, filter, root, Frontier(tag, now_nanos, node.inode.ino))
      .Run();
}

}  // namespace metaring::fusefs::search
