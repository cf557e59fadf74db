// SPDX-License-Identifier: Apache-2.0
//
// The table of options, and the sample configuration that is made of it.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "kvnode/server/config/config.h"

namespace metaring::server {
namespace {

using Kind = ConfigKind;

constexpr int64_t kKiB = int64_t{1} << 10;
constexpr int64_t kMiB = int64_t{1} << 20;
constexpr int64_t kGiB = int64_t{1} << 30;
constexpr int64_t kTiB = int64_t{1} << 40;
constexpr int64_t kHourMs = 3'600'000;
constexpr bool kReloadable = true;
constexpr bool kFixed = false;
constexpr size_t kColumns = 98;

std::vector<ConfigOption> NodeOptions() {
  return {
      {"node.data_directory", Kind::kPath, &Config::data_directory,
       "Directory for all of the node's data. The node creates it with mode 0700 if it is missing; "
       "its parent must exist. Only one node can use it at a time."},
      {"node.cluster_id", Kind::kText, &Config::cluster_id,
       "ID of the node's cluster, 32 hexadecimal digits. If empty, the ID comes from the data "
       "directory, from the cluster that adds the node, or is generated for a new cluster. If set, "
       "the node refuses a data directory of another cluster, start_alone does not create a "
       "cluster, and `kvctl cluster init` waits until former peers have had seven seconds to "
       "call."},
      {"node.id", Kind::kNumber, &Config::node_id,
       "Numeric ID of the node, unique in its cluster and never reused. The data directory records "
       "it, and the node refuses a directory with a different ID.",
       kFixed, 1, int64_t{1} << 40},
      {"node.name", Kind::kText, &Config::node_name,
       "Name of the node. It must match the name in the node's certificate, which is also the "
       "default. Without TLS the default is \"node-\" followed by the ID."},
      {"node.rack", Kind::kText, &Config::rack,
       "Failure domain of the node, such as a rack, room or zone, up to 64 bytes of UTF-8. "
       "Replicas are spread across failure domains."},
      {"node.start_alone", Kind::kFlag, &Config::start_alone,
       "Create a single-node cluster if the data directory is new. Otherwise the node waits for "
       "`kvctl cluster init` or `kvctl cluster add`. Set this to false once other nodes have "
       "joined: a node that lost its data directory would create a new, empty cluster instead of "
       "rejoining. Once an old peer calls it, it refuses to serve that cluster, unless "
       "node.cluster_id names that cluster."},
      {"node.ring_size", Kind::kNumber, &Config::ring_size,
       "Number of ring slots in a cluster that start_alone creates. It cannot be changed later. "
       "Allow at least 16 for each node that the cluster will ever have.",
       kFixed, 1, 16'384},
      {"node.read_mode",
       Kind::kChoice,
       &Config::read_mode,
       "How reads are made linearizable if the client does not choose. lease: the leader answers "
       "under a lease from the majority. read_index: the leader confirms its leadership with a "
       "majority for each batch of reads, which takes two to three times as long. With lease, a "
       "paused virtual machine whose clock also stops can return stale data for less than a second "
       "after it resumes.",
       kReloadable,
       0,
       0,
       {"lease", "read_index"}},
      {"node.seeds", Kind::kNodes, &Config::seeds,
       "Peer addresses at which to look for nodes that are no longer at their address in the "
       "cluster map. An entry is HOST[:PORT] (default port 7401) or file:PATH. A DNS name stands "
       "for all its addresses. A file lists one address per line and is read again whenever a node "
       "is unreachable. Up to 16384 entries; the node contacts 64 at a time. Seeds do not add a "
       "node to the cluster; `kvctl cluster add` does."},
      {"listen.clients", Kind::kAddress, &Config::listen_clients,
       "IP address and port for client connections. Port 0 picks a free port."},
      {"listen.nodes", Kind::kAddress, &Config::listen_nodes,
       "IP address and port for peer connections. Peers have their own listener and thread, so "
       "client load does not delay them."},
      {"listen.advertise", Kind::kText, &Config::advertise,
       "HOST[:PORT] that clients are told to connect to. The node's certificate must be valid for "
       "HOST. The default port is the listener's. If empty, listen.clients is used."},
      {"listen.advertise_nodes", Kind::kText, &Config::advertise_nodes,
       "HOST[:PORT] that other nodes are told to connect to. If empty, listen.nodes is used."},
      {"listen.http", Kind::kAddressOrNone, &Config::listen_http,
       "IP address and port for the status page, /metrics, /healthz and /readyz. A loopback "
       "address serves plain HTTP to every local user. Any other address requires TLS with the "
       "certificate of an administrator, a node, or a client in listen.http_clients. Empty "
       "disables it. If the address is in use, the node logs that and still serves clients."},
      {"listen.http_clients", Kind::kNames, &Config::http_clients,
       "Names of client certificates that may use listen.http, for example that of Prometheus. "
       "They need no grants.",
       kReloadable},
  };
}

std::vector<ConfigOption> TlsOptions() {
  return {
      {"tls.ca", Kind::kPath, &Config::ca_file,
       "PEM file with the CA certificates that are trusted to sign clients and nodes. Every reload "
       "reads this file, the certificate, the key and the CRL again and uses them for new "
       "connections."},
      {"tls.certificate", Kind::kPath, &Config::certificate_file,
       "PEM file with the node's certificate, followed by any intermediate CAs. The subject must "
       "be O=Metaring, OU=node, CN=name. This option can also be spelled cert."},
      {"tls.key", Kind::kPath, &Config::key_file,
       "PEM file with the node's private key. Only the node's user should be able to read it."},
      {"tls.crl", Kind::kPath, &Config::crl_file,
       "PEM file with certificate revocation lists (CRLs). Empty disables revocation checks. If "
       "set, every CA that issues node or client certificates needs an unexpired CRL in it. Add "
       "the CRL of a higher CA to revoke intermediate CAs."},
      {"tls.allow_tls12", Kind::kFlag, &Config::allow_tls12,
       "Also accept TLS 1.2, for clients that do not support TLS 1.3."},
      {"tls.reload_seconds", Kind::kNumber, &Config::reload_seconds,
       "Interval between automatic reloads of the TLS files. 0 reloads only on SIGHUP.",
       kReloadable, 0, 30 * 24 * 3600},
      {"tls.expiry_warning_days", Kind::kNumber, &Config::expiry_warning_days,
       "Warn this many days before the node's certificate, a CA certificate or a CRL expires; for "
       "a CRL, only in the last third of its validity. The warning appears in `kvctl health` and "
       "`kvctl status`, and in the log at every start and reload and once a day.",
       kReloadable, 0, 3650},
      {"tls.insecure_plain_text", Kind::kFlag, &Config::insecure_plain_text,
       "INSECURE: disables TLS and authentication, so anyone who can connect has full access. Only "
       "for experiments on one machine: all listeners must use loopback addresses, and the node "
       "logs a warning at every start."},
  };
}

std::vector<ConfigOption> LimitOptions() {
  return {
      {"limits.frame_bytes_max", Kind::kBytes, &Config::frame_bytes_max,
       "Maximum size of a request. A 16 MiB value needs slightly more than 16 MiB. Replies are "
       "limited to this size or 20 MiB, whichever is larger, so every stored value can be read. A "
       "larger reply fails with TOO_BIG.",
       kFixed, 64 * kKiB, 64 * kMiB},
      {"limits.connections_max", Kind::kNumber, &Config::connections_max,
       "Maximum number of connections per listener. Further connections are closed.", kFixed, 1,
       1'000'000},
      {"limits.connections_per_address_max", Kind::kNumber, &Config::connections_per_address_max,
       "Maximum number of connections from one IP address.", kFixed, 1, 1'000'000},
      {"limits.connections_reserved_for_nodes", Kind::kNumber,
       &Config::connections_reserved_for_nodes,
       "How many of connections_max are reserved for nodes.", kFixed, 0, 1'000'000},
      {"limits.handshakes_max", Kind::kNumber, &Config::handshakes_max,
       "Maximum number of TLS handshakes in progress.", kFixed, 1, 1'000'000},
      {"limits.requests_per_connection_max", Kind::kNumber, &Config::requests_per_connection_max,
       "Maximum number of requests in flight on one connection. Further requests fail with BUSY.",
       kFixed, 1, 1'000'000},
      {"limits.requests_max", Kind::kNumber, &Config::requests_max,
       "Maximum number of requests in flight per listener. Further requests fail with BUSY.",
       kFixed, 1, 10'000'000},
      {"limits.request_bytes_max", Kind::kBytes, &Config::request_bytes_max,
       "Maximum total size of the requests that a listener is receiving or processing. Further "
       "requests fail with BUSY. One connection can use a quarter of it, and a quarter is reserved "
       "for small requests. Must be at least four times frame_bytes_max.",
       kFixed, kMiB, 64 * kGiB},
      {"limits.writes_max", Kind::kNumber, &Config::writes_max,
       "Maximum number of writes in progress. Further writes fail with BUSY and a retry hint.",
       kReloadable, 1, 1'000'000},
      {"limits.reads_queued_max", Kind::kNumber, &Config::reads_queued_max,
       "Maximum number of scans and multi_gets queued for a thread. Further ones fail with BUSY.",
       kReloadable, 1, 1'000'000},
      {"limits.reply_bytes_per_connection_max", Kind::kBytes,
       &Config::reply_bytes_per_connection_max,
       "Maximum size of the unsent replies on one connection. Above it, the node stops reading "
       "from the client until half of them are sent.",
       kFixed, 64 * kKiB, kGiB},
      {"limits.handshake_ms", Kind::kNumber, &Config::handshake_ms,
       "Timeout for the TLS handshake.", kFixed, 10, kHourMs},
      {"limits.idle_ms", Kind::kNumber, &Config::idle_ms,
       "Timeout after which an idle connection, or one with an incomplete request, is closed.",
       kFixed, 10, 24 * kHourMs},
      {"limits.write_ms", Kind::kNumber, &Config::write_ms,
       "Timeout for a client to read 64 KiB of pending replies, or all of them if there is less.",
       kFixed, 10, kHourMs},
      {"threads.io", Kind::kNumber, &Config::io_threads,
       "Number of threads that serve client connections and point reads.", kFixed, 1, 256},
      {"threads.reads", Kind::kNumber, &Config::read_threads,
       "Number of threads for scans and multi_gets.", kFixed, 1, 256},
  };
}

std::vector<ConfigOption> StorageOptions() {
  return {
      {"store.quota_bytes", Kind::kBytes, &Config::quota_bytes,
       "Size limit of the stored data. Above it, writes fail with NO_SPACE, while reads and "
       "deletes "
       "still work. 0 means that only the disk limits it.",
       kFixed, 0, 64 * kTiB},
      {"store.reserve_bytes", Kind::kBytes, &Config::reserve_bytes,
       "Space within the quota and on the disk that is reserved for deletes and internal writes.",
       kFixed, kMiB, kTiB},
      {"store.overlay_bytes_max", Kind::kBytes, &Config::overlay_bytes_max,
       "Size of the write buffer that is flushed to the data file when it is full. Memory use can "
       "reach twice this size.",
       kFixed, 64 * kKiB, 4 * kGiB},
      {"store.overlay_age_ms", Kind::kNumber, &Config::overlay_age_ms,
       "Maximum age of buffered changes before they are flushed. This does not affect durability: "
       "a write is in the commit log before it is acknowledged.",
       kFixed, 1, kHourMs},
      {"store.map_bytes", Kind::kBytes, &Config::map_bytes,
       "Size of the data file's memory map, which is the most that the file can grow to. The file "
       "is sparse.",
       kFixed, 64 * kMiB, 64 * kTiB},
      {"store.scrub_interval_seconds", Kind::kNumber, &Config::scrub_interval_seconds,
       "How often the replicas of the slots that this node leads are read and compared. The node "
       "also reads its own replicas after each start. 0 turns both off.",
       kFixed, 0, int64_t{365} * 86'400},
      {"store.scrub_bytes_per_second", Kind::kBytes, &Config::scrub_bytes_per_second,
       "Read rate limit of the background scrub on this node.", kFixed, 64 * kKiB, kTiB},
      {"store.hint_bytes_max", Kind::kBytes, &Config::hint_bytes_max,
       "Maximum size of the hints that this node keeps for each unreachable replica of eventual "
       "keyspaces. Anti-entropy repairs the writes that do not fit.",
       kFixed, 0, kTiB},
      {"store.anti_entropy_interval_ms", Kind::kNumber, &Config::anti_entropy_interval_ms,
       "How often this node compares each slot of the eventual keyspaces with its other replicas. "
       "Comparing equal replicas reads no data.",
       kFixed, 100, 24 * kHourMs},
      {"store.tombstone_age_ms", Kind::kNumber, &Config::tombstone_age_ms,
       "Minimum time for which the record of a delete is kept in an eventual keyspace. It is never "
       "purged before every replica has it, whatever this value is.",
       kFixed, 0, kHourMs * 24 * 365},
      {"store.watch_bytes_max", Kind::kBytes, &Config::watch_bytes_max,
       "Maximum size of the changes that each slot of a watched keyspace keeps for its watchers. A "
       "watcher that falls further behind gets the error \"trimmed\".",
       kFixed, 4 * kKiB, kTiB},
      {"store.watch_age_ms", Kind::kNumber, &Config::watch_age_ms,
       "How long the changes of a watched keyspace are kept, within watch_bytes_max. A keyspace "
       "that nobody has watched for so long stops keeping them.",
       kFixed, 2000, kHourMs * 24 * 365},
      {"commit_log.segment_bytes", Kind::kBytes, &Config::segment_bytes,
       "Size of each preallocated commit log segment.", kFixed, 4 * kMiB, kGiB},
      {"commit_log.queued_bytes_max", Kind::kBytes, &Config::queued_bytes_max,
       "Maximum size of the commit log's write queue. Writers wait when it is full.", kFixed,
       4 * kMiB, kGiB},
      {"commit_log.spare_segments", Kind::kNumber, &Config::spare_segments,
       "Number of spare preallocated segments, which let deletes proceed on a full disk.", kFixed,
       1, 64},
  };
}

std::vector<ConfigOption> ProcessOptions() {
  return {
      {"logging.level",
       Kind::kChoice,
       &Config::log_level,
       "Minimum severity of the messages to log.",
       kReloadable,
       0,
       0,
       {"debug", "info", "warn", "error"}},
      {"logging.format",
       Kind::kChoice,
       &Config::log_format,
       "text: readable lines, with priorities if stderr is the journal. json: one JSON object per "
       "line.",
       kFixed,
       0,
       0,
       {"text", "json"}},
      {"logging.file", Kind::kPath, &Config::log_file,
       "File to append the log to. SIGHUP reopens it for log rotation. If empty, the log goes to "
       "stderr."},
      {"logging.slow_request_ms", Kind::kNumber, &Config::slow_request_ms,
       "Log requests that take at least this long, at most a few per second. 0 disables it.",
       kReloadable, 0, kHourMs},
      {"process.drain_ms", Kind::kNumber, &Config::drain_ms,
       "Time that requests in flight get to finish after SIGTERM.", kReloadable, 0, kHourMs},
  };
}

std::string NumberText(const ConfigOption& option, int64_t value) {
  if (option.kind != Kind::kBytes || value == 0) return fmt::format("{}", value);
  for (const auto& [unit, letter] : {std::pair{kTiB, 'T'}, {kGiB, 'G'}, {kMiB, 'M'}, {kKiB, 'K'}}) {
    if (value % unit == 0) return fmt::format("\"{}{}\"", value / unit, letter);
  }
  return fmt::format("{}", value);
}

// What a value looks like, as the sample has it below the prose.
std::string ValuesText(const ConfigOption& option) {
  switch (option.kind) {
    case Kind::kText:
      return "A string.";
    case Kind::kPath:
      return "A path.";
    case Kind::kAddress:
      return "An IP address and optional port.";
    case Kind::kAddressOrNone:
      return "An IP address and optional port, or empty.";
    case Kind::kChoice:
      return fmt::format("One of: {}.", fmt::join(option.choices, ", "));
    case Kind::kFlag:
      return "true or false.";
    case Kind::kNumber:
    case Kind::kBytes:
      return fmt::format("{} to {}.", NumberText(option, option.min),
                         NumberText(option, option.max));
    case Kind::kNodes:
    case Kind::kNames:
      return "A list of strings.";
  }
  return "";
}

// As comment lines.
std::string Wrapped(std::string_view text) {
  std::string out;
  std::string line = "#";
  while (!text.empty()) {
    const size_t space = std::min(text.find(' '), text.size());
    if (line.size() + 1 + space > kColumns) {
      out += line + "\n";
      line = "#";
    }
    line += " ";
    line += text.substr(0, space);
    text.remove_prefix(std::min(space + 1, text.size()));
  }
  return out + line + "\n";
}

constexpr std::string_view kSampleHead =
    R"(# SPDX-License-Identifier: Apache-2.0
#
# Sample kvnode configuration with every option at its default. `kvnode --config FILE` reads FILE,
# then each conf.d/*.toml next to it in name order; later files override earlier ones. An unknown
# option is an error. `kvnode --config FILE --check-config` validates the configuration.
#
# Relative paths are resolved from the directory of FILE, and ~/ is the home directory. Sizes can
# be written as "64M" or "1.5GiB"; every unit is a power of 1024.
#
# SIGHUP and a timer (tls.reload_seconds) reload the certificates and the options that are marked
# "Reloaded." All other changes need a restart.
)";

}  // namespace

const std::vector<ConfigOption>& ConfigOptions() {
  static const std::vector<ConfigOption> options = [] {
    std::vector<ConfigOption> all;
    for (const auto& part :
         {NodeOptions(), TlsOptions(), LimitOptions(), StorageOptions(), ProcessOptions()}) {
      all.insert(all.end(), part.begin(), part.end());
    }
    return all;
  }();
  return options;
}

const ConfigOption* FindConfigOption(std::string_view name) {
  const auto& options = ConfigOptions();
  const auto found = std::find_if(options.begin(), options.end(),
                                  [&](const ConfigOption& option) { return option.name == name; });
  return found == options.end() ? nullptr : &*found;
}

std::string ConfigValueText(const ConfigOption& option, const Config& config) {
  if (option.kind == Kind::kNodes || option.kind == Kind::kNames) {
    const std::string& list = config.*std::get<std::string Config::*>(option.field);
    if (list.empty()) return "[]";
    std::string quoted = "[\"" + list + "\"]";
    for (size_t at = 0; (at = quoted.find(',', at)) != std::string::npos; at += 4) {
      quoted.replace(at, 1, "\", \"");
    }
    return quoted;
  }
  if (const auto* text = std::get_if<std::string Config::*>(&option.field)) {
    return fmt::format("\"{}\"", config.*(*text));
  }
  if (const auto* flag = std::get_if<bool Config::*>(&option.field)) {
    return config.*(*flag) ? "true" : "false";
  }
  return NumberText(option, config.*(std::get<int64_t Config::*>(option.field)));
}

void CopyConfigOption(const ConfigOption& option, const Config& from, Config& to) {
  std::visit([&](auto member) { to.*member = from.*member; }, option.field);
}

std::string SampleConfig() {
  std::string out(kSampleHead);
  std::string_view section;
  for (const ConfigOption& option : ConfigOptions()) {
    const size_t dot = option.name.find('.');
    if (option.name.substr(0, dot) != section) {
      section = option.name.substr(0, dot);
      out += fmt::format("\n[{}]\n", section);
    }
    out += "\n" + Wrapped(option.prose);
    out += Wrapped(ValuesText(option) + (option.reloadable ? " Reloaded." : ""));
    out += fmt::format("#{} = {}\n", option.name.substr(dot + 1), ConfigValueText(option, {}));
  }
  return out;
}

}  // namespace metaring::server
