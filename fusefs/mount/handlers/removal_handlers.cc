// SPDX-License-Identifier: Apache-2.0
//
// unlink, rmdir, rename.
//
// Whether a file that loses its last name must be kept depends on whether it is open, so the name
// is looked up first, the removal announced for that inode (OpenCounts), and the operation told to
// do it only if the name still means that inode.
#include <linux/fs.h>

#include <memory>
#include <string>
#include <utility>

#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/handlers/permission_rules.h"

namespace metaring::fusefs::mount {
namespace {

// How often a removal starts again because the name means another inode than it did.
constexpr int kRemovalAttemptsMax = 64;

std::unique_ptr<MoveGate::Moving> Announce(Filesystem& filesystem) {
  return std::make_unique<MoveGate::Moving>(filesystem.moves);
}

// Whether it may be done although it has failed.
template <typename T>
bool IsInDoubt(const Result<T>& result) {
  return !result && result.error().code == ErrorCode::kUnknownOutcome;
}

Result<Removed> UnlinkOnce(Filesystem& filesystem, Ino parent, const char* name,
                           const EntryCheck& check) {
  ASSIGN_OR_RETURN(std::optional<Ino> known, Recall(filesystem.context, parent, name));
  if (!known) {
    // That there is no such name is not for memory to say.
    ASSIGN_OR_RETURN(const Node node, Lookup(filesystem.context, parent, name));
    known = node.inode.ino;
  }
  const Ino ino = *known;
  UnlinkRequest unlink;
  unlink.parent = parent;
  unlink.name = name;
  unlink.expected = ino;
  unlink.check = check;
  filesystem.write_leases.Surrender(ino);
  ASSIGN_OR_RETURN(unlink.if_last, filesystem.BeginRemoval(ino));
  auto moving = Announce(filesystem);
  Result<Removed> removed = Unlink(filesystem.context, unlink);
  if (IsInDoubt(removed)) {
    filesystem.doubts.Add({std::move(moving), {parent, name}, {}, false, ino});
    return removed;
  }
  if (removed) filesystem.NoteRemoved(*removed);
  moving.reset();
  filesystem.EndRemoval(ino, removed ? &*removed : nullptr);
  filesystem.write_leases.Surrender(ino);
  return removed;
}

void HandleUnlink(fuse_req_t request, fuse_ino_t parent, const char* name) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  const EntryCheck check = EntryCheckFor(filesystem, reply);
  filesystem.writeback.StoreKeptData();
  for (int attempt = 1;; ++attempt) {
    const Result<Removed> removed = UnlinkOnce(filesystem, ToIno(parent), name, check);
    if (removed) {
      reply.Ok();
      return;
    }
    if (removed.error().code != ErrorCode::kStale || attempt == kRemovalAttemptsMax) {
      reply.Fail(removed.error());
      return;
    }
  }
}

void HandleRmdir(fuse_req_t request, fuse_ino_t parent, const char* name) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  const Result<Removed> removed =
      Rmdir(filesystem.context, ToIno(parent), name, EntryCheckFor(filesystem, reply));
  if (!removed) {
    reply.Fail(removed.error());
    return;
  }
  filesystem.NoteRemoved(*removed);
  filesystem.atimes.Forget(removed->inode.ino);
  reply.Ok();
}

void NoteRenamed(Filesystem& filesystem, const Result<Renamed>& renamed) {
  if (!renamed) return;
  filesystem.inodes.Move(renamed->moved.inode.ino, renamed->moved.place);
  if (const auto& other = renamed->exchanged) {
    filesystem.inodes.Move(other->inode.ino, other->place);
  }
  if (renamed->replaced) filesystem.NoteRemoved(*renamed->replaced);
}

// The kernel's listing of a directory has the ".." from before.
void DropListing(Filesystem& filesystem, const Inode& moved) {
  if (moved.IsDirectory()) filesystem.invalidator.ListingChanged(moved.ino);
}

// A write lease covers the key of a record, which a rename changes.
void SurrenderByName(Filesystem& filesystem, Ino parent, const std::string& name) {
  if (filesystem.write_leases.empty()) return;
  const auto ino = Recall(filesystem.context, parent, name);
  if (ino && *ino) filesystem.write_leases.Surrender(**ino);
}

// For what was leased or cached between SurrenderByName and the commit.
void FollowWithLeases(Filesystem& filesystem, const RenameRequest& rename, const Renamed& renamed) {
  const Place from{rename.old_parent, rename.old_name};
  const Place to{rename.new_parent, rename.new_name};
  filesystem.write_leases.Surrender(renamed.moved.inode.ino);
  filesystem.coherence.NoteRenamed(from, to, renamed.moved);
  if (renamed.replaced) filesystem.write_leases.Surrender(renamed.replaced->inode.ino);
  if (!renamed.exchanged) return;
  filesystem.write_leases.Surrender(renamed.exchanged->inode.ino);
  filesystem.coherence.NoteRenamed(to, from, *renamed.exchanged);
}

// The kernel keeps a cached entry's timeout when it moves the entry. After ESTALE it looks the
// names up again, and those lookups leave no timeout.
bool NeedsFreshLookup(Filesystem& filesystem, const RenameRequest& rename) {
  const Place from{rename.old_parent, rename.old_name};
  const Place to{rename.new_parent, rename.new_name};
  const bool escapes = filesystem.coherence.WouldEscapeLease(from, to) ||
                       (rename.exchange && filesystem.coherence.WouldEscapeLease(to, from));
  const uint32_t thread = CurrentRequestExtras().thread;
  if (escapes && filesystem.retries.Begin(thread, StaleRetries::Call::kRename)) return true;
  filesystem.retries.End(thread);
  return false;
}

// A file whose content is lost or cannot be stored must not replace one that is whole.
Status MakeComplete(Filesystem& filesystem, Ino parent, const std::string& name) {
  if (!filesystem.writeback.MayBeIncomplete()) return {};
  ASSIGN_OR_RETURN(const auto ino, Recall(filesystem.context, parent, name));
  return ino ? filesystem.writeback.MakeComplete(*ino) : Status{};
}

Status RenameOnce(Filesystem& filesystem, RenameRequest rename) {
  RETURN_IF_ERROR(MakeComplete(filesystem, rename.old_parent, rename.old_name));
  if (rename.exchange) {
    RETURN_IF_ERROR(MakeComplete(filesystem, rename.new_parent, rename.new_name));
  }
  filesystem.writeback.StoreKeptData();
  SurrenderByName(filesystem, rename.old_parent, rename.old_name);
  SurrenderByName(filesystem, rename.new_parent, rename.new_name);
  // The inode that is about to be replaced, if there is one.
  std::optional<Ino> target;
  if (!rename.no_replace && !rename.exchange) {
    ASSIGN_OR_RETURN(target, Recall(filesystem.context, rename.new_parent, rename.new_name));
    rename.expected_target = target.value_or(Ino{});
  }
  if (target) {
    ASSIGN_OR_RETURN(rename.if_last, filesystem.BeginRemoval(*target));
  }
  auto moving = Announce(filesystem);
  const Result<Renamed> renamed = Rename(filesystem.context, rename);
  if (IsInDoubt(renamed)) {
    filesystem.doubts.Add({std::move(moving),
                           {rename.old_parent, rename.old_name},
                           Place{rename.new_parent, rename.new_name},
                           rename.exchange,
                           target});
    return Fail(renamed.error());
  }
  NoteRenamed(filesystem, renamed);
  moving.reset();
  if (target) {
    const bool replaced = renamed && renamed->replaced;
    filesystem.EndRemoval(*target, replaced ? &*renamed->replaced : nullptr);
  }
  if (!renamed) return Fail(renamed.error());
  FollowWithLeases(filesystem, rename, *renamed);
  if (rename.old_parent != rename.new_parent) {
    DropListing(filesystem, renamed->moved.inode);
    if (renamed->exchanged) DropListing(filesystem, renamed->exchanged->inode);
  }
  return {};
}

void HandleRename(fuse_req_t request, fuse_ino_t parent, const char* name, fuse_ino_t new_parent,
                  const char* new_name, unsigned int flags) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  constexpr unsigned int kBoth = RENAME_NOREPLACE | RENAME_EXCHANGE;
  if ((flags & ~kBoth) != 0 || (flags & kBoth) == kBoth) {
    reply.Errno(EINVAL);
    return;
  }
  RenameRequest rename;
  rename.old_parent = ToIno(parent);
  rename.old_name = name;
  rename.new_parent = ToIno(new_parent);
  rename.new_name = new_name;
  rename.no_replace = (flags & RENAME_NOREPLACE) != 0;
  rename.exchange = (flags & RENAME_EXCHANGE) != 0;
  rename.check = EntryCheckFor(filesystem, reply);
  if (NeedsFreshLookup(filesystem, rename)) {
    reply.Errno(ESTALE);
    return;
  }
  for (int attempt = 1;; ++attempt) {
    const Status status = RenameOnce(filesystem, rename);
    if (status) {
      reply.Ok();
      return;
    }
    if (status.error().code != ErrorCode::kStale || attempt == kRemovalAttemptsMax) {
      reply.Fail(status.error());
      return;
    }
  }
}

}  // namespace

void AddRemovalHandlers(fuse_lowlevel_ops& handlers) {
  handlers.unlink = HandleUnlink;
  handlers.rmdir = HandleRmdir;
  handlers.rename = HandleRename;
}

}  // namespace metaring::fusefs::mount
