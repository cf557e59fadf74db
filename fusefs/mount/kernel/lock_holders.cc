// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/lock_holders.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/mount/kernel/device_number.h"

namespace metaring::fusefs::mount {
namespace {

// FUSE numbers processes as this process's PID namespace does. /proc may belong to another one.
bool ProcUsesOwnPids() {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/self", error) == std::to_string(::getpid());
}

// The thread's process and its ancestors. It ends before the first one that cannot be inspected.
std::vector<pid_t> LineageOf(pid_t thread) {
  constexpr size_t kGenerationsMax = 64;
  std::vector<pid_t> lineage;
  while (thread > 0 && lineage.size() < kGenerationsMax) {
    std::ifstream status(fmt::format("/proc/{}/status", thread));
    thread = 0;
    for (std::string line; std::getline(status, line);) {
      const auto number = [&] { return static_cast<pid_t>(std::strtol(&line[5], nullptr, 10)); };
      if (line.starts_with("Tgid:")) lineage.push_back(number());
      if (line.starts_with("PPid:")) thread = number();
    }
  }
  return lineage;
}

// Nothing if the process cannot be inspected. It sends no request to any mount.
std::optional<bool> HasOpen(pid_t process, Ino file, uint64_t device) {
  std::error_code error;
  std::filesystem::directory_iterator entry(fmt::format("/proc/{}/fd", process), error);
  bool is_denied = false;
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    struct statx found {};
    // Following these links takes more privileges than listing them.
    const auto inspect = [&](unsigned fields) {
      if (::statx(AT_FDCWD, entry->path().c_str(), AT_STATX_DONT_SYNC, fields, &found) == 0)
        return true;
      is_denied = is_denied || errno == EACCES || errno == EPERM;
      return false;
    };
    // Another user's FUSE mount tells only its device, and only if no field is asked for.
    if (inspect(0) && DeviceOf(found) == device && inspect(STATX_INO) &&
        found.stx_ino == file.value()) {
      return true;
    }
  }
  if (is_denied || (error && error != std::errc::no_such_file_or_directory)) return std::nullopt;
  return false;
}

bool MayWorkUnder(const std::vector<pid_t>& lineage, const LockHolder& lock, uint64_t device) {
  if (lock.pid == 0 || std::ranges::count(lineage, lock.pid) > 0) return true;
  if (HasOpen(lineage.front(), lock.file, device).value_or(true)) return true;
  // Without privileges, the ancestors that belong to root can never be inspected.
  return std::any_of(lineage.begin() + 1, lineage.end(), [&](pid_t ancestor) {
    return HasOpen(ancestor, lock.file, device).value_or(false);
  });
}

}  // namespace

bool MayWorkUnderAny(pid_t thread, std::span<const LockHolder> locks, uint64_t device) {
  const std::vector<pid_t> lineage = ProcUsesOwnPids() ? LineageOf(thread) : std::vector<pid_t>();
  return std::ranges::any_of(locks, [&](const LockHolder& lock) {
    return lineage.empty() || MayWorkUnder(lineage, lock, device);
  });
}

}  // namespace metaring::fusefs::mount
