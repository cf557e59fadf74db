// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel_mount.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <thread>

#include "fusefs/mount/session.h"
#include "fusefs/mount/setup/mountpoint.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

std::string LibfuseOptions(const MountOptions& options, const std::string& fsname) {
  std::string text = "default_permissions,fsname=" + EscapedOption(fsname) +
                     ",subtype=" + EscapedOption(options.subtype);
  text += options.read_only ? ",ro" : ",rw";
  text += options.suid ? ",suid" : ",nosuid";
  text += options.dev ? ",dev" : ",nodev";
  if (!options.exec) text += ",noexec";
  if (!options.atime) text += ",noatime";
  if (options.sync) text += ",sync";
  if (options.dirsync) text += ",dirsync";
  for (const auto& [name, context] : options.selinux_contexts) {
    // The quotes keep the commas of a category list inside the value.
    if (SelinuxIsEnabled()) text += "," + name + "=" + EscapedOption('"' + context + '"');
  }
  if (options.allow_other) text += ",allow_other";
  return text;
}

// Takes the connection away from libfuse. It then finds a descriptor that reports POLLERR, as
// after an unmount, and frees its state without unmounting any path.
bool Disconnect(fuse_session* session) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return false;
  ::close(ends[0]);
  const bool replaced = ::dup3(ends[1], fuse_session_fd(session), O_CLOEXEC) >= 0;
  ::close(ends[1]);
  return replaced;
}

Status MountOnTop(const MountPlan& plan, Connection& connection) {
  RETURN_IF_ERROR(CheckMountpoint(plan.mountpoint, plan.fsname));
  ASSIGN_OR_RETURN(const LibfuseSession session,
                   NewLibfuseSession(LibfuseOptions(plan.options, plan.fsname), nullptr));
  if (fuse_session_mount(session.get(), plan.mountpoint.c_str()) != 0) {
    return Fail(ErrorCode::kIo, "mounting on " + Escaped(plan.mountpoint, 4096) +
                                    " failed; see libfuse's message in the log");
  }
  connection.record.device = DeviceAt(plan.mountpoint).value_or(0);
  connection.fuse = Descriptor(::fcntl(fuse_session_fd(session.get()), F_DUPFD_CLOEXEC, 0));
  const Bytes::size_type room = 2 * size_t{kWriteBytesMax};
  Bytes request(room, '\0');
  const ssize_t length = ::read(connection.fuse.get(), request.data(), room);
  Status taken;
  if (length <= 0 || !Disconnect(session.get())) {
    taken = Fail(ErrnoError(errno, "read the kernel's first request"));
    connection.fuse = Descriptor();
  } else {
    connection.record.init = request.substr(0, static_cast<size_t>(length));
  }
  fuse_session_unmount(session.get());
  return taken;
}

// Returns a new mount that is attached nowhere, or no descriptor. libfuse can only mount on a path,
// so a thread does that in a mount namespace of its own.
Descriptor MountUnattached(const MountPlan& plan, Connection& connection) {
  const char* const path = plan.mountpoint.c_str();
  Descriptor unattached;
  std::thread([&] {
    if (::unshare(CLONE_NEWNS) == 0 &&
        ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
        DetachAt(plan.mountpoint) && MountOnTop(plan, connection)) {
      unattached = Descriptor(::open_tree(AT_FDCWD, path, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC));
    }
  }).join();
  return unattached;
}

// Mounts beneath the dead mount, so that no program sees the directory below both. It needs
// CAP_SYS_ADMIN and Linux 6.5. The kernel also refuses if the mount would propagate on top of the
// dead one (can_move_mount_beneath in fs/namespace.c).
bool MountBeneath(const MountPlan& plan, Connection& connection) {
  constexpr unsigned kMoveMountBeneath = 0x200;  // not in Debian 12's headers
  const Descriptor unattached = MountUnattached(plan, connection);
  if (unattached && ::move_mount(unattached.get(), "", AT_FDCWD, plan.mountpoint.c_str(),
                                 MOVE_MOUNT_F_EMPTY_PATH | kMoveMountBeneath) == 0) {
    return true;
  }
  connection.fuse = Descriptor();
  return false;
}

// The same for every path to that directory, also through a bind mount. It uses the parent, because
// the directory's own inode changes with each mount.
off_t LockOffsetOf(const std::filesystem::path& mountpoint) {
  struct stat parent {};
  (void)::stat(mountpoint.parent_path().c_str(), &parent);
  const std::string identity =
      fmt::format("{}:{}/{}", parent.st_dev, parent.st_ino, mountpoint.filename().native());
  return static_cast<off_t>(std::hash<std::string>()(identity) >> 2);
}

// Waits for this user's other processes that mount on `path`. Two that both found it free would
// mount one volume on top of the other. Closing the result lets the next one go on.
Descriptor LockMountpoint(const std::string& path) {
  const uid_t user = ::geteuid();
  const std::string name =
      (user == 0 ? "/run" : fmt::format("/run/user/{}", user)) + "/metaring-mount.lock";
  Descriptor file(::open(name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  struct flock range {};
  range.l_type = F_WRLCK;
  range.l_start = LockOffsetOf(path);
  range.l_len = 1;
  while (file && ::fcntl(file.get(), F_OFD_SETLKW, &range) != 0 && errno == EINTR) {
  }
  return file;
}

}  // namespace

Status MountInKernel(const MountPlan& plan, Connection& connection) {
  const std::string& path = plan.mountpoint;
  const Descriptor lock = LockMountpoint(path);
  while (FindDeadMount(path, plan.fsname)) {
    const std::optional<uint64_t> dead = DeviceAt(path);
    if (!FindDeadMount(path, plan.fsname)) continue;  // `dead` may be the filesystem below
    const bool is_mounted = MountBeneath(plan, connection);
    // Somebody may have unmounted it meanwhile.
    if (DeviceAt(path) == dead && !RemoveDeadMount(path)) break;
    if (is_mounted) return {};
    fmt::print(stderr,
               "fusefs: cannot mount beneath a dead mount here, so the directory below was briefly "
               "visible\n");
  }
  return MountOnTop(plan, connection);
}

MountOwner::MountOwner(Connection& connection, const MountPlan* plan) : connection_(connection) {
  if (plan != nullptr) {
    utab_entry_.Add(plan->fsname, plan->mountpoint,
                    {!plan->source.embedded(), plan->options.writeback});
  } else {
    utab_entry_.Adopt(connection.record.mountpoint);
  }
  auto watchdog = Watchdog::Start(connection.record.device);
  // Its device number may then belong to another mount.
  if (connection.HasEnded()) return;
  if (watchdog) {
    watchdog_ = *std::move(watchdog);
  } else if (plan != nullptr) {
    LogWarn("mount",
            "cannot start the watchdog, so programs can hang until `umount -f` if this process is "
            "killed: {}",
            watchdog.error().message);
  }
}

// After a lazy unmount, or under a later mount, the path leads to another filesystem.
void MountOwner::Unmount() {
  const MountRecord& record = connection_.record;
  const bool is_mounted = !connection_.HasEnded() && DeviceAt(record.mountpoint) == record.device;
  connection_.fuse = Descriptor();
  if (is_mounted) DetachAt(record.mountpoint);
}

void MountOwner::Abort() {
  connection_.fuse = Descriptor();
  if (watchdog_) watchdog_->Fire();
}

}  // namespace metaring::fusefs::mount
