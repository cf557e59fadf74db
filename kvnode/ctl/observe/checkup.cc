// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/checkup.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/observe/ask_snapshots.h"
#include "kvnode/ctl/observe/ring_finding.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/findings/eventual_health_findings.h"
#include "kvnode/findings/keyspace_findings.h"
#include "kvnode/findings/leader_findings.h"

namespace metaring::ctl {
namespace {

constexpr std::chrono::milliseconds kMountsMax{2'000};

Status AskSeed(client::RemoteCluster& node, SeedFacts& to) {
  ASSIGN_OR_RETURN(to.hello, node.Connect(kAskNodeMax));
  if (to.hello.cluster_id.empty()) return {};
  ASSIGN_OR_RETURN(to.map, client::RemoteAdmin(node).GetClusterMap(node.DefaultDeadline()));
  return {};
}

// What names and files stand for now; what they cannot be asked for now stays as it is written.
std::vector<SeedFacts> AskSeeds(const client::RemoteOptions& options) {
  std::vector<client::Endpoint> endpoints = options.nodes.endpoints;
  if (options.nodes.get_node_list) {
    if (auto found = options.nodes.get_node_list()) endpoints = *std::move(found);
  }
  std::vector<SeedFacts> seeds(endpoints.size());
  std::vector<Result<client::RemoteOptions>> to;
  client::RemoteOptions without_seeds = options;  // copied for each of thousands
  without_seeds.nodes.endpoints.clear();
  without_seeds.nodes.get_node_list = nullptr;
  for (size_t i = 0; i < endpoints.size(); ++i) {
    seeds[i].endpoint = endpoints[i];
    to.push_back(OptionsOfEndpoint(without_seeds, endpoints[i]));
  }
  const auto outcomes = AskEach(
      to, [&](size_t index, client::RemoteCluster& node) { return AskSeed(node, seeds[index]); });
  for (size_t i = 0; i < seeds.size(); ++i) {
    if (!outcomes[i]) seeds[i].error = outcomes[i].error();
  }
  return seeds;
}

// In a long list, unreachable endpoints can use up the time before a live one is asked.
std::optional<client::ClusterMap> MapFromAny(const client::RemoteOptions& options) {
  const auto cluster = client::RemoteCluster::Open(options);
  if (!cluster) return std::nullopt;
  auto map = client::RemoteAdmin(**cluster).GetClusterMap((*cluster)->DefaultDeadline());
  if (!map) return std::nullopt;
  return *std::move(map);
}

bool IsInMap(const Checkup& checkup, const SeedFacts& seed) {
  return std::any_of(checkup.nodes.begin(), checkup.nodes.end(), [&](const NodeFacts& facts) {
    return facts.node.address == seed.endpoint.ToString();
  });
}

// Like the clients, this distrusts a cluster of one node: it may have been created by a wiped
// member of the other cluster.
bool IsBetterToExamine(const client::ClusterMap& map, const client::ClusterMap& chosen) {
  if (map.cluster_id == chosen.cluster_id) return map.epoch > chosen.epoch;
  return chosen.nodes.size() == 1 && map.nodes.size() > 1;
}

Finding OtherClusterFinding(const SeedFacts& seed, const client::ClusterMap& examined) {
  const std::string where = seed.endpoint.ToString();
  const bool may_be_wiped = IsBetterToExamine(examined, *seed.map);
  return {
      Severity::kProblem, "endpoint",
      fmt::format("{} belongs to cluster {}, but other configured endpoints belong to cluster {}",
                  where, Escaped(seed.map->cluster_id), Escaped(examined.cluster_id)),
      may_be_wiped ? "if that node lost its disk, stop it, set node.start_alone to false, move "
                     "its new data away and start it; otherwise remove that endpoint"
                   : "list nodes of only one cluster in -e or the configuration",
      "kvctl status -e " + where};
}

Finding NoClusterFinding(const Checkup& checkup, const SeedFacts& seed) {
  const auto finding = [&](const std::string& advice, const char* command) -> Finding {
    return {Severity::kProblem, "endpoint",
            fmt::format("{} at {} is not in a cluster yet", Escaped(seed.hello.node_name),
                        seed.endpoint.ToString()),
            advice, command};
  };
  if (!checkup.map) {
    const auto is_unreachable = [](const SeedFacts& other) { return other.error.has_value(); };
    if (std::ranges::any_of(checkup.seeds, is_unreachable)) {
      return finding(
          "do not create a cluster yet: the unreachable endpoints may have one; start their nodes",
          "systemctl start metaring-node");
    }
    return finding("if your cluster exists, name one of its members with -e; otherwise create it",
                   "kvctl cluster init");
  }
  const auto has_same_id = [&](const NodeFacts& facts) {
    return std::cmp_equal(facts.node.id.value(), seed.hello.node_id);
  };
  const auto has_same_name = [&](const NodeFacts& facts) {
    return facts.node.name == seed.hello.node_name;
  };
  const auto overlap_with = [&](const NodeFacts& facts) {
    return fmt::format("it has the {} of node {} ({})", has_same_id(facts) ? "id" : "name",
                       facts.node.id.value(), Escaped(facts.node.name));
  };
  const NodeFacts* missing = nullptr;
  for (const NodeFacts& facts : checkup.nodes) {
    if (!has_same_id(facts) && !has_same_name(facts)) continue;
    if (!facts.error && facts.node.address != seed.endpoint.ToString()) {
      return finding(fmt::format("{}, which runs at {}; give it its own id and certificate",
                                 overlap_with(facts), Escaped(facts.node.address)),
                     "man kvnode.toml");
    }
    missing = &facts;
  }
  if (missing == nullptr) {
    return finding("add it to the cluster by its peer address", "kvctl cluster add HOST:7401");
  }
  if (!has_same_id(*missing) || !has_same_name(*missing)) {
    return finding(overlap_with(*missing) +
                       "; give it that node's id and certificate to rejoin, or an unused id and "
                       "name for `kvctl cluster replace`",
                   "man kvnode.toml");
  }
  return finding(
      "it is a member that lost its data; if its disk is only not mounted, mount it and restart "
      "the node. It rejoins once a majority of intact nodes runs, unless it has a new address or "
      "its old directory may hold the last copy of some data. `kvctl cluster add PEER_ADDRESS` "
      "readmits it or says why not. The cluster then refuses its old directory for ever. If most "
      "nodes lost their data, read about `kvctl cluster recover`",
      "man kvctl-cluster");
}

// An unreachable endpoint that is in the map is reported with the other nodes.
void AddSeeds(const Checkup& checkup, std::vector<Finding>& to) {
  for (const SeedFacts& seed : checkup.seeds) {
    const std::string where = seed.endpoint.ToString();
    if (seed.error) {
      if (IsInMap(checkup, seed)) continue;
      to.push_back({checkup.map ? Severity::kWarning : Severity::kProblem, "endpoint",
                    fmt::format("endpoint {} is unreachable: {}", where, seed.error->message),
                    "correct the endpoint (-e, or endpoints in kvctl.toml), or check the node on "
                    "that machine",
                    "systemctl status metaring-node"});
    } else if (!seed.map) {
      to.push_back(NoClusterFinding(checkup, seed));
    } else if (checkup.map && seed.map->cluster_id != checkup.map->cluster_id) {
      to.push_back(OtherClusterFinding(seed, *checkup.map));
    }
  }
}

void AddVersions(const Checkup& checkup, std::vector<Finding>& to) {
  std::map<std::string, std::vector<std::string>> by_version;
  const auto add = [&](const std::string& software, const std::string& who) {
    by_version[Escaped(software.substr(software.rfind(' ') + 1))].push_back(who);
  };
  for (const NodeFacts& facts : checkup.nodes) {
    if (!facts.error && !facts.software.empty()) add(facts.software, Escaped(facts.node.name));
  }
  if (by_version.empty()) return;
  add(checkup.software, "kvctl");
  if (by_version.size() == 1) return;
  std::vector<std::string> each;
  for (const auto& [version, who] : by_version) {
    const std::string more = who.size() == 1 ? "" : fmt::format(" and {} more", who.size() - 1);
    each.push_back(fmt::format("{} on {}{}", version, who[0], more));
  }
  to.push_back(
      {Severity::kWarning, "version", fmt::format("versions differ: {}", fmt::join(each, ", ")),
       "upgrade the older ones, one node at a time", "apt install metaring-node metaring-tools"});
}

void AddReplicas(const Checkup& checkup, std::vector<Finding>& to) {
  uint32_t wanted = 0;
  for (const client::KeyspaceInfo& keyspace : checkup.map->keyspaces) {
    wanted = std::max(wanted, keyspace.options.replicas);
  }
  if (wanted <= checkup.nodes.size()) return;
  to.push_back(
      {Severity::kWarning, "replicas",
       fmt::format("keyspaces are configured for {} replicas, but the cluster has {} {}", wanted,
                   checkup.nodes.size(), checkup.nodes.size() == 1 ? "node" : "nodes"),
       "add nodes to reach the replication factor", "kvctl cluster add HOST:7401"});
}

void AddRights(const Checkup& checkup, std::vector<Finding>& to) {
  const bool refused =
      std::any_of(checkup.nodes.begin(), checkup.nodes.end(),
                  [](const NodeFacts& facts) { return !facts.error && !facts.status; });
  if (!refused) return;
  to.push_back({Severity::kWarning, "rights",
                "replicas, disks and clocks were not checked: that needs an admin certificate",
                "use an admin certificate", "kvctl cert create-admin NAME"});
}

void AddOwnExpiry(const Checkup& checkup, std::vector<Finding>& to) {
  if (!checkup.expiry) return;
  const auto check = [&](const char* what, const std::string& file, std::optional<int64_t> at,
                         const char* command) {
    constexpr int64_t kDaySeconds = 86'400;
    const int64_t left = at.value_or(std::numeric_limits<int64_t>::max()) - checkup.now_seconds;
    const int64_t window = kOwnExpiryDays * kDaySeconds;
    const bool is_crl = file == checkup.files.crl_file;
    if (left > (is_crl ? checkup.expiry->CrlWarningSeconds(window) : window)) return;
    const bool expired = left <= 0;
    to.push_back(
        {expired ? Severity::kProblem : Severity::kWarning, "certificate",
         expired ? fmt::format("{} of this client has expired", what)
                 : fmt::format("{} of this client expires in {} days", what, left / kDaySeconds),
         fmt::format("reissue {} on the machine that has ca.key", Escaped(file, 1024)), command});
  };
  check("the certificate", checkup.files.certificate_file, checkup.expiry->certificate_at,
        "kvctl cert create-admin NAME --force");
  check("the revocation list", checkup.files.crl_file, checkup.expiry->crl_at,
        "kvctl cert revoke --renew");
  check("a CA certificate", checkup.files.ca_file, checkup.expiry->ca_at, "man kvctl-cert");
}

void AddMounts(const Checkup& checkup, std::vector<Finding>& to) {
  for (const LocalMount& mount : checkup.mounts) {
    if (mount.state == LocalMount::State::kServed) continue;
    const bool left = mount.state == LocalMount::State::kLeft;
    const std::string place = Escaped(mount.mountpoint, 1024);
    to.push_back(
        {Severity::kProblem, "mount",
         left ? fmt::format("{} is a dead mount: its fusefs process has exited", place)
              : fmt::format("the mount at {} of {} does not respond", place, Escaped(mount.source)),
         left ? "unmount it, then mount it again"
              : "it may be waiting for its nodes; if they are healthy, unmount it and mount it "
                "again",
         fmt::format("umount {}{}", left ? "" : "--lazy ", place)});
  }
}

}  // namespace

size_t Checkup::Answering() const {
  return static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(),
                                           [](const NodeFacts& facts) { return !facts.error; }));
}

Result<Checkup> Examine(const client::RemoteOptions& options) {
  Checkup checkup;
  checkup.software = options.nodes.client_name;
  checkup.now_seconds = SystemClock().WallNanos() / 1'000'000'000;
  if (options.nodes.tls) {
    ASSIGN_OR_RETURN(const auto tls, rpc::TlsContext::ForClient(*options.nodes.tls));
    checkup.expiry = tls->expiry();
    checkup.files = *options.nodes.tls;
  }
  checkup.mounts = FindLocalMounts(kMountsMax);
  checkup.seeds = AskSeeds(options);
  for (const SeedFacts& seed : checkup.seeds) {
    if (!seed.map) continue;
    if (!checkup.map || IsBetterToExamine(*seed.map, *checkup.map)) checkup.map = seed.map;
  }
  if (!checkup.map && checkup.seeds.size() > kAskedAtOnceMax) checkup.map = MapFromAny(options);
  if (!checkup.map) return checkup;
  checkup.nodes = FactsOf(options, *checkup.map);
  checkup.snapshots = AskSnapshots(options, *checkup.map, checkup.nodes);
  return checkup;
}

std::vector<Finding> FindingsOf(const Checkup& checkup) {
  std::vector<Finding> findings = findings::ClusterFindings(checkup.nodes);
  AddSeeds(checkup, findings);
  AddOwnExpiry(checkup, findings);
  AddMounts(checkup, findings);
  AddVersions(checkup, findings);
  if (checkup.map) {
    if (auto leader = LeaderFinding(*checkup.map, checkup.nodes)) {
      findings.insert(findings.begin(), *std::move(leader));
    }
    AddEventualHealth(*checkup.map, checkup.nodes, findings);
    AddReplicas(checkup, findings);
    if (auto ring = RingFinding(checkup.map->ring_size, checkup.nodes.size())) {
      findings.push_back(*std::move(ring));
    }
    for (Finding& each : findings::SnapshotFindings(checkup.snapshots, checkup.nodes, findings)) {
      findings.push_back(std::move(each));
    }
    for (Finding& each : findings::HistoryFindings(checkup.map->keyspaces, findings)) {
      findings.push_back(std::move(each));
    }
    for (Finding& each : findings::KeyspaceFindings(checkup.map->keyspaces)) {
      findings.push_back(std::move(each));
    }
  }
  AddRights(checkup, findings);
  std::stable_sort(findings.begin(), findings.end(), [](const Finding& a, const Finding& b) {
    return a.severity == Severity::kProblem && b.severity == Severity::kWarning;
  });
  return findings;
}

}  // namespace metaring::ctl
