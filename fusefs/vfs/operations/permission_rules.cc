// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/permission_rules.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>

#include "fusefs/ops/posix_acl.h"

namespace metaring::fusefs::vfs {
namespace {

Status CheckSticky(const OperationParts& parts, const Request& caller, Ino parent,
                   const Inode& object) {
  if (caller.uid == object.uid) return {};
  const auto cached = parts.attributes.OfRecentDirectory(parent);
  const Result<Inode> directory = cached ? cached->inode : parts.attributes.Of(parent);
  if (!directory) return Fail(directory.error());
  if ((directory->mode & S_ISVTX) == 0 || directory->uid == caller.uid) return {};
  if (parts.kernel.HasCapability(caller, CAP_FOWNER, object)) return {};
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
bool AclGrantsWrite(const Acl& acl, const Kernel& kernel, const Request& caller,
                    const Inode& inode) {
  const bool mask = (inode.mode & S_IWGRP) != 0;
  bool in_a_group = false;
  for (const AclEntry& entry : acl) {
    const bool writes = mask && (entry.permissions & S_IWOTH) != 0;
    if (entry.tag == AclEntry::Tag::kUser && entry.id == caller.uid) return writes;
    if (entry.tag != AclEntry::Tag::kGroupObj && entry.tag != AclEntry::Tag::kGroup) continue;
    const auto member =
        kernel.IsInGroup(caller, entry.tag == AclEntry::Tag::kGroup ? entry.id : inode.gid);
    if (writes && member.value_or(true)) return true;
    in_a_group = in_a_group || member.value_or(false);
  }
  return !in_a_group && (inode.mode & S_IWOTH) != 0;
}

Status CheckWritable(const OperationParts& parts, const Request& caller, const Node& node) {
  bool granted = (node.inode.mode & S_IWUSR) != 0;
  if (caller.uid != node.inode.uid) {
    ASSIGN_OR_RETURN(const Acl acl, AccessAclOf(parts.context, node));
    granted = AclGrantsWrite(acl, parts.kernel, caller, node.inode);
  }
  if (granted || parts.kernel.HasCapability(caller, CAP_DAC_OVERRIDE, node.inode)) return {};
  return Fail(ErrorCode::kPermissionDenied,
              "moving a directory to another parent requires write permission on it");
}

}  // namespace

EntryCheck EntryCheckFor(const OperationParts& parts, const Request& request) {
  if (!parts.options.shared || request.uid == 0) return {};
  return [&parts, caller = request](Ino parent, const Node& object, bool changes_parent) -> Status {
    RETURN_IF_ERROR(CheckSticky(parts, caller, parent, object.inode));
    if (!changes_parent || !object.inode.IsDirectory()) return {};
    return CheckWritable(parts, caller, object);
  };
}

bool OwnerMayOpen(const Request& request, const Inode& inode, int flags) {
  uint32_t needed = 0;
  if ((flags & O_ACCMODE) != O_WRONLY) needed |= S_IRUSR;
  if ((flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC) != 0) needed |= S_IWUSR;
  return request.uid == inode.uid && (inode.mode & needed) == needed;
}

bool ClearsPlainSgid(const Kernel& kernel, const Request& caller, const Inode& inode) {
  if (inode.IsDirectory() || (inode.mode & (S_ISGID | S_IXGRP)) != S_ISGID) return false;
  return !kernel.HasCapability(caller, CAP_FSETID, inode) &&
         !kernel.IsInGroup(caller, inode.gid).value_or(false);
}

}  // namespace metaring::fusefs::vfs
