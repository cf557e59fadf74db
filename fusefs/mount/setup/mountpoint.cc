// SPDX-License-Identifier: Apache-2.0
//
// Looks at paths and at /proc/self/mountinfo (proc(5)).
#include "fusefs/mount/setup/mountpoint.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <vector>

#include "fusefs/mount/kernel/device_number.h"
#include "fusefs/mount/setup/utab_entry.h"
#include "kvnode/base/bytes.h"

namespace metaring::fusefs::mount {
namespace {

// mountinfo writes space, tab, newline and backslash as a backslash and three octal digits.
std::string Unescaped(const std::string& raw) {
  std::string text;
  for (size_t i = 0; i < raw.size(); ++i) {
    if (raw[i] == '\\' && i + 3 < raw.size()) {
      text.push_back(static_cast<char>(std::strtol(raw.substr(i + 1, 3).c_str(), nullptr, 8)));
      i += 3;
    } else {
      text.push_back(raw[i]);
    }
  }
  return text;
}

struct MountLine {
  std::string mountpoint;
  std::string type;
  std::string source;
};

// "36 35 98:0 /root /mountpoint options [fields] - type source superoptions"
MountLine ParseMountLine(const std::string& line) {
  std::istringstream words(line);
  MountLine parsed;
  std::string word;
  for (int i = 0; i < 5 && words >> word; ++i) {
    if (i == 4) parsed.mountpoint = Unescaped(word);
  }
  while (words >> word && word != "-") {
  }
  words >> parsed.type >> word;
  parsed.source = Unescaped(word);
  return parsed;
}

// A thread can have a mount namespace of its own.
std::vector<MountLine> AllMounts() {
  std::ifstream mounts("/proc/thread-self/mountinfo");
  std::vector<MountLine> all;
  for (std::string line; std::getline(mounts, line);) all.push_back(ParseMountLine(line));
  return all;
}

bool IsVolume(const MountLine& mount, const std::string& fsname) {
  return mount.type == "fuse.fusefs" || mount.type == "fuse.metaring" ||
         (mount.type.starts_with("fuse") && mount.source == fsname);
}

// Attributes may still be cached, but statfs(2) always asks the daemon.
bool IsDead(const char* mountpoint) {
  struct statfs figures {};
  return ::statfs(mountpoint, &figures) != 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

// Nothing when no volume is mounted there.
std::optional<std::string> VolumeAt(const std::string& mountpoint, const std::string& fsname) {
  for (const MountLine& mount : AllMounts()) {
    if (IsVolume(mount, fsname) && mount.mountpoint == mountpoint) return mount.source;
  }
  return std::nullopt;
}

tl::unexpected<Error> PlaceOfTheDead(const std::string& mountpoint) {
  return Fail(
      ErrorCode::kBusy,
      fmt::format(
          "mountpoint {} holds a dead mount whose process has exited: run fusermount3 -u {}",
          mountpoint, mountpoint));
}

}  // namespace

bool IsMounted(const std::string& fsname, const std::string& mountpoint) {
  const std::vector<MountLine> mounts = AllMounts();
  return std::any_of(mounts.begin(), mounts.end(), [&](const MountLine& mount) {
    return mount.type.starts_with("fuse") && mount.source == fsname &&
           (mountpoint.empty() || mount.mountpoint == mountpoint);
  });
}

bool HidesEntries(const std::string& mountpoint) {
  const std::vector<MountLine> mounts = AllMounts();
  const bool mounted = std::any_of(mounts.begin(), mounts.end(), [&](const MountLine& mount) {
    return mount.mountpoint == mountpoint;
  });
  std::error_code unreadable;
  return !mounted && !std::filesystem::is_empty(mountpoint, unreadable) && !unreadable;
}

Result<std::string> CheckMountpoint(const std::string& path, const std::string& fsname) {
  const std::string shown = Escaped(path, PATH_MAX);
  struct stat st {};
  if (::stat(path.c_str(), &st) != 0) {
    if (errno == ENOENT) {
      return Fail(
          ErrorCode::kNotFound,
          fmt::format("mountpoint {} does not exist: create it first (mkdir {})", shown, shown));
    }
    if (errno == ENOTCONN) return PlaceOfTheDead(shown);
    Error error = ErrnoError(errno, "mountpoint " + shown);
    if (errno == EACCES && VolumeAt(path, fsname)) {
      error.message += "; another user has mounted a volume there: unmount it first";
    }
    return Fail(std::move(error));
  }
  if (!S_ISDIR(st.st_mode)) {
    return Fail(ErrorCode::kNotDirectory,
                fmt::format("mountpoint {} is not a directory: choose a directory", shown));
  }
  char resolved[PATH_MAX];
  if (::realpath(path.c_str(), resolved) == nullptr) {
    return Fail(ErrnoError(errno, "mountpoint " + shown));
  }
  if (IsDead(resolved)) return PlaceOfTheDead(shown);
  if (const auto volume = VolumeAt(resolved, fsname)) {
    return Fail(
        ErrorCode::kBusy,
        fmt::format("{} is already mounted on {}: umount {} first, or choose another directory",
                    Escaped(*volume), shown, shown));
  }
  return std::string(resolved);
}

std::optional<uint64_t> DeviceAt(const std::string& path) {
  struct statx found {};
  if (::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &found) != 0) {
    return std::nullopt;
  }
  return DeviceOf(found);
}

bool SelinuxIsEnabled() {
  return ::access("/sys/fs/selinux/enforce", F_OK) == 0;
}

Status CheckFuseDevice() {
  constexpr const char* kDevice = "/dev/fuse";
  const int fd = ::open(kDevice, O_RDWR | O_CLOEXEC);
  if (fd >= 0) {
    ::close(fd);
    return {};
  }
  if (errno == ENOENT || errno == ENODEV || errno == ENXIO) {
    return Fail(ErrorCode::kUnavailable,
                "/dev/fuse is not available: load the kernel module (modprobe fuse)");
  }
  // Without the right to open it, fusermount3 may still do so for us.
  if (errno == EACCES && ::geteuid() != 0 && ::access("/usr/bin/fusermount3", X_OK) == 0) return {};
  return Fail(ErrorCode::kPermissionDenied,
              fmt::format("cannot open /dev/fuse: {}", std::strerror(errno)));
}

std::optional<uid_t> OwnerOfDevice(uint64_t device) {
  constexpr std::string_view kOption = ",user_id=";
  const std::string wanted = fmt::format("{}:{}", major(device), minor(device));
  std::ifstream mounts("/proc/self/mountinfo");
  std::string id, parent, numbers, rest;
  while (mounts >> id >> parent >> numbers && std::getline(mounts, rest)) {
    const size_t at = rest.find(kOption, rest.rfind(' '));
    if (numbers != wanted || at == std::string::npos) continue;
    return static_cast<uid_t>(std::strtoul(&rest[at + kOption.size()], nullptr, 10));
  }
  return std::nullopt;
}

int RunProgram(std::vector<std::string> words) {
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  pid_t child = 0;
  if (const int error =
          ::posix_spawnp(&child, argv.front(), nullptr, nullptr, argv.data(), environ)) {
    fmt::print(stderr, "fusefs: {}\n", ErrnoError(error, "run " + words.front()).message);
    return kUnmountFailed;
  }
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : kUnmountFailed;
}

bool DetachAt(const std::string& mountpoint) {
  if (::umount2(mountpoint.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) == 0) return true;
  return ::geteuid() != 0 && RunProgram({"fusermount3", "-uqz", "--", mountpoint}) == 0;
}

std::optional<std::string> FindDeadMount(const std::string& path, const std::string& fsname) {
  // A final slash would make realpath(3) look into the mount.
  const std::string bare = path.substr(0, path.find_last_not_of('/') + 1);
  char resolved[PATH_MAX];
  if (::realpath(bare.c_str(), resolved) == nullptr) return std::nullopt;
  const std::vector<MountLine> mounts = AllMounts();
  const auto top = std::find_if(mounts.rbegin(), mounts.rend(), [&](const MountLine& mount) {
    return mount.mountpoint == resolved;
  });
  if (top == mounts.rend() || !IsVolume(*top, fsname) || !IsDead(resolved)) return std::nullopt;
  return resolved;
}

bool RemoveDeadMount(const std::string& mountpoint) {
  if (!DetachAt(mountpoint)) return false;
  RemoveUtabEntry(mountpoint);
  fmt::print(stderr,
             "fusefs: removed the dead mount on {}; changes that it had buffered may be lost\n",
             Escaped(mountpoint, PATH_MAX));
  return true;
}

}  // namespace metaring::fusefs::mount
