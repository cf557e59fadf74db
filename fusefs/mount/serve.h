// SPDX-License-Identifier: Apache-2.0
//
// The life of a mount's daemon: it opens the volume, puts the core together with the kernel's side,
// serves requests, and stores what is left.
#ifndef METARING_FUSEFS_MOUNT_SERVE_H_
#define METARING_FUSEFS_MOUNT_SERVE_H_

#include <functional>
#include <string>

#include "fusefs/mount/options.h"
#include "fusefs/mount/source.h"

namespace metaring::fusefs::mount {

// Checked, and with absolute paths.
struct MountPlan {
  MountOptions options;
  std::string fsname;
  Source source;
  std::string mountpoint;
};

// Returns after the unmount. `ready` is called once the mount can be used.
Status MountAndServe(const MountPlan& plan, const std::function<void()>& ready);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SERVE_H_
