// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/tree_restore.h"

#include <fmt/format.h>

#include <map>
#include <optional>
#include <random>
#include <set>
#include <utility>

#include "fusefs/ops/stored.h"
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

  Result<Restored> Run(const Node& source, bool follows_link) {
    RETURN_IF_ERROR(PlanTop(source, follows_link));
    for (size_t i = 0; i < merged_.size(); ++i) RETURN_IF_ERROR(PlanBelow(Merged(merged_[i])));
    if (!restored_.kept.empty() && !request_.keeps_existing) return std::move(restored_);
    if (!parts_.empty()) RETURN_IF_ERROR(RemoveStaging(CopyAndMove()));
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
    Place place;
    std::string path;
  };
  // An object that is copied with everything below it.
  struct Part {
    Node source;
    Place place;
    std::string path;
    bool replaces = false;
    std::optional<Place> copy = std::nullopt;
  };
  // A private directory. Each quota needs its own, because directories cannot move between quotas.
  struct Staging {
    Node top;
    std::string beside;  // the path of a part
    Ino shelf = {};      // the subdirectory that is being filled
    size_t parts = 0;
  };

  Status ResetDirectories() {
    if (!request_.overwrites) return {};
    for (const Merged& each : merged_)
      RETURN_IF_ERROR(copy_.CopyAttributes(each.source, each.directory));
    return {};
  }

  Status Merge(const Node& source, const Node& there, const std::string& path) {
    merged_.push_back({source, there.inode.ino, there.place, path});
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

  Status PlanTop(const Node& source, bool follows_link) {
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
    bool is_entry = last->IsEntry();
    if (is_entry && last->has_slash && follows_link) {
      ASSIGN_OR_RETURN(const auto there, UnlessMissing(Lookup(to_, last->parent, last->name)));
      is_entry = !there;
    }
    if (is_entry) {
      RETURN_IF_ERROR(Plan(source, {last->parent, last->name}, path));
    } else {
      ASSIGN_OR_RETURN(const Node directory, volume_.Stat(target, Follow::kAll));
      RETURN_IF_ERROR(Merge(source, directory, path));
    }
    return {};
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

  Status RemoveStaging(Status outcome) {
    for (const auto& [tags, staging] : stagings_) {
      const Place& place = staging.top.place;
      const DirectoryEntry top{place.name, 0, staging.top.inode.ino, S_IFDIR, staging.top};
      const Status removed = RemoveTrees(volume_, place.parent, {&top, 1}, {});
      if (removed) continue;
      if (outcome) outcome = removed;
      outcome.error().message += fmt::format("; remove the directory {} beside {}", place.name,
                                             Escaped(staging.beside, kPathBytesMax));
    }
    return outcome;
  }

  Result<Node> MakePrivate(Ino parent, std::string name) {
    return Make(to_, {parent, std::move(name), S_IFDIR | 0700, 0, {}, {}});
  }

  Result<Place> NextPlaceOfCopy(const Part& part, const QuotaTags& tags) {
    // A directory has a limited number of subdirectories.
    constexpr size_t kPartsPerShelf = 10'000;
    if (!stagings_.contains(tags)) {
      ASSIGN_OR_RETURN(
          Node top, MakePrivate(part.place.parent,
                                fmt::format(".metaring-restore-{:08x}", std::random_device()())));
      stagings_.emplace(tags, Staging{std::move(top), part.path});
    }
    Staging& staging = stagings_.at(tags);
    if (staging.parts % kPartsPerShelf == 0) {
      ASSIGN_OR_RETURN(const Node shelf,
                       MakePrivate(staging.top.inode.ino, std::to_string(staging.parts)));
      staging.shelf = shelf.inode.ino;
    }
    return Place{staging.shelf, std::to_string(staging.parts++)};
  }

  // `ino` is zero for a name that must be free.
  Status CheckName(const Place& place, Ino ino, const std::string& path) {
    RETURN_IF_ERROR(request_.check());
    ASSIGN_OR_RETURN(const auto there, UnlessMissing(Lookup(to_, place.parent, place.name)));
    if ((there ? there->inode.ino : Ino{}) == ino) return {};
    return Fail(ErrorCode::kConflict,
                fmt::format("nothing was restored, because another client has {} {} meanwhile",
                            there ? "created" : "moved", Escaped(path, kPathBytesMax)));
  }

  // The copy can take hours.
  Status CheckPlanHolds() {
    std::set<Ino> needed;
    for (const Part& part : parts_) needed.insert(part.place.parent);
    // A directory comes after its parent.
    for (auto each = merged_.rbegin(); each != merged_.rend(); ++each) {
      const bool changes = request_.overwrites || needed.contains(each->directory);
      if (!changes || each->directory == kRootIno) continue;
      RETURN_IF_ERROR(CheckName(each->place, each->directory, each->path));
      needed.insert(each->place.parent);
    }
    if (request_.overwrites || request_.keeps_existing) return {};
    for (const Part& part : parts_) RETURN_IF_ERROR(CheckName(part.place, Ino{}, part.path));
    return {};
  }

  Status CopyAndMove() {
    Stored parent;
    for (Part& part : parts_) {
      if (parent.inode.ino != part.place.parent) {
        ASSIGN_OR_RETURN(parent, LoadByRef(to_, {part.place.parent, {}, /*directory=*/true}));
      }
      ASSIGN_OR_RETURN(const Place place, NextPlaceOfCopy(part, parent.inode.quotas));
      ASSIGN_OR_RETURN(const bool is_copied, copy_.Add(part.source, place, part.path));
      if (is_copied) part.copy = place;
    }
    RETURN_IF_ERROR(copy_.Finish());
    RETURN_IF_ERROR(CheckPlanHolds());
    RETURN_IF_ERROR(ResetDirectories());  // before private files appear in them
    for (const Part& part : parts_) {
      RETURN_IF_ERROR(request_.check());
      if (part.copy) RETURN_IF_ERROR(Move(*part.copy, part));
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
    if (moved && part.replaces) ++restored_.replaced;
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
  std::map<QuotaTags, Staging> stagings_;
  std::map<Ino, Ino> existing_;  // equal hard-linked files, by the inode in the snapshot
  std::set<Ino> claimed_;        // its values
  Restored restored_;
};

}  // namespace

Result<Restored> RestoreTree(Files& snapshot, Files& volume, const RestoreRequest& request) {
  RETURN_IF_ERROR(volume.CheckWritable());
  const Result<Node> source = snapshot.Stat(request.path, Follow::kNotLast);
  if (!source) return Fail(source.error().code, "in the snapshot: " + source.error().message);
  // A final slash follows a symbolic link, unless that has replaced the directory being restored.
  const std::string name = request.path.substr(0, request.path.find_last_not_of('/') + 1);
  const bool follows_link = request.target != request.path || snapshot.ReadLink(name).has_value();
  return TreeRestore(snapshot, volume, request).Run(*source, follows_link);
}

}  // namespace metaring::fusefs
