// SPDX-License-Identifier: Apache-2.0
//
// The supplementary groups and capabilities of the thread that made a request. FUSE sends only its
// user and primary group; the rest comes from /proc (proc(5), user_namespaces(7)).
#ifndef METARING_FUSEFS_MOUNT_KERNEL_CALLER_CREDENTIALS_H_
#define METARING_FUSEFS_MOUNT_KERNEL_CALLER_CREDENTIALS_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// One caller, while its request is unanswered. Reads /proc only when the ids do not decide.
class CallerCredentials {
 public:
  CallerCredentials(uint32_t uid, uint32_t gid, pid_t tid) : uid_(uid), gid_(gid), tid_(tid) {}

  uint32_t uid() const { return uid_; }
  // Nothing when /proc does not show the caller.
  std::optional<bool> IsInGroup(uint32_t gid) const;
  // Whether `capability` (CAP_*) applies to this inode: the caller is root, or has the capability
  // in a user namespace that maps the inode's owner and group.
  bool HasCapability(int capability, const Inode& inode) const;

 private:
  // The rest of the line of /proc/TID/status that starts with `name`.
  std::optional<std::string> StatusField(const std::string& name) const;
  // `map` is uid_map or gid_map.
  bool MapsId(const std::string& map, uint32_t id) const;

  const uint32_t uid_;
  const uint32_t gid_;
  const pid_t tid_;  // 0: outside this process's PID namespace
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_CALLER_CREDENTIALS_H_
