// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_diff.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <unordered_map>

#include "fusefs/path/file_compare.h"

namespace metaring::fusefs {
namespace {

// What the walk has found in one of the two trees.
struct DiffSide {
  std::unordered_map<Ino, Place> directories;
  std::multimap<Ino, std::pair<Place, uint32_t>> unmatched;  // names and types

  Result<std::string> PathOf(Place place) const {
    std::string path = "/" + place.name;
    for (size_t depth = 0; place.parent != kRootIno; ++depth) {
      const auto parent = directories.find(place.parent);
      if (parent == directories.end() || depth > directories.size()) {
        return Fail(ErrorCode::kCorrupt, "a directory of the snapshot has no path from the root");
      }
      place = parent->second;
      path.insert(0, "/" + place.name);
    }
    return path;
  }
};

// One caller.
class TreeDiff {
 public:
  TreeDiff(const Context& from, const Context& to) : from_(from), to_(to) {}

  Result<std::vector<TreeChange>> Run() {
    ASSIGN_OR_RETURN(const Node old_root, Walk(from_, "/", Follow::kAll));
    ASSIGN_OR_RETURN(const Node new_root, Walk(to_, "/", Follow::kAll));
    RETURN_IF_ERROR(Compare(old_root, new_root, {kRootIno, ""}));
    while (!waiting_.empty()) {
      const Ino directory = waiting_.back();
      waiting_.pop_back();
      RETURN_IF_ERROR(CompareEntries(directory));
    }
    RETURN_IF_ERROR(PairUnmatched());
    for (const auto& [place, type] : changed_) RETURN_IF_ERROR(Add(Kind::kChanged, place, type));
    std::ranges::sort(changes_, {},
                      [](const TreeChange& each) { return std::tie(each.path, each.kind); });
    return std::move(changes_);
  }

 private:
  using Kind = TreeChange::Kind;

  Status Compare(const Node& before, const Node& after, const Place& place) {
    ASSIGN_OR_RETURN(const bool has_changed, HasChanged(from_, before, to_, after));
    if (has_changed) changed_.emplace_back(place, after.inode.mode & S_IFMT);
    return {};
  }

  void Note(DiffSide& side, Ino directory, const DirectoryEntry& entry, bool is_matched) {
    if (!is_matched) side.unmatched.insert({entry.ino, {{directory, entry.name}, entry.type}});
    if (!S_ISDIR(entry.type)) return;
    if (!old_.directories.contains(entry.ino) && !new_.directories.contains(entry.ino)) {
      waiting_.push_back(entry.ino);
    }
    side.directories.emplace(entry.ino, Place{directory, entry.name});
  }

  Status CompareEntries(Ino directory) {
    const auto is_before = [](const DirectoryEntry* one, const DirectoryEntry* other) {
      if (one == nullptr || other == nullptr) return one != nullptr;
      return std::tie(one->cookie, one->name) < std::tie(other->cookie, other->name);
    };
    EntryReader old_entries(from_, directory);
    EntryReader new_entries(to_, directory);
    ASSIGN_OR_RETURN(const DirectoryEntry* before, old_entries.Next());
    ASSIGN_OR_RETURN(const DirectoryEntry* after, new_entries.Next());
    while (before != nullptr || after != nullptr) {
      const bool takes_old = before != nullptr && !is_before(after, before);
      const bool takes_new = after != nullptr && !is_before(before, after);
      const bool is_matched = takes_old && takes_new && before->ino == after->ino;
      if (is_matched)
        RETURN_IF_ERROR(Compare(*before->node, *after->node, {directory, after->name}));
      if (takes_old) {
        Note(old_, directory, *before, is_matched);
        ASSIGN_OR_RETURN(before, old_entries.Next());
      }
      if (takes_new) {
        Note(new_, directory, *after, is_matched);
        ASSIGN_OR_RETURN(after, new_entries.Next());
      }
    }
    return {};
  }

  // An inode that has lost one name and gained another was renamed.
  Status PairUnmatched() {
    for (const auto& [ino, name] : new_.unmatched) {
      const auto& [place, type] = name;
      const auto lost = old_.unmatched.extract(ino);
      RETURN_IF_ERROR(Add(lost.empty() ? Kind::kCreated : Kind::kRenamed, place, type));
      if (lost.empty()) continue;
      const Place& old_place = lost.mapped().first;
      ASSIGN_OR_RETURN(changes_.back().old_path, old_.PathOf(old_place));
      ASSIGN_OR_RETURN(const Node before, Lookup(from_, old_place.parent, old_place.name));
      ASSIGN_OR_RETURN(const Node after, Lookup(to_, place.parent, place.name));
      RETURN_IF_ERROR(Compare(before, after, place));
    }
    for (const auto& [ino, name] : old_.unmatched)
      RETURN_IF_ERROR(Add(Kind::kRemoved, name.first, name.second));
    return {};
  }

  Status Add(Kind kind, const Place& place, uint32_t type) {
    ASSIGN_OR_RETURN(std::string path, (kind == Kind::kRemoved ? old_ : new_).PathOf(place));
    changes_.push_back({kind, type, std::move(path)});
    return {};
  }

  const Context& from_;
  const Context& to_;
  DiffSide old_;
  DiffSide new_;
  std::vector<Ino> waiting_{kRootIno};
  std::vector<std::pair<Place, uint32_t>> changed_;
  std::vector<TreeChange> changes_;
};

}  // namespace

Result<std::vector<TreeChange>> DiffTrees(const Context& from, const Context& to) {
  return TreeDiff(from, to).Run();
}

}  // namespace metaring::fusefs
