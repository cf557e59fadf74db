// SPDX-License-Identifier: Apache-2.0
//
// setxattr, getxattr, listxattr, removexattr. ACLs come here as system.posix_acl_access and
// _default.
#include <sys/xattr.h>

#include <cerrno>
#include <string>
#include <utility>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

void HandleSetxattr(fuse_req_t raw, fuse_ino_t ino, const char* name, const char* value,
                    size_t size, int flags) {
  constexpr int kKnown = XATTR_CREATE | XATTR_REPLACE;
  Call call(raw);
  if ((flags & ~kKnown) != 0 || (flags & kKnown) == kKnown) {
    call.reply.Errno(EINVAL);
    return;
  }
  SetXattrRequest set;
  set.name = name;
  set.value.assign(value, size);
  set.create = (flags & XATTR_CREATE) != 0;
  set.replace = (flags & XATTR_REPLACE) != 0;
  set.clear_sgid = CurrentRequestExtras().acl_kill_sgid;
  call.Answer(call.filesystem.metadata().SetXattr(call.request, call.InoOf(ino), std::move(set)));
}

// `size` 0 asks for the length alone.
void AnswerSized(Reply& reply, ByteView data, size_t size) {
  if (size == 0) {
    reply.Size(data.size());
  } else if (data.size() > size) {
    reply.Errno(ERANGE);
  } else {
    reply.Bytes(data);
  }
}

void HandleGetxattr(fuse_req_t raw, fuse_ino_t ino, const char* name, size_t size) {
  Call call(raw);
  if (const auto value = call.filesystem.metadata().GetXattr(call.InoOf(ino), name)) {
    AnswerSized(call.reply, *value, size);
  } else {
    call.reply.Fail(value.error());
  }
}

void HandleListxattr(fuse_req_t raw, fuse_ino_t ino, size_t size) {
  Call call(raw);
  const auto names = call.filesystem.metadata().ListXattrs(call.request, call.InoOf(ino));
  if (!names) {
    call.reply.Fail(names.error());
    return;
  }
  Bytes list;
  for (const std::string& name : *names) list.append(name).push_back('\0');
  AnswerSized(call.reply, list, size);
}

void HandleRemovexattr(fuse_req_t raw, fuse_ino_t ino, const char* name) {
  Call call(raw);
  call.Answer(call.filesystem.metadata().RemoveXattr(call.request, call.InoOf(ino), name));
}

}  // namespace

void AddXattrHandlers(fuse_lowlevel_ops& handlers) {
  handlers.setxattr = HandleSetxattr;
  handlers.getxattr = HandleGetxattr;
  handlers.listxattr = HandleListxattr;
  handlers.removexattr = HandleRemovexattr;
}

}  // namespace metaring::fusefs::mount
