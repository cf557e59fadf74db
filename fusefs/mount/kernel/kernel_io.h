// SPDX-License-Identifier: Apache-2.0
//
// KernelIo: sits between libfuse and /dev/fuse, for what libfuse 3.14 can neither ask for nor pass
// on.
//
// libfuse lets a program read requests and write replies itself (fuse_session_custom_io). Here this
// is used for several things, all in the protocol of linux/fuse.h:
//  - The INIT reply gets the flags FUSE_HANDLE_KILLPRIV_V2, FUSE_SETXATTR_EXT and
//    FUSE_PARALLEL_DIROPS when the kernel offers them. With the first the kernel leaves the
//    clearing of set-user-ID bits to us and says when; without it, it asks for the file's mode and
//    capabilities around every write. The last libfuse takes, and does not pass on: the kernel then
//    makes the lookups of a directory wait for each other, in a sleep that no kill ends.
//    It also gets FUSE_DIRECT_IO_ALLOW_MMAP, which Linux offers from 6.6 on.
//  - Fields of a request that libfuse drops (write_flags, FATTR_KILL_SUIDGID, open_flags,
//    setxattr_flags) are kept for its handler.
//  - TMPFILE, which libfuse does not know, becomes a CREATE with a mark.
//  - The root of a mount of a subdirectory is translated (root_mapping.h).
//  - Requests and their replies are counted by opcode.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_KERNEL_IO_H_
#define METARING_FUSEFS_MOUNT_KERNEL_KERNEL_IO_H_

#include <sys/types.h>
#include <sys/uio.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

#include "fusefs/mount/kernel/root_mapping.h"
#include "kvnode/metrics/families.h"

namespace metaring::fusefs::mount {

// What libfuse does not pass on of a request.
struct RequestExtras {
  bool kill_suidgid = false;   // WRITE, SETATTR, OPEN, CREATE: the caller may not keep these bits
  bool acl_kill_sgid = false;  // SETXATTR of an access ACL: the caller is outside the file's group
  uint64_t init_unique = 0;    // INIT: its number
  uint32_t init_offered = 0;   // INIT: the flags in it
  uint32_t init_offered2 = 0;  // INIT: the upper 32 flags
  bool tmpfile = false;        // CREATE: it was a TMPFILE
  bool lookup = false;         // LOOKUP
  int32_t lock_pid = 0;        // SETLK, SETLKW: the process, where the header names a thread
  uint32_t thread = 0;         // of the caller; 0: it is in another PID namespace
  uint64_t inode = 0;          // that the request is for, or the directory of its name
  uint64_t other_inode = 0;    // RENAME, LINK, COPY_FILE_RANGE: the second one
  uint64_t released_handle = 0;  // RELEASE
  uint32_t opcode = 0;
  std::chrono::steady_clock::time_point began = {};
};

// "LOOKUP"; "OTHER" for an opcode that the mount does not serve.
std::string_view NameOfOpcode(uint32_t opcode);
// Of the request that the calling code answers (request_loop.cc).
const RequestExtras& CurrentRequestExtras();

// Thread-safe. One for a session.
class KernelIo {
 public:
  RootMapping root;  // set before the first request

  // Looks at the request in `buffer`, fills in its extras, and returns its length, which differs
  // when a field that libfuse does not know was taken out. Anything too short to be its opcode's
  // request is left alone.
  size_t Inspect(char* buffer, size_t length, RequestExtras& extras);
  // Adds our flags to the reply to INIT, whose extras these are; any other reply is left alone.
  void Amend(const iovec* parts, int count, const RequestExtras& extras);

  // A request is run, and has ended.
  void NoteBegin(uint64_t inode) {
    running_.fetch_add(1, std::memory_order_relaxed);
    serving_[ServingSlot(inode)].fetch_add(1, std::memory_order_relaxed);
  }
  void NoteEnd(uint64_t inode) {
    running_.fetch_sub(1, std::memory_order_relaxed);
    serving_[ServingSlot(inode)].fetch_sub(1, std::memory_order_relaxed);
  }
  // Whether a request for this inode is running. May be true because of another inode.
  bool IsServing(uint64_t inode) const { return serving_[ServingSlot(inode)] > 0; }
  // The reply that begins with this header is about to answer a request of that opcode.
  void NoteReply(const iovec& header, uint32_t opcode, std::chrono::nanoseconds took);

  // Whether the kernel agreed to FUSE_HANDLE_KILLPRIV_V2 (known after INIT).
  bool handles_killpriv() const { return killpriv_agreed_; }
  // Whether handles with direct I/O can have shared mappings (known after INIT).
  bool maps_direct_io() const { return maps_direct_io_; }
  // Whether the kernel can expire an entry without unhashing it (known after INIT).
  bool expires_entries() const { return expires_entries_; }
  // "LOOKUP 12 GETATTR 3 ...", the busiest first: for the debug log at the end of a mount.
  std::string DescribeCounts() const;
  // Operations by name and outcome, how long they took, and how many run.
  void AddTo(metrics::Families& families) const;

 private:
  static constexpr size_t kOpcodesMax = 64;  // larger ones are counted as the last
  static constexpr size_t kErrnosMax = 135;  // too; there is no errno 134
  static constexpr int kServingBits = 12;
  static size_t ServingSlot(uint64_t inode) {
    return (inode * 0x9E3779B97F4A7C15) >> (64 - kServingBits);
  }
  struct Replies {
    Histogram<kMicros> micros;
    std::array<std::atomic<uint64_t>, kErrnosMax> errors{};  // by errno
  };
  size_t InspectSetxattr(char* buffer, size_t length, RequestExtras& extras);

  // These move once, at INIT, before any other request is served.
  std::atomic<bool> killpriv_agreed_{false};
  std::atomic<bool> setxattr_extended_{false};
  std::atomic<bool> maps_direct_io_{false};
  std::atomic<bool> expires_entries_{false};
  std::array<std::atomic<uint64_t>, kOpcodesMax> counts_{};
  std::array<Replies, kOpcodesMax> replies_;
  std::atomic<int64_t> running_{0};
  std::array<std::atomic<uint32_t>, size_t{1} << kServingBits> serving_{};
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_KERNEL_IO_H_
