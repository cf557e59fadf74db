// SPDX-License-Identifier: Apache-2.0
//
// The filesystem's operations: request + Kv -> Result<Reply>. One .cc file for each operation. The
// mount, the command line and libraries that address files by path all call these.
//
// An operation reads what it needs, decides, and ends in at most one transaction that compares what
// it decided by; when it loses against another writer it starts again, kAttemptsMax times at most,
// then kConflict. Errors are those of POSIX by ErrorCode; kCorrupt for a record that does not
// decode. Permission to traverse, read and write is the caller's business (in the mount the
// kernel's, by default_permissions); what only a filesystem can decide is here: inheritance of
// group and ACL, and which bits a change clears.
#ifndef METARING_FUSEFS_OPS_OPS_H_
#define METARING_FUSEFS_OPS_OPS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/meta/epochs.h"
#include "fusefs/meta/inode.h"
#include "fusefs/meta/recent_records.h"
#include "fusefs/meta/usage.h"
#include "fusefs/meta/volume.h"
#include "fusefs/ops/write_basis.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

inline constexpr int kAttemptsMax = 64;

class AppendIds;
class Quota;
class QuotaLedger;
class WriteFence;

// Thread-safe by its parts; outlives every call.
struct Context {
  client::Kv& kv;
  const Volume& volume;
  InoAllocator& inos;
  UsageLedger& usage;
  const Clock& clock;
  // Of a volume behind a network; `kv` is the same one. Changes are tried with what it remembers.
  RecentRecords* recent = nullptr;
  // Others may have files of the volume open: a file that loses its last name, or gets another one,
  // leaves something for them (leftovers.h).
  bool shared = false;
  Epochs* epochs = nullptr;         // of a mount with a session (fusefs/session)
  AppendIds* append_ids = nullptr;  // of a mount whose replies can be lost
  // An attempt with what is remembered; `kv` is the same one.
  RecentRecords::Guess* guess = nullptr;
  WriteFence* fence = nullptr;  // of a mount whose locks hold across mounts
  Quota* quota = nullptr;       // of a mount; without it, the limits are those of `volume`
  QuotaLedger* directory_quotas = nullptr;  // without it, every change reads its quotas

  // The same over another Kv, of which nothing is remembered.
  Context Over(client::Kv& other) const {
    return {other,  volume,     inos,    usage, clock, nullptr,         shared,
            epochs, append_ids, nullptr, fence, quota, directory_quotas};
  }
  // The same for such an attempt.
  Context By(RecentRecords::Guess& attempt) const {
    Context context = Over(attempt);
    context.guess = &attempt;
    return context;
  }
};

// Who asks: owner and group of what is made.
struct Caller {
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t umask = 0;
  // May keep the setgid bit of a file whose group it is not in (root, CAP_FSETID), and so on.
  bool privileged = true;
};

// An object as an operation found or left it.
struct Node {
  Inode inode;
  Place place;
  // Of the record with its attributes. Valid only in the result of a read, not of a change.
  uint64_t version = 0;
  InodeRef ref() const { return {inode.ino, place, inode.IsDirectory()}; }
};

// --- finding -------------------------------------------------------------------------------------

// kNotFound for a missing name, kNameTooLong, kInvalidArgument for "", a slash or a NUL in it.
Result<Node> Lookup(const Context& ctx, Ino parent, std::string_view name);
// What has the name, from memory if it is known there (Context::recent), also that nothing has: for
// an operation that is told what it must find.
Result<std::optional<Ino>> Recall(const Context& ctx, Ino parent, std::string_view name);
// kStale when it is not where `ref` says (any more).
Result<Node> GetAttr(const Context& ctx, const InodeRef& ref);
// A directory as it was a while ago, with all that has been changed through this context since.
// Nothing when that is not known without a read.
struct RecentDirectory {
  Inode inode;
  int64_t age_nanos = 0;
};
std::optional<RecentDirectory> RecallAttr(const Context& ctx, Ino directory, int64_t age_max_nanos);
// The parent directory of a directory (the root is its own parent).
Result<Node> LookupParent(const Context& ctx, Ino directory);

// A path from the root of the volume, whether it begins with a slash or not. Symbolic links on the
// way are followed inside the volume; `follow` says whether the last name's is. A final slash
// always follows it, and needs a directory. Permissions are not checked. kNotFound, kNotDirectory,
// kNameTooLong, kTooManyLinks (symbolic links).
inline constexpr size_t kPathBytesMax = 4095;
enum class Follow { kAll, kNotLast };
Result<Node> Walk(const Context& ctx, std::string_view path, Follow follow);

// --- making and removing
// ---------------------------------------------------------------------------

struct MakeRequest {
  Ino parent;
  std::string name;
  uint32_t mode = 0;  // with type; umask not yet applied (a default ACL takes its place)
  uint64_t rdev = 0;
  std::string symlink_target;  // with S_IFLNK
  Caller caller;
};
// Files of every type, symlinks and directories: open(O_CREAT|O_EXCL), mknod, symlink, mkdir.
// kExists, kNotFound (the parent is gone), kTooManyLinks (subdirectories), kNoSpace.
Result<Node> Make(const Context& ctx, const MakeRequest& request);

// open(O_TMPFILE): a regular file without a name, kept like a file that was unlinked while open.
// The request's name is ignored.
struct Unnamed {
  Node node;
  // A session does not sweep the file while this is held. Hold it until the file counts as open.
  std::shared_ptr<Epoch> epoch;
};
Result<Unnamed> MakeUnnamed(const Context& ctx, const MakeRequest& request);

// Runs in each attempt of an operation that gives the inode a new name. An error ends the
// operation.
using NamingCheck = std::function<Status(Ino ino)>;

struct LinkRequest {
  InodeRef target;
  Ino new_parent;
  std::string new_name;
  bool unnamed = false;  // the target is of MakeUnnamed, so this may be its first name
  NamingCheck check = {};
  bool spans_quotas = false;  // allowed, because the link is a copy of one that exists
};
// A further name. The target's record moves to a place of its own with its second link.
// kNotPermitted for directories, kExists, kTooManyLinks.
Result<Node> Link(const Context& ctx, const LinkRequest& request);

// What became of an object that lost a name.
struct Removed {
  Inode inode;            // after the operation; nlink 0: the last name is gone
  Place place;            // where its record is now; meaningless when it is `erased`
  bool erased = false;    // record and content are gone, or are in the reclaim queue
  bool orphaned = false;  // no name, but kept until ReclaimOrphans, or until its epoch is swept
};

// Tells an operation that removes names whether to keep a removed object, because it is open. On a
// shared volume files are always kept.
enum class IfLast { kErase, kOrphan };

// Lets the caller refuse to remove or move the object that a name refers to at the moment of the
// transaction. `changes_parent`: the object moves to another directory. Empty: no check.
using EntryCheck = std::function<Status(Ino parent, const Node& object, bool changes_parent)>;

struct UnlinkRequest {
  Ino parent;
  std::string name;
  IfLast if_last = IfLast::kErase;
  // When set, the name must still mean this object (else kStale): `if_last` was decided for it.
  std::optional<Ino> expected;
  EntryCheck check = {};
};
// kIsDirectory, kNotFound.
Result<Removed> Unlink(const Context& ctx, const UnlinkRequest& request);

// kNotEmpty, kNotDirectory, kNotFound.
Result<Removed> Rmdir(const Context& ctx, Ino parent, std::string_view name,
                      const EntryCheck& check = {});

struct RenameRequest {
  Ino old_parent;
  std::string old_name;
  Ino new_parent;
  std::string new_name;
  bool no_replace = false;          // RENAME_NOREPLACE: kExists instead of replacing
  bool exchange = false;            // RENAME_EXCHANGE: both must exist; not with no_replace
  IfLast if_last = IfLast::kErase;  // for a replaced file
  // When set, the new name must still mean this object, or, with Ino{}, nothing (else kStale).
  std::optional<Ino> expected_target;
  EntryCheck check = {};  // for the source and, if there is one, the target
  // RENAME_WHITEOUT: the old name becomes a character device 0:0 of this owner. Not with exchange.
  std::optional<Caller> whiteout = std::nullopt;
  NamingCheck check_moved = {};
};
struct Renamed {
  Node moved;                       // with its new place
  std::optional<Node> exchanged;    // with its new place
  std::optional<Removed> replaced;  // what had the new name
};
// kInvalidArgument for a directory into itself or below, kNotEmpty, kIsDirectory, kNotDirectory.
// Two names of one inode: nothing is done (POSIX), `moved` is the object at its old place.
Result<Renamed> Rename(const Context& ctx, const RenameRequest& request);

// --- attributes ----------------------------------------------------------------------------------

struct SetAttrRequest {
  InodeRef ref;
  std::optional<uint32_t> mode;  // permission bits; the type is kept
  std::optional<uint32_t> uid;
  std::optional<uint32_t> gid;
  std::optional<Time> atime;
  std::optional<Time> mtime;
  std::optional<Time> ctime;  // else now
  // Truncation, up or down. kIsDirectory; kInvalidArgument for what has no content; kFileTooBig.
  std::optional<int64_t> size;
  bool clear_suid_sgid = false;  // what a write, truncate or chown by an unprivileged caller clears
  bool clear_sgid = false;  // also without group execute: the caller is outside the file's group
  Caller caller;
};
Result<Node> SetAttr(const Context& ctx, const SetAttrRequest& request);

// That an object was read.
struct Accessed {
  InodeRef ref;
  Time when;
  bool strict = false;  // strictatime: stored even if relatime would skip it
};
// Raises access times where relatime (mount(8)) wants it, many in one transaction. What is gone, or
// changes meanwhile, stays as it is: an access time is not worth a second attempt.
Status StoreAtimes(const Context& ctx, std::span<const Accessed> accessed);

struct SetXattrRequest {
  InodeRef ref;
  std::string name;  // with its namespace; system.posix_acl_access and _default are checked and
                     // kept in step with the mode
  Bytes value;
  bool create = false;      // XATTR_CREATE: kExists when it is there
  bool replace = false;     // XATTR_REPLACE: kNoData when it is not
  bool clear_sgid = false;  // with an access ACL: the kernel found the caller outside the group
};
// kTooBig for the value, kOutOfRange for the name, kNoSpace over kXattrTotalBytesMax or the list's
// limit, kUnsupported for a namespace that is not user, trusted, security or the two ACLs.
Result<Node> SetXattr(const Context& ctx, const SetXattrRequest& request);
Result<Bytes> GetXattr(const Context& ctx, const InodeRef& ref, std::string_view name);  // kNoData
Result<std::vector<std::string>> ListXattr(const Context& ctx, const InodeRef& ref);
Result<Node> RemoveXattr(const Context& ctx, const InodeRef& ref,
                         std::string_view name);  // kNoData

// --- directories
// -----------------------------------------------------------------------------------

// A position in a directory: 0 is the start; else 63 bits of the last name's hash. It stays good
// while other names come and go. "." and ".." are the mount's (cookies 1 and 2).
using Cookie = uint64_t;
inline constexpr Cookie kFirstEntryCookie = 3;  // no entry has a smaller one

struct DirectoryEntry {
  std::string name;
  Cookie cookie =
      0;  // of this entry; entries of equal hash share one and are never split over pages
  Ino ino;
  uint32_t type = 0;         // S_IFMT bits
  std::optional<Node> node;  // with attributes
};
struct ReadDirRequest {
  Ino directory;
  Cookie after = 0;
  size_t limit = 128;       // entries; a page may have more when hashes are equal
  bool attributes = false;  // fill in `node`: one scan, plus one batch for subdirectories and links
};
struct ReadDirReply {
  std::vector<DirectoryEntry> entries;  // in the order of their cookies
  bool end = false;                     // nothing follows
};
Result<ReadDirReply> ReadDir(const Context& ctx, const ReadDirRequest& request);

// --- content
// ---------------------------------------------------------------------------------------

// One block of a file, whole: bytes past the end of the file are not stored. Block n holds the
// bytes [n * block_bytes, (n+1) * block_bytes).
struct Block {
  uint64_t index = 0;
  Bytes data;  // at most block_bytes; shorter: the rest reads as zeros
};

// kNoData for a catalogued file (Inode::content_absent). Every operation that reads content or
// keeps a part of it fails that way; truncating to nothing makes the file an ordinary one.
Status CheckHasContent(const Inode& inode);

// The blocks of [first, first + count), those that exist; a missing one is a hole. `inode` as last
// read: it says where the content is. kStale when the record moved meanwhile.
Result<std::vector<Block>> ReadBlocks(const Context& ctx, const Node& node, uint64_t first,
                                      uint64_t count);

// Bytes that were written inside one block.
struct BlockRange {
  uint64_t index = 0;
  Bytes data;
  size_t begin = 0;  // offset in the block; begin + data.size() <= block_bytes
};
// Cuts `data`, written at `offset`, at block boundaries.
std::vector<BlockRange> RangesOf(int64_t offset, ByteView data, uint32_t block_bytes);

// Changed content and attributes of an open file, brought to the store. Each range is merged into
// the stored block under a compare of the file's version, so bytes outside the ranges keep what
// other writers put there. Ranges leave in transactions of at most kTransactionBytesMax, each with
// a size that covers its blocks, so that no crash leaves blocks past the end of the file;
// attributes leave with the last, but mode bits that the request clears go with the first.
struct WriteBackRequest {
  InodeRef ref;
  std::vector<BlockRange> ranges;  // in file order, without overlap
  std::optional<int64_t> size;     // the least size afterwards: shrinking is SetAttr's
  std::optional<uint32_t> mode;    // fchmod
  std::optional<uint32_t> uid;     // fchown
  std::optional<uint32_t> gid;
  std::optional<Time> atime;
  std::optional<Time> mtime;
  std::optional<Time> ctime;
  bool clear_suid_sgid = false;
  bool clear_sgid = false;       // as in SetAttrRequest
  bool drop_capability = false;  // for writers that the kernel does not see
  // Drops the old content in the same transaction. `ranges` must fit into one, and `size` be set.
  bool replace = false;
  // Follows each transaction. kIo if it does not admit one.
  WriteBasis* basis = nullptr;
  // The changes were acknowledged under a grant of space. They pass the quota, and may use the
  // reserve of a full store.
  bool is_granted = false;
  bool passes_directory_quotas = false;  // they had ample room when the changes were acknowledged
  uint64_t quota_holder = 0;             // as in Batch::EndHolds, for an append
};
Result<Node> WriteBack(const Context& ctx, const WriteBackRequest& request);

// The most that one transaction appends.
inline constexpr size_t kAppendBytesMax = 1 << 20;

// Bytes for the end of a file, and what is known about earlier attempts to store them.
struct PendingAppend {
  struct Attempt {
    int64_t offset = 0;
    uint64_t generation = 0;
    int64_t began_nanos = 0;                        // monotonic
    std::optional<client::Transaction> query = {};  // asks for the outcome (append_ids.h)
    std::optional<Time> ctime = {};                 // of the changes that went with it
  };
  Bytes data;  // at most kAppendBytesMax; must not change while `unconfirmed` is set
  std::optional<Attempt> unconfirmed = {};  // the last attempt whose outcome is unknown
};
// Stores `changes`, then adds `append.data` at the end of the file in one transaction that also
// chooses the offset. On kUnknownOutcome it sets `append.unconfirmed`; calling it again with the
// same `append` does not add the data a second time, and clears the data if it finds them stored.
Result<Node> Append(const Context& ctx, const WriteBackRequest& changes, PendingAppend& append);

struct FallocateRequest {
  InodeRef ref;
  int64_t offset = 0;
  int64_t length = 0;
  bool keep_size = false;
  bool punch_hole = false;  // with keep_size
  bool zero_range = false;
  bool clear_suid_sgid = false;  // as in SetAttrRequest
};
Result<Node> Fallocate(const Context& ctx, const FallocateRequest& request);

// lseek(2) SEEK_DATA and SEEK_HOLE. kNoData stands for ENXIO (offset past the end, no data behind
// it).
enum class Seek { kData, kHole };
Result<int64_t> SeekContent(const Context& ctx, const Node& node, int64_t offset, Seek what);

// --- the volume
// --------------------------------------------------------------------------------------

struct VolumeUsage {
  uint64_t bytes_used = 0;
  uint64_t inodes_used = 0;
};
// Never negative, whatever the counters say.
Result<VolumeUsage> StatVolume(const Context& ctx);

// Erases orphans and their content, on a volume that is not shared. Nothing for what is none.
Status ReclaimOrphans(const Context& ctx, const std::vector<Ino>& inos);
// Finishes what a crash or an Unlink left: with `orphans_too` (at mount, when nobody else has the
// volume open) every orphan; and always the queue of content to erase. Works in bounded steps;
// returns how many objects and generations it finished.
Result<uint64_t> SweepVolume(const Context& ctx, bool orphans_too);
// The same for a program that shares the volume and has no session: with the orphans, unless
// somebody has the volume mounted, who will see to them.
Result<uint64_t> SweepSharedVolume(const Context& ctx);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_OPS_H_
