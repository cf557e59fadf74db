// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/filesystem/mount_metrics.h"

#include <algorithm>

#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/metrics/process.h"

namespace metaring::fusefs::mount {

MountMetrics::~MountMetrics() {
  if (pages_) pages_->Stop();
}

Status MountMetrics::Start(const std::string& address) {
  const auto endpoint = client::ParseEndpoint(address);
  if (!endpoint) {
    return Fail(ErrorCode::kInvalidArgument, "option metrics: " + endpoint.error().message);
  }
  http::Options options;
  options.address = endpoint->host;
  options.port = endpoint->port;
  auto pages = std::make_unique<http::Listener>(std::move(options));
  pages->Add("/metrics", [this](const http::Request&) {
    return http::Response{200, Gather().Text(), metrics::Families::kTextType};
  });
  const Status started = pages->Start();
  if (!started) return Fail(started.error().code, "option metrics: " + started.error().message);
  pages_ = std::move(pages);
  return {};
}

void MountMetrics::AddLeases(metrics::Families& families) const {
  const client::LeaseStats stats = parts_.leases->session().stats();
  families.Gauge("metaring_mount_leases", "Read and write leases that the mount holds.")
      .Add(static_cast<double>(stats.held));
  families
      .Counter("metaring_mount_lease_events_total",
               "Leases by event: granted, refused, recalled or lost.")
      .Add(static_cast<double>(stats.granted), {{"event", "granted"}})
      .Add(static_cast<double>(stats.refused), {{"event", "refused"}})
      .Add(static_cast<double>(stats.recalled), {{"event", "recalled"}})
      .Add(static_cast<double>(stats.lost), {{"event", "lost"}});
  families
      .Counter("metaring_mount_node_reads_total",
               "Read requests for files and directories that the mount sent to the cluster.")
      .Add(static_cast<double>(parts_.leases->reads()));
  families
      .Counter("metaring_mount_fenced_files_total",
               "Files whose unflushed changes were discarded because the mount lost its lease.")
      .Add(static_cast<double>(parts_.filesystem.write_leases.files_fenced()));
}

metrics::Families MountMetrics::Gather() const {
  metrics::Families families;
  families
      .Gauge("metaring_mount_info", "Always 1. The labels give the version, source and mountpoint.")
      .Add(1, {{"version", METARING_VERSION},
               {"source", parts_.source},
               {"mountpoint", parts_.mountpoint}});
  parts_.filesystem.kernel_io.AddTo(families);
  families.Gauge("metaring_mount_dirty_bytes", "Bytes written to files and not yet flushed.")
      .Add(static_cast<double>(parts_.filesystem.files.dirty_bytes()));
  parts_.filesystem.writeback.AddTo(families);
  if (parts_.recent != nullptr) {
    const auto [hits, misses] = parts_.recent->lookups();
    families
        .Counter("metaring_mount_cache_lookups_total",
                 "Metadata lookups by result: hit (served from the mount's cache) or miss (sent to "
                 "the cluster).")
        .Add(static_cast<double>(hits), {{"outcome", "hit"}})
        .Add(static_cast<double>(misses), {{"outcome", "miss"}});
  }
  if (parts_.recent != nullptr) {
    families
        .Gauge("metaring_mount_delegated",
               "1 if the mount takes leases and serves metadata from its cache, otherwise 0.")
        .Add(parts_.leases != nullptr ? 1 : 0);
  }
  if (parts_.leases != nullptr) AddLeases(families);
  if (parts_.cluster != nullptr) {
    const client::NodeSet& nodes = parts_.cluster->nodes();
    const size_t down = nodes.down();
    families
        .Counter("metaring_mount_retries_total",
                 "Requests to the cluster that were retried, on the same node or another.")
        .Add(static_cast<double>(nodes.retries()));
    families
        .Gauge("metaring_mount_nodes",
               "Cluster nodes known to the mount, by state: up, or down (not responding to this "
               "mount).")
        .Add(static_cast<double>(nodes.size() - std::min(down, nodes.size())), {{"state", "up"}})
        .Add(static_cast<double>(down), {{"state", "down"}});
  }
  AddProcess(families);
  return families;
}

}  // namespace metaring::fusefs::mount
