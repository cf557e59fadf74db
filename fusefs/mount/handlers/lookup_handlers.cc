// SPDX-License-Identifier: Apache-2.0
//
// lookup, forget, statfs.
#include <sys/statvfs.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <string_view>

#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

constexpr uint64_t kFragmentBytes = 4096;

void HandleLookup(fuse_req_t raw, fuse_ino_t parent, const char* name) {
  Call call(raw);
  call.Answer(call.filesystem.names().Lookup(call.request, call.InoOf(parent), name));
}

void HandleForget(fuse_req_t raw, fuse_ino_t ino, uint64_t count) {
  Call call(raw);
  call.filesystem.names().Forget(call.InoOf(ino), count);
  call.reply.None();
}

void HandleForgetMulti(fuse_req_t raw, size_t count, fuse_forget_data* forgets) {
  Call call(raw);
  for (size_t i = 0; i < count; ++i)
    call.filesystem.names().Forget(call.InoOf(forgets[i].ino), forgets[i].nlookup);
  call.reply.None();
}

// Sizes of statvfs(3): a limit of the volume where there is one, else what the disk below has left.
// The free numbers never go below zero, whatever is counted as used.
struct statvfs Statistics(const VolumeUsage& usage, const VolumeOptions& volume,
                          const struct statvfs& disk) {
  constexpr uint64_t kBytesPerEmptyFile = 700;
  const uint64_t disk_free = uint64_t{disk.f_bavail} * disk.f_frsize;
  uint64_t bytes_free = disk_free;
  if (volume.bytes_max != 0) {
    const uint64_t left = volume.bytes_max - std::min(volume.bytes_max, usage.bytes_used);
    bytes_free = std::min(bytes_free, left);
  }
  uint64_t inodes_free = disk_free / kBytesPerEmptyFile;
  if (volume.inodes_max != 0) {
    const uint64_t left = volume.inodes_max - std::min(volume.inodes_max, usage.inodes_used);
    inodes_free = std::min(inodes_free, left);
  }
  struct statvfs st {};
  st.f_bsize = volume.block_bytes;
  st.f_frsize = kFragmentBytes;
  st.f_blocks = (usage.bytes_used + bytes_free + kFragmentBytes - 1) / kFragmentBytes;
  st.f_bfree = bytes_free / kFragmentBytes;
  st.f_bavail = st.f_bfree;
  st.f_files = usage.inodes_used + inodes_free;
  st.f_ffree = inodes_free;
  st.f_favail = inodes_free;
  st.f_namemax = kNameBytesMax;
  return st;
}

// What a cluster's disks have room for is not asked: a volume without a bound shows this much.
struct statvfs UnknownDisk() {
  struct statvfs disk {};
  disk.f_frsize = kFragmentBytes;
  disk.f_bsize = kFragmentBytes;
  disk.f_bavail = (uint64_t{1} << 50) / kFragmentBytes;
  disk.f_bfree = disk.f_bavail;
  disk.f_blocks = disk.f_bavail;
  return disk;
}

bool IsUmountOfRoot(const fuse_ctx& caller) {
  if (caller.uid != 0 || caller.pid == 0) return false;
  std::string program;
  std::getline(std::ifstream("/proc/" + std::to_string(caller.pid) + "/comm"), program);
  return program == "umount";
}

void HandleStatfs(fuse_req_t raw, fuse_ino_t ino) {
  Call call(raw);
  // The mount may have no utab entry (utab_entry.h). After this error, umount(8) reads the mount
  // table, finds the subtype there, and runs the helper that waits for the flush.
  if (IsUmountOfRoot(call.reply.caller())) {
    call.reply.Errno(EACCES);
    return;
  }
  const Result<vfs::Space> space = call.filesystem.metadata().StatVolume(call.InoOf(ino));
  if (!space) {
    call.reply.Fail(space.error());
    return;
  }
  struct statvfs disk = UnknownDisk();
  const std::string& directory = call.served.store_directory;
  if (!directory.empty() && ::statvfs(directory.c_str(), &disk) != 0) {
    call.reply.Errno(errno);
    return;
  }
  VolumeOptions volume = call.filesystem.volume().context().volume.options;
  volume.bytes_max = static_cast<uint64_t>(space->limits.bytes);
  volume.inodes_max = static_cast<uint64_t>(space->limits.inodes);
  call.reply.Statistics(Statistics(space->used, volume, disk));
}

}  // namespace

void AddLookupHandlers(fuse_lowlevel_ops& handlers) {
  handlers.lookup = HandleLookup;
  handlers.forget = HandleForget;
  handlers.forget_multi = HandleForgetMulti;
  handlers.statfs = HandleStatfs;
}

}  // namespace metaring::fusefs::mount
