// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/node_metrics.h"

#include <fmt/format.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <array>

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
    OfListeners{"metaring_requests_in_flight", "Requests that are being worked on, by listener.",
                &rpc::ServerStats::requests_in_flight},
    OfListeners{"metaring_request_bytes_in_flight",
                "Bytes of requests that are being received or worked on, by listener.",
                &rpc::ServerStats::request_bytes},
};

constexpr std::array kListenerCounters{
    OfListeners{"metaring_connections_refused_total",
                "Connections that were closed because there were too many, by listener.",
                &rpc::ServerStats::connections_refused, &http::Stats::connections_refused},
    OfListeners{"metaring_handshakes_failed_total",
                "Connections that did not show an accepted certificate in time, by listener.",
                &rpc::ServerStats::handshakes_failed, &http::Stats::handshakes_failed},
    OfListeners{"metaring_requests_refused_total",
                "Requests that were answered BUSY before they were looked at, by listener.",
                &rpc::ServerStats::requests_refused},
    OfListeners{"metaring_received_bytes_total", "Bytes of requests, by listener.",
                &rpc::ServerStats::bytes_received},
    OfListeners{"metaring_sent_bytes_total", "Bytes of answers, by listener.",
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
    OfEngine{"metaring_raft_terms_total",
             "Terms that slots on this node have entered: each is an election somewhere.",
             &strong::EngineCounters::terms},
    OfEngine{"metaring_raft_campaigns_total",
             "Elections in which this node was a candidate, for any slot.",
             &strong::EngineCounters::campaigns},
    OfEngine{"metaring_raft_leaderships_total", "Elections that this node has won.",
             &strong::EngineCounters::leaderships},
    OfEngine{"metaring_raft_proposals_total", "Writes that this node, as leader, put into the log.",
             &strong::EngineCounters::proposals},
    OfEngine{"metaring_raft_entries_applied_total",
             "Entries of the log that have become state, on whichever node they were proposed.",
             &strong::EngineCounters::entries_applied},
    OfEngine{"metaring_raft_messages_sent_total", "Messages to other nodes, each of many slots.",
             &strong::EngineCounters::messages_sent},
    OfEngine{"metaring_raft_messages_received_total", "Messages from other nodes.",
             &strong::EngineCounters::messages_received},
    OfEngine{"metaring_raft_snapshots_sent_total",
             "Slots that were sent as a whole to a replica that was too far behind.",
             &strong::EngineCounters::snapshots_sent},
    OfEngine{"metaring_raft_snapshots_installed_total",
             "Slots that this node has received as a whole.",
             &strong::EngineCounters::snapshots_installed},
    OfEngine{"metaring_raft_damages_total",
             "Slots whose log was found damaged; their replicas mend it.",
             &strong::EngineCounters::damages},
    OfEngine{"metaring_raft_repairs_total", "Slots whose log was mended by other replicas.",
             &strong::EngineCounters::repairs},
};

void AddEngine(Families& families, const strong::EngineCounters& counters) {
  for (const OfEngine& each : kEngineCounters) {
    families.Counter(each.name, each.help).Add(Number(counters.*each.value));
  }
}

void AddReplicas(Families& families, const MemberReport& report) {
  const cluster::ReplicaCounts& counts = report.replicas;
  families.Gauge("metaring_raft_replicas", "Slots that have a replica on this node.")
      .Add(Number(counts.replicas));
  families.Gauge("metaring_raft_leaders", "Slots that this node leads.")
      .Add(Number(counts.leaders));
  families
      .Gauge("metaring_raft_leaderless",
             "Slots here whose leader is not known: what is in them can be neither read nor "
             "written now.")
      .Add(Number(counts.leaderless));
  families
      .Gauge("metaring_raft_under_replicated",
             "Slots led here that have fewer replicas alive and up to date than they should.")
      .Add(Number(counts.under_replicated));
  families
      .Gauge("metaring_raft_lag_entries",
             "Entries that the replica furthest behind lacks, of all slots led here.")
      .Add(Number(counts.lag_max));
  families.Gauge("metaring_raft_damaged", "Slots whose log is damaged here and not mended yet.")
      .Add(Number(counts.damaged));
  families.Gauge("metaring_raft_stopped", "Replicas that this node stopped to prevent divergence.")
      .Add(Number(report.stopped.size()));
  families.Gauge("metaring_cluster_map_epoch", "The version of the cluster's map that is in force.")
      .Add(static_cast<double>(report.map_epoch));
  families.Gauge("metaring_cluster_map_leader", "1 on the node that writes the cluster's map.")
      .Add(report.leads_map ? 1 : 0);
  families.Gauge(
      "metaring_cluster_peers",
      "Other nodes, as this one hears them: alive, suspect or dead. In a cluster of more "
      "than 17 only the five that have the map hear all, and others those five.");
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
                 "Time to write what was queued for the log and to have it on disk. Each write of "
                 "a client waits for one.")
      .Add(syncs.micros);
  families
      .Histogram("metaring_log_batch_records", "Records that were written to the log at a time.")
      .Add(syncs.records);
  families.Gauge("metaring_log_segments", "Files of the log that are in use.")
      .Add(Number(log.segments));
}

void AddStore(Families& families, const store::Store& store) {
  const store::Usage usage = store.usage();
  families.Gauge("metaring_store_used_bytes", "Bytes that the store holds, in its file and memory.")
      .Add(Number(usage.bytes_used));
  families
      .Gauge("metaring_store_quota_bytes",
             "Bytes that the store may hold (store.quota_bytes); 0: the disk is the bound.")
      .Add(Number(usage.bytes_quota));
  families
      .Gauge("metaring_store_reserve_bytes",
             "Bytes at the end of quota and disk that are kept for deletes (store.reserve_bytes).")
      .Add(Number(usage.bytes_reserve));
  families
      .Gauge("metaring_store_free_bytes",
             "Bytes in the store's file that were set free by deletes and are used again.")
      .Add(Number(usage.bytes_free));
  families
      .Gauge("metaring_store_overlay_bytes",
             "Bytes of changes in memory that the store's file does not have yet.")
      .Add(Number(usage.overlay_bytes));
  families.Gauge("metaring_store_keys", "Keys in the store's file.")
      .Add(Number(usage.keys_flushed));
  families.Gauge("metaring_store_readers", "Reads that are under way in the store.")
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
             "Always 1. What the node is, in its labels: version, cluster, "
             "its number in it, its name and rack.")
      .Add(1, {{"version", METARING_VERSION},
               {"cluster", facts.cluster_id().value_or("")},
               {"node", fmt::format("{}", facts.node.value())},
               {"name", facts.name},
               {"rack", facts.rack}});
  families.Gauge("metaring_ready", "1 while the node serves clients: /readyz says why it does not.")
      .Add(ready ? 1 : 0);
  families
      .Gauge("metaring_cluster_disagreements",
             "In how many points this node and others do not agree: `kvctl health` names them.")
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
                 "Requests that wait or are under way, by queue (writes, reads, nodes, admins).");
  for (const QueueLength& queue : queues)
    families.Add(Number(queue.length), {{"queue", queue.name}});
  families.Gauge("metaring_queue_limit",
                 "How many requests a queue takes; those over it are answered BUSY.");
  for (const QueueLength& queue : queues)
    families.Add(Number(queue.limit), {{"queue", queue.name}});
}

void AddCertificates(Families& families, const rpc::TlsExpiry& expiry) {
  families.Gauge("metaring_certificate_expiry_timestamp_seconds",
                 "When the node's certificate, the first CA and the first revocation list (crl) "
                 "expire, in seconds since 1970.");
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
}

void AddDisk(Families& families, const std::string& directory) {
  struct statvfs disk {};
  if (::statvfs(directory.c_str(), &disk) != 0) return;
  families.Gauge("metaring_disk_size_bytes", "Size of the disk that has the node's directory.")
      .Add(Number(disk.f_blocks * disk.f_frsize));
  families
      .Gauge("metaring_disk_free_bytes", "Free bytes of the disk that has the node's directory.")
      .Add(Number(disk.f_bavail * disk.f_frsize));
}

}  // namespace metaring::server
