// SPDX-License-Identifier: Apache-2.0
//
// peers: what a member of a cluster takes from the others, which the node of `requests` refuses for
// being in none. What is accepted can be passed on, and is accepted again.
//
//   input = kind(u8, modulo: deliver, slot_step, its reply, a fetched map) struct
#include <Node.h>

#include <Node.tcc>
#include <array>
#include <kv_types.tcc>
#include <node_types.tcc>

#include "kvnode/base/check.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/slot_step.h"
#include "kvnode/rpc/codec.h"
#include "kvnode/rpc/frame.h"
#include "kvnode/state/machine.h"
#include "kvnode/strong/group/ids.h"
#include "tests/fuzz/fuzz_target.h"
#include "tests/unit/cluster/messages.h"

namespace metaring::fuzz {
namespace {

Bytes ArgumentsOf(const cluster::Envelope& envelope, const strong::PeerMessage& message) {
  const Bytes frame = cluster::EncodeDeliver(envelope, message);
  return Bytes(rpc::ParseMessage(ByteView(frame).substr(rpc::kFrameHeadBytes))->body);
}

// Nothing: it is refused.
std::optional<Bytes> Delivered(ByteView raw) {
  rpc::Decoded<wire::Node_deliver_args> arguments(raw);
  if (!arguments.status()) return std::nullopt;
  const auto envelope = cluster::EnvelopeOf(arguments->request);
  if (!envelope) return std::nullopt;
  const auto message = cluster::FromWire(std::move(arguments->request), *envelope);
  if (!message || !IsSane(*message)) return std::nullopt;
  return ArgumentsOf(*envelope, *message);
}

template <typename Struct>
auto Taken(ByteView raw) -> decltype(cluster::FromWire(Struct())) {
  rpc::Decoded<Struct> decoded(raw);
  RETURN_IF_ERROR(decoded.status());
  return cluster::FromWire(std::move(*decoded));
}

void Deliver(ByteView raw) {
  if (const auto once = Delivered(raw)) CHECK(Delivered(*once) == once);
}

void Step(ByteView raw) {
  const auto step = Taken<wire::SlotStepRequest>(raw);
  if (step) CHECK(cluster::FromWire(cluster::ToWire({}, *step)));
}

void StepReply(ByteView raw) {
  auto applied = Taken<wire::SlotStepReply>(raw);
  if (applied) CHECK(cluster::FromWire(cluster::ToWire(*std::move(applied))));
}

void Map(ByteView raw) {
  const auto state = Taken<wire::FetchMapReply>(raw);
  if (!state || !placement::ValidateMap(state->map)) return;
  const cluster::MapView view(*state);
  CHECK(cluster::FromWire(cluster::ToWire(view.state())));
}

constexpr std::array kKinds{Deliver, Step, StepReply, Map};

template <typename Struct>
Bytes InputOf(char kind, const Struct& value) {
  Bytes input(1, kind);
  rpc::AppendEncoded(input, value);
  return input;
}

}  // namespace

void RunInput(ByteView input) {
  if (!input.empty()) kKinds[static_cast<uint8_t>(input[0]) % kKinds.size()](input.substr(1));
}

std::vector<Bytes> Seeds() {
  const cluster::Envelope envelope{std::string(32, 'c'), NodeId(1), NodeId(2), 3};
  cluster::SlotStep step;
  step.group = strong::GroupOf(strong::ClassId(1), SlotId(4));
  step.keyspace = KeyspaceId(1);
  state::Prepare prepare{{5, 6}, SlotId(7), {}};
  prepare.part.compares.emplace_back().key = "compared";
  prepare.part.then_ops.emplace_back().key = "put";
  step.command = state::EncodeCommand({SlotId(4), step.keyspace}, 0, prepare);
  state::Applied applied;
  applied.held_by = {{prepare.id, prepare.home}};
  applied.reads = {state::Record{"value", state::Codec::kNone, 8}, std::nullopt};
  placement::ClusterNode node;
  node.id = envelope.from;
  node.name = "node-1";
  node.address = node.peer_address = "127.0.0.1:7400";
  return {Bytes(1, 0) + ArgumentsOf(envelope, cluster::FullMessage(envelope.from, envelope.to)),
          InputOf(1, cluster::ToWire(envelope, step)),
          InputOf(2, cluster::ToWire(std::move(applied))),
          InputOf(3, cluster::ToWire(*cluster::FirstState(envelope.cluster_id, 16, node)))};
}

}  // namespace metaring::fuzz
