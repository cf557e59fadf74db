// SPDX-License-Identifier: Apache-2.0
//
// Files: the files of a volume by path, over the same operations as the mount's. Permissions are
// not looked at. Errors are those of fusefs/ops.
#ifndef METARING_FUSEFS_PATH_FILES_H_
#define METARING_FUSEFS_PATH_FILES_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/import.h"
#include "fusefs/ops/ops.h"
#include "fusefs/path/last_name.h"
#include "fusefs/path/path_resolver.h"
#include "fusefs/path/update_kv.h"
#include "fusefs/session/writer_kv.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// One write is one transaction, whatever its offset and the volume's block size.
inline constexpr size_t kWriteBytesMax = 512 << 10;
inline constexpr size_t kReadBytesMax = 1 << 20;
inline constexpr size_t kListEntriesMax = 1000;  // of one page
inline constexpr size_t kStatPathsMax = 1000;
inline constexpr size_t kStatPathBytesMax = 256 << 10;  // of all paths of one call

struct DirectoryPage {
  std::vector<DirectoryEntry> entries;
  Bytes cursor;  // of the next page; empty: this is the last one
};

struct FileContent {
  Bytes data;
  Node node;  // that `data` is from; its version is 0 if the file kept changing during the read
};

enum class WriteMode { kAtOffset, kAppend, kReplace };

// When the content of removed files is deleted.
enum class Cleanup { kAfterEachUpdate, kByCaller };

// Thread-safe.
//
// An update returns the object as it left it. That Node's version is 0 if the object has already
// changed again. With a request id it may also mean that this was a repeat, and then the other
// fields are meaningless too.
class Files {
 public:
  // kNotFound when the keyspace is no volume; kFormatMismatch. Both outlive it.
  static Result<std::unique_ptr<Files>> Open(client::Kv& kv, const Clock& clock,
                                             Cleanup cleanup = Cleanup::kAfterEachUpdate);
  // Mounts of the volume may then answer from memory again.
  ~Files();
  Files(const Files&) = delete;
  Files& operator=(const Files&) = delete;

  // This object, unless its reads are stale. An update must not build on stale reads, so such an
  // object refuses updates, and this returns a second one with linearizable reads.
  Files& ForUpdates() { return linearizable_ ? *linearizable_ : *this; }

  Result<Node> Stat(std::string_view path, Follow follow);
  // One result for each path; not one snapshot.
  Result<std::vector<Result<Node>>> StatMany(std::span<const std::string> paths, Follow follow);
  // All entries with attributes, unsorted; kNotDirectory.
  Result<std::vector<DirectoryEntry>> List(std::string_view path);
  // The same one by one, however many there are; an error of `take` ends it.
  Status List(std::string_view path, const std::function<Status(DirectoryEntry entry)>& take);
  // The first page, or with a cursor a later one. A cursor follows its directory through renames.
  Result<DirectoryPage> ListPage(std::string_view path, ByteView cursor, size_t limit,
                                 bool attributes);
  // The stored content of a file, from its beginning, in pieces of a few MiB; zeros where it has
  // holes. kInvalidArgument for anything else than a file; an error of `take` ends it.
  Status Read(std::string_view path, const std::function<Status(ByteView piece)>& take);
  // Fewer than `length` bytes only at the end of the file.
  Result<FileContent> Read(std::string_view path, int64_t offset, size_t length);
  // The first offset from `offset` on that is in no hole, or the file's size.
  Result<int64_t> FindData(std::string_view path, int64_t offset);
  Result<std::string> ReadLink(std::string_view path);

  Result<Bytes> GetXattr(std::string_view path, std::string_view name, Follow follow);
  Result<std::vector<std::string>> ListXattr(std::string_view path, Follow follow);
  // `request` without its ref.
  Result<Node> SetXattr(std::string_view path, SetXattrRequest request, Follow follow,
                        const UpdateOptions& options = {});
  Result<Node> RemoveXattr(std::string_view path, std::string_view name, Follow follow,
                           const UpdateOptions& options = {});
  // `request` without its ref.
  Result<Node> SetAttr(std::string_view path, SetAttrRequest request, Follow follow,
                       const UpdateOptions& options = {});
  // At most kWriteBytesMax, atomically. `offset` counts only with kAtOffset.
  Result<Node> Write(std::string_view path, WriteMode mode, int64_t offset, ByteView data,
                     const UpdateOptions& options = {});

  // A file or a directory, by the type in `mode`; empty.
  Result<Node> Make(std::string_view path, uint32_t mode, const Caller& caller,
                    const UpdateOptions& options = {});
  // As mkdir -p. `mode` has the permission bits of the last directory.
  Result<Node> MakeDirectories(std::string_view path, uint32_t mode, const Caller& caller);
  Result<Node> Symlink(std::string_view path, std::string_view target, const Caller& caller,
                       const UpdateOptions& options = {});
  Result<Node> Link(std::string_view path, std::string_view new_path,
                    const UpdateOptions& options = {});
  // A file or an empty directory.
  Status Remove(std::string_view path, Removable what = Removable::kAny,
                const UpdateOptions& options = {});
  // As rm -r, and not atomic. It follows no symbolic link at or below the last name.
  Status RemoveAll(std::string_view path);
  Result<Node> Rename(std::string_view from, std::string_view to, bool no_replace,
                      const UpdateOptions& options = {});

  // These take directories by inode number, for walks that must not follow symbolic links.
  Result<ReadDirReply> ListEntries(Ino directory, Cookie after, bool attributes);
  Result<std::optional<Node>> FindDirectory(Ino directory);
  Result<Node> StatEntry(Ino directory, std::string_view name);
  // kConflict if the name of a file has come to mean another one. `check` sees a file as it is at
  // the commit.
  Status RemoveEntry(Ino directory, const std::string& name, const Inode& inode,
                     const EntryCheck& check = {});

  // ops/import.h, below an existing directory.
  Result<std::vector<ImportResult>> Import(std::string_view directory,
                                           std::span<const ImportEntry> entries);
  Result<std::vector<ImportResult>> PreviewImport(std::string_view directory,
                                                  std::span<const ImportEntry> entries);
  // Writes to the staging file of an import. kStale if it was removed.
  Status WriteStaged(const InodeRef& staged, int64_t offset, ByteView data);
  const Volume& volume() const { return volume_; }
  // For walks that call fusefs/ops themselves.
  Context context() {
    return {.kv = kv_,
            .volume = volume_,
            .inos = inos_,
            .usage = usage_,
            .clock = clock_,
            .shared = true,
            .directory_quotas = &quotas_};
  }
  // kReadOnly for a volume with features that this version must not write.
  Status CheckWritable() const;

  // Deletes the content that updates have released, and updates the usage counters. A failure is
  // logged, and a later call or a mount finishes the work.
  void CleanUp();

 private:
  using Step = std::function<Result<Node>(const Context& ctx, UpdateKv& kv)>;
  using ObjectStep = std::function<Result<Node>(const Context& ctx, const InodeRef& ref)>;

  Files(client::Kv& kv, Volume volume, const Clock& clock, Cleanup cleanup)
      : volume_(std::move(volume)),
        cleanup_(cleanup),
        writer_(kv, volume_, clock, NewWriterId()),
        kv_(kv, writer_),
        inos_(kv_),
        clock_(clock),
        usage_settled_at_(clock.MonotonicNanos()) {}
  Result<Bytes> ReadRange(const Node& node, int64_t offset, size_t length);
  // Runs a read of the object at `path`, again if the object moves in between.
  template <typename Reply, typename Body>
  Result<Reply> ReadObject(std::string_view path, Follow follow, const Body& body);
  // Runs an update, again if its object moves in between. `frees`: it may release content.
  Result<Node> Update(const UpdateOptions& options, bool frees, const Step& step);
  Result<Node> UpdateObject(std::string_view path, Follow follow, const UpdateOptions& options,
                            bool frees, const ObjectStep& step);
  Result<Node> MakeAt(std::string_view path, MakeRequest request, const UpdateOptions& options);
  void SettleUsage();

  const Volume volume_;
  const Cleanup cleanup_;
  Writer writer_;
  WriterKv kv_;
  InoAllocator inos_;
  UsageLedger usage_;
  PathResolver resolver_;
  ContendedKeys contended_;
  const Clock& clock_;
  QuotaLedger quotas_{kv_, clock_, Counting::kBesideDirectories};
  std::atomic<int64_t> usage_settled_at_;  // monotonic
  std::atomic<bool> needs_sweep_{false};
  std::unique_ptr<Files> linearizable_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_FILES_H_
