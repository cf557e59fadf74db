// SPDX-License-Identifier: Apache-2.0
//
// The volume and lease session that a daemon serves from, and the options that follow from them.
#ifndef METARING_FUSEFS_MOUNT_BACKEND_H_
#define METARING_FUSEFS_MOUNT_BACKEND_H_

#include <memory>

#include "fusefs/mount/kernel/request_loop.h"
#include "fusefs/mount/setup/mount_plan.h"
#include "fusefs/session/leased_kv.h"
#include "fusefs/vfs/base/options.h"

namespace metaring::fusefs::mount {

struct Backend {
  OpenedVolume opened;
  std::unique_ptr<LeasedKv> leases;  // may be null
  std::string identity;              // as MountRecord::volume_identity
};
Result<Backend> OpenBackend(const MountPlan& plan, const Clock& clock);

vfs::Options CoreOptionsOf(const MountPlan& plan, const Backend& backend);
ServeOptions ServeOptionsOf(const MountPlan& plan, const OpenedVolume& opened);
// How long the kernel can cache names and attributes that must be current.
std::chrono::nanoseconds CoherentCacheTimeOf(const MountPlan& plan, const Backend& backend);
std::string HostName();

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_BACKEND_H_
