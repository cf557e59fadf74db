// SPDX-License-Identifier: Apache-2.0
//
// What all handlers share: turning requests and replies from libfuse's types into the core's.
#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

vfs::Request RequestOf(fuse_req_t raw) {
  const fuse_ctx& caller = *fuse_req_ctx(raw);
  const RequestExtras& extras = CurrentRequestExtras();
  return {caller.uid,   caller.gid,          caller.umask, extras.thread,
          extras.began, extras.kill_suidgid, extras.inode};
}

}  // namespace

Call::Call(fuse_req_t raw)
    : served(*static_cast<const Served*>(fuse_req_userdata(raw))),
      filesystem(served.filesystem),
      request(RequestOf(raw)),
      reply(raw) {}

struct stat Call::ToStat(const Inode& inode) const {
  struct stat st {};
  st.st_ino = inode.ino.value();
  st.st_mode = inode.mode;
  st.st_nlink = inode.nlink;
  st.st_uid = inode.uid;
  st.st_gid = inode.gid;
  st.st_rdev = inode.rdev;
  st.st_size = inode.size;
  st.st_blksize = static_cast<blksize_t>(filesystem.volume().context().volume.options.block_bytes);
  st.st_blocks = (inode.bytes_allocated + 511) / 512;
  st.st_atim = {inode.atime.seconds, inode.atime.nanos};
  st.st_mtim = {inode.mtime.seconds, inode.mtime.nanos};
  st.st_ctim = {inode.ctime.seconds, inode.ctime.nanos};
  return st;
}

fuse_entry_param Call::ToEntry(const vfs::EntryReply& entry) const {
  fuse_entry_param param{};
  param.ino = entry.node_id;
  if (entry.revivals != 0 && served.journal != nullptr)
    served.journal->NoteRevivals(entry.attributes.inode.ino, entry.revivals);
  param.generation = kNodeGeneration + entry.revivals;
  param.attr = ToStat(entry.attributes.inode);
  param.attr_timeout = entry.attributes.timeout;
  param.entry_timeout = entry.timeout;
  return param;
}

void Call::CheckLockers(fuse_ino_t node_id) const {
  if (served.journal == nullptr) return;
  served.journal->CheckLockers(node_id, [&](uint64_t handle) {
    return filesystem.locks().HoldsExclusive(InoOf(node_id), vfs::Handle(handle).id().value());
  });
}

void Call::Answer(const Status& status) {
  if (status) {
    reply.Ok();
  } else {
    reply.Fail(status.error());
  }
}

void Call::Answer(const Result<vfs::AttributeReply>& attributes) {
  if (attributes) {
    reply.Attributes(ToStat(attributes->inode), attributes->timeout);
  } else {
    reply.Fail(attributes.error());
  }
}

void Call::Answer(const Result<vfs::EntryReply>& entry) {
  if (!entry) {
    reply.Fail(entry.error());
  } else if (!reply.Entry(ToEntry(*entry))) {
    filesystem.names().Forget(entry->attributes.inode.ino, 1);
  }
}

}  // namespace metaring::fusefs::mount
