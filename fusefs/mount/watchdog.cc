// SPDX-License-Identifier: Apache-2.0
//
// The child is a shell. It needs little memory, and `killall fusefs` does not match it.
#include "fusefs/mount/watchdog.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <string>

#include "fusefs/mount/kernel/device_number.h"

namespace metaring::fusefs::mount {
namespace {

constexpr char kConnections[] = "/sys/fs/fuse/connections";
// Its input is the pipe from the daemon, and its output the connection's `abort` file.
constexpr char kScript[] = "trap '' HUP INT QUIT TERM; read -r line; echo 1";

// A mount of fusectl that has no path, and ends with its last descriptor.
Descriptor MountConnections() {
  const Descriptor context(::fsopen("fusectl", FSOPEN_CLOEXEC));
  if (!context || ::fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0) {
    return Descriptor();
  }
  return Descriptor(::fsmount(context.get(), FSMOUNT_CLOEXEC, 0));
}

// The descriptor stays bound to this connection, also when a later one reuses its number.
Result<Descriptor> OpenAbortFile(uint64_t device) {
  const std::string name = fmt::format("{}/abort", KernelNumberOf(device));
  const std::string path = fmt::format("{}/{}", kConnections, name);
  if (Descriptor file{::open(path.c_str(), O_WRONLY | O_CLOEXEC)}) return file;
  const int error = errno;
  if (const Descriptor connections = MountConnections()) {
    if (Descriptor file{::openat(connections.get(), name.c_str(), O_WRONLY | O_CLOEXEC)}) {
      return file;
    }
  }
  return Fail(ErrnoError(error, path));
}

// In a session of its own, so that a signal to the daemon's process group does not reach it.
Result<pid_t> SpawnShell(const Descriptor& input, const Descriptor& output) {
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_adddup2(&actions, input.get(), STDIN_FILENO);
  ::posix_spawn_file_actions_adddup2(&actions, output.get(), STDOUT_FILENO);
  ::posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  ::posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  ::posix_spawn_file_actions_addchdir_np(&actions, "/");
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  std::array<std::string, 4> words{"sh", "-c", kScript, "metaring-watchdog"};
  const std::array<char*, 5> arguments{words[0].data(), words[1].data(), words[2].data(),
                                       words[3].data(), nullptr};
  const std::array<char*, 1> environment{nullptr};
  pid_t child = 0;
  const int error =
      ::posix_spawn(&child, "/bin/sh", &actions, &attributes, arguments.data(), environment.data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return Fail(ErrnoError(error, "/bin/sh"));
  return child;
}

}  // namespace

Result<std::unique_ptr<Watchdog>> Watchdog::Start(uint64_t device) {
  ASSIGN_OR_RETURN(const Descriptor abort_file, OpenAbortFile(device));
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return Fail(ErrnoError(errno, "pipe"));
  const Descriptor read_end(ends[0]);
  Descriptor write_end(ends[1]);
  ASSIGN_OR_RETURN(const pid_t child, SpawnShell(read_end, abort_file));
  return std::unique_ptr<Watchdog>(new Watchdog(child, std::move(write_end)));
}

Watchdog::~Watchdog() {
  if (lifeline_) ::kill(child_, SIGKILL);
  while (::waitpid(child_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

}  // namespace metaring::fusefs::mount
