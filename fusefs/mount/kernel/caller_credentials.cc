// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/caller_credentials.h"

#include <fmt/format.h>

#include <fstream>
#include <sstream>

namespace metaring::fusefs::mount {
namespace {

// Empty when it cannot be read.
std::string IdMapText(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

}  // namespace

std::optional<std::string> CallerCredentials::StatusField(const std::string& name) const {
  std::ifstream status(fmt::format("/proc/{}/status", tid_));
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(name)) return line.substr(name.size());
  }
  return std::nullopt;
}

std::optional<bool> CallerCredentials::IsInGroup(uint32_t gid) const {
  if (gid == gid_) return true;
  const auto field = StatusField("Groups:");
  if (!field) return std::nullopt;
  std::istringstream groups(*field);
  for (uint32_t group = 0; groups >> group;) {
    if (group == gid) return true;
  }
  return false;
}

bool CallerCredentials::MapsId(const std::string& map, uint32_t id) const {
  const std::string text = IdMapText(fmt::format("/proc/{}/{}", tid_, map));
  // The same namespace, or a kernel without user namespaces.
  if (text == IdMapText("/proc/self/" + map)) return true;
  std::istringstream ranges(text);
  for (uint64_t inside = 0, outside = 0, count = 0; ranges >> inside >> outside >> count;) {
    if (id >= outside && id - outside < count) return true;
  }
  return false;
}

bool CallerCredentials::HasCapability(int capability, const Inode& inode) const {
  if (uid_ == 0) return true;
  uint64_t effective = 0;
  std::istringstream(StatusField("CapEff:").value_or("0")) >> std::hex >> effective;
  return ((effective >> capability) & 1) != 0 && MapsId("uid_map", inode.uid) &&
         MapsId("gid_map", inode.gid);
}

}  // namespace metaring::fusefs::mount
