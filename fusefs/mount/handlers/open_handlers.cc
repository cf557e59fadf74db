// SPDX-License-Identifier: Apache-2.0
//
// create, open, flush, fsync, release.
#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

void FillFileInfo(const vfs::OpenReply& opened, fuse_file_info& file) {
  file.fh = opened.handle.packed();
  file.direct_io = opened.handle.is_direct() ? 1 : 0;
  file.keep_cache = opened.keeps_pages ? 1 : 0;
  file.noflush = opened.needs_flush ? 0 : 1;
}

// Sends the reply that gives the kernel a handle. False: the kernel has not got it.
template <typename Send>
bool GiveHandle(Call& call, const CrashJournal::OpenHandle& open, const Send& send) {
  CrashJournal* const journal = call.served.journal;
  if (journal == nullptr) return send();
  if (!journal->NoteOpen(open)) {
    call.reply.Errno(ENFILE);
    return false;
  }
  const bool is_sent = send();
  if (!is_sent) journal->NoteRelease(open.handle);
  return is_sent;
}

void HandleOpen(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* file) {
  Call call(raw);
  vfs::Handles& handles = call.filesystem.handles();
  const Result<vfs::OpenReply> opened = handles.Open(call.request, call.InoOf(ino), file->flags);
  if (!opened) {
    call.reply.Fail(opened.error());
    return;
  }
  FillFileInfo(*opened, *file);
  if (GiveHandle(call, {file->fh, ino, call.InoOf(ino)}, [&] { return call.reply.Open(*file); }))
    return;
  handles.Release(call.InoOf(ino), opened->handle);
}

// KernelIo passes TMPFILE on as a CREATE, whose arguments and reply it has.
void HandleCreate(fuse_req_t raw, fuse_ino_t parent, const char* name, mode_t mode,
                  fuse_file_info* file) {
  Call call(raw);
  vfs::Handles& handles = call.filesystem.handles();
  const Result<vfs::CreateReply> created =
      CurrentRequestExtras().tmpfile
          ? handles.CreateUnnamed(call.request, Ino{parent}, mode, file->flags)
          : handles.Create(call.request, {Ino{parent}, name}, mode, file->flags);
  if (!created) {
    call.reply.Fail(created.error());
    return;
  }
  FillFileInfo(created->file, *file);
  const Ino ino = created->entry.attributes.inode.ino;
  const auto send = [&] { return call.reply.Create(call.ToEntry(created->entry), *file); };
  if (GiveHandle(call, {file->fh, created->entry.node_id, ino}, send)) return;
  handles.Release(ino, created->file.handle);
  call.filesystem.names().Forget(ino, 1);
}

void HandleFlush(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* file) {
  Call call(raw);
  call.filesystem.content().NoteOtherCall(call.request, call.InoOf(ino));
  const Status flushed =
      call.filesystem.handles().Flush(call.InoOf(ino), HandleOf(*file), file->lock_owner);
  call.CheckLockers(ino);
  call.Answer(flushed);
}

void HandleFsync(fuse_req_t raw, fuse_ino_t ino, int /*datasync*/, fuse_file_info* file) {
  Call call(raw);
  call.Answer(call.filesystem.handles().Fsync(call.request, call.InoOf(ino), HandleOf(*file)));
}

void HandleRelease(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* file) {
  Call call(raw);
  call.filesystem.handles().Release(call.InoOf(ino), HandleOf(*file));
  call.reply.Ok();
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
