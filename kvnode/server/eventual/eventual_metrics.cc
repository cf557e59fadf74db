// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_metrics.h"

#include <array>
#include <cstdint>

namespace metaring::server {
namespace {

struct OfDriver {
  const char* name;
  const char* help;
  uint64_t eventual::Counters::*value;
};

constexpr std::array kDriverCounters{
    OfDriver{"metaring_eventual_hints_stored_total", "Hints stored for unreachable replicas.",
             &eventual::Counters::hints_stored},
    OfDriver{"metaring_eventual_hints_delivered_total", "Hints delivered to their replicas.",
             &eventual::Counters::hints_delivered},
    OfDriver{"metaring_eventual_hints_dropped_total",
             "Hints that exceeded store.hint_bytes_max and were left to anti-entropy.",
             &eventual::Counters::hints_dropped},
    OfDriver{"metaring_eventual_read_repairs_total", "Outdated replicas repaired by reads.",
             &eventual::Counters::read_repairs},
    OfDriver{"metaring_eventual_sync_records_total",
             "Records sent by anti-entropy, repair and moves.",
             &eventual::Counters::sync_records_sent},
    OfDriver{"metaring_eventual_sync_bytes_total",
             "Bytes of records and digests sent by anti-entropy, repair and moves.",
             &eventual::Counters::sync_bytes_sent},
    OfDriver{"metaring_eventual_tombstones_purged_total",
             "Tombstones purged after every replica had confirmed them.",
             &eventual::Counters::tombstones_purged},
    OfDriver{"metaring_eventual_stamps_refused_total",
             "Stamps refused because they were too far ahead of this node's clock.",
             &eventual::Counters::stamps_refused},
    OfDriver{"metaring_eventual_damaged_records_total", "Records found with a wrong checksum.",
             &eventual::Counters::records_damaged},
    OfDriver{"metaring_eventual_scrub_read_bytes_total",
             "Bytes of eventual keyspaces read by the scrub, repair and moves.",
             &eventual::Counters::scrubbed_bytes},
    OfDriver{"metaring_eventual_rollbacks_total",
             "Times that another node found this node's eventual store to be an older copy.",
             &eventual::Counters::rollbacks},
    OfDriver{"metaring_eventual_malformed_packets_total",
             "Packets from other nodes that could not be decoded.",
             &eventual::Counters::packets_malformed},
};

}  // namespace

void AddEventualMetrics(metrics::Families& families, const EventualSummary& summary) {
  const client::EventualStatus status = summary.status.value_or(client::EventualStatus());
  for (const OfDriver& each : kDriverCounters) {
    families.Counter(each.name, each.help).Add(static_cast<double>(summary.counters.*each.value));
  }
  families.Gauge("metaring_eventual_hints", "Hints that this node keeps for other replicas.")
      .Add(static_cast<double>(status.hints));
  families.Gauge("metaring_eventual_hint_bytes", "Size of the hints that this node keeps.")
      .Add(static_cast<double>(status.hint_bytes));
  families
      .Gauge("metaring_eventual_records",
             "Keys of eventual keyspaces on this node, with tombstones.")
      .Add(static_cast<double>(summary.records));
  families.Gauge("metaring_eventual_tombstones", "Tombstones on this node that are not purged yet.")
      .Add(static_cast<double>(summary.tombstones));
  families
      .Gauge("metaring_eventual_moving_slots", "Slots that this node is refilling or handing over.")
      .Add(static_cast<double>(status.incoming + status.outgoing));
  families.Gauge("metaring_eventual_damaged", "Damaged records that are not repaired yet.")
      .Add(static_cast<double>(status.damaged));
  families
      .Gauge("metaring_eventual_failed",
             "1 while this node cannot open the files of eventual keyspaces.")
      .Add(status.failure.empty() ? 0 : 1);
  families.Gauge("metaring_eventual_agreed_timestamp_seconds",
                 "This node has every write that the other replicas had at this time, in seconds "
                 "since 1970. It is 0 until the node has compared with all of them.");
  // Without an eventual keyspace there is no sample, so that no alert fires.
  if (summary.status) {
    families.Add(status.agreed_at ? static_cast<double>(status.agreed_at->count()) / 1000 : 0);
  }
}

}  // namespace metaring::server
