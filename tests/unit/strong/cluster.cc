// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/strong/cluster.h"

#include "kvnode/base/check.h"

namespace metaring::strong {

namespace {

sim::NodeOptions OptionsOf(const EngineOptions& engine) {
  sim::NodeOptions options;
  options.engine = engine;
  options.engine.election_rank = [](GroupId, NodeId leader, NodeId node) {
    const bool leader_is_before = leader != NodeId() && leader < node;
    return static_cast<uint8_t>(node.value() - 1 - (leader_is_before ? 1 : 0));
  };
  options.log = sim::SmallLogOptions();
  return options;
}

}  // namespace

Cluster::Cluster(int count, const EngineOptions& options)
    : SimCluster(count, 0, [&options](NodeId) { return OptionsOf(options); }) {
  for (const auto& [id, node] : nodes) node->Start();
}

void Cluster::Create(const std::vector<uint64_t>& voters, GroupId group, raft::WriteAck write_ack) {
  std::vector<NodeId> ids;
  for (const uint64_t id : voters) ids.emplace_back(id);
  size_t done = 0;
  for (const uint64_t id : voters) {
    engine(id).CreateGroup(group, write_ack, raft::Configuration::OfVoters(ids),
                           [&done](const Status& status) {
                             CHECK(status);
                             ++done;
                           });
  }
  CHECK(RunUntil([&] { return done == voters.size(); }));
}

bool Cluster::RunUntil(const std::function<bool()>& condition, int64_t millis) {
  for (int64_t i = 0; i < millis; ++i) {
    if (condition()) return true;
    Run(1);
  }
  return condition();
}

bool Cluster::StepUntil(const std::function<bool()>& condition, int64_t tasks) {
  for (int64_t i = 0; i < tasks && !condition(); ++i) time.RunOne();
  return condition();
}

uint64_t Cluster::Leader(GroupId group) {
  uint64_t leader = 0;
  RunUntil([&] {
    for (const auto& [id, node] : nodes) {
      if (!node->up()) continue;
      const auto status = node->engine().Look(group);
      if (!status || status->role != raft::Role::kLeader) continue;
      if (status->applied_index >= status->last_index) leader = id.value();
    }
    return leader != 0;
  });
  return leader;
}

void Cluster::Isolate(uint64_t id, bool cut) {
  if (cut) return CutOff(NodeId(id));
  for (const auto& [other, node] : nodes) {
    network.Mend(NodeId(id), other);
    network.Mend(other, NodeId(id));
  }
}

Bytes PutCommand(const Bytes& key, const Bytes& value, state::Scope scope) {
  state::Transaction put;
  put.then_ops.push_back({.key = key, .value = value});
  return state::EncodeCommand(scope, 1, put);
}

Result<state::TransactReply> Cluster::Put(uint64_t id, const Bytes& key, const Bytes& value,
                                          GroupId group) {
  auto reply = std::make_shared<std::optional<Result<state::TransactReply>>>();
  engine(id).Propose(group, PutCommand(key, value, {SlotOf(group), kScope.keyspace}),
                     log::SpaceUse::kNormal, [reply](Result<state::TransactReply> result) {
                       CHECK(!*reply);
                       *reply = std::move(result);
                     });
  if (!RunUntil([&] { return reply->has_value(); })) {
    return Fail(ErrorCode::kDeadlineExceeded, "no answer");
  }
  return **reply;
}

Result<std::optional<Bytes>> Cluster::Get(uint64_t id, ReadMode mode, const Bytes& key) {
  auto ticket = std::make_shared<std::optional<Result<ReadTicket>>>();
  engine(id).Read(kGroup, mode, [ticket](Result<ReadTicket> result) { *ticket = result; });
  if (!RunUntil([&] { return ticket->has_value(); })) {
    return Fail(ErrorCode::kDeadlineExceeded, "no answer");
  }
  if (!**ticket) return Fail((*ticket)->error());
  const ReadTable& table = engine(id).reads();
  const raft::LogIndex applied = table.Applied(kGroup);
  const std::optional<Bytes> value = Stored(id, key);
  if (table.Judge(***ticket, applied) != raft::ReadVerdict::kServe) {
    return Fail(ErrorCode::kUnavailable, "the gate closed");
  }
  return value;
}

std::optional<Bytes> Cluster::Stored(uint64_t id, const Bytes& key, GroupId group) {
  const auto view = node(id).store().NewView();
  const auto record = state::Read(**view, {SlotOf(group), kScope.keyspace}, key);
  CHECK(record);
  if (!*record) return std::nullopt;
  return (*record)->value;
}

}  // namespace metaring::strong
