// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/make.h"

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/posix_acl.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/space.h"
#include "fusefs/ops/xattr_set.h"

namespace metaring::fusefs {
namespace {

// Others may have made so many subdirectories since they were counted.
constexpr uint32_t kLinksUnseenMax = 10'000;

// The parent as making needs it: its header, and for a directory its number of subdirectories.
Result<Stored> LoadParent(const Context& ctx, Ino parent, bool for_directory) {
  if (for_directory) {
    ASSIGN_OR_RETURN(auto directory, RecallDirectory(ctx, parent));
    if (directory && directory->inode.nlink >= kLinksMax - kLinksUnseenMax) {
      ASSIGN_OR_RETURN(directory, LoadDirectory(ctx, parent));
    }
    if (!directory) return Fail(ErrorCode::kNotFound, "the directory was removed");
    return std::move(*directory);
  }
  Stored stored;
  ASSIGN_OR_RETURN(const auto record, ctx.kv.Get(keys::Header(parent)));
  if (!record) return Fail(ErrorCode::kNotFound, "the directory was removed");
  ASSIGN_OR_RETURN(stored.header, DecodeDirectory(record->value));
  stored.version = record->version;
  stored.inode = DirectoryInode(parent, *stored.header, stored.counters);
  return stored;
}

// Mode, group and ACLs of the new object: setgid directories (inode(7)) and default ACLs (acl(5)).
Status Inherit(const Context& ctx, const Stored& parent, const MakeRequest& request, Inode& inode,
               XattrSet& xattrs) {
  inode.uid = request.caller.uid;
  inode.gid = request.caller.gid;
  inode.mode = request.mode;
  inode.quotas = parent.inode.quotas;
  if ((parent.inode.mode & S_ISGID) != 0) {
    inode.gid = parent.inode.gid;
    if (inode.IsDirectory()) {
      inode.mode |= S_ISGID;
    } else if (!request.caller.privileged && inode.gid != request.caller.gid &&
               (inode.mode & (S_ISGID | S_IXGRP)) == (S_ISGID | S_IXGRP)) {
      inode.mode &= ~uint32_t{S_ISGID};
    }
  }
  if (inode.IsSymlink()) {
    inode.mode = S_IFLNK | 0777;
    return {};
  }
  ASSIGN_OR_RETURN(const auto default_acl, LoadXattr(ctx, parent, kDefaultAclName));
  if (!default_acl) {
    inode.mode &= ~(request.caller.umask & 0777);
    return {};
  }
  ASSIGN_OR_RETURN(Acl acl, ParseAcl(*default_acl));
  inode.mode = InheritAcl(acl, inode.mode);
  if (!IsMinimal(acl)) {
    RETURN_IF_ERROR(xattrs.Set(std::string(kAccessAclName), FormatAcl(acl)));
  }
  if (inode.IsDirectory()) {
    RETURN_IF_ERROR(xattrs.Set(std::string(kDefaultAclName), *default_acl));
  }
  return {};
}

Result<std::optional<Node>> TryMake(const Context& ctx, const MakeRequest& request) {
  const bool is_directory = S_ISDIR(request.mode);
  ASSIGN_OR_RETURN(const Stored parent, LoadParent(ctx, request.parent, is_directory));
  if (is_directory && parent.inode.nlink >= kLinksMax) {
    return Fail(ErrorCode::kTooManyLinks, "the limit of 65000 links is reached");
  }

  const int64_t now = ctx.clock.WallNanos();
  Node made{{}, {request.parent, request.name}};
  Inode& inode = made.inode;
  XattrSet xattrs;
  RETURN_IF_ERROR(Inherit(ctx, parent, request, inode, xattrs));
  ASSIGN_OR_RETURN(inode.ino,
                   is_directory ? NumberDirectory(ctx, request.parent) : ctx.inos.Next());
  inode.atime = inode.mtime = inode.ctime = TimeFromNanos(now);
  if (S_ISCHR(inode.mode) || S_ISBLK(inode.mode)) inode.rdev = request.rdev;
  if (inode.IsSymlink()) {
    inode.symlink_target = request.symlink_target;
    inode.size = static_cast<int64_t>(request.symlink_target.size());
  }

  Batch batch;
  Bytes key = EntryKey(ctx, made.place);
  // The new object inherits its group, ACL and quotas from this version.
  batch.RequireVersion(keys::Header(request.parent), parent.version);
  const size_t absent_compare = batch.RequireAbsent(key);
  xattrs.Store(batch, is_directory ? inode.ino : request.parent, inode);
  if (is_directory) {
    inode.nlink = 2;
    batch.Put(keys::Header(inode.ino), EncodeDirectory(NewHeader(inode, made.place)));
    batch.Put(std::move(key), EncodeReference(inode.ino, S_IFDIR));
    batch.CountDirectory(inode.ino, 1);
  } else {
    batch.Put(std::move(key), EncodeEntry(inode));
  }
  NoteEntryChange(batch, request.parent, now, 1, is_directory ? 1 : 0);
  RETURN_IF_ERROR(TakeSpace(ctx, batch, made.place, {.inodes = 1}));
  ChargeInode(batch, inode);
  ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
  if (reply.succeeded) return made;
  if (reply.failed_compare == absent_compare)
    return Fail(ErrorCode::kExists, "the name already exists");
  return kLost;
}

Result<std::optional<Unnamed>> TryMakeUnnamed(const Context& ctx, const MakeRequest& request) {
  ASSIGN_OR_RETURN(const Stored parent, LoadParent(ctx, request.parent, /*for_directory=*/false));
  Stored file;
  file.place = {request.parent, ""};
  Inode& inode = file.inode;
  XattrSet xattrs;
  RETURN_IF_ERROR(Inherit(ctx, parent, request, inode, xattrs));
  ASSIGN_OR_RETURN(inode.ino, ctx.inos.Next());
  inode.atime = inode.mtime = inode.ctime = TimeFromNanos(ctx.clock.WallNanos());

  Batch batch;
  batch.RequireVersion(keys::Header(request.parent), parent.version);
  xattrs.Store(batch, request.parent, inode);
  RETURN_IF_ERROR(TakeSpace(ctx, batch, file.place, {.inodes = 1}));
  ChargeInode(batch, inode);
  const Stored orphan = LeaveOrphan(ctx, batch, std::move(file), /*is_open=*/true);
  ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
  if (!reply.succeeded) return kLost;
  return Unnamed{orphan.node(), batch.epoch()};
}

}  // namespace

Status CheckMode(uint32_t mode, std::string_view symlink_target) {
  switch (mode & S_IFMT) {
    case S_IFREG:
    case S_IFDIR:
    case S_IFCHR:
    case S_IFBLK:
    case S_IFIFO:
    case S_IFSOCK:
      break;
    case S_IFLNK:
      if (symlink_target.empty()) {
        return Fail(ErrorCode::kNotFound, "the target of a symbolic link must not be empty");
      }
      if (symlink_target.size() > kSymlinkBytesMax) {
        return Fail(ErrorCode::kNameTooLong,
                    "the target of a symbolic link must not exceed 4095 bytes");
      }
      if (symlink_target.find('\0') != Bytes::npos) {
        return Fail(ErrorCode::kInvalidArgument,
                    "the target of a symbolic link must not contain NUL");
      }
      break;
    default:
      return Fail(ErrorCode::kInvalidArgument, "mode has an unknown file type");
  }
  if ((mode & ~uint32_t{S_IFMT | 07777}) != 0) {
    return Fail(ErrorCode::kInvalidArgument, "mode has bits other than file type and permissions");
  }
  return {};
}

DirectoryHeader NewHeader(const Inode& inode, const Place& place) {
  DirectoryHeader header;
  header.parent = place.parent;
  header.name = place.name;
  header.mode = inode.mode;
  header.uid = inode.uid;
  header.gid = inode.gid;
  header.ctime = inode.ctime;
  header.mtime = inode.mtime;
  header.atime = inode.atime;
  header.xattrs = inode.xattrs;
  header.has_large_xattrs = inode.has_large_xattrs;
  header.quotas = inode.quotas;
  return header;
}

// A directory is where its number says, so its number says where its parent is: what then happens
// to both of them, or moves from one to the other, is one command. Not where that would gather too
// much in one place (fusefs/README.md).
Result<Ino> NumberDirectory(const Context& ctx, Ino parent) {
  const client::KeySlots slots = ctx.kv.slots();
  if (parent == kRootIno || slots.count <= 1 || !slots.few_nodes) return ctx.inos.Next();
  const SlotId slot = slots.Of(keys::Header(parent));
  if (ctx.usage.directories().In(ctx.kv, slot) >= kDirectoriesInSlotMax) return ctx.inos.Next();
  return ctx.inos.NextIn(slots, slot);
}

Result<Unnamed> MakeUnnamed(const Context& ctx, const MakeRequest& request) {
  if ((request.mode & ~uint32_t{07777}) != S_IFREG) {
    return Fail(ErrorCode::kInvalidArgument, "only a regular file can be created without a name");
  }
  return Change<Unnamed>(ctx, "tmpfile",
                         [&](const Context& now) { return TryMakeUnnamed(now, request); });
}

Result<Node> Make(const Context& ctx, const MakeRequest& request) {
  RETURN_IF_ERROR(CheckName(request.name));
  RETURN_IF_ERROR(CheckMode(request.mode, request.symlink_target));
  return Change<Node>(ctx, "make", [&](const Context& now) { return TryMake(now, request); });
}

}  // namespace metaring::fusefs
