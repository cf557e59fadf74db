// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/own_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fusefs/mount/kernel/device_number.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/node_handle.h"

namespace metaring::fusefs::mount {
namespace {

// The calling thread has its own descriptor table (FuseKernel::PrepareToNotify). ThreadSanitizer
// assumes one table for all threads, so these descriptors bypass the libc functions that it
// watches.
class PrivateDescriptor {
 public:
  explicit PrivateDescriptor(long number) : number_(static_cast<int>(number)) {}
  PrivateDescriptor(int directory, const char* path, int flags)
      : PrivateDescriptor(::syscall(SYS_openat, directory, path, flags | O_CLOEXEC)) {}
  PrivateDescriptor(const PrivateDescriptor&) = delete;
  PrivateDescriptor& operator=(const PrivateDescriptor&) = delete;
  ~PrivateDescriptor() {
    if (number_ >= 0) ::syscall(SYS_close, number_);
  }

  int get() const { return number_; }
  explicit operator bool() const { return number_ >= 0; }

 private:
  const int number_;
};

// Another user's FUSE mount tells its device only if no field is asked for.
bool IsOnDevice(const PrivateDescriptor& file, uint64_t device) {
  struct statx found {};
  return file && ::statx(file.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &found) == 0 &&
         DeviceOf(found) == device;
}

// The kernel finds a cached inode without asking the daemon.
PrivateDescriptor OpenByHandle(const PrivateDescriptor& root, uint64_t node_id) {
  NodeHandle handle(node_id, kNodeGeneration);
  // The call refuses an O_PATH descriptor for the mount.
  const PrivateDescriptor directory(root.get(), ".", O_RDONLY | O_DIRECTORY);
  if (!directory) return PrivateDescriptor(-1);
  return PrivateDescriptor(
      ::syscall(SYS_open_by_handle_at, directory.get(), handle.get(), O_PATH | O_CLOEXEC));
}

}  // namespace

void OwnFiles::With(uint64_t node_id, const std::function<void(int)>& use) const {
  const PrivateDescriptor root(AT_FDCWD, mountpoint_.c_str(), O_PATH);
  if (!IsOnDevice(root, device_)) return;
  if (const PrivateDescriptor file = OpenByHandle(root, node_id)) use(file.get());
}

}  // namespace metaring::fusefs::mount
