// SPDX-License-Identifier: Apache-2.0
//
// The parsers of eventual keyspaces: peer packets, stored records and clients' contexts. What is
// accepted must encode to bytes that parse to the same again. Each packet also goes to a running
// driver, which must go on serving.
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/eventual/messages.h"
#include "tests/fuzz/fuzz_target.h"
#include "tests/sim/eventual/world.h"

namespace metaring::fuzz {
namespace {

Bytes EncodeEnvelopes(std::vector<eventual::Envelope> envelopes) {
  Bytes bytes;
  for (eventual::Envelope& envelope : envelopes) eventual::AppendEnvelope(bytes, envelope);
  return bytes;
}

void DeliverPacket(ByteView packet) {
  namespace simulated = sim::eventual_world;
  simulated::World world({.nodes = 2, .replicas = 2, .ring_size = 2});
  world.node(NodeId(1)).driver().Receive(NodeId(2), packet);
  world.Run(20);
  CHECK(world.Get(NodeId(1), "key", simulated::Level::kOne));
}

}  // namespace

void RunInput(ByteView input) {
  Reader reader(input);
  if (const auto record = quorum::ParseRecord(reader)) {
    Bytes bytes;
    quorum::AppendRecord(bytes, *record);
    Reader again(bytes);
    CHECK(quorum::ParseRecord(again) == record && again.Done());
    quorum::Record merged = *record;
    CHECK(!quorum::Merge(merged, *record) && merged == *record);
    const Bytes context = quorum::EncodeContext(KeyspaceId(1), "key", record->seen);
    CHECK(quorum::DecodeContext(KeyspaceId(1), "key", context).value() == record->seen);
  }
  Ended(quorum::DecodeContext(KeyspaceId(1), "key", input));
  if (input.empty()) return;
  const auto envelopes = eventual::ParseEnvelopes(input.substr(1));
  if (envelopes) {
    const Bytes bytes = EncodeEnvelopes(*envelopes);
    CHECK(EncodeEnvelopes(eventual::ParseEnvelopes(bytes).value()) == bytes);
  }
  if (envelopes || input.front() == eventual::kPacketPart) DeliverPacket(input);
}

std::vector<Bytes> Seeds() {
  const eventual::SlotHead head{.scope = {KeyspaceId(1), SlotId(0)}, .epoch = 1};
  quorum::Record record{.versions = {{5, 2, false, 0, "value"}}};
  const std::vector<eventual::Message> messages{
      eventual::StoreRequest{head, {{"a", record}, {"b", record}, {"key", record}}},
      eventual::ReadRequest{.slots = {{head, {"a"}}}},
      eventual::ReadRequest{.slots = {{head, {}}}, .limit = 5},
      eventual::CompareRequest{head, 7, 8, 0},
      eventual::RangesRequest{head, 255, {{"a", "c", 9}}},
      eventual::PurgeRequest{head, {{"a", 9}}},
      eventual::ForwardRequest{.keyspace = KeyspaceId(1), .level = 2, .stamp_max = UINT64_MAX},
      eventual::InspectRequest{head.scope, "a"},
      eventual::CensusRequest(),
      eventual::RecallRequest{head, "key", 7, 8},
      eventual::RecallReply{.applied = true},
      eventual::ReadReply{.scanned = {{"a", record}}, .next = "b"}};
  std::vector<Bytes> seeds;
  seeds.reserve(messages.size() + 1);
  for (const eventual::Message& message : messages) {
    seeds.push_back(eventual::kWholePacket + EncodeEnvelopes({{1, message}}));
  }
  quorum::Record with_history = record;
  with_history.history = {1, 3, 1, {{4, 1, true, 0, ""}, {2, 1, false, 0, "old"}}};
  quorum::AppendRecord(seeds.emplace_back(), with_history);
  record.seen.Raise(2, 6);
  quorum::AppendRecord(seeds.emplace_back(), record);
  return seeds;
}

}  // namespace metaring::fuzz
