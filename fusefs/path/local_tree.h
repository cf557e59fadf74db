// SPDX-License-Identifier: Apache-2.0
//
// Reads a local directory tree as the entries of an import. LocalTree keeps a directory open for
// each of the first levels, so its memory does not depend on their size. It reads deeper
// directories whole, so its descriptors do not depend on the depth. LocalFile reads the content of
// one entry.
#ifndef METARING_FUSEFS_PATH_LOCAL_TREE_H_
#define METARING_FUSEFS_PATH_LOCAL_TREE_H_

#include <dirent.h>
#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/ops/import.h"
#include "kvnode/base/descriptor.h"

namespace metaring::fusefs {

// Device and inode number.
using LocalId = std::pair<uint64_t, uint64_t>;

struct LocalEntry {
  ImportEntry entry;
  LocalId id;
  bool is_readable = true;  // false for a directory that could not be opened
};

// The path of an entry in the local filesystem.
std::string LocalPath(const std::string& root, const std::string& relative);

// One caller. A symbolic link is followed only if it is the root itself.
class LocalTree {
 public:
  // Told what cannot be read, by relative path. Entries that vanish meanwhile are no error.
  using OnError = std::function<void(const std::string& path, const Error& error)>;

  // Whether to leave out an entry, and everything below it.
  using Skips = std::function<bool(const std::string& path, const struct stat& status)>;

  static Result<LocalTree> Open(const std::string& root);
  // Call it once, before Next.
  void Start(OnError on_error, Skips skips);

  // Opens a directory that Next has returned. kConflict if another one has taken its path.
  Result<Descriptor> Reopen(const std::string& path, LocalId id) const;

  // kConflict if the root's path no longer leads to the directory that was opened. Content is read
  // by path, so all remaining files would seem to have vanished.
  Status CheckRoot() const;

  // The root first, and each directory before its children. Nothing at the end.
  std::optional<LocalEntry> Next();

 private:
  struct CloseDirectory {
    void operator()(DIR* directory) const { ::closedir(directory); }
  };
  struct Level {
    std::unique_ptr<DIR, CloseDirectory> directory;
    std::string path;
    LocalId id = {};
    // Once `directory` has been read whole and closed.
    std::vector<std::string> names_left = {};
    Descriptor reopened = Descriptor();
  };

  explicit LocalTree(std::string root) : root_(std::move(root)) {}
  Status Descend(int parent, const char* name, const std::string& path, LocalId id);
  std::optional<std::string> ReadName(Level& level);
  std::optional<std::string> NextName(Level& level);
  void Close(Level& level);
  std::optional<LocalEntry> Describe(int parent, const char* name, const std::string& path);
  // kNotFound if the entry has vanished.
  Status ReadXattrs(int parent, const char* last, ImportEntry& entry);

  std::string root_;
  OnError on_error_;
  Skips skips_;
  Descriptor root_directory_;
  std::vector<Level> levels_;
  std::optional<LocalEntry> top_;  // until Next has returned it
  std::vector<char> names_ = std::vector<char>(kXattrListBytesMax);
  std::vector<char> value_ = std::vector<char>(kXattrValueBytesMax);
};

// One caller.
class LocalFile {
 public:
  // Opens the file that was listed as `local`, and brings its size and mtime up to date. kNotFound
  // if it has vanished; kConflict if another file has taken its name.
  static Result<std::unique_ptr<LocalFile>> Open(const std::string& root, LocalEntry& local);
  ~LocalFile();
  LocalFile(const LocalFile&) = delete;
  LocalFile& operator=(const LocalFile&) = delete;

  // Exactly `length` bytes.
  Result<Bytes> Read(int64_t offset, size_t length) const;
  // The next range that is not a hole, as [begin, end). Both are the size if there is none.
  std::pair<int64_t, int64_t> NextData(int64_t offset) const;
  // kConflict if the file was written since Open.
  Status CheckUnchanged() const;

 private:
  explicit LocalFile(int descriptor) : descriptor_(descriptor) {}

  const int descriptor_;
  struct stat opened_ {};
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_LOCAL_TREE_H_
