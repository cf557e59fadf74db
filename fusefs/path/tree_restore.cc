// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_restore.h"

#include <fmt/format.h>

#include <map>
#include <optional>
#include <random>
#include <set>
#include <utility>

#include "fusefs/path/file_compare.h"
#include "fusefs/path/tree_copy.h"
#include "fusefs/path/tree_removal.h"

namespace metaring::fusefs {
namespace {

Result<std::optional<Node>> UnlessMissing(Result<Node> node) {
  if (!node && node.error().code == ErrorCode::kNotFound) return std::nullopt;
  return node;
}

// One caller.
class TreeRestore {
 public:
  TreeRestore(Files& snapshot, Files& volume, const RestoreRequest& request)
      : volume_(volume), request_(request), from_(snapshot.context()), to_(volume.context()) {}

  Result<Restored> Run(const Node& source) {
    ASSIGN_OR_RETURN(const Ino home, PlanTop(source));
    for (size_t i = 0; i < merged_.size(); ++i) RETURN_IF_ERROR(PlanBelow(Merged(merged_[i])));
    if (!restored_.kept.empty() && !request_.keeps_existing) return std::move(restored_);
    if (!parts_.empty()) RETURN_IF_ERROR(RestoreThrough(home));
    RETURN_IF_ERROR(ResetDirectories());
    restored_.damaged = copy_.damaged();
    restored_.objects = copy_.objects();
    restored_.bytes = copy_.bytes();
    return std::move(restored_);
  }

 private:
  // A directory that both have.
  struct Merged {
    Node source;
    Ino directory;
    std::string path;
  };
  // An object that is copied with everything below it.
  struct Part {
    Node source;
    Place place;
    std::string path;
    bool replaces = false;
    bool is_copied = false;
  };

  Status ResetDirectories() {
    if (!request_.overwrites) return {};
    for (const Merged& each : merged_)
      RETURN_IF_ERROR(copy_.CopyAttributes(each.source, each.directory));
    return {};
  }

  Status Merge(const Node& source, const Node& there, const std::string& path) {
    merged_.push_back({source, there.inode.ino, path});
    if (request_.overwrites) return {};
    ASSIGN_OR_RETURN(const bool differs, HasChanged(from_, source, to_, there));
    if (differs) restored_.kept.push_back(path + '/');
    return {};
  }

  // For equal files: whether `there` shares its inode with the same names as `source` does.
  bool IsLinkedAlike(const Inode& source, const Inode& there) {
    if (!IsHardLinked(source) && !IsHardLinked(there)) return true;
    if (const auto known = existing_.find(source.ino); known != existing_.end())
      return known->second == there.ino;
    if (!claimed_.insert(there.ino).second) return false;
    existing_.emplace(source.ino, there.ino);
    return true;
  }

  // Returns the directory that gets the private one.
  Result<Ino> PlanTop(const Node& source) {
    const std::string& target = request_.target;
    const Result<LastName> last = PathResolver().ResolveParent(to_, target);
    if (!last && last.error().code == ErrorCode::kNotFound) {
      return Fail(ErrorCode::kNotFound,
                  "the target's directory does not exist; restore or create that first");
    }
    RETURN_IF_ERROR(last);
    if (!source.inode.IsDirectory() && (last->has_slash || !last->IsEntry())) {
      return Fail(ErrorCode::kIsDirectory, "the target must name the file, not its directory");
    }
    const std::string path = target.substr(0, target.find_last_not_of('/') + 1);
    if (last->IsEntry()) {
      RETURN_IF_ERROR(Plan(source, {last->parent, last->name}, path));
    } else {
      ASSIGN_OR_RETURN(const Node directory, volume_.Stat(target, Follow::kAll));
      RETURN_IF_ERROR(Merge(source, directory, path));
    }
    return merged_.empty() ? last->parent : merged_.front().directory;
  }

  Status PlanBelow(const Merged& merged) {
    for (EntryReader entries(from_, merged.source.inode.ino);;) {
      ASSIGN_OR_RETURN(const DirectoryEntry* const entry, entries.Next());
      if (entry == nullptr) return {};
      RETURN_IF_ERROR(
          Plan(*entry->node, {merged.directory, entry->name}, merged.path + '/' + entry->name));
    }
  }

  Status Plan(const Node& source, const Place& place, const std::string& path) {
    RETURN_IF_ERROR(request_.check());
    ASSIGN_OR_RETURN(const auto there, UnlessMissing(Lookup(to_, place.parent, place.name)));
    if (!there) {
      parts_.push_back({source, place, path});
      return {};
    }
    if (there->inode.IsDirectory() && source.inode.IsDirectory()) {
      return Merge(source, *there, path);
    }
    const Result<bool> differs = HasChanged(from_, source, to_, *there);
    // A file that is damaged, or changes meanwhile, differs too.
    const auto is = [&](ErrorCode code) { return differs.error().code == code; };
    if (!differs && !is(ErrorCode::kStale) && !is(ErrorCode::kCorrupt))
      return Fail(differs.error());
    if (!differs.value_or(true) && IsLinkedAlike(source.inode, there->inode)) {
      ++restored_.unchanged;
      if (IsHardLinked(source.inode)) copy_.LinkTo(source.inode.ino, there->ref());
    } else if (request_.overwrites && !there->inode.IsDirectory()) {
      parts_.push_back({source, place, path, /*replaces=*/true});
    } else {
      restored_.kept.push_back(path);
    }
    return {};
  }

  Status RestoreThrough(Ino home) {
    MakeRequest make;
    make.parent = home;
    make.name = fmt::format(".metaring-restore-{:08x}", std::random_device()());
    make.mode = S_IFDIR | 0700;
    ASSIGN_OR_RETURN(const Node staging, Make(to_, make));
    Status outcome = CopyAndMove(staging.inode.ino);
    const DirectoryEntry top{make.name, 0, staging.inode.ino, S_IFDIR, staging};
    const Status removed = RemoveTrees(volume_, home, {&top, 1}, {});
    if (removed) return outcome;
    Error error = outcome ? removed.error() : outcome.error();
    error.message += "; remove the directory " + make.name + " in or beside the target";
    return Fail(std::move(error));
  }

  Status CopyAndMove(Ino staging) {
    // A directory has a limited number of subdirectories.
    constexpr size_t kPartsPerDirectory = 10'000;
    std::vector<Ino> shelves;
    const auto place_of = [&](size_t i) {
      return Place{shelves[i / kPartsPerDirectory], std::to_string(i)};
    };
    for (size_t i = 0; i < parts_.size(); ++i) {
      if (i % kPartsPerDirectory == 0) {
        ASSIGN_OR_RETURN(const Node shelf,
                         Make(to_, {staging, std::to_string(i), S_IFDIR | 0700, 0, {}, {}}));
        shelves.push_back(shelf.inode.ino);
      }
      ASSIGN_OR_RETURN(parts_[i].is_copied,
                       copy_.Add(parts_[i].source, place_of(i), parts_[i].path));
    }
    RETURN_IF_ERROR(copy_.Finish());
    RETURN_IF_ERROR(ResetDirectories());  // before private files appear in them
    for (size_t i = 0; i < parts_.size(); ++i) {
      RETURN_IF_ERROR(request_.check());
      if (parts_[i].is_copied) RETURN_IF_ERROR(Move(place_of(i), parts_[i]));
    }
    return {};
  }

  Status Move(const Place& copy, const Part& part) {
    const bool is_directory = part.source.inode.IsDirectory();
    if (part.replaces && is_directory) {
      RETURN_IF_ERROR(Unlink(to_, {part.place.parent, part.place.name, IfLast::kErase, {}}));
    }
    RenameRequest rename;
    rename.old_parent = copy.parent;
    rename.old_name = copy.name;
    rename.new_parent = part.place.parent;
    rename.new_name = part.place.name;
    rename.no_replace = !request_.overwrites || is_directory;
    const Result<Renamed> moved = Rename(to_, rename);
    if (moved) return {};
    const ErrorCode code = moved.error().code;
    if (code != ErrorCode::kExists && code != ErrorCode::kIsDirectory) {
      return Fail(code, Escaped(part.path, kPathBytesMax) + ": " + moved.error().message);
    }
    restored_.kept.push_back(part.path);
    return {};
  }

  Files& volume_;
  const RestoreRequest& request_;
  const Context from_;
  const Context to_;
  TreeCopy copy_{from_, to_, request_.check};
  std::vector<Merged> merged_;
  std::vector<Part> parts_;
  std::map<Ino, Ino> existing_;  // equal hard-linked files, by the inode in the snapshot
  std::set<Ino> claimed_;        // its values
  Restored restored_;
};

}  // namespace

Result<Restored> RestoreTree(Files& snapshot, Files& volume, const RestoreRequest& request) {
  RETURN_IF_ERROR(volume.CheckWritable());
  const Result<Node> source = snapshot.Stat(request.path, Follow::kNotLast);
  if (!source) return Fail(source.error().code, "in the snapshot: " + source.error().message);
  return TreeRestore(snapshot, volume, request).Run(*source);
}

}  // namespace metaring::fusefs
