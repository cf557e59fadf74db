// SPDX-License-Identifier: Apache-2.0
//
// The life of each process of a mount: the first daemon, its successors, and their supervisor.
#ifndef METARING_FUSEFS_MOUNT_SERVE_H_
#define METARING_FUSEFS_MOUNT_SERVE_H_

#include <optional>
#include <string_view>

#include "fusefs/mount/daemon.h"
#include "fusefs/mount/setup/mount_plan.h"

namespace metaring::fusefs::mount {

// Returns the exit status, after the unmount. `background` is told when the mount can be used.
Result<int> MountAndServe(const MountPlan& plan, std::optional<Daemon>& background);
// The same for a process that another one of the mount has started, if `argument` says so.
std::optional<int> InheritIfAsked(std::string_view argument);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SERVE_H_
