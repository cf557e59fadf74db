// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_server.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/map_edit.h"

namespace metaring::sim {
namespace {

using cluster::SlotStep;
using state::Applied;

constexpr int64_t kTendEveryNs = 100'000'000;
constexpr int64_t kSweepSoonAfterNs = 1'000'000'000;
constexpr uint64_t kComesAgainOneIn = 16;  // of the steps of transactions
constexpr char kClusterId[] = "0123456789abcdef0123456789abcdef";

std::string AddressOf(NodeId node) {
  return fmt::format("node-{}:7400", node.value());
}

}  // namespace

SimServer::SimServer(SimKeyspace& keyspace, SimNode& node, uint64_t seed)
    : keyspace_(keyspace),
      node_(node),
      random_(seed),
      nothing_(node.clock(), {}),
      fibers_({.time = this}),
      parts_(
          {node.id(), *this, node.store(), keyspace.map(), fibers_, node.clock(),
           [this](NodeId to, const SharedStep& step, Done done) { Ask(to, step, std::move(done)); },
           random_.Next(), keyspace.parts().change_lists}) {}

const server::ReplicatedKv& SimServer::kv() {
  return kvs_.try_emplace(keyspace_.GroupOf(SlotId(0)), parts_, keyspace_.info()).first->second;
}

void SimServer::End() {
  parts_.CloseTransactions();
  // The engine takes them, as it takes what comes just before the end; nothing comes of it.
  while (!tasks_.empty()) tasks_.extract(tasks_.begin()).mapped()(node_.engine());
  ended_ = true;
  for (auto& [question, done] : std::exchange(questions_, {})) {
    done(Fail(ErrorCode::kCancelled, "the process ends"));
  }
  // What was due while the process stood still has nobody else to wake it.
  WakeAt(Now());
}

void SimServer::Serve(std::function<void()> request) {
  fibers_.Spawn(std::move(request));
}

// -------------------------------------------------------------------------------------------------
// The engine, and time

bool SimServer::Post(Task task) {
  if (ended_) return false;
  const uint64_t id = ++posted_;
  tasks_.emplace(id, std::move(task));
  node_.In(0, [this, id] {
    if (auto posted = tasks_.extract(id)) posted.mapped()(node_.engine());
  });
  return true;
}

const strong::ReadTable& SimServer::reads() const {
  return ended_ ? nothing_ : node_.engine().reads();
}

SimServer::TimePoint SimServer::Now() const {
  return TimePoint(std::chrono::nanoseconds(node_.clock().MonotonicNanos()));
}

void SimServer::WakeAt(TimePoint at) {
  const int64_t at_ns = node_.clock().WhenItShows(at.time_since_epoch().count());
  keyspace_.parts().cluster.time.At(at_ns, [weak = weak_from_this()] {
    const std::shared_ptr<SimServer> self = weak.lock();
    if (self == nullptr) return;
    if (self->ended_) return self->fibers_.RunDue();
    self->node_.InReader(0, [self] { self->fibers_.RunDue(); });
  });
}

void SimServer::Tend() {
  parts_.Tend();
  if (keyspace_.sweeps_locks_soon() && !parts_.steps.closed()) {
    parts_.leftovers.Look(kSweepSoonAfterNs);
  }
  node_.InReader(kTendEveryNs, [this] { Tend(); });
}

// -------------------------------------------------------------------------------------------------
// Steps of transactions

// As the links between nodes do it: once, late, twice, or without an answer.
void SimServer::Ask(NodeId to, const SharedStep& step, Done done) {
  const SimKeyspace::Parts& parts = keyspace_.parts();
  SimNetwork& network = parts.cluster.network;
  const uint64_t question = ++asked_;
  questions_.emplace(question, std::move(done));
  const auto answer = [weak = weak_from_this(), question](Result<Applied> given) {
    const std::shared_ptr<SimServer> self = weak.lock();
    if (self == nullptr || self->ended_) return;
    self->node_.InReader(0, [self, question, given = std::move(given)]() mutable {
      self->Answered(question, std::move(given));
    });
  };
  if (parts.on_step) parts.on_step(node_);
  const ErrorCode silence =
      random_.OneIn(2) ? ErrorCode::kUnknownOutcome : ErrorCode::kDeadlineExceeded;
  const Lag patience{parts.lease_ns / 2, 4 * parts.lease_ns};
  parts.cluster.time.In(patience.Draw(random_),
                        [answer, silence] { answer(Fail(silence, "the node has not answered")); });
  const cluster::Envelope envelope{kClusterId, node_.id(), to, 0};
  const auto arrives = [&keyspace = keyspace_, from = node_.id(), to, answer,
                        request = ToWire(envelope, *step)] {
    const auto back = [&keyspace, from, to, answer](const Result<Applied>& given) {
      keyspace.parts().cluster.network.Carry(to, from, [answer, given] { answer(given); });
    };
    const std::shared_ptr<SimServer> server = keyspace.At(to);
    if (server == nullptr) return back(Fail(ErrorCode::kUnavailable, "nobody listens there"));
    server->node_.InReader(0, [server, request, back] { server->DoStep(request, back); });
  };
  const uint32_t doubled_one_in = network.weather.doubled_one_in;
  const bool twice = doubled_one_in != 0 && random_.OneIn(doubled_one_in);
  for (int copies = twice ? 2 : 1; copies > 0; --copies) network.Carry(node_.id(), to, arrives);
  // Or once more when everybody has long gone on.
  if (!random_.OneIn(kComesAgainOneIn)) return;
  parts.cluster.time.In(Lag{0, 4 * parts.lease_ns}.Draw(random_),
                        [&keyspace = keyspace_, &network, from = node_.id(), to, arrives] {
                          if (!keyspace.is_healed()) network.Carry(from, to, arrives);
                        });
}

// For another node, as node_service.cc does it.
void SimServer::DoStep(const wire::SlotStepRequest& request, const Done& done) {
  if (const auto& on_step = keyspace_.parts().on_step) on_step(node_);
  Serve([this, request, done]() mutable {
    const Result<SlotStep> step = cluster::FromWire(wire::SlotStepRequest(request));
    CHECK(step);
    Result<Applied> applied = steps().DoHere(*step);
    if (applied) applied = cluster::FromWire(cluster::ToWire(*std::move(applied)));
    if (!ended_) done(std::move(applied));
  });
}

void SimServer::Answered(uint64_t question, Result<Applied> answer) {
  if (auto asked = questions_.extract(question)) asked.mapped()(std::move(answer));
}

// -------------------------------------------------------------------------------------------------
// SimKeyspace

SimKeyspace::SimKeyspace(Parts parts, uint64_t seed) : parts_(std::move(parts)), random_(seed) {
  std::optional<cluster::ClusterState> state;
  for (const auto& [id, node] : parts_.cluster.nodes) {
    placement::ClusterNode each;
    each.id = id;
    each.name = fmt::format("node-{}", id.value());
    each.address = AddressOf(id);
    each.peer_address = each.address;
    if (state) {
      CHECK(PutNode(*state, each));
    } else {
      state = *cluster::FirstState(kClusterId, parts_.slots, each);
    }
  }
  info_ = *cluster::AddKeyspace(*state, "ks", parts_.options, {NodeId(1)});
  CHECK(map_.Publish(*std::move(state)));
  for (const auto& [id, node] : parts_.cluster.nodes) {
    node->on_start = [this, &node = *node] { Begin(node); };
    node->on_crash = [this, id = id] {
      auto server = servers_.extract(id);
      server.mapped()->End();
      ended_.push_back(std::move(server.mapped()));
    };
    if (node->up()) Begin(*node);
  }
}

SimKeyspace::~SimKeyspace() {
  CHECK(servers_.empty() && AllOver());
}

void SimKeyspace::Begin(SimNode& node) {
  auto server = std::make_shared<SimServer>(*this, node, random_.Next());
  servers_[node.id()] = server;
  server->Start();
}

GroupId SimKeyspace::GroupOf(SlotId slot) const {
  return strong::GroupOf(cluster::ClassIdOf(map().Get()->map(), info_), slot);
}

std::shared_ptr<SimServer> SimKeyspace::At(NodeId node) const {
  const auto server = servers_.find(node);
  return server == servers_.end() ? nullptr : server->second;
}

NodeId SimKeyspace::NodeAt(const std::string& address) const {
  for (const placement::ClusterNode& node : map_.Get()->map().nodes) {
    if (node.address == address) return node.id;
  }
  return {};
}

bool SimKeyspace::idle() const {
  return std::ranges::all_of(servers_, [](const auto& each) { return each.second->idle(); });
}

void SimKeyspace::End() {
  for (const auto& [id, node] : parts_.cluster.nodes) {
    node->on_start = nullptr;
    node->Crash();
    node->on_crash = nullptr;
  }
}

bool SimKeyspace::AllOver() {
  std::erase_if(ended_, [](const auto& server) { return server->over(); });
  return ended_.empty();
}

}  // namespace metaring::sim
