// SPDX-License-Identifier: Apache-2.0
//
// create, open, flush, fsync, release: the life of an open file. The handle number is a set of
// bits (handlers.h).
#include <fcntl.h>

#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/handlers/permission_rules.h"

namespace metaring::fusefs::mount {
namespace {

bool IsWriter(const fuse_file_info& file) {
  return (file.fh & kHandleWrites) != 0;
}

// Appends to a shared volume bypass the page cache, which would keep them at a guessed offset and
// split them at page boundaries. Before Linux 6.6 direct I/O forbids shared mappings, so there a
// handle that can be mapped keeps the cache.
bool NeedsDirectIo(const Filesystem& filesystem, int flags) {
  if (!filesystem.options.shared || (flags & O_APPEND) == 0) return false;
  const int access = flags & O_ACCMODE;
  return access == O_WRONLY || (access == O_RDWR && filesystem.kernel_io.maps_direct_io());
}

void FillHandle(const Filesystem& filesystem, fuse_file_info& file) {
  const bool direct = NeedsDirectIo(filesystem, file.flags);
  file.fh = uint64_t{filesystem.write_leases.fences()} << kHandleFencesShift;
  if ((file.flags & O_ACCMODE) != O_RDONLY) file.fh |= kHandleWrites;
  if ((file.flags & O_ACCMODE) != O_WRONLY) file.fh |= kHandleReads;
  if ((file.flags & O_DSYNC) != 0) file.fh |= kHandleSync;
  if (direct) file.fh |= kHandleDirect;
  file.direct_io = direct ? 1 : 0;
  // Closing what was only read has nothing to store and need not ask.
  file.noflush = IsWriter(file) ? 0 : 1;
  PrepareHandleForLocks(filesystem, file);
}

// Counts the handle. `node` as the store has it.
void Register(Filesystem& filesystem, const Node& node, const fuse_file_info& file) {
  if (IsWriter(file)) filesystem.files.Acquire(node);
}

// The end of a handle whose Open was counted.
void Unregister(Filesystem& filesystem, Ino ino, bool writer) {
  if (writer) {
    const auto file = filesystem.files.Find(ino);
    if (file && file->HasPending()) {
      if (filesystem.opens.IsOrphan(ino)) {
        // Somebody may still read it; what nobody can read any more is not worth a log write.
      } else {
        file->WriteBackForLater();
      }
    }
    filesystem.files.Release(ino);
    filesystem.write_leases.NoteClosed(ino);
  }
  if (filesystem.opens.Close(ino)) {
    if (const auto file = filesystem.files.Find(ino)) file->Discard();
    filesystem.background.Reclaim(ino);
  }
}

// --- open
// ------------------------------------------------------------------------------------------

// O_TRUNC of a CREATE that finds the file; after OPEN the kernel sends a SETATTR instead. `change`
// has the bits to clear.
Result<Node> TruncateToNothing(Filesystem& filesystem, const Node& node, PendingAttributes change,
                               const Reply& reply) {
  change.mtime = filesystem.Now();
  change.ctime = change.mtime;
  const auto file = filesystem.files.Find(node.inode.ino);
  if (file && !filesystem.options.sync && file->ForgetUnsaved(change)) {
    filesystem.background.Wake();
    RETURN_IF_ERROR(filesystem.write_leases.Publish(*file));
    return node;
  }
  SetAttrRequest request;
  request.size = 0;
  request.clear_suid_sgid = change.clear_suid_sgid;
  request.clear_sgid = change.clear_sgid;
  request.caller = CallerOf(reply);
  const auto truncate = [&] {
    return filesystem.WithRef(node.inode.ino, [&](const InodeRef& ref) {
      request.ref = ref;
      return SetAttr(filesystem.context, request);
    });
  };
  if (!file) return truncate();
  change.size = 0;
  return file->Alter(/*write_back_first=*/true, change, truncate);
}

// If the file has lost its name since the kernel looked it up, ESTALE makes the kernel look again.
// It does so only once. After that the file is opened without its name, as on a local filesystem.
Result<Node> LoadForOpen(Filesystem& filesystem, Ino ino) {
  const uint32_t thread = CurrentRequestExtras().thread;
  Result<Node> node = filesystem.Stored(ino, /*opening=*/1);
  const bool is_stale =
      filesystem.options.shared && !node && node.error().code == ErrorCode::kStale;
  if (is_stale && filesystem.retries.Begin(thread, StaleRetries::Call::kOpen)) return node;
  filesystem.retries.End(thread);
  // Of a caller in another PID namespace it is unknown whether this is its retry. Without leases
  // its name may be old, so it gets ESTALE each time.
  if (!is_stale || (thread == 0 && !filesystem.coherence.has_leases())) return node;
  return filesystem.Stored(ino);
}

Result<Node> OpenExisting(Filesystem& filesystem, Ino ino, const Reply& reply,
                          fuse_file_info& file) {
  RETURN_IF_ERROR(filesystem.opens.Open(ino));
  Result<Node> node = LoadForOpen(filesystem, ino);
  // Linux also truncates with O_RDONLY; the kernel has checked for write permission.
  if (node && (file.flags & O_TRUNC) != 0) {
    Inode before = node->inode;
    filesystem.Overlay(before);
    PendingAttributes change;
    change.clear_suid_sgid = CurrentRequestExtras().kill_suidgid;
    change.clear_sgid = change.clear_suid_sgid && ClearsPlainSgid(reply, before);
    node = TruncateToNothing(filesystem, *node, change, reply);
    if (change.clear_suid_sgid && (before.mode & (S_ISUID | S_ISGID)) != 0) {
      filesystem.invalidator.AttributesChanged(ino);
    }
    filesystem.background.Sweep();
  }
  if (!node) {
    if (filesystem.opens.Close(ino)) filesystem.background.Reclaim(ino);
    // ESTALE when its name means another file by now: the kernel then looks the name up anew.
    return node;
  }
  FillHandle(filesystem, file);
  Register(filesystem, *node, file);
  return node;
}

// Whether the kernel may keep the pages that it has of this file. If an access time is due they are
// dropped, once, so that the next read reaches us and is noted.
bool MayKeepCache(Filesystem& filesystem, const Node& node) {
  if (filesystem.options.shared && !filesystem.coherence.has_leases()) return false;
  Inode inode = node.inode;
  filesystem.Overlay(inode);
  if (filesystem.options.shared && !filesystem.coherence.KeepsPages(inode, node.place))
    return false;
  return !filesystem.AccessIsDue(inode);
}

void HandleOpen(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  const Result<Node> node = OpenExisting(filesystem, ToIno(ino), reply, *file);
  if (!node) {
    reply.Fail(node.error());
    return;
  }
  // What another mount has published by its close is seen from here on.
  if (filesystem.options.shared && !filesystem.coherence.has_leases()) {
    filesystem.invalidator.AttributesChanged(ToIno(ino));
  }
  const bool reads = (file->flags & O_ACCMODE) != O_WRONLY;
  if (!reads) filesystem.coherence.TrackPages(*node);
  file->keep_cache = !reads || MayKeepCache(filesystem, *node) ? 1 : 0;
  if (!reply.Open(*file)) Unregister(filesystem, ToIno(ino), IsWriter(*file));
}

// The file is open; the entry has not been given yet. `node` was read after `mark`.
void AnswerCreate(Filesystem& filesystem, const Node& node, FlushMark mark, Reply& reply,
                  const fuse_file_info& file, const Place& name = {}) {
  auto entry = filesystem.GiveEntry(node, mark, name);
  filesystem.coherence.TrackPages(node);
  // Of a file that existed, the kernel applies this even if an invalidation has overtaken it.
  if (entry && file.keep_cache == 0 && filesystem.coherence.has_leases()) entry->attr_timeout = 0;
  if (!entry) {
    reply.Fail(entry.error());
  } else if (reply.Create(*entry, file)) {
    return;
  }
  Unregister(filesystem, node.inode.ino, IsWriter(file));
  if (entry) filesystem.TakeEntryBack(node.inode.ino);
}

// Another mount created the name after the kernel looked it up. The kernel checks no permission on
// a file that CREATE returns, so ESTALE sends it back through lookup and open. It retries only
// once; an open that it would certainly allow is done here and leaves that retry unused.
void AnswerCreateOfExisting(Filesystem& filesystem, const Node& found, Reply& reply,
                            fuse_file_info& file) {
  if (!found.inode.IsRegular() || !OwnerMayOpen(reply, found.inode, file.flags)) {
    filesystem.retries.Begin(CurrentRequestExtras().thread, StaleRetries::Call::kOpen);
    reply.Fail({ErrorCode::kStale, "another client created the name first"});
    return;
  }
  // The table must know where it is while it is opened.
  const Ino ino = found.inode.ino;
  filesystem.inodes.Remember(found.ref());
  const FlushMark mark = filesystem.Mark();
  const Result<Node> node = OpenExisting(filesystem, ino, reply, file);
  if (node) {
    file.keep_cache = 0;
    AnswerCreate(filesystem, *node, mark, reply, file);
  } else {
    reply.Fail(node.error());
  }
  filesystem.inodes.Forget(ino, 1);
}

// O_TMPFILE. KernelIo passes the request on as a CREATE, whose arguments and reply it has.
void CreateUnnamed(Filesystem& filesystem, const MakeRequest& make, Reply& reply,
                   fuse_file_info& file) {
  const Result<Unnamed> made = MakeUnnamed(filesystem.context, make);
  if (!made) {
    reply.Fail(made.error());
    return;
  }
  FillHandle(filesystem, file);
  // On a shared volume the session reclaims orphans.
  filesystem.opens.OpenUnnamed(made->node.inode.ino, /*orphan=*/!filesystem.options.shared);
  Register(filesystem, made->node, file);
  file.keep_cache = 1;
  AnswerCreate(filesystem, made->node, filesystem.Mark(), reply, file);
}

void HandleCreate(fuse_req_t request, fuse_ino_t parent, const char* name, mode_t mode,
                  fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  MakeRequest make;
  make.parent = ToIno(parent);
  make.name = name;
  make.mode = S_IFREG | (mode & 07777);
  make.caller = CallerOf(reply);
  if (CurrentRequestExtras().tmpfile) return CreateUnnamed(filesystem, make, reply, *file);
  const bool writes = (file->flags & O_ACCMODE) != O_RDONLY;
  Result<Node> node =
      writes ? filesystem.write_leases.Create(make) : Make(filesystem.context, make);
  for (int attempt = 1; !node && node.error().code == ErrorCode::kExists &&
                        (file->flags & O_EXCL) == 0 && attempt < kAttemptsMax;
       ++attempt) {
    node = Lookup(filesystem.context, make.parent, make.name);
    if (node) {
      AnswerCreateOfExisting(filesystem, *node, reply, *file);
      return;
    }
    // The other file is gone again.
    if (node.error().code == ErrorCode::kNotFound) node = Make(filesystem.context, make);
  }
  if (!node) {
    reply.Fail(node.error());
    return;
  }
  FillHandle(filesystem, *file);
  if (const Status opened = filesystem.opens.Open(node->inode.ino); !opened) {
    reply.Fail(opened.error());
    return;
  }
  Register(filesystem, *node, *file);
  file->keep_cache = 1;
  AnswerCreate(filesystem, *node, filesystem.Mark(), reply, *file, node->place);
}

// --- storing and closing
// ---------------------------------------------------------------------------

void AnswerStatus(Reply& reply, const Status& status) {
  if (status) {
    reply.Ok();
  } else {
    reply.Fail(status.error());
  }
}

Status FlushHandle(Filesystem& filesystem, Ino ino, const fuse_file_info* file) {
  RETURN_IF_ERROR(CheckNotFenced(filesystem, ino, file));
  filesystem.write_leases.SettleLoss(ino);
  RETURN_IF_ERROR(filesystem.Flush(ino));
  // While this waited for its turn, the changes may have been fenced and discarded.
  return CheckNotFenced(filesystem, ino, file);
}

void HandleFlush(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  const bool writer = file == nullptr || IsWriter(*file);
  const Status flushed = writer ? FlushHandle(filesystem, ToIno(ino), file) : Status{};
  AnswerStatus(reply, UnlockAtClose(filesystem, ToIno(ino), file, flushed));
}

void HandleFsync(fuse_req_t request, fuse_ino_t ino, int /*datasync*/, fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  // The barrier also runs after an error, so that one fsync reports one loss.
  const Status flushed = FlushHandle(filesystem, ToIno(ino), file);
  Status synced = filesystem.writeback.FlushMount(ToIno(ino));
  if (synced) synced = flushed;
  if (synced) synced = CheckNotFenced(filesystem, ToIno(ino), file);
  AnswerStatus(reply, synced);
}

void HandleRelease(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file) {
  Filesystem& filesystem = FilesystemOf(request);
  Reply reply(request);
  UnlockAtRelease(filesystem, ToIno(ino), file);
  Unregister(filesystem, ToIno(ino), file != nullptr && IsWriter(*file));
  reply.Ok();
}

}  // namespace

void AddOpenHandlers(fuse_lowlevel_ops& handlers) {
  handlers.create = HandleCreate;
  handlers.open = HandleOpen;
  handlers.flush = HandleFlush;
  handlers.fsync = HandleFsync;
  handlers.release = HandleRelease;
}

}  // namespace metaring::fusefs::mount
