// SPDX-License-Identifier: Apache-2.0
//
// Names: the operations that give the kernel a name, and that list directories.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_NAMES_H_
#define METARING_FUSEFS_VFS_OPERATIONS_NAMES_H_

#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

// One reply to READDIR or READDIRPLUS, which is filled entry by entry.
class Listing {
 public:
  virtual ~Listing() = default;
  virtual bool has_attributes() const = 0;
  virtual size_t free_bytes() const = 0;
  virtual size_t BytesOf(const std::string& name) const = 0;
  // It must fit. Without `is_counted`, only the inode's number and type are valid.
  virtual void Add(const std::string& name, const EntryReply& entry, bool is_counted,
                   Cookie cookie) = 0;
};

// Each entry in a reply counts as one reference. Forget it if the reply is not delivered.
class Names {
 public:
  explicit Names(const OperationParts& parts) : parts_(parts) {}

  // kNotFound, or an entry with inode number 0 if the kernel may cache that.
  Result<EntryReply> Lookup(const Request& request, Ino parent, const std::string& name);
  void Forget(Ino ino, uint64_t count) {
    // The count can include references from a crashed daemon.
    parts_.inodes.Forget(ino, count, parts_.options.follows_crash && parts_.opens.handles(ino) > 0);
  }
  // mknod, mkdir and symlink. The caller in `make` is ignored.
  Result<EntryReply> Make(const Request& request, MakeRequest make);
  Result<EntryReply> Link(const Request& request, Ino ino, const Place& name);
  Result<std::string> ReadLink(Ino ino);

  // False: the kernel may list directories without opening them, and cache the listings.
  bool opens_directories() const;
  Status OpenDirectory(Ino ino);
  void CloseDirectory(Ino ino) { parts_.directories.Close(ino); }
  // Adds the entries after that cookie. False if there are some, and not even the first fits.
  Result<bool> List(const Request& request, Ino directory, Cookie after, Listing& listing);
  // False: each change is durable when it is acknowledged, so the kernel need not ask.
  bool syncs_directories() const { return parts_.unflushed.is_writeback(); }
  Status SyncDirectory(Ino ino) { return parts_.unflushed.FsyncDirectory(ino); }

 private:
  // A directory that a lookup or listing has found under another parent.
  struct Move {
    Place old_name;
    std::optional<decltype(Request::thread)> thread;  // of the first lookup there
  };
  // The drop of such a directory's old entry, which had not ended when a rename's lookup did.
  struct LateDrop {
    Invalidator::Ticket drop;
    Ino old_parent;
    Ino new_parent;
  };

  Result<Node> Find(Ino parent, std::string_view name);
  void NoteDirectoryFound(const Request& request, Ino parent, const Node& directory);
  // For a directory found in `parent`. Returns its old name if that was under another parent.
  std::optional<Place> UpdatePlace(Ino parent, const Node& directory);
  void NoteMove(Ino directory, Move move);
  // False if the kernel may have an entry for the inode that has this name now.
  bool IsOutdated(const Place& name);
  Invalidator::Ticket QueueDrop(const Place& name);
  void AwaitLateDrop(const Request& request, Ino parent);
  // Drops the old entry of a moved directory if the kernel may have failed to move it.
  void DropBeforeRetry(const Request& request, Ino parent, Ino directory);
  Result<Node> LinkRecord(Ino ino, LinkRequest link);
  Ino ParentOf(Ino directory);
  void AddDots(Ino directory, Cookie after, Listing& listing);
  void AddEntry(const Request& request, Ino directory, const DirectoryEntry& entry, FlushMark mark,
                Listing& listing);

  const OperationParts& parts_;

  Mutex mutex_;  // innermost
  std::unordered_map<Ino, Move> moves_ GUARDED_BY(mutex_);
  std::unordered_map<decltype(Request::thread), LateDrop> late_drops_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_NAMES_H_
