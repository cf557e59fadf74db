// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/node_metrics.h"

#include <fmt/format.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>

#include "kvnode/server/eventual/eventual_metrics.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/damaged_store.h"

namespace metaring::server {
namespace {

using metrics::Families;

double Number(uint64_t value) {
  return static_cast<double>(value);
}

// Of what the listeners for clients and for nodes have.
struct OfListeners {
  const char* name;
  const char* help;
  uint64_t rpc::ServerStats::*value;
  uint64_t http::Stats::*of_pages = nullptr;  // if they have it too
};

constexpr std::array kListenerGauges{
    OfListeners{"metaring_connections", "Open connections, by listener (clients, nodes, http).",
                &rpc::ServerStats::connections, &http::Stats::connections},
    OfListeners{"metaring_requests_in_flight", "Requests in progress, by listener.",
                &rpc::ServerStats::requests_in_flight},
    OfListeners{"metaring_request_bytes_in_flight",
                "Bytes of requests being received or processed, by listener.",
                &rpc::ServerStats::request_bytes},
};

constexpr std::array kListenerCounters{
    OfListeners{"metaring_connections_refused_total",
                "Connections refused by a connection limit, by listener.",
                &rpc::ServerStats::connections_refused, &http::Stats::connections_refused},
    OfListeners{"metaring_handshakes_failed_total",
                "Failed or timed-out TLS handshakes, by listener.",
                &rpc::ServerStats::handshakes_failed, &http::Stats::handshakes_failed},
    OfListeners{"metaring_requests_refused_total",
                "Requests rejected with BUSY before processing, by listener.",
                &rpc::ServerStats::requests_refused},
    OfListeners{"metaring_received_bytes_total", "Bytes received, by listener.",
                &rpc::ServerStats::bytes_received},
    OfListeners{"metaring_sent_bytes_total", "Bytes sent, by listener.",
                &rpc::ServerStats::bytes_sent},
};

// Of what the engine counts.
struct OfEngine {
  const char* name;
  const char* help;
  Tally strong::EngineCounters::*value;
};

constexpr std::array kEngineCounters{
    OfEngine{"metaring_cluster_moved_bytes_total",
             "Bytes of log entries and snapshots sent to fill new replicas.",
             &strong::EngineCounters::bytes_moved},
    OfEngine{"metaring_raft_terms_total", "Raft term changes seen by the replicas on this node.",
             &strong::EngineCounters::terms},
    OfEngine{"metaring_raft_campaigns_total", "Elections in which this node was a candidate.",
             &strong::EngineCounters::campaigns},
    OfEngine{"metaring_raft_leaderships_total", "Elections won by this node.",
             &strong::EngineCounters::leaderships},
    OfEngine{"metaring_raft_proposals_total", "Writes proposed by this node as leader.",
             &strong::EngineCounters::proposals},
    OfEngine{"metaring_raft_entries_applied_total", "Log entries applied on this node.",
             &strong::EngineCounters::entries_applied},
    OfEngine{"metaring_raft_messages_sent_total", "Raft message batches sent to other nodes.",
             &strong::EngineCounters::messages_sent},
    OfEngine{"metaring_raft_messages_received_total",
             "Raft message batches received from other nodes.",
             &strong::EngineCounters::messages_received},
    OfEngine{"metaring_raft_snapshots_sent_total", "Snapshots sent to new or lagging replicas.",
             &strong::EngineCounters::snapshots_sent},
    OfEngine{"metaring_raft_snapshots_installed_total", "Snapshots installed on this node.",
             &strong::EngineCounters::snapshots_installed},
    OfEngine{"metaring_raft_rollbacks_total",
             "Times this node was told that its data directory is an old copy.",
             &strong::EngineCounters::rollbacks},
    OfEngine{"metaring_scrub_read_bytes_total", "Bytes read on this node by scrub and verify.",
             &strong::EngineCounters::scrubbed_bytes},
    OfEngine{"metaring_scrub_groups_total",
             "Comparisons of a slot's replicas that this node has finished as leader.",
             &strong::EngineCounters::scrubbed_groups},
    OfEngine{"metaring_raft_damages_total", "Replicas found damaged on this node.",
             &strong::EngineCounters::damages},
    OfEngine{"metaring_raft_repairs_total", "Damaged replicas repaired from other nodes.",
             &strong::EngineCounters::repairs},
};

void AddEngine(Families& families, const strong::EngineCounters& counters) {
  for (const OfEngine& each : kEngineCounters) {
    families.Counter(each.name, each.help).Add(Number(counters.*each.value));
  }
  families
      .Gauge("metaring_raft_diverged",
             "Replicas on this node that are stopped because their group has diverged.")
      .Add(Number(counters.diverged_now));
  families
      .Gauge("metaring_disk_stall_seconds",
             "Time for which the disk has completed no write although one is waiting.")
      .Add(Number(counters.disk_stall_millis) / 1000);
}

void AddLeases(Families& families, const lease::Usage& usage) {
  families.Gauge("metaring_leases", "Leases granted by this node as leader.")
      .Add(static_cast<double>(usage.leases.load()));
  families
      .Gauge("metaring_lease_sessions", "Lease sessions, counted once per slot led by this node.")
      .Add(static_cast<double>(usage.sessions.load()));
  families.Gauge("metaring_lease_bytes", "Memory used for leases. At 256 MiB no more are granted.")
      .Add(static_cast<double>(usage.bytes.load()));
  families.Counter("metaring_lease_recalls_total", "Leases recalled by this node.")
      .Add(Number(usage.recalls));
  families.Counter("metaring_lease_waits_total", "Requests that had to wait for a lease holder.")
      .Add(Number(usage.waits));
  families
      .Counter("metaring_lease_expiries_total",
               "Lease sessions that expired, counted once per slot.")
      .Add(Number(usage.expiries));
}

void AddReplicas(Families& families, const MemberReport& report) {
  const cluster::ReplicaCounts& counts = report.replicas;
  families.Gauge("metaring_raft_replicas", "Replicas on this node.").Add(Number(counts.replicas));
  families.Gauge("metaring_raft_leaders", "Slots led by this node.").Add(Number(counts.leaders));
  families
      .Gauge("metaring_raft_leaderless",
             "Replicas on this node that know no leader. Their slots cannot be read or written.")
      .Add(Number(counts.leaderless));
  families
      .Gauge("metaring_raft_under_replicated",
             "Slots led by this node with a replica that is missing, down or out of sync.")
      .Add(Number(counts.under_replicated));
  families
      .Gauge("metaring_raft_lag_entries",
             "Largest follower lag in the slots led by this node, in log entries.")
      .Add(Number(counts.lag_max));
  families
      .Gauge("metaring_raft_damaged", "Damaged replicas on this node that are not repaired yet.")
      .Add(Number(counts.damaged));
  families.Gauge("metaring_raft_stopped", "Replicas that this node stopped to prevent divergence.")
      .Add(Number(report.stopped.size()));
  families.Gauge("metaring_cluster_map_epoch", "Epoch of the cluster map that this node uses.")
      .Add(static_cast<double>(report.map_epoch));
  families.Gauge("metaring_cluster_map_leader", "1 on the leader of the cluster map.")
      .Add(report.leads_map ? 1 : 0);
  families.Gauge("metaring_cluster_peers",
                 "Peers monitored by this node, by state (alive, suspect, dead). With more than 17 "
                 "nodes, only the five that hold the cluster map monitor all others.");
  using cluster::Liveness;
  for (const Liveness liveness : {Liveness::kAlive, Liveness::kSuspect, Liveness::kDead}) {
    const auto count = std::count_if(report.peers.begin(), report.peers.end(),
                                     [&](const MemberReport::Peer& peer) {
                                       return peer.is_expected && peer.health.liveness == liveness;
                                     });
    families.Add(static_cast<double>(count), {{"state", cluster::LivenessName(liveness)}});
  }
}

void AddLifecycle(Families& families, const placement::ClusterMap& map,
                  const MemberReport& report) {
  families.Gauge("metaring_cluster_nodes",
                 "Nodes in the cluster map, by state (joining, up, out, leaving, removed).");
  for (const char* state : {"joining", "up", "out", "leaving", "removed"}) {
    const auto count = std::ranges::count_if(map.nodes, [&](const placement::ClusterNode& node) {
      return NodeStateName(node) == state;
    });
    families.Add(static_cast<double>(count), {{"state", state}});
  }
  families.Gauge("metaring_cluster_nodes_full", "Nodes that are too full to get new replicas.")
      .Add(Number(map.full_nodes.size()));
  families
      .Gauge("metaring_cluster_moving",
             "Slots led by this node whose replicas are not yet where the ring assigns them.")
      .Add(Number(report.replicas.moving));
  families.Gauge("metaring_cluster_maintenance", "1 while maintenance suspends automatic healing.")
      .Add(map.policy.maintenance_until_ms != 0 ? 1 : 0);
  const bool is_blocked = report.hold != cluster::HealingHold::kNone &&
                          report.hold != cluster::HealingHold::kMaintenance;
  families
      .Gauge("metaring_cluster_healing_blocked",
             "1 on the leader of the map while too many nodes are down to rebuild their replicas.")
      .Add(is_blocked ? 1 : 0);
}

void AddLog(Families& families, const log::LogStats& log, const LogSyncs& syncs) {
  families.Counter("metaring_log_records_total", "Records written to the log.")
      .Add(Number(log.records));
  families.Counter("metaring_log_written_bytes_total", "Bytes written to the log.")
      .Add(Number(log.bytes));
  families
      .Histogram("metaring_log_sync_duration_seconds",
                 "Time to write and sync one batch to the log. Every client write waits for one.")
      .Add(syncs.micros);
  families.Histogram("metaring_log_batch_records", "Records per log batch.").Add(syncs.records);
  families.Gauge("metaring_log_segments", "Log segment files in use.").Add(Number(log.segments));
}

void AddStore(Families& families, const store::Store& store) {
  const store::Usage usage = store.usage();
  families.Gauge("metaring_store_used_bytes", "Bytes used by the store, on disk and in memory.")
      .Add(Number(usage.bytes_used));
  families
      .Gauge("metaring_store_quota_bytes",
             "The store's quota (store.quota_bytes); 0 means no quota.")
      .Add(Number(usage.bytes_quota));
  families
      .Gauge("metaring_store_reserve_bytes",
             "Bytes of quota and disk reserved for deletes (store.reserve_bytes).")
      .Add(Number(usage.bytes_reserve));
  families
      .Gauge("metaring_store_free_bytes", "Free bytes inside the data file, available for reuse.")
      .Add(Number(usage.bytes_free));
  families.Gauge("metaring_store_value_bytes", "Bytes of large values in value files.")
      .Add(Number(usage.value_bytes));
  families
      .Gauge("metaring_store_overlay_bytes", "Bytes of changes not yet flushed to the data file.")
      .Add(Number(usage.overlay_bytes));
  families.Gauge("metaring_store_keys", "Keys in the data file.").Add(Number(usage.keys_flushed));
  families.Gauge("metaring_store_readers", "Open read transactions in the store.")
      .Add(Number(store.readers()));
  families
      .Gauge("metaring_store_full",
             "1 while the quota or the disk is full: only reads and deletes are accepted.")
      .Add(usage.Full() ? 1 : 0);
}

}  // namespace

void AddNode(Families& families, const NodeFacts& facts, bool ready) {
  families
      .Gauge("metaring_node_info",
             "Always 1. The labels give the node's version, cluster, id, name and rack.")
      .Add(1, {{"version", METARING_VERSION},
               {"cluster", facts.cluster_id().value_or("")},
               {"node", fmt::format("{}", facts.node.value())},
               {"name", facts.name},
               {"rack", facts.rack}});
  families
      .Gauge("metaring_ready",
             "1 while the node is ready to serve clients; otherwise /readyz gives the reason.")
      .Add(ready ? 1 : 0);
  families
      .Gauge("metaring_cluster_disagreements",
             "Clock, option and identity mismatches with other nodes; `kvctl health` lists them.")
      .Add(Number(facts.disagreements().size()));
}

void AddListeners(Families& families, const rpc::ServerStats& clients,
                  const rpc::ServerStats& nodes, const http::Stats& pages) {
  const auto add = [&](const OfListeners& each) {
    families.Add(Number(clients.*each.value), {{"listener", "clients"}});
    families.Add(Number(nodes.*each.value), {{"listener", "nodes"}});
    if (each.of_pages != nullptr) {
      families.Add(Number(pages.*each.of_pages), {{"listener", "http"}});
    }
  };
  for (const OfListeners& each : kListenerGauges) {
    families.Gauge(each.name, each.help);
    add(each);
  }
  for (const OfListeners& each : kListenerCounters) {
    families.Counter(each.name, each.help);
    add(each);
  }
}

void AddQueues(Families& families, const std::vector<QueueLength>& queues) {
  families.Gauge("metaring_queue_length",
                 "Requests queued or in progress, by queue (writes, reads, nodes, admins).");
  for (const QueueLength& queue : queues)
    families.Add(Number(queue.length), {{"queue", queue.name}});
  families.Gauge("metaring_queue_limit",
                 "Capacity of each queue. Further requests are rejected with BUSY.");
  for (const QueueLength& queue : queues)
    families.Add(Number(queue.limit), {{"queue", queue.name}});
}

void AddCertificates(Families& families, const rpc::TlsExpiry& expiry) {
  families.Gauge("metaring_certificate_expiry_timestamp_seconds",
                 "Expiry of the node certificate, the earliest CA and the earliest revocation list "
                 "(crl), in seconds since 1970.");
  families.Add(static_cast<double>(expiry.certificate_at), {{"certificate", "node"}});
  families.Add(static_cast<double>(expiry.ca_at), {{"certificate", "ca"}});
  if (expiry.crl_at) {
    families.Add(static_cast<double>(*expiry.crl_at), {{"certificate", "crl"}});
  }
}

void AddMember(Families& families, const Member& member) {
  const MemberReport report = member.LastReport();
  AddReplicas(families, report);
  AddLifecycle(families, member.map().Get()->map(), report);
  AddEngine(families, member.loop().counters());
  AddLog(families, member.log_stats(), member.loop().syncs());
  AddStore(families, member.store());
  AddLeases(families, member.lease_usage());
  AddEventualMetrics(families, member.eventual().summary());
}

void AddDisk(Families& families, const std::string& directory) {
  families
      .Gauge(
          "metaring_store_set_aside_bytes",
          "Disk space of damaged files and replaced copies, kept until an operator removes them.")
      .Add(Number(BytesBelow(SetAsidePath(directory))));
  struct statvfs disk {};
  if (::statvfs(directory.c_str(), &disk) != 0) return;
  families
      .Gauge("metaring_disk_size_bytes", "Size of the filesystem that holds the data directory.")
      .Add(Number(disk.f_blocks * disk.f_frsize));
  families
      .Gauge("metaring_disk_free_bytes",
             "Free bytes on the filesystem that holds the data directory.")
      .Add(Number(disk.f_bavail * disk.f_frsize));
}

}  // namespace metaring::server
