// SPDX-License-Identifier: Apache-2.0
//
// MountMetrics: the numbers of a mount as /metrics, for Prometheus, at the loopback address that
// the option `metrics` names.
#ifndef METARING_FUSEFS_MOUNT_MOUNT_METRICS_H_
#define METARING_FUSEFS_MOUNT_MOUNT_METRICS_H_

#include <memory>
#include <string>

#include "fusefs/mount/kernel/kernel_io.h"
#include "fusefs/vfs/filesystem.h"
#include "kvnode/base/result.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/http/listener.h"
#include "kvnode/metrics/families.h"

namespace metaring::fusefs::mount {

// Start and the end: one caller.
class MountMetrics {
 public:
  // All outlive it. `cluster` is null for an embedded volume.
  struct Parts {
    vfs::Filesystem& filesystem;
    const KernelIo& kernel_io;
    client::RemoteCluster* cluster;
    std::string source;
    std::string mountpoint;
    std::string rescue_directory;
  };
  explicit MountMetrics(Parts parts) : parts_(std::move(parts)) {}
  ~MountMetrics();
  MountMetrics(const MountMetrics&) = delete;
  MountMetrics& operator=(const MountMetrics&) = delete;

  // "127.0.0.1:9401". kInvalidArgument: it is no loopback address; kUnavailable: it is taken.
  Status Start(const std::string& address);

  metrics::Families Gather() const;

 private:
  const Parts parts_;
  std::unique_ptr<http::Listener> pages_;  // null: it is not started
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_MOUNT_METRICS_H_
