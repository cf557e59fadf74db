// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/mount_metrics.h"

#include <algorithm>

#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/metrics/process.h"

namespace metaring::fusefs::mount {
namespace {

void AddLeaseMetrics(LeasedKv& leases, const vfs::Statistics& statistics,
                     metrics::Families& families) {
  const client::LeaseStats stats = leases.session().stats();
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
      .Add(static_cast<double>(leases.reads()));
  families
      .Counter("metaring_mount_fenced_files_total",
               "Files whose acknowledged changes could not be stored.")
      .Add(static_cast<double>(statistics.files_lost));
  families
      .Counter("metaring_mount_late_flushes_total",
               "Flushes of files whose write lease had expired.")
      .Add(static_cast<double>(statistics.late_flushes));
}

void AddBufferMetrics(const writeback::BufferStats& stats, metrics::Families& families) {
  families
      .Gauge("metaring_mount_writeback_bytes",
             "Memory used by changes that are acknowledged and not yet committed.")
      .Add(static_cast<double>(stats.dirty_bytes));
  families
      .Counter("metaring_mount_writeback_changes_total",
               "Changes by path: buffered, or written through before they were acknowledged.")
      .Add(static_cast<double>(stats.buffered), {{"path", "buffered"}})
      .Add(static_cast<double>(stats.written_through), {{"path", "through"}});
  families
      .Counter("metaring_mount_writeback_batches_total",
               "Batches of buffered changes by outcome: committed, replayed after a lease had "
               "expired, or failed.")
      .Add(static_cast<double>(stats.batches), {{"outcome", "committed"}})
      .Add(static_cast<double>(stats.replayed), {{"outcome", "replayed"}})
      .Add(static_cast<double>(stats.failures), {{"outcome", "failed"}});
  families
      .Counter("metaring_mount_writeback_lost_changes_total",
               "Acknowledged changes that could not be committed.")
      .Add(static_cast<double>(stats.lost));
  families.Gauge("metaring_mount_writeback_halted", "Always 0; kept for existing dashboards.")
      .Add(0);
}

void AddLossMetrics(const vfs::Statistics& statistics, const std::string& directory,
                    metrics::Families& families) {
  families
      .Counter("metaring_mount_rescued_files_total",
               "Files whose changes could not be stored, by outcome: saved in the rescue directory "
               "that the label names, or lost.")
      .Add(static_cast<double>(statistics.rescued.saved),
           {{"directory", directory}, {"outcome", "saved"}})
      .Add(static_cast<double>(statistics.rescued.unsaved),
           {{"directory", directory}, {"outcome", "lost"}});
}

}  // namespace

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

metrics::Families MountMetrics::Gather() const {
  metrics::Families families;
  families
      .Gauge("metaring_mount_info", "Always 1. The labels give the version, source and mountpoint.")
      .Add(1, {{"version", METARING_VERSION},
               {"source", parts_.source},
               {"mountpoint", parts_.mountpoint}});
  parts_.kernel_io.AddTo(families);
  const vfs::Statistics statistics = parts_.filesystem.statistics();
  const RecentRecords* const recent = parts_.filesystem.volume().cache();
  LeasedKv* const leases = parts_.filesystem.volume().leases();
  families.Gauge("metaring_mount_dirty_bytes", "Bytes written to files and not yet flushed.")
      .Add(static_cast<double>(statistics.dirty_bytes));
  AddLossMetrics(statistics, parts_.rescue_directory, families);
  if (statistics.buffer) AddBufferMetrics(*statistics.buffer, families);
  if (recent != nullptr) {
    const auto [hits, misses] = recent->lookups();
    families
        .Counter("metaring_mount_cache_lookups_total",
                 "Metadata lookups by result: hit (served from the mount's cache) or miss (sent to "
                 "the cluster).")
        .Add(static_cast<double>(hits), {{"outcome", "hit"}})
        .Add(static_cast<double>(misses), {{"outcome", "miss"}});
  }
  if (recent != nullptr) {
    families
        .Gauge("metaring_mount_delegated",
               "1 if the mount takes leases and serves metadata from its cache, otherwise 0.")
        .Add(leases != nullptr ? 1 : 0);
  }
  if (leases != nullptr) AddLeaseMetrics(*leases, statistics, families);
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
