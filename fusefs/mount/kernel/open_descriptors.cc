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

std::optional<std::vector<std::filesystem::path>> DescriptorsOf(pid_t process, Ino file,
                                                                uint64_t device) {
  std::vector<std::filesystem::path> links;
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
      links.push_back(entry->path());
    }
  }
  const bool is_hidden = is_denied || (error && error != std::errc::no_such_file_or_directory);
  if (links.empty() && is_hidden) return std::nullopt;
  return links;
}

}  // namespace metaring::fusefs::mount
