// SPDX-License-Identifier: Apache-2.0
//
// Volume: the files of a volume by path, without mounting it: the same operations as the mount's.
//
// Paths begin at the root of the volume, with or without a slash; symbolic links on the way are
// followed inside the volume. An empty path is kNotFound, and one that ends in a slash must be a
// directory. File permissions are not checked: a grant on the volume covers all its files.
// Errors are POSIX's by ErrorCode: kNotFound, kNotDirectory, kIsDirectory, kExists,
// kNotEmpty, kNameTooLong, kTooManyLinks, kNoData (no such attribute), kNoSpace, kReadOnly.
//
// An operation is a few requests, each with the client's deadline, and at most one transaction that
// changes something. One that ends as kUnknownOutcome may have been done.
#ifndef METARING_KVNODE_CLIENT_METARING_VOLUME_H_
#define METARING_KVNODE_CLIENT_METARING_VOLUME_H_

#include <metaring/client.h>
#include <metaring/result.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace metaring {

struct FileTime {
  int64_t seconds = 0;  // since 1970
  int32_t nanos = 0;
};
struct FileStat {
  uint64_t ino = 0;
  uint32_t mode = 0;  // type and permissions, as st_mode of stat(2)
  uint32_t nlink = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint64_t rdev = 0;
  int64_t size = 0;             // of directories: the number of entries
  int64_t bytes_allocated = 0;  // that its content takes
  FileTime atime;
  FileTime mtime;
  FileTime ctime;
  std::string symlink_target;
};
struct ListEntry {
  std::string name;
  FileStat stat;
};

// Attributes with the version of the object. The version changes with its attributes, xattrs,
// content and name, but not with the entries of a directory. Versions can only be compared for
// equality.
struct VersionedStat {
  FileStat stat;
  uint64_t version = 0;         // 0: the object has already changed again; this matches no version
  bool content_absent = false;  // imported without its content, so reading it is kNoData
};
// Makes an update conditional: kStale unless the object has this version.
struct IfVersion {
  std::optional<uint64_t> version = {};  // nothing: unconditional
};
struct VersionedEntry {
  std::string name;
  VersionedStat attributes;
};
struct ListPage {
  std::vector<VersionedEntry> entries;
  std::string cursor;  // of the next page; empty: this is the last one
};
struct FileData {
  std::string data;
  VersionedStat attributes;  // that `data` was read from
};
// The attributes to change.
struct NewAttributes {
  std::optional<uint32_t> mode = {};  // permission bits
  std::optional<uint32_t> uid = {};
  std::optional<uint32_t> gid = {};
  std::optional<int64_t> size = {};
  std::optional<FileTime> atime = {};
  std::optional<FileTime> mtime = {};
};

// The tests of Volume::Find; a file must pass all. The texts are the arguments of find(1).
struct FindOptions {
  std::vector<std::string> names = {};                            // -name: "*.txt"
  std::vector<std::string> types = {};                            // -type: "f", "d,l"
  std::vector<std::string> sizes = {};                            // -size: "+10M"
  std::vector<std::string> mtimes = {};                           // -mtime: "-7"
  std::optional<std::string> user = {};                           // -user: a name or a uid
  std::map<std::string, std::optional<std::string>> xattrs = {};  // nothing: any value
  bool attributes = false;                                        // fill in FoundFile::attributes
  std::vector<std::string> inames = {};                           // -iname
  std::vector<std::string> paths = {};                            // -path
  std::vector<std::string> mmins = {};                            // -mmin
  std::vector<std::string> perms = {};                            // -perm: "644", "-u+w"
  std::optional<std::string> newer = {};                          // -newer: a path in the volume
  std::optional<std::string> group = {};                          // -group: a name or a gid
  bool empty = false;                                             // -empty
  uint32_t depth_min = 0;                                         // -mindepth
  std::optional<uint32_t> depth_max = {};                         // -maxdepth
};
struct FoundFile {
  std::string path;
  std::optional<VersionedStat> attributes;
};
struct TreeSize {
  std::string path;
  int64_t bytes = 0;  // apparent size of the directory and everything below it
};

struct ImportSummary {
  uint64_t created = 0;
  uint64_t updated = 0;
  uint64_t unchanged = 0;
  uint64_t errors = 0;  // calls of on_error
  uint64_t bytes = 0;   // of content that was sent
  uint64_t deleted = 0;
};
enum class ImportChange { kCreate, kUpdate, kDelete };
// The functions are optional. They are called on the calling thread and must not throw.
struct ImportOptions {
  bool metadata_only = false;  // store sizes but no content; only in a catalog volume
  // An entry, or an xattr of it, was not imported. The import goes on.
  std::function<void(const std::string& local_path, const Error& error)> on_error = {};
  // Called often. False stops the import with kCancelled.
  std::function<bool(const ImportSummary& so_far)> on_progress = {};
  // These three are rsync's --delete, --exclude and --dry-run.
  bool deletes = false;
  std::vector<std::string> excludes = {};
  bool dry_run = false;
  // With the path in the volume.
  std::function<void(ImportChange change, const std::string& path)> on_change = {};
};

enum class FileEventType { kCreate = 1, kChange = 2, kRename = 3, kRemove = 4 };
// Inode, parent and name are those at the time of the event. Paths use the location of the parent
// at delivery. Parent, name and path are empty if no name of a hard-linked file was found.
struct FileEvent {
  FileEventType type = FileEventType::kCreate;
  uint64_t ino = 0;
  uint32_t file_type = 0;  // the S_IFMT bits of its mode
  uint64_t parent = 0;
  std::string name;
  std::string path;
  uint64_t old_parent = 0;  // these three for kRename
  std::string old_name;
  std::string old_path;
  std::vector<std::string> changed;  // for kChange: "content", "mode", "owner", "mtime", "xattrs"
  std::string cursor;                // resumes after this event
};

enum class LastLink { kFollow, kKeep };  // when the last name is a symbolic link
enum class Replace { kAllow, kRefuse };  // of what has the new name
enum class SetXattrMode { kAny, kCreate, kReplace };

class VolumeCore;

// Thread-safe. A handle: copies are the same volume.
class Volume {
 public:
  // kNotFound: no such keyspace, or it is no volume; kFormatMismatch: a newer one.
  static Result<Volume> Open(Client& client, const std::string& name);
  // The volume as it was. Changes are kReadOnly. Reads are kTrimmed after the snapshot was deleted.
  static Result<Volume> OpenSnapshot(Client& client, const std::string& name,
                                     const std::string& snapshot);

  Result<FileStat> Stat(std::string_view path, LastLink last = LastLink::kFollow);
  // All entries of a directory, unsorted, without "." and "..".
  Result<std::vector<ListEntry>> List(std::string_view path);

  Result<VersionedStat> StatVersion(std::string_view path, LastLink last = LastLink::kFollow);
  // At most 1000 paths, of 256 KiB together. One result for each; not one snapshot.
  Result<std::vector<Result<VersionedStat>>> StatMany(const std::vector<std::string>& paths,
                                                      LastLink last = LastLink::kFollow);
  // A directory of any size, in pages of 1 to 1000 entries. The first page has an empty cursor.
  Result<ListPage> List(std::string_view path, std::string_view cursor, size_t limit = 1000);
  Result<std::string> ReadLink(std::string_view path);

  // These two walk the tree on the nodes. `take` gets a page of results about every 100 ms, even if
  // it is empty, and returns false to stop. Find returns a directory before its contents.
  [[gnu::abi_tag("v3")]] Status Find(
      std::string_view path, const FindOptions& options,
      const std::function<bool(const std::vector<FoundFile>& page)>& take);
  // As `du --apparent-size`: the directories down to `depth_max` levels below `path`, each after
  // those below it. A file with several hard links is counted once.
  Status DiskUsage(std::string_view path, std::optional<uint32_t> depth_max,
                   const std::function<bool(const std::vector<TreeSize>& page)>& take);

  // At most 1 MiB; fewer than `length` bytes only at the end of the file.
  Result<FileData> Read(std::string_view path, int64_t offset, size_t length);
  // These change an existing file atomically, with at most 512 KiB.
  Result<VersionedStat> Write(std::string_view path, int64_t offset, std::string_view data,
                              IfVersion condition = {});
  Result<VersionedStat> Append(std::string_view path, std::string_view data,
                               IfVersion condition = {});
  Result<VersionedStat> ReplaceContent(std::string_view path, std::string_view data,
                                       IfVersion condition = {});
  Result<VersionedStat> SetAttr(std::string_view path, const NewAttributes& attributes,
                                LastLink last = LastLink::kFollow, IfVersion condition = {});

  // Names have their namespace: "user.colour". kNoData.
  Result<std::string> GetXattr(std::string_view path, std::string_view name,
                               LastLink last = LastLink::kFollow);
  Result<std::vector<std::string>> ListXattr(std::string_view path,
                                             LastLink last = LastLink::kFollow);
  Status SetXattr(std::string_view path, std::string_view name, std::string_view value,
                  SetXattrMode mode = SetXattrMode::kAny, LastLink last = LastLink::kFollow);
  Status RemoveXattr(std::string_view path, std::string_view name,
                     LastLink last = LastLink::kFollow);
  Result<VersionedStat> SetXattr(std::string_view path, std::string_view name,
                                 std::string_view value, SetXattrMode mode, LastLink last,
                                 IfVersion condition);
  Result<VersionedStat> RemoveXattr(std::string_view path, std::string_view name, LastLink last,
                                    IfVersion condition);

  // Makes `path`, which is created if it is missing, a copy of a local directory. A second call
  // resumes and updates. Files that the source no longer has are kept, unless `deletes` is set.
  [[gnu::abi_tag("v3")]] Result<ImportSummary> Import(const std::string& local_directory,
                                                      const std::string& path,
                                                      const ImportOptions& options = {});

  // The changes below one directory. One caller.
  class Watcher {
   public:
    class Core;
    // Up to 1000 events, as soon as there are any; none after `wait`. kTrimmed: the watcher has
    // fallen too far behind. kNotFound: the directory was removed. After other errors, call again.
    Result<std::vector<FileEvent>> Poll(std::chrono::milliseconds wait);
    // Resumes after everything that Poll has returned.
    std::string cursor() const;

   private:
    friend class Volume;
    explicit Watcher(std::shared_ptr<Core> core) : core_(std::move(core)) {}

    std::shared_ptr<Core> core_;
  };
  // Without a cursor it reports every change that begins after the call has returned.
  Result<Watcher> Watch(std::string_view path, std::string_view cursor = {});

  // An empty file, a directory; owned by this process's user and group. kExists.
  Result<FileStat> Create(std::string_view path, uint32_t mode = 0644);
  Result<FileStat> Mkdir(std::string_view path, uint32_t mode = 0755);
  // A file or an empty directory.
  Status Remove(std::string_view path);
  Status Rename(std::string_view from, std::string_view to, Replace replace = Replace::kAllow);
  Status Remove(std::string_view path, IfVersion condition);
  Result<VersionedStat> Rename(std::string_view from, std::string_view to, Replace replace,
                               IfVersion condition);
  // Creates a symbolic link at `path`.
  Result<VersionedStat> Symlink(std::string_view path, std::string_view target);
  // Gives the object at `path` a further name.
  Result<VersionedStat> Link(std::string_view path, std::string_view new_path,
                             IfVersion condition = {});

 private:
  explicit Volume(std::shared_ptr<VolumeCore> core) : core_(std::move(core)) {}

  std::shared_ptr<VolumeCore> core_;
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_VOLUME_H_
