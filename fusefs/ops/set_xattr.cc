// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/attributes.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/posix_acl.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/write_fence.h"
#include "fusefs/ops/xattr_set.h"

namespace metaring::fusefs {
namespace {

Status CheckRequest(const SetXattrRequest& request) {
  RETURN_IF_ERROR(CheckXattrName(request.name));
  if (request.value.size() > kXattrValueBytesMax) {
    return Fail(ErrorCode::kTooBig, "an xattr value must not exceed 65536 bytes");
  }
  if (request.create && request.replace) {
    return Fail(ErrorCode::kInvalidArgument, "create and replace cannot be combined");
  }
  return {};
}

// xattr(7): user attributes are for files and directories only.
Status CheckObject(const Inode& inode, std::string_view name) {
  if (name.starts_with("user.") && !inode.IsRegular() && !inode.IsDirectory()) {
    return Fail(ErrorCode::kNotPermitted,
                "only regular files and directories can have user xattrs");
  }
  return {};
}

// An ACL is checked; an access ACL also sets the mode, and one that says no more is not stored.
Status SetAcl(const SetXattrRequest& request, Stored& stored, XattrSet& xattrs) {
  Inode& inode = stored.inode;
  if (inode.IsSymlink()) return Fail(ErrorCode::kUnsupported, "a symbolic link cannot have an ACL");
  ASSIGN_OR_RETURN(const Acl acl, ParseAcl(request.value));
  if (request.name == kDefaultAclName) {
    if (!inode.IsDirectory()) {
      if (acl.empty()) return {};
      return Fail(ErrorCode::kPermissionDenied, "only a directory can have a default ACL");
    }
    if (acl.empty()) {
      xattrs.Remove(request.name);
      return {};
    }
    return xattrs.Set(request.name, FormatAcl(acl));
  }
  if (!acl.empty()) {
    inode.mode = ModeWithAcl(inode.mode, acl);
    if (request.clear_sgid) inode.mode &= ~uint32_t{S_ISGID};
  }
  if (IsMinimal(acl)) {
    xattrs.Remove(request.name);
    return {};
  }
  return xattrs.Set(request.name, FormatAcl(acl));
}

Result<std::optional<Node>> TrySetXattr(const Context& ctx, const SetXattrRequest& request) {
  ASSIGN_OR_RETURN(Stored stored, LoadByRef(ctx, request.ref));
  RETURN_IF_ERROR(CheckObject(stored.inode, request.name));
  ASSIGN_OR_RETURN(XattrSet xattrs, XattrSet::Load(ctx, stored));
  const bool there = xattrs.Find(request.name) != nullptr;
  if (request.create && there) return Fail(ErrorCode::kExists, "the xattr already exists");
  if (request.replace && !there) {
    ASSIGN_OR_RETURN(const bool is_doubtful, MayHaveMissedXattr(ctx, request.ref, stored));
    if (is_doubtful) return kLost;
    return Fail(ErrorCode::kNoData, "no such xattr");
  }
  RETURN_IF_ERROR(ApplyXattr(request, stored, xattrs));
  Batch batch;
  xattrs.Store(batch, stored.home(), stored.inode);
  SetChangeTime(stored, TimeFromNanos(ctx.clock.WallNanos()));
  PutRecord(ctx, batch, stored);
  ASSIGN_OR_RETURN(const auto reply, CommitFile(ctx, batch, stored.inode.ino));
  if (!reply.succeeded) return kLost;
  return stored.node();
}

}  // namespace

Status ApplyXattr(const SetXattrRequest& request, Stored& stored, XattrSet& xattrs) {
  RETURN_IF_ERROR(CheckRequest(request));
  RETURN_IF_ERROR(CheckObject(stored.inode, request.name));
  if (request.name == kAccessAclName || request.name == kDefaultAclName) {
    return SetAcl(request, stored, xattrs);
  }
  return xattrs.Set(request.name, request.value);
}

Result<Node> SetXattr(const Context& ctx, const SetXattrRequest& request) {
  RETURN_IF_ERROR(CheckRequest(request));
  return Change<Node>(ctx, "setxattr",
                      [&](const Context& now) { return TrySetXattr(now, request); });
}

}  // namespace metaring::fusefs
