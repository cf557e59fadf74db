// SPDX-License-Identifier: Apache-2.0
//
// mknod, mkdir, symlink, link, readlink, unlink, rmdir, rename.
#include <cerrno>
#include <cstdio>
#include <utility>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

MakeRequest MakeRequestOf(fuse_ino_t parent, const char* name, mode_t mode) {
  MakeRequest make;
  make.parent = Ino{parent};
  make.name = name;
  make.mode = mode;
  return make;
}

void MakeAndAnswer(fuse_req_t raw, MakeRequest make) {
  Call call(raw);
  call.Answer(call.filesystem.names().Make(call.request, std::move(make)));
}

void HandleMknod(fuse_req_t raw, fuse_ino_t parent, const char* name, mode_t mode, dev_t rdev) {
  MakeRequest make = MakeRequestOf(parent, name, mode);
  make.rdev = rdev;
  MakeAndAnswer(raw, std::move(make));
}

void HandleMkdir(fuse_req_t raw, fuse_ino_t parent, const char* name, mode_t mode) {
  MakeAndAnswer(raw, MakeRequestOf(parent, name, S_IFDIR | (mode & 07777)));
}

void HandleSymlink(fuse_req_t raw, const char* target, fuse_ino_t parent, const char* name) {
  MakeRequest make = MakeRequestOf(parent, name, S_IFLNK | 0777);
  make.symlink_target = target;
  MakeAndAnswer(raw, std::move(make));
}

void HandleLink(fuse_req_t raw, fuse_ino_t ino, fuse_ino_t new_parent, const char* new_name) {
  Call call(raw);
  call.Answer(
      call.filesystem.names().Link(call.request, call.InoOf(ino), {Ino{new_parent}, new_name}));
}

void HandleReadlink(fuse_req_t raw, fuse_ino_t ino) {
  Call call(raw);
  if (const auto target = call.filesystem.names().ReadLink(Ino{ino})) {
    call.reply.Target(*target);
  } else {
    call.reply.Fail(target.error());
  }
}

void HandleUnlink(fuse_req_t raw, fuse_ino_t parent, const char* name) {
  Call call(raw);
  call.Answer(call.filesystem.removals().Unlink(call.request, {Ino{parent}, name}));
}

void HandleRmdir(fuse_req_t raw, fuse_ino_t parent, const char* name) {
  Call call(raw);
  call.Answer(call.filesystem.removals().Rmdir(call.request, {Ino{parent}, name}));
}

void HandleRename(fuse_req_t raw, fuse_ino_t parent, const char* name, fuse_ino_t new_parent,
                  const char* new_name, unsigned int flags) {
  constexpr unsigned int kKnown = RENAME_NOREPLACE | RENAME_EXCHANGE | RENAME_WHITEOUT;
  Call call(raw);
  if ((flags & ~kKnown) != 0) {
    call.reply.Errno(EINVAL);
    return;
  }
  const vfs::RenameFlags wanted{(flags & RENAME_NOREPLACE) != 0, (flags & RENAME_EXCHANGE) != 0,
                                (flags & RENAME_WHITEOUT) != 0};
  call.Answer(call.filesystem.removals().Rename(call.request, {Ino{parent}, name},
                                                {Ino{new_parent}, new_name}, wanted));
}

}  // namespace

void AddNamespaceHandlers(fuse_lowlevel_ops& handlers) {
  handlers.mknod = HandleMknod;
  handlers.mkdir = HandleMkdir;
  handlers.symlink = HandleSymlink;
  handlers.link = HandleLink;
  handlers.readlink = HandleReadlink;
  handlers.unlink = HandleUnlink;
  handlers.rmdir = HandleRmdir;
  handlers.rename = HandleRename;
}

}  // namespace metaring::fusefs::mount
