// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handlers/permission_rules.h"

#include <fcntl.h>
#include <linux/capability.h>

#include <optional>

#include "fusefs/mount/kernel/caller_credentials.h"
#include "fusefs/ops/posix_acl.h"

namespace metaring::fusefs::mount {
namespace {

CallerCredentials CredentialsOf(const Reply& reply) {
  const fuse_ctx& caller = reply.caller();
  return {caller.uid, caller.gid, caller.pid};
}

Status CheckSticky(Filesystem& filesystem, const CallerCredentials& caller, Ino parent,
                   const Inode& object) {
  if (caller.uid() == object.uid) return {};
  const auto cached = filesystem.RecentDirectory(parent);
  const Result<Inode> directory = cached ? cached->inode : filesystem.Attributes(parent);
  if (!directory) return Fail(directory.error());
  if ((directory->mode & S_ISVTX) == 0 || directory->uid == caller.uid()) return {};
  if (caller.HasCapability(CAP_FOWNER, object)) return {};
  return Fail(ErrorCode::kNotPermitted, "the directory is sticky and another user owns the entry");
}

// The access ACL, or the one that the mode stands for.
Result<Acl> AccessAclOf(const Context& context, const Node& node) {
  const Result<Bytes> raw = GetXattr(context, node.ref(), kAccessAclName);
  if (raw) return ParseAcl(*raw);
  if (raw.error().code != ErrorCode::kNoData) return Fail(raw.error());
  Acl acl{{AclEntry::Tag::kUserObj}, {AclEntry::Tag::kGroupObj}, {AclEntry::Tag::kOther}};
  ApplyModeToAcl(acl, node.inode.mode);
  return acl;
}

// The access check of acl(5) for a caller who is not the owner. A group membership that cannot be
// seen may grant access, since the kernel has allowed the request.
bool AclGrantsWrite(const Acl& acl, const CallerCredentials& caller, const Inode& inode) {
  const bool mask = (inode.mode & S_IWGRP) != 0;
  bool in_a_group = false;
  for (const AclEntry& entry : acl) {
    const bool writes = mask && (entry.permissions & S_IWOTH) != 0;
    if (entry.tag == AclEntry::Tag::kUser && entry.id == caller.uid()) return writes;
    if (entry.tag != AclEntry::Tag::kGroupObj && entry.tag != AclEntry::Tag::kGroup) continue;
    const auto member = caller.IsInGroup(entry.tag == AclEntry::Tag::kGroup ? entry.id : inode.gid);
    if (writes && member.value_or(true)) return true;
    in_a_group = in_a_group || member.value_or(false);
  }
  return !in_a_group && (inode.mode & S_IWOTH) != 0;
}

Status CheckWritable(const Context& context, const CallerCredentials& caller, const Node& node) {
  bool granted = (node.inode.mode & S_IWUSR) != 0;
  if (caller.uid() != node.inode.uid) {
    ASSIGN_OR_RETURN(const Acl acl, AccessAclOf(context, node));
    granted = AclGrantsWrite(acl, caller, node.inode);
  }
  if (granted || caller.HasCapability(CAP_DAC_OVERRIDE, node.inode)) return {};
  return Fail(ErrorCode::kPermissionDenied,
              "moving a directory to another parent requires write permission on it");
}

}  // namespace

EntryCheck EntryCheckFor(Filesystem& filesystem, const Reply& reply) {
  if (!filesystem.options.shared || reply.caller().uid == 0) return {};
  return [&filesystem, caller = CredentialsOf(reply)](Ino parent, const Node& object,
                                                      bool changes_parent) -> Status {
    RETURN_IF_ERROR(CheckSticky(filesystem, caller, parent, object.inode));
    if (!changes_parent || !object.inode.IsDirectory()) return {};
    return CheckWritable(filesystem.context, caller, object);
  };
}

bool OwnerMayOpen(const Reply& reply, const Inode& inode, int flags) {
  uint32_t needed = 0;
  if ((flags & O_ACCMODE) != O_WRONLY) needed |= S_IRUSR;
  if ((flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC) != 0) needed |= S_IWUSR;
  return reply.caller().uid == inode.uid && (inode.mode & needed) == needed;
}

bool ClearsPlainSgid(const Reply& reply, const Inode& inode) {
  if (inode.IsDirectory() || (inode.mode & (S_ISGID | S_IXGRP)) != S_ISGID) return false;
  const CallerCredentials caller = CredentialsOf(reply);
  return !caller.HasCapability(CAP_FSETID, inode) && !caller.IsInGroup(inode.gid).value_or(false);
}

}  // namespace metaring::fusefs::mount
