// SPDX-License-Identifier: Apache-2.0
//
// getattr and setattr.
#include <cerrno>
#include <optional>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

void HandleGetattr(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* file) {
  Call call(raw);
  const auto reader = file != nullptr ? std::optional(HandleOf(*file)) : std::nullopt;
  call.Answer(call.filesystem.metadata().Get(call.request, call.InoOf(ino), reader));
}

PendingAttributes Requested(const struct stat& attributes, int to_set, Time now) {
  PendingAttributes change;
  if ((to_set & FUSE_SET_ATTR_MODE) != 0) change.mode = attributes.st_mode & 07777;
  if ((to_set & FUSE_SET_ATTR_UID) != 0) change.uid = attributes.st_uid;
  if ((to_set & FUSE_SET_ATTR_GID) != 0) change.gid = attributes.st_gid;
  if ((to_set & FUSE_SET_ATTR_SIZE) != 0) change.size = attributes.st_size;
  if ((to_set & FUSE_SET_ATTR_ATIME) != 0) {
    change.atime =
        Time{attributes.st_atim.tv_sec, static_cast<int32_t>(attributes.st_atim.tv_nsec)};
  }
  if ((to_set & FUSE_SET_ATTR_MTIME) != 0) {
    change.mtime =
        Time{attributes.st_mtim.tv_sec, static_cast<int32_t>(attributes.st_mtim.tv_nsec)};
  }
  if ((to_set & FUSE_SET_ATTR_ATIME_NOW) != 0) change.atime = now;
  if ((to_set & FUSE_SET_ATTR_MTIME_NOW) != 0) change.mtime = now;
  return change;
}

void HandleSetattr(fuse_req_t raw, fuse_ino_t ino, struct stat* attributes, int to_set,
                   fuse_file_info* file) {
  Call call(raw);
  vfs::Metadata& metadata = call.filesystem.metadata();
  const PendingAttributes change = Requested(*attributes, to_set, metadata.Now());
  if (change.size && *change.size > kFileBytesMax) {
    call.reply.Errno(EFBIG);
    return;
  }
  const auto handle = file != nullptr ? std::optional(HandleOf(*file)) : std::nullopt;
  call.Answer(metadata.Set(call.request, call.InoOf(ino), change, handle));
}

}  // namespace

void AddAttributeHandlers(fuse_lowlevel_ops& handlers) {
  handlers.getattr = HandleGetattr;
  handlers.setattr = HandleSetattr;
}

}  // namespace metaring::fusefs::mount
