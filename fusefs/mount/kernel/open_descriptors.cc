// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/open_descriptors.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "fusefs/mount/kernel/device_number.h"

namespace metaring::fusefs::mount {

bool ProcUsesOwnPids() {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/self", error) == std::to_string(::getpid());
}

std::optional<bool> HasDescriptor(pid_t process, Ino file, uint64_t device,
                                  const LinkFilter& accept, std::optional<int> likely) {
  bool is_denied = false;
  const auto matches = [&](const std::filesystem::path& link) {
    struct statx found {};
    // Following these links takes more privileges than listing them.
    const auto inspect = [&](unsigned fields) {
      if (::statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, fields, &found) == 0) return true;
      is_denied = is_denied || errno == EACCES || errno == EPERM;
      return false;
    };
    // Another user's FUSE mount tells only its device, and only if no field is asked for.
    return inspect(0) && DeviceOf(found) == device && inspect(STATX_INO) &&
           found.stx_ino == file.value() && (!accept || accept(link));
  };
  const std::filesystem::path directory = fmt::format("/proc/{}/fd", process);
  if (likely && matches(directory / std::to_string(*likely))) return true;
  std::error_code error;
  std::filesystem::directory_iterator entry(directory, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (matches(entry->path())) return true;
  }
  if (is_denied || (error && error != std::errc::no_such_file_or_directory)) return std::nullopt;
  return false;
}

}  // namespace metaring::fusefs::mount
