// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/handles.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <utility>

#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/vfs/operations/permission_rules.h"

namespace metaring::fusefs::vfs {
namespace {

MakeRequest NewFileRequest(const Request& request, const Place& name, uint32_t mode) {
  MakeRequest make;
  make.parent = name.parent;
  make.name = name.name;
  make.mode = S_IFREG | (mode & 07777);
  make.caller = CallerOf(request);
  return make;
}

// The quotas of a file without a name get its space back at its last close, long before the sweep.
void RefundIfLast(const OperationParts& parts, Ino ino) {
  if (!parts.options.shared || !parts.context.directory_quotas->is_used()) return;
  if (parts.opens.handles(ino) != 1) return;
  if (!parts.opens.IsUnnamed(ino) && !parts.inodes.FindErased(ino)) return;
  if (const auto ref = parts.inodes.Find(ino))
    ChargeOrphanIfOpen(parts.context, *ref, /*is_open=*/false);
}

// The kernel may still have pages of the file that a crashed daemon lost, or knew to be stale.
Status PurgeAfterCrash(const OperationParts& parts, Ino ino) {
  if (!parts.options.follows_crash || parts.inodes.IsPurged(ino)) return {};
  if (!parts.inodes.Find(ino)) return Fail(ErrorCode::kStale, "the daemon was restarted");
  if (!parts.invalidator.Await(parts.invalidator.Queue(ino, Stale::kContent),
                               parts.options.wait_max)) {
    return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not drop a file's cached pages");
  }
  parts.inodes.NotePurged(ino);
  return {};
}

}  // namespace

// Appends to a shared volume bypass the page cache, which would keep them at a guessed offset and
// split them at page boundaries. Before Linux 6.6 direct I/O forbids shared mappings, so there a
// handle that can be mapped keeps the cache.
OpenReply Handles::Register(const Request& request, const Node& node, int flags) {
  const int access = flags & O_ACCMODE;
  uint64_t bits = 0;
  if (access != O_RDONLY) bits |= Handle::kWrites;
  if (access != O_WRONLY) bits |= Handle::kReads;
  if ((flags & O_DSYNC) != 0) bits |= Handle::kSync;
  const bool may_be_direct =
      access == O_WRONLY || (access == O_RDWR && parts_.kernel.maps_direct_io());
  if (parts_.options.shared && (flags & O_APPEND) != 0 && may_be_direct) bits |= Handle::kDirect;
  // The pages of a file with a lost lock stay empty (Content::AdmitRead).
  if (access == O_RDONLY && parts_.locks.IsLost(node.inode.ino)) bits |= Handle::kDirect;
  const Handle handle(parts_.losses.NewHandle(), bits);
  if (handle.writes()) {
    const auto file = parts_.unflushed.files().Acquire(node);
    if (handle.is_mappable()) ++file->mappable_handles();
  }
  if (handle.is_mappable()) parts_.locks.NoteMappableOpen(request, node.inode.ino);
  // Any close ends the fcntl locks of its process.
  return {handle, /*keeps_pages=*/true, handle.writes() || parts_.locks.is_enabled()};
}

// A file of holes shows a block while it can be mapped (Coherence::WithBlocksShown).
void Handles::RefreshBlocks(const Inode& inode, Handle handle) {
  if (handle.is_mappable() && inode.size > 0 && inode.bytes_allocated == 0) {
    parts_.invalidator.AttributesChanged(inode.ino);
  }
}

// --- open ----------------------------------------------------------------------------------------

// If the file has lost its name since the kernel looked it up, ESTALE makes the kernel look again.
// It does so only once. After that the file is opened without its name, as on a local filesystem.
Result<Node> Handles::LoadForOpen(const Request& request, Ino ino) {
  Result<Node> node = parts_.locator.Load(ino, /*opening=*/1);
  const bool is_stale = parts_.options.shared && !node && node.error().code == ErrorCode::kStale;
  if (is_stale && parts_.retries.BeginOpen(request.thread)) return node;
  parts_.retries.End(request.thread);
  if (!is_stale) return node;
  return parts_.locator.Load(ino);
}

// O_TRUNC of a CREATE that finds the file. After OPEN the kernel sends a SETATTR instead.
Result<Node> Handles::Truncate(const Request& request, const Node& node) {
  const Ino ino = node.inode.ino;
  Inode before = node.inode;
  parts_.attributes.Overlay(before);
  SetAttrRequest set;
  set.size = 0;
  set.clear_suid_sgid = request.kill_suidgid;
  set.clear_sgid = set.clear_suid_sgid && ClearsPlainSgid(parts_.kernel, request, before);
  set.caller = CallerOf(request);
  const auto truncate = [&] {
    return parts_.locator.WithRef(ino, [&](const InodeRef& ref) {
      set.ref = ref;
      return SetAttr(parts_.context, set);
    });
  };
  PendingAttributes change;
  change.size = 0;
  change.mtime = change.ctime = parts_.attributes.Now();
  const auto file = parts_.unflushed.files().Find(ino);
  Result<Node> truncated =
      file ? file->Alter(/*write_back_first=*/true, change, truncate) : truncate();
  if (set.clear_suid_sgid && (before.mode & (S_ISUID | S_ISGID)) != 0) {
    parts_.invalidator.AttributesChanged(ino);
  }
  parts_.background.Sweep();
  return truncated;
}

// On success the handle is counted.
Result<Node> Handles::OpenExisting(const Request& request, Ino ino, int flags) {
  RETURN_IF_ERROR(parts_.opens.Open(ino));
  Result<Node> node = LoadForOpen(request, ino);
  // Linux also truncates with O_RDONLY; the kernel has checked for write permission.
  if (node && (flags & O_TRUNC) != 0) node = Truncate(request, *node);
  if (!node) parts_.orphans.Close(ino);
  return node;
}

Result<OpenReply> Handles::Open(const Request& request, Ino ino, int flags) {
  RETURN_IF_ERROR(PurgeAfterCrash(parts_, ino));
  RETURN_IF_ERROR(parts_.locks.PrepareOpen(ino));
  const FlushMark mark = parts_.attributes.Mark();
  ASSIGN_OR_RETURN(Node node, OpenExisting(request, ino, flags));
  OpenReply reply = Register(request, node, flags);
  const Status is_usable = CheckNotRetired(parts_, request, ino);
  const Result<Inode> inode =
      is_usable ? parts_.attributes.Current(std::move(node.inode), mark) : Fail(is_usable.error());
  if (!inode) {
    Release(ino, reply.handle);
    return Fail(inode.error());
  }
  const auto refresh = [&]() -> Result<bool> {
    // What another mount has published by its close is seen from here on.
    if (parts_.options.shared && !parts_.has_leases && !parts_.invalidator.AttributesChanged(ino))
      return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not drop a file's attributes");
    RefreshBlocks(*inode, reply.handle);
    return parts_.pages.NoteOpen(request, *inode, reply.handle.reads());
  };
  const Result<bool> are_current = refresh();
  if (!are_current) {
    Release(ino, reply.handle);
    return Fail(are_current.error());
  }
  if (!reply.handle.reads()) return reply;
  // If an access time is due, the pages are dropped once, so that the next read reaches the mount.
  reply.keeps_pages = *are_current && !parts_.attributes.IsAccessDue(*inode);
  if (parts_.has_leases && !parts_.pages.NoteIfLeased(ino, INT64_MAX))
    parts_.revalidator.Watch(ino);
  return reply;
}

// --- create --------------------------------------------------------------------------------------

// The handle is counted. `node` was read after `mark`.
Result<CreateReply> Handles::Answer(const Request& request, const Node& node, FlushMark mark,
                                    int flags, const Place& name) {
  const OpenReply file = Register(request, node, flags);
  Result<EntryReply> entry = parts_.coherence.GiveEntry(request, node, mark, name);
  if (!entry) {
    Release(node.inode.ino, file.handle);
    return Fail(std::move(entry).error());
  }
  parts_.pages.NoteCreate(request, entry->attributes.inode, file.handle.reads());
  return CreateReply{*std::move(entry), file};
}

// Another mount created the name after the kernel looked it up. The kernel checks no permission on
// a file that CREATE returns, so ESTALE sends it back through lookup and open. It retries only
// once; an open that it would certainly allow is done here and leaves that retry unused.
Result<CreateReply> Handles::CreateExisting(const Request& request, const Node& found, int flags) {
  if (!found.inode.IsRegular() || !OwnerMayOpen(request, found.inode, flags)) {
    parts_.retries.BeginOpen(request.thread);
    return Fail(ErrorCode::kStale, "another client created the name first");
  }
  // The table must know where it is while it is opened.
  const Ino ino = found.inode.ino;
  parts_.inodes.Remember(found.ref());
  const FlushMark mark = parts_.attributes.Mark();
  const Result<Node> node = OpenExisting(request, ino, flags);
  Result<CreateReply> reply = node ? Answer(request, *node, mark, flags, {}) : Fail(node.error());
  parts_.inodes.Forget(ino, 1);
  if (!reply) return reply;
  reply->file.keeps_pages = false;
  // The kernel applies these attributes even if an invalidation has overtaken them.
  if (parts_.has_leases) reply->entry.attributes.timeout = 0;
  return reply;
}

Result<CreateReply> Handles::Create(const Request& request, const Place& name, uint32_t mode,
                                    int flags) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, name.parent));
  const MakeRequest make = NewFileRequest(request, name, mode);
  const bool wants_lease = (flags & O_ACCMODE) != O_RDONLY && !parts_.options.sync;
  Result<Node> node =
      wants_lease ? parts_.unflushed.leases().Create(make) : Make(parts_.context, make);
  for (int attempt = 1; !node && node.error().code == ErrorCode::kExists && (flags & O_EXCL) == 0 &&
                        attempt < kAttemptsMax;
       ++attempt) {
    node = Lookup(parts_.context, name.parent, name.name);
    if (node) return CreateExisting(request, *node, flags);
    // The other file is gone again.
    if (node.error().code == ErrorCode::kNotFound) node = Make(parts_.context, make);
  }
  if (!node) return Fail(std::move(node).error());
  RETURN_IF_ERROR(parts_.opens.Open(node->inode.ino));
  // An idle lease is released in the background.
  if (wants_lease && parts_.has_leases) parts_.background.Wake();
  return Answer(request, *node, parts_.attributes.Mark(), flags, node->place);
}

Result<CreateReply> Handles::CreateUnnamed(const Request& request, Ino directory, uint32_t mode,
                                           int flags) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, directory));
  RETURN_IF_ERROR(parts_.orphans.AwaitSession(directory));
  ASSIGN_OR_RETURN(const Unnamed made,
                   MakeUnnamed(parts_.context, NewFileRequest(request, {directory, ""}, mode)));
  // On a shared volume the session reclaims orphans.
  parts_.opens.OpenUnnamed(made.node.inode.ino, /*orphan=*/!parts_.options.shared);
  return Answer(request, made.node, parts_.attributes.Mark(), flags, {});
}

// --- close ---------------------------------------------------------------------------------------

// If the flush has failed because changes are lost, no read may return them after the reply.
void Handles::HideLostChanges(Ino ino, Handle handle, const Error& why) {
  const auto is_fenced = [&] { return !parts_.losses.CheckHandle(ino, handle.id()); };
  if (why.code == LostLockError().code && !is_fenced()) parts_.locks.AwaitRescue(ino);
  if (parts_.locks.IsLost(ino) || is_fenced())
    parts_.unflushed.AwaitLossVisible(ino, Stale::kContent);
}

Status Handles::Flush(Ino ino, Handle handle, uint64_t lock_owner) {
  Status flushed = handle.writes() ? parts_.unflushed.Flush(ino, handle.id()) : Status{};
  if (!flushed) HideLostChanges(ino, handle, flushed.error());
  Status unlocked = parts_.locks.Close(ino, handle, lock_owner);
  return flushed ? unlocked : flushed;
}

Status Handles::Fsync(const Request& request, Ino ino, Handle handle) {
  // The kernel holds the inode's lock, as it does across all parts of a write.
  if (const auto file = parts_.unflushed.files().Find(ino)) file->ExpectNoSecondPart();
  const auto sync = [&]() -> Status {
    ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, ino));
    return parts_.unflushed.Fsync(ino, handle.id());
  };
  Status synced = sync();
  if (!synced) HideLostChanges(ino, handle, synced.error());
  return synced;
}

void Handles::Release(Ino ino, Handle handle) {
  parts_.locks.Release(ino, handle);
  Unflushed& unflushed = parts_.unflushed;
  if (const auto file = handle.writes() ? unflushed.files().Find(ino) : nullptr) {
    // Pages of a mapping can arrive after the last FLUSH. If this fails, the background goes on.
    if (!unflushed.Flush(ino, kNoHandle)) parts_.background.Wake();
    if (handle.is_mappable() && --file->mappable_handles() == 0) {
      parts_.locks.NoteUnmappable(ino);
      RefreshBlocks(file->Attributes(), handle);
    }
    // An O_PATH descriptor can outlive the record of an unlinked file.
    if (parts_.inodes.FindErased(ino)) {
      Inode last = file->Attributes();
      last.nlink = 0;
      parts_.inodes.MarkErased(ino, last);
    }
    unflushed.files().Release(ino);
    unflushed.leases().NoteClosed(ino);
  }
  RefundIfLast(parts_, ino);
  parts_.orphans.Close(ino);
  if (!parts_.losses.has_fences()) return;
  const HandleId later = parts_.losses.NewHandle();
  if (parts_.opens.handles(ino) == 0 && parts_.losses.NoteClosed(ino, later))
    parts_.inodes.Unretire(ino);
}

}  // namespace metaring::fusefs::vfs
