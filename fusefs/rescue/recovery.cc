// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/recovery.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>

#include "fusefs/rescue/rescue_directory.h"

namespace metaring::fusefs::rescue {
namespace {

constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
constexpr int64_t kCopyStepBytes = 1 << 20;
constexpr int kCopiesMax = 1000;

// `is_sparse`: the target reads as zeros there, so zeros need not be written.
Status CopyBytes(const Descriptor& from, Piece piece, const Descriptor& to, int64_t offset,
                 bool is_sparse) {
  for (int64_t done = 0; done < piece.length;) {
    Bytes step(static_cast<size_t>(std::min(piece.length - done, kCopyStepBytes)), '\0');
    const ssize_t got = ::pread(from.get(), step.data(), step.size(), piece.data_offset + done);
    if (got < 0) return Fail(ErrnoError(errno, "read"));
    if (got == 0) return Fail(ErrorCode::kCorrupt, "the data ends too early");
    step.resize(static_cast<size_t>(got));
    if (!is_sparse || step.find_first_not_of('\0') != Bytes::npos)
      RETURN_IF_ERROR(WriteAll(to, step, offset + done));
    done += got;
  }
  return {};
}

// Whether the ranges cover the whole file.
bool IsWhole(const Item& item) {
  int64_t end = 0;
  for (const Item::Range& range : item.ranges) {
    if (range.offset <= end) end = std::max(end, range.offset + range.piece.length);
  }
  return end >= item.inode.size;
}

// As far as this user may. Privileges are kept only together with the owner.
void SetAttributes(const Descriptor& file, const Inode& inode) {
  const bool has_owner = ::fchown(file.get(), inode.uid, inode.gid) == 0;
  ::fchmod(file.get(), inode.mode & (has_owner ? 07777 : 0777));
  for (const auto& [name, value] : inode.xattrs)
    ::fsetxattr(file.get(), name.c_str(), value.data(), value.size(), 0);
  const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {inode.mtime.seconds, inode.mtime.nanos}}};
  ::futimens(file.get(), times.data());
}

class Recovery {
 public:
  Recovery(Descriptor data, Descriptor tree, const Manifest& manifest)
      : data_(std::move(data)), tree_(std::move(tree)) {
    for (const Item& item : manifest.items) {
      if (item.is_removal) old_paths_[item.inode.ino] = item.path;
    }
  }

  Result<Recovered> Write(const Item& item);

 private:
  struct Name {
    Descriptor parent;
    std::string last;
  };

  Result<Name> Resolve(const std::string& path, bool creates_parents) const;
  // None unless it is a regular file.
  Descriptor OpenExisting(const std::string& path) const;
  // Calls `create(name)` for the name itself and then for its copies' names, until one is free.
  static Result<std::string> CreateUnused(const Name& name,
                                          const std::function<bool(const char*)>& create);
  Result<Recovered> WriteFile(const Item& item, const Name& name);
  Status WriteChanges(const Item& item, const Descriptor& file) const;

  const Descriptor data_;
  const Descriptor tree_;
  std::map<Ino, std::string> old_paths_;  // of files whose rename was lost
  // A file can have several items, which all go into what the first one has created.
  std::map<std::pair<std::string, Ino>, Recovered> written_;
};

Result<Recovery::Name> Recovery::Resolve(const std::string& path, bool creates_parents) const {
  const std::filesystem::path whole(path);
  Name name{Descriptor(::openat(tree_.get(), ".", kDirectoryFlags)), whole.filename()};
  for (const auto& part : whole.parent_path()) {
    if (creates_parents) ::mkdirat(name.parent.get(), part.c_str(), 0700);
    Descriptor next(::openat(name.parent.get(), part.c_str(), kDirectoryFlags));
    if (!next) return Fail(ErrnoError(errno, "open directory " + Escaped(part.string())));
    name.parent = std::move(next);
  }
  return name;
}

Descriptor Recovery::OpenExisting(const std::string& path) const {
  const Result<Name> name = Resolve(path, /*creates_parents=*/false);
  struct stat found {};
  if (!name ||
      ::fstatat(name->parent.get(), name->last.c_str(), &found, AT_SYMLINK_NOFOLLOW) != 0 ||
      !S_ISREG(found.st_mode)) {
    return Descriptor();
  }
  return Descriptor(::openat(name->parent.get(), name->last.c_str(),
                             O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
}

Result<std::string> Recovery::CreateUnused(const Name& name,
                                           const std::function<bool(const char*)>& create) {
  for (int copy = 0; copy < kCopiesMax; ++copy) {
    const std::string suffix = copy == 0   ? ""
                               : copy == 1 ? ".rescued"
                                           : fmt::format(".rescued{}", copy);
    std::string last = name.last.substr(0, kNameBytesMax - suffix.size()) + suffix;
    if (create(last.c_str())) return last;
    if (errno != EEXIST) break;
  }
  return Fail(ErrnoError(errno, "create"));
}

Status Recovery::WriteChanges(const Item& item, const Descriptor& file) const {
  int64_t size = item.inode.size;
  for (const Item::Range& range : item.ranges) {
    RETURN_IF_ERROR(CopyBytes(data_, range.piece, file, range.offset, /*is_sparse=*/false));
    size = std::max(size, range.offset + range.piece.length);
  }
  if (item.appended.length > 0) {
    RETURN_IF_ERROR(CopyBytes(data_, item.appended, file, ::lseek(file.get(), 0, SEEK_END),
                              /*is_sparse=*/false));
  } else if (::ftruncate(file.get(), size) != 0) {
    return Fail(ErrnoError(errno, "truncate"));
  }
  SetAttributes(file, item.inode);
  if (::fsync(file.get()) != 0) return Fail(ErrnoError(errno, "fsync"));
  return {};
}

Result<Recovered> Recovery::WriteFile(const Item& item, const Name& name) {
  using enum Recovered::Outcome;
  if (const auto earlier = written_.find({item.path, item.inode.ino}); earlier != written_.end()) {
    const std::string last = std::filesystem::path(earlier->second.path).filename();
    const Descriptor file(
        ::openat(name.parent.get(), last.c_str(), O_WRONLY | O_NOFOLLOW | O_CLOEXEC));
    if (!file) return Fail(ErrnoError(errno, "open"));
    RETURN_IF_ERROR(WriteChanges(item, file));
    return earlier->second;
  }
  Descriptor base;
  if (!IsWhole(item)) {
    const auto old_path = old_paths_.find(item.inode.ino);
    base = OpenExisting(old_path != old_paths_.end() ? old_path->second : item.path);
  }
  Descriptor file;
  ASSIGN_OR_RETURN(const std::string last, CreateUnused(name, [&](const char* candidate) {
                     file = Descriptor(::openat(name.parent.get(), candidate,
                                                O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
                     return static_cast<bool>(file);
                   }));
  if (base) {
    const int64_t size = ::lseek(base.get(), 0, SEEK_END);
    RETURN_IF_ERROR(CopyBytes(base, {0, size}, file, 0, /*is_sparse=*/true));
    if (::ftruncate(file.get(), size) != 0) return Fail(ErrnoError(errno, "truncate"));
  }
  RETURN_IF_ERROR(WriteChanges(item, file));
  const Recovered::Outcome outcome = IsWhole(item) ? kWhole : base ? kCopy : kPartial;
  return written_[{item.path, item.inode.ino}] = {
             std::filesystem::path(item.path).replace_filename(last), outcome};
}

Result<Recovered> Recovery::Write(const Item& item) {
  const Inode& inode = item.inode;
  const Recovered skipped{item.path, Recovered::Outcome::kSkipped};
  if (item.is_removal || (!inode.IsRegular() && !inode.IsDirectory() && !inode.IsSymlink()))
    return skipped;
  ASSIGN_OR_RETURN(const Name name, Resolve(item.path, /*creates_parents=*/true));
  if (inode.IsRegular()) return WriteFile(item, name);
  if (inode.IsSymlink()) {
    ASSIGN_OR_RETURN(const std::string last, CreateUnused(name, [&](const char* candidate) {
                       return ::symlinkat(inode.symlink_target.c_str(), name.parent.get(),
                                          candidate) == 0;
                     }));
    return Recovered{std::filesystem::path(item.path).replace_filename(last)};
  }
  if (::mkdirat(name.parent.get(), name.last.c_str(), 0700) != 0) {
    if (errno == EEXIST) return skipped;
    return Fail(ErrnoError(errno, "create"));
  }
  Inode writable = inode;
  writable.mode |= S_IRWXU;
  SetAttributes(Descriptor(::openat(name.parent.get(), name.last.c_str(), kDirectoryFlags)),
                writable);
  return Recovered{item.path};
}

}  // namespace

Result<Manifest> ReadManifest(const std::string& entry) {
  std::ifstream file(std::filesystem::path(entry) / kManifestName, std::ios::binary);
  if (!file) return Fail(ErrnoError(errno, "read its manifest"));
  return ParseManifest(std::string(std::istreambuf_iterator<char>(file), {}));
}

Status Recover(const std::string& entry, const std::string& tree,
               const std::function<void(const Item&, const Result<Recovered>&)>& report) {
  ASSIGN_OR_RETURN(const Manifest manifest, ReadManifest(entry));
  Descriptor data(::open((std::filesystem::path(entry) / kDataName).c_str(), O_RDONLY | O_CLOEXEC));
  if (!data) return Fail(ErrnoError(errno, "open its data"));
  Descriptor root(::open(tree.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return Fail(ErrnoError(errno, "open directory " + Escaped(tree, 4096)));
  const Descriptor synced(::dup(root.get()));
  Recovery recovery(std::move(data), std::move(root), manifest);
  for (const Item& item : manifest.items) report(item, recovery.Write(item));
  // Only a write-back mount needs this. Its error may be that of the loss itself.
  ::fsync(synced.get());
  return {};
}

}  // namespace metaring::fusefs::rescue
