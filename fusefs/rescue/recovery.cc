// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/recovery.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <tuple>
#include <utility>

#include "fusefs/rescue/file_copy.h"

namespace metaring::fusefs::rescue {
namespace {

constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
constexpr int kCopiesMax = 1000;

// Whether the ranges replace all that is left of the stored content, from `begin` on.
bool IsWhole(const Item& item, int64_t begin = 0) {
  int64_t end = begin;
  for (const Item::Range& range : item.ranges) {
    if (range.offset <= end) end = std::max(end, range.offset + range.piece.length);
  }
  return end >= std::min(item.inode.size, item.notes.base_bytes);
}

class Recovery {
 public:
  Recovery(Descriptor data, Descriptor tree) : data_(std::move(data)), tree_(std::move(tree)) {}

  Result<Recovered> Write(const Item& item);

 private:
  struct Name {
    Descriptor parent;
    std::string last;
    std::filesystem::path parent_path = {};  // below the tree
  };
  struct NewFile {
    std::string name;
    Descriptor file;
  };
  struct Directory {
    std::string name;
    bool is_new = false;
  };
  struct Written {
    std::string item_path;
    Recovered recovered;
    std::vector<vfs::ByteSpan> changed = {};  // the bytes that exist nowhere else
    Inode inode = {};                         // of the latest item
  };

  // Creates missing parents for the owner of `created`, if that is given.
  Result<Name> Resolve(const std::string& path, const Inode* created = nullptr) const;
  // The file that the changes were made to; none if its path leads to another one.
  Result<Descriptor> OpenBase(const Item& item) const;
  // Calls `create(name)` for the name itself and then for its copies' names, until one is free.
  static Result<std::string> CreateUnused(const Name& name, bool skips_own_name,
                                          const std::function<bool(const char*)>& create);
  static Result<NewFile> CreateFile(const Name& name, bool skips_own_name);
  // If another kind of file has the name, the directory gets the name of a copy.
  static Result<Directory> FindOrCreateDirectory(const Name& name);
  Result<Recovered> Create(const Item& item);
  Result<Recovered> WriteFile(const Item& item);
  Result<Recovered> Continue(Item item, Written& earlier);
  // All zeros if OpenBase finds no file.
  struct stat StatBase(const Item& item) const;
  // Whether writing the item into `file` would replace or cut off bytes that `earlier` has there.
  bool Destroys(const Item& item, const Descriptor& file, const Written& earlier) const;
  Status WriteChanges(const Item& item, const Descriptor& file, Written& written) const;

  const Descriptor data_;
  const Descriptor tree_;
  // A file can have several items. Each goes into what the previous one has created. If it would
  // destroy rescued bytes there, it goes into a copy: it may belong to a later, separate loss.
  std::map<Ino, Written> written_;
};

Result<Recovery::Name> Recovery::Resolve(const std::string& path, const Inode* created) const {
  const std::filesystem::path whole(path);
  Name name{Descriptor(::openat(tree_.get(), ".", kDirectoryFlags)), {}};
  for (const auto& part : whole.parent_path()) {
    name.last = part;
    Directory directory{part};
    if (created != nullptr) {
      ASSIGN_OR_RETURN(directory, FindOrCreateDirectory(name));
    }
    Descriptor next(::openat(name.parent.get(), directory.name.c_str(), kDirectoryFlags));
    if (!next) {
      const int failure = errno == ENOTDIR || errno == ELOOP ? ENOENT : errno;
      return Fail(ErrnoError(failure, "open directory " + Escaped(directory.name)));
    }
    if (created != nullptr && directory.is_new)
      std::ignore = ::fchown(next.get(), created->uid, created->gid);
    name.parent = std::move(next);
    name.parent_path /= directory.name;
  }
  name.last = whole.filename();
  return name;
}

Result<Recovery::Directory> Recovery::FindOrCreateDirectory(const Name& name) {
  Directory directory;
  const auto create = [&](const char* candidate) {
    struct stat found {};
    if (::fstatat(name.parent.get(), candidate, &found, AT_SYMLINK_NOFOLLOW) == 0) {
      errno = EEXIST;
      return S_ISDIR(found.st_mode);
    }
    directory.is_new = ::mkdirat(name.parent.get(), candidate, 0700) == 0;
    return directory.is_new;
  };
  ASSIGN_OR_RETURN(directory.name, CreateUnused(name, /*skips_own_name=*/false, create));
  return directory;
}

Result<Descriptor> Recovery::OpenBase(const Item& item) const {
  const Result<Name> name = Resolve(item.notes.old_path.empty() ? item.path : item.notes.old_path);
  if (!name && name.error().code == ErrorCode::kNotFound) return Descriptor();
  if (!name) return Fail(name.error());
  struct stat found {};
  if (::fstatat(name->parent.get(), name->last.c_str(), &found, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno == ENOENT) return Descriptor();
    return Fail(ErrnoError(errno, "look up the existing file"));
  }
  if (!S_ISREG(found.st_mode) || found.st_ino != item.inode.ino.value()) return Descriptor();
  Descriptor base(::openat(name->parent.get(), name->last.c_str(),
                           O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!base) return Fail(ErrnoError(errno, "open the existing file"));
  return base;
}

Result<std::string> Recovery::CreateUnused(const Name& name, bool skips_own_name,
                                           const std::function<bool(const char*)>& create) {
  for (int copy = skips_own_name ? 1 : 0; copy < kCopiesMax; ++copy) {
    const std::string suffix = copy == 0   ? ""
                               : copy == 1 ? ".rescued"
                                           : fmt::format(".rescued{}", copy);
    std::string last = name.last.substr(0, kNameBytesMax - suffix.size()) + suffix;
    if (create(last.c_str())) return last;
    if (errno != EEXIST) break;
  }
  return Fail(ErrnoError(errno, "create"));
}

Result<Recovery::NewFile> Recovery::CreateFile(const Name& name, bool skips_own_name) {
  NewFile made;
  const auto create = [&](const char* candidate) {
    made.file = Descriptor(
        ::openat(name.parent.get(), candidate, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    return static_cast<bool>(made.file);
  };
  ASSIGN_OR_RETURN(made.name, CreateUnused(name, skips_own_name, create));
  return made;
}

bool Recovery::Destroys(const Item& item, const Descriptor& file, const Written& earlier) const {
  int64_t kept_bytes = item.notes.base_bytes;
  if (item.appended.length == 0) {
    int64_t size = item.inode.size;
    for (const Item::Range& range : item.ranges)
      size = std::max(size, range.offset + range.piece.length);
    kept_bytes = std::min(kept_bytes, size);
  }
  return std::ranges::any_of(earlier.changed, [&](const vfs::ByteSpan& span) {
    const auto replaces = [&](const Item::Range& range) {
      const int64_t begin = std::max(span.begin, range.offset);
      const int64_t end = std::min(span.end, range.offset + range.piece.length);
      const Piece common{range.piece.data_offset + begin - range.offset, end - begin};
      return !AreEqual(data_, common, file, begin);
    };
    const auto overlaps = [&span](const vfs::ByteSpan& zeroed) {
      return zeroed.begin < span.end && span.begin < zeroed.end;
    };
    return span.end > kept_bytes || std::ranges::any_of(item.ranges, replaces) ||
           std::ranges::any_of(item.notes.zeroed, overlaps);
  });
}

Status Recovery::WriteChanges(const Item& item, const Descriptor& file, Written& written) const {
  const auto note = [&changed = written.changed](int64_t begin, int64_t length) {
    if (!changed.empty() && changed.back().end == begin) {
      changed.back().end += length;
    } else {
      changed.push_back({begin, begin + length});
    }
  };
  const int64_t base_bytes = item.notes.base_bytes;
  if (::lseek(file.get(), 0, SEEK_END) > base_bytes && ::ftruncate(file.get(), base_bytes) != 0)
    return Fail(ErrnoError(errno, "truncate"));
  for (const vfs::ByteSpan& span : item.notes.zeroed) RETURN_IF_ERROR(ZeroBytes(file, span));
  int64_t size = item.inode.size;
  for (const Item::Range& range : item.ranges) {
    RETURN_IF_ERROR(CopyBytes(data_, range.piece, file, range.offset, /*is_sparse=*/false));
    size = std::max(size, range.offset + range.piece.length);
    note(range.offset, range.piece.length);
  }
  if (item.appended.length > 0) {
    const int64_t end = ::lseek(file.get(), 0, SEEK_END);
    RETURN_IF_ERROR(CopyBytes(data_, item.appended, file, end, /*is_sparse=*/false));
    note(end, item.appended.length);
  } else if (::ftruncate(file.get(), size) != 0) {
    return Fail(ErrnoError(errno, "truncate"));
  }
  if (item.inode.has_large_xattrs && written.inode.ino != item.inode.ino) {
    ASSIGN_OR_RETURN(const Descriptor base, OpenBase(item));
    if (!base || !CopyXattrs(base, file)) written.recovered.lacks_attributes = true;
  }
  if (!SetAttributes(file, item.inode)) written.recovered.lacks_attributes = true;
  written.inode = item.inode;
  if (::fsync(file.get()) != 0) return Fail(ErrnoError(errno, "fsync"));
  return {};
}

struct stat Recovery::StatBase(const Item& item) const {
  const Result<Descriptor> base = OpenBase(item);
  struct stat found {};
  if (base && *base) ::fstat(base->get(), &found);
  return found;
}

Result<Recovered> Recovery::Continue(Item item, Written& earlier) {
  Recovered& recovered = earlier.recovered;
  ASSIGN_OR_RETURN(Name name, Resolve(recovered.path));
  ASSIGN_OR_RETURN(Descriptor file, Reopen(name.parent, name.last.c_str()));
  const int64_t size = ::lseek(file.get(), 0, SEEK_END);
  // The path of another hard link is no rename.
  if (StatBase(item).st_nlink > 1 && item.notes.old_path.empty()) item.path = earlier.item_path;
  if (item.notes.is_pages_only) {
    item.path = earlier.item_path;
    item.inode = earlier.inode;
    item.inode.size = item.ranges.empty() ? size : std::max(size, item.ranges.back().offset);
  }
  // An item does not say whether it builds on the previous one, or on what was stored since.
  if (!IsWhole(item)) recovered.may_lack_stored_bytes = true;
  if (Destroys(item, file, earlier)) {
    name.last = std::filesystem::path(earlier.item_path).filename();
    ASSIGN_OR_RETURN(NewFile copy, CreateFile(name, /*skips_own_name=*/true));
    RETURN_IF_ERROR(CopyWholeFile(file, copy.file));
    if (item.inode.has_large_xattrs && !CopyXattrs(file, copy.file))
      recovered.lacks_attributes = true;
    file = std::move(copy.file);
    name.last = copy.name;
    recovered.path = name.parent_path / name.last;
    earlier.changed.clear();
  }
  RETURN_IF_ERROR(WriteChanges(item, file, earlier));
  if (item.path == earlier.item_path) return recovered;
  ASSIGN_OR_RETURN(const Name target, Resolve(item.path, &item.inode));
  const auto rename = [&](const char* candidate) {
    return ::renameat2(name.parent.get(), name.last.c_str(), target.parent.get(), candidate,
                       RENAME_NOREPLACE) == 0;
  };
  const bool skips_own_name =
      item.notes.was_under_locks || recovered.outcome == Recovered::Outcome::kPartial;
  ASSIGN_OR_RETURN(const std::string last, CreateUnused(target, skips_own_name, rename));
  earlier.item_path = item.path;
  recovered.path = target.parent_path / last;
  return recovered;
}

Result<Recovered> Recovery::WriteFile(const Item& item) {
  using enum Recovered::Outcome;
  if (const auto earlier = written_.find(item.inode.ino); earlier != written_.end())
    return Continue(item, earlier->second);
  ASSIGN_OR_RETURN(const Descriptor base, IsWhole(item) ? Descriptor() : OpenBase(item));
  const Recovered::Outcome outcome = IsWhole(item) ? kWhole : base ? kCopy : kPartial;
  if (outcome == kPartial && item.bytes() == 0) return Recovered{item.path, kSkipped};
  ASSIGN_OR_RETURN(const Name name, Resolve(item.path, &item.inode));
  ASSIGN_OR_RETURN(const NewFile made,
                   CreateFile(name, item.notes.was_under_locks || outcome == kPartial));
  if (const Status copied = base ? CopyWholeFile(base, made.file) : Status{}; !copied) {
    ::unlinkat(name.parent.get(), made.name.c_str(), 0);
    return Fail(copied.error());
  }
  Written written{item.path, {name.parent_path / made.name, outcome}};
  written.recovered.has_gap = base && !IsWhole(item, ::lseek(base.get(), 0, SEEK_END));
  RETURN_IF_ERROR(WriteChanges(item, made.file, written));
  return (written_[item.inode.ino] = std::move(written)).recovered;
}

Result<Recovered> Recovery::Create(const Item& item) {
  const Inode& inode = item.inode;
  const Recovered skipped{item.path, Recovered::Outcome::kSkipped};
  if (item.is_removal || (!inode.IsRegular() && !inode.IsDirectory() && !inode.IsSymlink()))
    return skipped;
  if (inode.IsRegular()) return WriteFile(item);
  ASSIGN_OR_RETURN(const Name name, Resolve(item.path, &inode));
  if (inode.IsSymlink()) {
    ASSIGN_OR_RETURN(const std::string last,
                     CreateUnused(name, /*skips_own_name=*/false, [&](const char* candidate) {
                       return ::symlinkat(inode.symlink_target.c_str(), name.parent.get(),
                                          candidate) == 0;
                     }));
    return Recovered{name.parent_path / last};
  }
  ASSIGN_OR_RETURN(const Directory directory, FindOrCreateDirectory(name));
  if (!directory.is_new) return skipped;
  Inode writable = inode;
  writable.mode |= S_IRWXU;
  const Descriptor opened(::openat(name.parent.get(), directory.name.c_str(), kDirectoryFlags));
  return Recovered{.path = name.parent_path / directory.name,
                   .lacks_attributes = !SetAttributes(opened, writable)};
}

Result<Recovered> Recovery::Write(const Item& item) {
  ASSIGN_OR_RETURN(Recovered recovered, Create(item));
  if (recovered.outcome == Recovered::Outcome::kSkipped) return recovered;
  const bool skips_own_name =
      item.notes.was_under_locks || recovered.outcome == Recovered::Outcome::kPartial;
  for (const std::string& path : item.notes.links) {
    ASSIGN_OR_RETURN(const Name file, Resolve(recovered.path));
    ASSIGN_OR_RETURN(const Name name, Resolve(path, &item.inode));
    const auto link = [&](const char* candidate) {
      return ::linkat(file.parent.get(), file.last.c_str(), name.parent.get(), candidate, 0) == 0;
    };
    ASSIGN_OR_RETURN(const std::string last, CreateUnused(name, skips_own_name, link));
    recovered.links.push_back(name.parent_path / last);
  }
  return recovered;
}

// An open file can lose its changes before the write-back buffer loses older ones of that file.
void SortEachFileByAge(std::vector<Item>& items) {
  std::map<Ino, std::vector<size_t>> positions;
  for (size_t i = 0; i < items.size(); ++i) {
    if (items[i].inode.IsRegular() && !items[i].is_removal)
      positions[items[i].inode.ino].push_back(i);
  }
  for (const auto& [ino, own] : positions) {
    std::multimap<Time, Item> by_age;
    for (const size_t i : own) by_age.emplace(items[i].inode.ctime, items[i]);
    auto next = by_age.begin();
    for (const size_t i : own) items[i] = std::move((next++)->second);
  }
}

}  // namespace

Result<Manifest> ReadManifest(const std::string& entry) {
  std::ifstream file(std::filesystem::path(entry) / kManifestName, std::ios::binary);
  if (!file) return Fail(ErrnoError(errno, "read its manifest"));
  return ParseManifest(std::string(std::istreambuf_iterator<char>(file), {}));
}

Status Recover(const std::string& entry, const std::string& tree,
               const std::function<void(const Item&, const Result<Recovered>&)>& report) {
  ASSIGN_OR_RETURN(Manifest manifest, ReadManifest(entry));
  SortEachFileByAge(manifest.items);
  Descriptor data(::open((std::filesystem::path(entry) / kDataName).c_str(), O_RDONLY | O_CLOEXEC));
  if (!data) return Fail(ErrnoError(errno, "open its data"));
  Descriptor root(::open(tree.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return Fail(ErrnoError(errno, "open directory " + Escaped(tree, 4096)));
  const Descriptor synced(::dup(root.get()));
  Recovery recovery(std::move(data), std::move(root));
  // On a write-back mount, this one may report the loss that is being recovered.
  ::fsync(synced.get());
  for (const Item& item : manifest.items) report(item, recovery.Write(item));
  if (::fsync(synced.get()) != 0 && errno != EINVAL)
    return Fail(ErrnoError(errno, "store the recovered files"));
  return {};
}

}  // namespace metaring::fusefs::rescue
