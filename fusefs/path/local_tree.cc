// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/local_tree.h"

#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string_view>

namespace metaring::fusefs {
namespace {

constexpr size_t kOpenLevelsMax = 32;

Time TimeOfLocal(const timespec& time) {
  return {time.tv_sec, static_cast<int32_t>(time.tv_nsec)};
}

// Leaves the access time alone if the caller owns the file.
int OpenQuietly(int parent, const char* name, int flags) {
  flags |= O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY | O_NONBLOCK;
  const int descriptor = ::openat(parent, name, flags | O_NOATIME);
  return descriptor >= 0 || errno != EPERM ? descriptor : ::openat(parent, name, flags);
}

tl::unexpected<Error> ChangedMeanwhile() {
  return Fail(ErrorCode::kConflict, "the file changed while it was read; run the import again");
}

}  // namespace

std::string LocalPath(const std::string& root, const std::string& relative) {
  if (relative.empty()) return root;
  return root.ends_with('/') ? root + relative : root + "/" + relative;
}

// --- listing -------------------------------------------------------------------------------------

Result<LocalTree> LocalTree::Open(const std::string& root) {
  if (root.empty() || root.find('\0') != std::string::npos) {
    return Fail(ErrorCode::kInvalidArgument, "the local path must not be empty or contain NUL");
  }
  // The final slash makes every call follow a root that is a symbolic link.
  LocalTree tree(root.ends_with('/') ? root : root + "/");
  tree.root_directory_ = Descriptor(OpenQuietly(AT_FDCWD, tree.root_.c_str(), O_DIRECTORY));
  const int top = tree.root_directory_.get();
  Status opened = top < 0 ? Fail(ErrnoError(errno, "cannot open the directory"))
                          : tree.Descend(top, ".", "", {});
  if (!opened) {
    opened.error().message.insert(0, Escaped(root, kPathBytesMax) + ": ");
    return Fail(opened.error());
  }
  return tree;
}

void LocalTree::Start(OnError on_error, Skips skips) {
  on_error_ = std::move(on_error);
  skips_ = std::move(skips);
  top_ = Describe(root_directory_.get(), ".", "");
}

Result<Descriptor> LocalTree::Reopen(const std::string& path, LocalId id) const {
  Descriptor directory(
      OpenQuietly(root_directory_.get(), path.empty() ? "." : path.c_str(), O_DIRECTORY));
  struct stat status {};
  if (!directory || ::fstat(directory.get(), &status) != 0) {
    return Fail(ErrnoError(errno, "cannot open the directory"));
  }
  if (LocalId{status.st_dev, status.st_ino} != id) return ChangedMeanwhile();
  return directory;
}

Status LocalTree::CheckRoot() const {
  struct stat opened {};
  struct stat named {};
  if (::fstat(root_directory_.get(), &opened) == 0 && ::stat(root_.c_str(), &named) == 0 &&
      opened.st_dev == named.st_dev && opened.st_ino == named.st_ino) {
    return {};
  }
  return Fail(ErrorCode::kConflict, "the source was moved or replaced during the import");
}

Status LocalTree::Descend(int parent, const char* name, const std::string& path, LocalId id) {
  const int descriptor = OpenQuietly(parent, name, O_DIRECTORY);
  DIR* const directory = descriptor < 0 ? nullptr : ::fdopendir(descriptor);
  if (directory == nullptr) {
    Error error = ErrnoError(errno, "cannot open the directory");
    if (descriptor >= 0) ::close(descriptor);
    return Fail(std::move(error));
  }
  if (levels_.size() > kOpenLevelsMax) Close(levels_.back());
  levels_.push_back({std::unique_ptr<DIR, CloseDirectory>(directory), path, id});
  return {};
}

std::optional<std::string> LocalTree::ReadName(Level& level) {
  for (;;) {
    errno = 0;
    const dirent* const found = ::readdir(level.directory.get());
    if (found == nullptr) {
      if (errno != 0) on_error_(level.path, ErrnoError(errno, "cannot list the directory"));
      return std::nullopt;
    }
    const std::string_view name = found->d_name;
    if (name != "." && name != "..") return std::string(name);
  }
}

void LocalTree::Close(Level& level) {
  level.reopened = Descriptor();
  if (!level.directory) return;
  while (auto name = ReadName(level)) level.names_left.push_back(*std::move(name));
  level.directory.reset();
}

// Leaves the directory open if there is a name.
std::optional<std::string> LocalTree::NextName(Level& level) {
  if (level.directory) return ReadName(level);
  if (level.names_left.empty()) return std::nullopt;
  if (!level.reopened) {
    Result<Descriptor> reopened = Reopen(level.path, level.id);
    if (!reopened) {
      if (reopened.error().code != ErrorCode::kNotFound) on_error_(level.path, reopened.error());
      return std::nullopt;
    }
    level.reopened = *std::move(reopened);
  }
  std::string name = std::move(level.names_left.back());
  level.names_left.pop_back();
  return name;
}

Status LocalTree::ReadXattrs(int parent, const char* last, ImportEntry& entry) {
  // After a rename of a directory, the entry's path can lead to another file.
  static const bool has_proc = ::access("/proc/self/fd", X_OK) == 0;
  const std::string path =
      has_proc ? "/proc/self/fd/" + std::to_string(parent) + "/" + last : root_ + entry.path;
  // Most files have none, and asking for the size saves the kernel a large buffer.
  ssize_t size = ::llistxattr(path.c_str(), nullptr, 0);
  if (size > 0) size = ::llistxattr(path.c_str(), names_.data(), names_.size());
  if (size < 0 && errno != ENOTSUP) {
    return Fail(ErrnoError(errno, "imported without xattrs: cannot list them"));
  }
  Status all;
  size_t total = 0;
  for (ssize_t at = 0; at < size; at += static_cast<ssize_t>(std::strlen(&names_[at])) + 1) {
    const char* const name = &names_[at];
    const ssize_t length = ::lgetxattr(path.c_str(), name, value_.data(), value_.size());
    if (length < 0) {
      const int error = errno;
      if (error != ENODATA)
        all = Fail(ErrnoError(error, "imported without xattr " + Escaped(name)));
      continue;
    }
    total += std::strlen(name) + static_cast<size_t>(length);
    if (total > kXattrTotalBytesMax || entry.xattrs.size() == kXattrCountMax) {
      return Fail(ErrorCode::kTooBig, "imported without the xattrs beyond 1024 or 256 KiB");
    }
    entry.xattrs.emplace_back(name, Bytes(value_.data(), static_cast<size_t>(length)));
  }
  return all;
}

std::optional<LocalEntry> LocalTree::Describe(int parent, const char* name,
                                              const std::string& path) {
  const auto failed = [&](const char* what) {
    if (errno != ENOENT) on_error_(path, ErrnoError(errno, what));
    return std::nullopt;
  };
  struct stat status {};
  if (::fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0) return failed("cannot stat");
  if (!path.empty() && skips_(path, status)) return std::nullopt;
  LocalEntry local{{.path = path,
                    .mode = status.st_mode,
                    .uid = status.st_uid,
                    .gid = status.st_gid,
                    .nlink = static_cast<uint32_t>(status.st_nlink),
                    .rdev = status.st_rdev,
                    .size = status.st_size,
                    .atime = TimeOfLocal(status.st_atim),
                    .mtime = TimeOfLocal(status.st_mtim)},
                   {status.st_dev, status.st_ino}};
  if (S_ISLNK(status.st_mode)) {
    const ssize_t length = ::readlinkat(parent, name, value_.data(), value_.size());
    if (length < 0) return failed("cannot read the symbolic link");
    local.entry.symlink_target.assign(value_.data(), static_cast<size_t>(length));
  }
  const Status read = ReadXattrs(parent, name, local.entry);
  // An entry without xattrs would remove the ACLs of its copy.
  if (!read && read.error().code == ErrorCode::kNotFound) return std::nullopt;
  if (!read) on_error_(path, read.error());
  return local;
}

std::optional<LocalEntry> LocalTree::Next() {
  if (top_) return std::exchange(top_, std::nullopt);
  while (!levels_.empty()) {
    Level& level = levels_.back();
    const std::optional<std::string> name = NextName(level);
    if (!name) {
      levels_.pop_back();
      continue;
    }
    const std::string path = level.path.empty() ? *name : level.path + "/" + *name;
    if (path.size() > kPathBytesMax) {
      on_error_(path, {ErrorCode::kNameTooLong, "a path must not exceed 4095 bytes"});
      continue;
    }
    const int parent = level.directory ? ::dirfd(level.directory.get()) : level.reopened.get();
    std::optional<LocalEntry> local = Describe(parent, name->c_str(), path);
    if (!local) continue;
    if (S_ISDIR(local->entry.mode)) {
      const Status opened = Descend(parent, name->c_str(), path, local->id);
      local->is_readable = opened.has_value();
      if (!opened && opened.error().code != ErrorCode::kNotFound) on_error_(path, opened.error());
    }
    return local;
  }
  return std::nullopt;
}

// --- content -------------------------------------------------------------------------------------

Result<std::unique_ptr<LocalFile>> LocalFile::Open(const std::string& root, LocalEntry& local) {
  const std::string path = LocalPath(root, local.entry.path);
  const int descriptor = OpenQuietly(AT_FDCWD, path.c_str(), 0);
  if (descriptor < 0) return Fail(ErrnoError(errno, "cannot open the file"));
  std::unique_ptr<LocalFile> file(new LocalFile(descriptor));
  struct stat& status = file->opened_;
  if (::fstat(descriptor, &status) != 0) return Fail(ErrnoError(errno, "cannot stat"));
  // Otherwise a user could swap a directory for a link and receive somebody else's content.
  if (LocalId{status.st_dev, status.st_ino} != local.id || status.st_mode != local.entry.mode ||
      status.st_uid != local.entry.uid) {
    return ChangedMeanwhile();
  }
  local.entry.size = status.st_size;
  local.entry.mtime = TimeOfLocal(status.st_mtim);
  return file;
}

LocalFile::~LocalFile() {
  ::close(descriptor_);
}

Result<Bytes> LocalFile::Read(int64_t offset, size_t length) const {
  Bytes data(length, '\0');
  for (size_t done = 0; done < length;) {
    const ssize_t count =
        ::pread(descriptor_, data.data() + done, length - done, offset + static_cast<off_t>(done));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return Fail(ErrnoError(errno, "cannot read the file"));
    if (count == 0) return ChangedMeanwhile();
    done += static_cast<size_t>(count);
  }
  return data;
}

std::pair<int64_t, int64_t> LocalFile::NextData(int64_t offset) const {
  const int64_t size = opened_.st_size;
  const int64_t begin = ::lseek(descriptor_, offset, SEEK_DATA);
  if (begin < 0) return {errno == ENXIO ? size : offset, size};
  const int64_t end = ::lseek(descriptor_, begin, SEEK_HOLE);
  return {std::min(begin, size), end <= begin ? size : std::min(end, size)};
}

Status LocalFile::CheckUnchanged() const {
  struct stat now {};
  if (::fstat(descriptor_, &now) != 0) return Fail(ErrnoError(errno, "cannot stat"));
  if (now.st_size != opened_.st_size || TimeOfLocal(now.st_mtim) != TimeOfLocal(opened_.st_mtim)) {
    return ChangedMeanwhile();
  }
  return {};
}

}  // namespace metaring::fusefs
