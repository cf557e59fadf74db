// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/fuse_kernel.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <string>

#include "fusefs/mount/kernel/caller_credentials.h"
#include "fusefs/mount/kernel/calling_syscall.h"
#include "fusefs/mount/kernel/lock_holders.h"
#include "fusefs/mount/kernel/open_descriptors.h"
#include "fusefs/mount/kernel/request_loop.h"

namespace metaring::fusefs::mount {
namespace {

CallerCredentials CredentialsOf(const vfs::Request& request) {
  return {request.uid, request.gid, static_cast<pid_t>(request.thread)};
}

std::optional<uint64_t> SizeOf(int at, const char* path, int sync) {
  struct statx found {};
  if (::statx(at, path, AT_EMPTY_PATH | sync, STATX_SIZE, &found) != 0) return std::nullopt;
  return found.stx_size;
}

// The first statx returns the reply's size even if the kernel discards it, and the second the size
// that the kernel has. It fails for a file's retired inode.
vfs::Kernel::SizeUpdate UpdateSizeOf(int at, const char* path) {
  using enum vfs::Kernel::SizeUpdate;
  const auto replied = SizeOf(at, path, AT_STATX_FORCE_SYNC);
  const auto cached = replied ? SizeOf(at, path, AT_STATX_DONT_SYNC) : std::nullopt;
  if (!cached) return kUnavailable;
  return cached <= replied ? kApplied : kOvertaken;
}

}  // namespace

// --- callers -------------------------------------------------------------------------------------

std::optional<bool> FuseKernel::IsInGroup(const vfs::Request& request, uint32_t gid) const {
  return CredentialsOf(request).IsInGroup(gid);
}

bool FuseKernel::HasCapability(const vfs::Request& request, int capability,
                               const Inode& inode) const {
  return CredentialsOf(request).HasCapability(capability, inode);
}

bool FuseKernel::CallsThroughDescriptor(const vfs::Request& request) const {
  return NamesDescriptorChange(SyscallLineOf(static_cast<pid_t>(request.thread)));
}

bool FuseKernel::IsRenaming(const vfs::Request& request) const {
  return ProcUsesOwnPids() && NamesRename(AwaitSyscallLineOf(static_cast<pid_t>(request.thread)));
}

std::optional<bool> FuseKernel::IsSeeking(const vfs::Request& request) const {
  if (!ProcUsesOwnPids()) return std::nullopt;
  const std::string line = AwaitSyscallLineOf(static_cast<pid_t>(request.thread));
  if (line.empty() || line.starts_with("running")) return std::nullopt;
  return NamesSeek(line);
}

std::optional<bool> FuseKernel::IsTruncating(const vfs::Request& request) const {
  if (!ProcUsesOwnPids()) return std::nullopt;
  const std::string line = AwaitSyscallLineOf(static_cast<pid_t>(request.thread));
  if (NamesTruncation(line)) return true;
  return NamesWriting(line) ? std::optional(false) : std::nullopt;
}

std::optional<size_t> FuseKernel::WriteSize(const vfs::Request& request) const {
  if (!ProcUsesOwnPids()) return std::nullopt;
  const auto thread = static_cast<pid_t>(request.thread);
  const std::string line = AwaitSyscallLineOf(thread);
  const std::optional<size_t> bytes = WriteBytesOf(line);
  return bytes ? bytes : WritevBytesOf(line, thread);
}

bool FuseKernel::MayWorkUnderAny(const vfs::Request& request,
                                 std::span<const LockHolder> locks) const {
  return mount::MayWorkUnderAny(static_cast<pid_t>(request.thread), locks, own_files_.device());
}

// --- notifications -------------------------------------------------------------------------------

// A notifying thread can be blocked by a request, where no signal ends it. It gives up the workers'
// descriptors, so that the kernel fails their requests when this process is killed.
void FuseKernel::PrepareToNotify() {
  const auto device = static_cast<unsigned>(fuse_session_fd(session_));
  // Before Linux 5.9 this fails, and the thread keeps sharing the descriptors.
  if (::close_range(device + 1, ~0U, CLOSE_RANGE_UNSHARE) != 0) return;
  if (device > STDERR_FILENO + 1) ::close_range(STDERR_FILENO + 1, device - 1, 0);
}

bool FuseKernel::Notify(std::span<iovec> parts) const {
  io_.root.AmendNotification(parts.data(), static_cast<int>(parts.size()));
  return ::writev(fuse_session_fd(session_), parts.data(), static_cast<int>(parts.size())) >= 0 ||
         errno != ENOENT;
}

// Built by hand, because libfuse refuses until it has seen INIT, which a successor only replays.
bool FuseKernel::InvalidateNode(uint64_t node_id, int64_t offset, int64_t length) {
  fuse_notify_inval_inode_out inode{node_id, offset, length};
  fuse_out_header header{sizeof(header) + sizeof(inode), FUSE_NOTIFY_INVAL_INODE, 0};
  std::array<iovec, 2> parts{{{&header, sizeof(header)}, {&inode, sizeof(inode)}}};
  return Notify(parts);
}

bool FuseKernel::DropAttributes(Ino ino) {
  return InvalidateNode(aliases_->NodeIdOf(ino), /*offset=*/-1, 0);
}

void FuseKernel::DropPages(Ino ino, int64_t offset, int64_t length) {
  InvalidateNode(aliases_->NodeIdOf(ino), offset, length);
}

// Stores the last byte of the file, from a null address. The kernel raises the size first and then
// fails to copy the byte. A real byte could overwrite a concurrent write in the cached page.
void FuseKernel::RaiseSize(Ino ino, int64_t size) {
  if (size <= 0) return;
  fuse_notify_store_out store{};
  store.nodeid = aliases_->NodeIdOf(ino);
  store.offset = static_cast<uint64_t>(size - 1);
  store.size = 1;
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof(header) + sizeof(store) + store.size);
  header.error = FUSE_NOTIFY_STORE;
  std::array<iovec, 3> parts{
      {{&header, sizeof(header)}, {&store, sizeof(store)}, {nullptr, store.size}}};
  Notify(parts);
}

// The caller's request keeps the mount busy, so these descriptors delay no unmount.
vfs::Kernel::SizeUpdate FuseKernel::UpdateSize(const vfs::Request& request, Ino ino) {
  SizeUpdate outcome = SizeUpdate::kUnavailable;
  const auto update_through = [&outcome](const std::filesystem::path& link) {
    outcome = UpdateSizeOf(AT_FDCWD, link.c_str());
    return outcome != SizeUpdate::kUnavailable;
  };
  const auto caller = static_cast<pid_t>(request.thread);
  if (caller != 0 && ProcUsesOwnPids()) {
    const auto likely = FirstArgumentOf(SyscallLineOf(caller));
    if (HasDescriptor(caller, ino, own_files_.device(), update_through, likely) == true) {
      return outcome;
    }
  }
  own_files_.With(aliases_->NodeIdOf(ino), [&](int file) { outcome = UpdateSizeOf(file, ""); });
  return outcome;
}

void FuseKernel::ExpireEntry(const Place& name) {
  constexpr uint32_t kExpireOnly = 1;  // FUSE_EXPIRE_ONLY
  InvalidateEntry(name, kExpireOnly);
}

// Built by hand, because libfuse's function for it differs between versions.
void FuseKernel::InvalidateEntry(const Place& name, uint32_t flags) {
  struct {
    uint64_t parent;
    uint32_t name_bytes;
    uint32_t flags;
  } entry{name.parent.value(), static_cast<uint32_t>(name.name.size()), flags};
  static_assert(sizeof(entry) == sizeof(fuse_notify_inval_entry_out));
  std::string text = name.name + '\0';
  fuse_out_header header{};
  header.len = static_cast<uint32_t>(sizeof(header) + sizeof(entry) + text.size());
  header.error = FUSE_NOTIFY_INVAL_ENTRY;
  std::array<iovec, 3> parts{
      {{&header, sizeof(header)}, {&entry, sizeof(entry)}, {text.data(), text.size()}}};
  Notify(parts);
}

}  // namespace metaring::fusefs::mount
