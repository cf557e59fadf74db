// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/lock_holders.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/mount/kernel/node_handle.h"
#include "fusefs/mount/kernel/open_descriptors.h"

namespace metaring::fusefs::mount {
namespace {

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

// The kernel sends no request for this.
bool MayLeadToNode(const std::filesystem::path& link, uint64_t node_id) {
  NodeHandle handle;
  int mount_id = 0;
  if (::name_to_handle_at(AT_FDCWD, link.c_str(), handle.get(), &mount_id, AT_SYMLINK_FOLLOW) != 0)
    return true;
  return handle.node_id() == node_id;
}

bool MayWorkUnder(const std::vector<pid_t>& lineage, const LockHolder& lock, uint64_t device) {
  if (lock.pid == 0 || std::ranges::count(lineage, lock.pid) > 0) return true;
  const LinkFilter shares_lock = [&lock](const std::filesystem::path& link) {
    return lock.node_id == 0 || MayLeadToNode(link, lock.node_id);
  };
  if (HasDescriptor(lineage.front(), lock.file, device, shares_lock).value_or(true)) return true;
  // Without privileges, the ancestors that belong to root can never be inspected.
  return std::any_of(lineage.begin() + 1, lineage.end(), [&](pid_t ancestor) {
    return HasDescriptor(ancestor, lock.file, device, shares_lock).value_or(false);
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
