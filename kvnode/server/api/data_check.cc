// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/data_check.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <Kv.tcc>
#include <algorithm>
#include <atomic>
#include <kv_types.tcc>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/client/wire/wire_status.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/eventual/host.h"
#include "kvnode/findings/clock_findings.h"
#include "kvnode/findings/damage_findings.h"
#include "kvnode/findings/eventual_health_findings.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/eventual_health.h"
#include "kvnode/server/api/cluster_client.h"
#include "kvnode/server/api/forwarded_scan.h"
#include "kvnode/server/eventual/eventual_node.h"
#include "kvnode/server/member/cluster_sight.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

using client::DataHealth;
using ProbeEnd = DataCheck::TimePoint;

// Long enough for the elections after a node has failed.
constexpr std::chrono::seconds kProbeTimeMax{5};
constexpr std::chrono::seconds kDefectQueryTimeMax{1};
constexpr std::chrono::seconds kResultReusedFor{1};
constexpr char kProbedPrefix[] = "\xff\xff\xff\xffhealth";
static_assert(placement::kEventualSkewMillisMax == eventual::Options().skew_max_ms);

// The groups of one replica class that hold data.
struct ProbedClass {
  const placement::KeyspaceInfo* keyspace = nullptr;  // any of the class
  bool has_all_slots = false;
  std::set<int32_t> slots{};
};

std::vector<ProbedClass> ClassesToProbe(const cluster::MapView& view) {
  std::map<std::pair<strong::ClassId, uint32_t>, ProbedClass> by_class;
  for (const placement::KeyspaceInfo& keyspace : view.map().keyspaces) {
    if (keyspace.options.mode != placement::Mode::kStrong) continue;
    // A keyspace that is being split off its class differs from the others in its replicas.
    ProbedClass& probed =
        by_class[{cluster::ClassIdOf(view.map(), keyspace), keyspace.options.replicas}];
    if (probed.has_all_slots) continue;
    probed.keyspace = &keyspace;
    probed.slots.insert(view.ring().SlotOf(keyspace, ByteView()).value());
    probed.has_all_slots = keyspace.options.placement != placement::Placement::kWhole;
    for (uint32_t slot = 0; probed.has_all_slots && slot < view.ring().ring_size(); ++slot) {
      probed.slots.insert(static_cast<int32_t>(slot));
    }
  }
  std::vector<ProbedClass> classes;
  classes.reserve(by_class.size());
  for (auto& [id, probed] : by_class) classes.push_back(std::move(probed));
  return classes;
}

// Calls `begin(i, done)` for i below `count`, and waits until each has called `done()`.
template <typename Begin>
void AwaitEach(size_t count, const Begin& begin) {
  if (count == 0) return;
  fiber::Baton ended;
  std::atomic<size_t> left{count};
  const auto done = [&] {
    if (--left == 0) ended.Post();
  };
  for (size_t i = 0; i < count; ++i) begin(i, done);
  ended.Wait();
}

Status ReadEverySlot(client::RemoteCluster& remote, const std::vector<ProbedClass>& classes,
                     ProbeEnd end) {
  std::vector<Status> outcomes(classes.size());
  AwaitEach(classes.size(), [&](size_t i, const auto& done) {
    const ProbedClass& probed = classes[i];
    wire::ScanRequest request;
    request.target.__set_keyspace(probed.keyspace->name);
    request.__isset.target = true;
    request.__set_start_key(kProbedPrefix);
    request.__set_limit(1);
    request.__set_keys_only(true);
    request.__set_slots({probed.slots.begin(), probed.slots.end()});
    ForwardedScan::Begin(remote, *probed.keyspace, std::move(request), end,
                         [&outcomes, i, done](const Result<wire::ScanReply>& page) {
                           if (!page) outcomes[i] = Fail(page.error());
                           done();
                         });
  });
  for (const Status& outcome : outcomes) {
    // A keyspace that was dropped meanwhile has no data to miss.
    if (!outcome && outcome.error().code != ErrorCode::kNotFound) return outcome;
  }
  return {};
}

struct NodeDefects {
  std::set<NodeId> full{};
  std::set<NodeId> hung{};
  std::set<NodeId> silent{};
  std::set<NodeId> with_doubts{};
  bool has_blocked_keys = false;
  std::vector<std::string> with_lost_records{};  // their names

  bool CanStore(NodeId node) const {
    return !full.contains(node) && !hung.contains(node) && !silent.contains(node);
  }
};

NodeDefects AskForDefects(client::RemoteCluster& remote, const placement::ClusterMap& map,
                          ProbeEnd end) {
  std::vector<std::optional<client::HealthReport>> reports(map.nodes.size());
  AwaitEach(map.nodes.size(), [&](size_t i, const auto& done) {
    client::Route route;
    route.once = true;
    route.node = remote.nodes().Find(map.nodes[i].id);
    if (!route.node || remote.nodes().IsDown(*route.node)) return done();
    client::BeginCall(
        remote.nodes(), client::kHealthCheck, wire::HealthCheckRequest(),
        client::Repeatable::kAlways, end,
        [](wire::HealthCheckReply&& reply) { return client::FromWire(std::move(reply)); },
        [&reports, i, done](Result<client::HealthReport> report) {
          if (report) reports[i] = *std::move(report);
          done();
        },
        route);
  });
  NodeDefects nodes;
  for (size_t i = 0; i < map.nodes.size(); ++i) {
    const placement::ClusterNode& node = map.nodes[i];
    const std::optional<client::HealthReport>& report = reports[i];
    if (!report) {
      nodes.silent.insert(node.id);
      continue;
    }
    if (report->health == client::Health::kReadOnly) nodes.full.insert(node.id);
    if (report->disk_hung) nodes.hung.insert(node.id);
    if (findings::WarnsOf(*report, findings::kDoubtsWarning)) nodes.with_doubts.insert(node.id);
    if (findings::WarnsOf(*report, findings::kBlockedKeysWarning)) nodes.has_blocked_keys = true;
    if (report->has_lost_records) nodes.with_lost_records.push_back(Escaped(node.name));
  }
  return nodes;
}

DataHealth JudgeStrongWrites(const placement::Ring& ring, const std::vector<ProbedClass>& classes,
                             const NodeDefects& nodes) {
  if (nodes.full.empty() && nodes.hung.empty()) return {true, true, ""};
  std::set<int32_t> stopped;
  for (const ProbedClass& probed : classes) {
    for (const int32_t slot : probed.slots) {
      const auto replicas =
          ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), probed.keyspace->options.replicas);
      const auto lacking =
          std::ranges::count_if(replicas, [&](NodeId node) { return !nodes.CanStore(node); });
      if (2 * static_cast<size_t>(lacking) >= replicas.size()) stopped.insert(slot);
    }
  }
  if (stopped.empty()) return {true, true, ""};
  const std::string cause =
      nodes.hung.empty()
          ? fmt::format("the store is full on {} of the nodes; free space or add nodes",
                        nodes.full.size())
          : fmt::format("the disk hangs on {} of the nodes; run `kvctl doctor`", nodes.hung.size());
  return {true, false,
          fmt::format("{} of {} slots cannot be written, because {}", stopped.size(),
                      ring.ring_size(), cause)};
}

// Nodes that this one does not hear are not waited for.
placement::EventualNodes AskEventualNodes(client::RemoteCluster& remote, const Member& member,
                                          ProbeEnd end) {
  std::vector<NodeId> asked{NodeId(member.identity().node_id)};
  for (const MemberReport::Peer& peer : member.LastReport().peers) {
    if (!peer.IsMissing()) asked.push_back(peer.node);
  }
  std::vector<std::optional<client::NodeStatus>> statuses(asked.size());
  AwaitEach(asked.size(), [&](size_t i, const auto& done) {
    client::Route route;
    route.once = true;
    route.node = remote.nodes().Find(asked[i]);
    if (!route.node) return done();
    client::BeginCall(
        remote.nodes(), client::kNodeStatus, wire::NodeStatusRequest(), client::Repeatable::kAlways,
        end, [](wire::NodeStatusReply&& reply) { return client::FromWire(std::move(reply)); },
        [&statuses, i, done](Result<client::NodeStatus> status) {
          if (status) statuses[i] = *std::move(status);
          done();
        },
        route);
  });
  placement::EventualNodes nodes;
  for (const std::optional<client::NodeStatus>& status : statuses) {
    if (!status) continue;
    nodes[status->node] = findings::EventualStateOf(*status);
    // The nodes were asked together and had less than the skew limit to answer.
    nodes[status->node].clock_offset_ms = status->clock.count();
  }
  return nodes;
}

DataHealth JudgeEventual(const placement::ClusterMap& map, const placement::EventualNodes& reached,
                         const NodeDefects& defects) {
  using placement::EventualHealth;
  placement::EventualNodes nodes = reached;
  for (auto& [id, node] : nodes) {
    node.is_full = defects.full.contains(id);
    node.has_doubts = defects.with_doubts.contains(id);
    // A read waits until the slot's last write is on disk.
    if (defects.hung.contains(id)) node.serves = false;
  }
  const std::vector<EventualHealth> keyspaces = placement::AssessEventual(map, nodes);
  if (const std::string slots = DescribeSlots(keyspaces, &EventualHealth::unreadable);
      !slots.empty()) {
    return {false, false,
            slots + " cannot be read, because too many replicas are unreachable or " +
                (defects.hung.empty() ? "have lost data" : "have a disk that hangs")};
  }
  if (const std::string slots = DescribeSlots(keyspaces, &EventualHealth::unwritable);
      !slots.empty()) {
    return {true, false, slots + " cannot be written, because too many replicas are full"};
  }
  const auto clocks = findings::ClockFindings(keyspaces, defects.has_blocked_keys);
  if (!clocks.empty()) return {true, false, clocks.front().text + "; " + clocks.front().advice};
  return {true, true, ""};
}

DataHealth JudgeByLiveness(const Member& member, const ClusterSight& sight) {
  if (sight.stopped_slots() > 0) {
    return {false, false,
            fmt::format("{} of {} slots have no majority, because {} of {} nodes are unreachable",
                        sight.stopped_slots(), sight.slots(), sight.missing_nodes(),
                        sight.nodes().size())};
  }
  if (member.usage().Full()) return {true, false, "the store of the answering node is full"};
  return {true, true, ""};
}

}  // namespace

void AddDefects(const Member& member, client::HealthReport& report) {
  const uint64_t stall_ms = member.loop().counters().disk_stall_millis;
  report.disk_hung = stall_ms >= findings::kDiskStallSecondsMax * 1'000;
  const MemberReport last = member.LastReport();
  // An eventual replica is unfilled for as long as another one may still send it a damaged record.
  report.has_lost_records =
      last.replicas.beyond_repair > 0 ||
      (last.eventual && last.eventual->damaged > 0 && last.eventual->incoming == 0);
  const EventualSummary summary = member.eventual().summary();
  if (summary.has_doubts) report.warnings.emplace_back(findings::kDoubtsWarning);
  if (summary.has_blocked_keys) report.warnings.emplace_back(findings::kBlockedKeysWarning);
}

DataHealth DataCheck::Run(TimePoint deadline) {
  using std::chrono::steady_clock;
  const TimePoint began = steady_clock::now();
  const auto allowed = std::min<steady_clock::duration>((deadline - began) / 2, kProbeTimeMax);
  const TimePoint end = began + allowed;
  {
    const MutexLock lock(mutex_);
    while (running_) {
      if (!finished_.WaitFor(mutex_, end - steady_clock::now()) && running_) {
        return {false, false, "some slots did not answer in time"};
      }
      // A probe that had less time than this caller allows may have failed for that reason alone.
      if (last_at_ > began && (last_.writable || last_allowed_ >= allowed)) return last_;
    }
    // A failure is not reused: it may be due to another caller's short deadline.
    if (last_.writable && began < last_at_ + kResultReusedFor) return last_;
    running_ = true;
  }
  DataHealth health = Probe(end);
  const MutexLock lock(mutex_);
  running_ = false;
  last_ = health;
  last_at_ = steady_clock::now();
  last_allowed_ = allowed;
  finished_.NotifyAll();
  return health;
}

DataHealth DataCheck::Probe(TimePoint end) {
  const Result<Member*> joined = membership_.Need();
  if (!joined) return {false, false, joined.error().message};
  if (const Status own = membership_.CheckUnclaimed(); !own) {
    return {false, false, own.error().message};
  }
  const Member& member = **joined;
  const auto view = member.map().Get();
  const auto judge_by_liveness = [&] {
    return JudgeByLiveness(
        member, ClusterSight({view, NodeId(member.identity().node_id), member.LastReport(),
                              clock_.MonotonicNanos(),
                              [&](GroupId group) { return member.loop().reads().Leader(group); }}));
  };
  const std::vector<ProbedClass> classes = ClassesToProbe(*view);
  const bool has_eventual = !view->map().eventual.current.replicas.empty();
  if ((classes.empty() && !has_eventual) || view->map().version < placement::kClusterVersion2) {
    return judge_by_liveness();
  }
  const Result<client::RemoteCluster*> remote = cluster_.Remote();
  if (!remote) return {false, false, remote.error().message};
  placement::EventualNodes eventual_nodes;
  if (has_eventual) {
    const TimePoint now = std::chrono::steady_clock::now();
    eventual_nodes = AskEventualNodes(**remote, member, now + (end - now) / 2);
  }
  if (const Status read = ReadEverySlot(**remote, classes, end); !read) {
    // It names the cause better, if it sees one.
    if (DataHealth seen = judge_by_liveness(); !seen.readable) return seen;
    return {false, false, "some slots cannot be read: " + read.error().message};
  }
  const TimePoint query_end = std::chrono::steady_clock::now() + kDefectQueryTimeMax;
  const NodeDefects nodes = AskForDefects(**remote, view->map(), std::min(end, query_end));
  DataHealth strong = JudgeStrongWrites(view->ring(), classes, nodes);
  DataHealth eventual = JudgeEventual(view->map(), eventual_nodes, nodes);
  if (eventual.readable && !nodes.with_lost_records.empty()) {
    return {false, false,
            fmt::format("some keys cannot be read, because their records are damaged on {} and no "
                        "replica has an intact copy; run `kvctl doctor`",
                        fmt::join(nodes.with_lost_records, ", "))};
  }
  return strong.writable || !eventual.readable ? std::move(eventual) : std::move(strong);
}

}  // namespace metaring::server
