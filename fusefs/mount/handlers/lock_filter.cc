// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handlers/lock_filter.h"

#include <linux/fuse.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <string>
#include <vector>

#include "fusefs/locks/mount_locks.h"
#include "fusefs/mount/handlers/handlers.h"

namespace metaring::fusefs::mount {
namespace {

bool ChangesVolume(uint32_t opcode) {
  switch (opcode) {
    case FUSE_WRITE:
    case FUSE_FSYNC:
    case FUSE_SETATTR:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
      return true;
    default:
      return false;
  }
}

// Zeros if the request is too short.
template <typename T>
T PartOfRequest(ByteView request, size_t offset) {
  T part{};
  if (request.size() >= offset + sizeof(T)) std::memcpy(&part, request.data() + offset, sizeof(T));
  return part;
}

// Whether the thread belongs to one of the processes, or to a descendant: flock(1) locks, and its
// child does the work.
bool DescendsFromAny(pid_t thread, const std::vector<int32_t>& processes) {
  constexpr int kGenerationsMax = 64;
  for (int generation = 0; thread > 0 && generation < kGenerationsMax; ++generation) {
    std::ifstream status("/proc/" + std::to_string(thread) + "/status");
    pid_t process = thread;
    thread = 0;
    for (std::string line; std::getline(status, line);) {
      const auto number = [&] { return static_cast<pid_t>(std::strtol(&line[5], nullptr, 10)); };
      if (line.starts_with("Tgid:")) process = number();
      if (line.starts_with("PPid:")) thread = number();
    }
    if (std::find(processes.begin(), processes.end(), process) != processes.end()) return true;
  }
  return false;
}

}  // namespace

Status AdmitUnderLocks(Filesystem& filesystem, ByteView request) {
  MountLocks& locks = *filesystem.locks;
  if (!locks.in_use()) return {};
  const auto header = PartOfRequest<fuse_in_header>(request, 0);
  Ino ino{header.nodeid};
  if (header.opcode == FUSE_READ) {
    const uint64_t handle = HandleId(PartOfRequest<uint64_t>(request, sizeof(header)));
    if (locks.IsLostHandle(ino, handle)) return Fail(LostLockError());
  }
  const bool changes = ChangesVolume(header.opcode);
  // An eviction also ends the write leases, and the mount may notice that first. An unlock must
  // reach its handler even if the session cannot be read.
  if (changes || header.opcode == FUSE_SETLK || header.opcode == FUSE_SETLKW) {
    Status verified = locks.VerifySession(filesystem.write_leases.files_fenced());
    if (changes && !verified) return verified;
  }
  if (!changes) return {};
  if (header.opcode == FUSE_COPY_FILE_RANGE) {
    ino = Ino{PartOfRequest<fuse_copy_file_range_in>(request, sizeof(header)).nodeid_out};
  }
  if (!locks.IsLost(ino)) RETURN_IF_ERROR(locks.AwaitSession());
  if (locks.IsLost(ino)) return Fail(LostLockError());
  const std::vector<int32_t> writers = locks.LostWriters();
  if (!writers.empty() && DescendsFromAny(static_cast<pid_t>(header.pid), writers)) {
    return Fail(LostLockError());
  }
  return {};
}

}  // namespace metaring::fusefs::mount
