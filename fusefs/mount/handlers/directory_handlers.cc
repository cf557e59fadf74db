// SPDX-License-Identifier: Apache-2.0
//
// opendir, readdir, readdirplus and fsyncdir.
//
// After ENOSYS for fsyncdir, the kernel takes an fsync of a directory as done. After ENOSYS for
// opendir, it neither opens nor closes directories, and keeps listings in its page cache.
#include <algorithm>
#include <cerrno>
#include <vector>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

class FuseListing final : public vfs::Listing {
 public:
  FuseListing(fuse_req_t raw, const Call& call, size_t size, bool has_attributes)
      : raw_(raw), call_(call), has_attributes_(has_attributes), buffer_(size, '\0') {}

  bool has_attributes() const override { return has_attributes_; }
  size_t free_bytes() const override { return buffer_.size() - used_; }
  // Without a buffer, libfuse returns the size.
  size_t BytesOf(const std::string& name) const override {
    return has_attributes_ ? fuse_add_direntry_plus(raw_, nullptr, 0, name.c_str(), nullptr, 0)
                           : fuse_add_direntry(raw_, nullptr, 0, name.c_str(), nullptr, 0);
  }
  void Add(const std::string& name, const vfs::EntryReply& entry, bool is_counted,
           Cookie cookie) override {
    fuse_entry_param param = call_.ToEntry(entry);
    if (is_counted) {
      counted_.push_back(entry.attributes.inode.ino);
    } else {
      param.ino = 0;
    }
    char* const to = buffer_.data() + used_;
    const auto offset = static_cast<off_t>(cookie);
    used_ += has_attributes_
                 ? fuse_add_direntry_plus(raw_, to, free_bytes(), name.c_str(), &param, offset)
                 : fuse_add_direntry(raw_, to, free_bytes(), name.c_str(), &param.attr, offset);
  }

  ByteView content() const { return ByteView(buffer_).substr(0, used_); }
  const std::vector<Ino>& counted() const { return counted_; }

 private:
  fuse_req_t raw_;
  const Call& call_;
  const bool has_attributes_;
  Bytes buffer_;
  size_t used_ = 0;
  std::vector<Ino> counted_;
};

template <bool kHasAttributes>
void HandleReaddir(fuse_req_t raw, fuse_ino_t ino, size_t size, off_t offset,
                   fuse_file_info* /*file*/) {
  Call call(raw);
  vfs::Names& names = call.filesystem.names();
  FuseListing listing(raw, call, std::min<size_t>(size, 1 << 20), kHasAttributes);
  const Result<bool> fits =
      names.List(call.request, Ino{ino}, static_cast<Cookie>(offset), listing);
  if (!fits) {
    call.reply.Fail(fits.error());
  } else if (!*fits) {
    call.reply.Errno(EOVERFLOW);
  } else if (!call.reply.Bytes(listing.content())) {
    for (const Ino each : listing.counted()) names.Forget(each, 1);
  }
}

void HandleOpendir(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* file) {
  Call call(raw);
  vfs::Names& names = call.filesystem.names();
  file->keep_cache = 0;
  file->cache_readdir = 0;
  if (!names.opens_directories()) {
    call.reply.Errno(ENOSYS);
  } else if (const Status opened = names.OpenDirectory(Ino{ino}); !opened) {
    call.reply.Fail(opened.error());
  } else if (!call.reply.Open(*file)) {
    names.CloseDirectory(Ino{ino});
  }
}

void HandleReleasedir(fuse_req_t raw, fuse_ino_t ino, fuse_file_info* /*file*/) {
  Call call(raw);
  call.filesystem.names().CloseDirectory(Ino{ino});
  call.reply.Ok();
}

void HandleFsyncdir(fuse_req_t raw, fuse_ino_t ino, int /*datasync*/, fuse_file_info* /*file*/) {
  Call call(raw);
  vfs::Names& names = call.filesystem.names();
  if (names.syncs_directories()) {
    call.Answer(names.SyncDirectory(Ino{ino}));
  } else {
    call.reply.Errno(ENOSYS);
  }
}

}  // namespace

void AddDirectoryHandlers(fuse_lowlevel_ops& handlers) {
  handlers.opendir = HandleOpendir;
  handlers.releasedir = HandleReleasedir;
  handlers.readdir = HandleReaddir<false>;
  handlers.readdirplus = HandleReaddir<true>;
  handlers.fsyncdir = HandleFsyncdir;
}

}  // namespace metaring::fusefs::mount
