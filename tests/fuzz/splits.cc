// SPDX-License-Identifier: Apache-2.0
//
// Split entries, split markers, histories and marks, which come from peers or from the log.
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/record_codec.h"
#include "kvnode/strong/group/split_record.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {

void RunInput(ByteView input) {
  if (const auto entry = strong::DecodeSplit(input)) {
    CHECK(entry->damages.size() == entry->configuration.members().size());
    CHECK(strong::DecodeSplit(strong::EncodeSplit(*entry)));
  }
  Bytes sealed;
  AppendLittleU64(sealed, Xxh3(input, 7));
  const strong::History history = strong::DecodeHistory(GroupId(7), sealed.append(input));
  CHECK(strong::DecodeHistory(GroupId(7), strong::EncodeHistory(GroupId(7), history)) == history);
  CHECK(!strong::FindFork(history, {}, history, {}));
  if (const auto lineage = strong::DecodeLineage(GroupId(7), input)) {
    (void)strong::FindFork(history, {}, lineage->history, lineage->last);
  }
  if (auto node = strong::DecodeNode(input)) {
    CHECK(strong::DecodeNode(strong::EncodeNode(*node)));
    for (auto& [peer, heard] : node->heard) {
      heard.Hear({heard.era(), 1, heard.durable(), heard.durable(), Bytes(input)});
    }
  }
  const size_t key_bytes = input.size() < 4 ? 0 : input.size() - 4;
  Ended(strong::DecodeSplitMarker(input.substr(0, key_bytes), input.substr(key_bytes)));
}

std::vector<Bytes> Seeds() {
  const GroupId child(0x1000007);
  return {
      strong::EncodeNode({1, {}, Bytes(log::kStartBytes, 1), {{NodeId(2), {}}}, 7}),
      strong::EncodeSplit(
          {KeyspaceId(5), child, raft::Configuration::OfVoters({NodeId(2)}), {raft::RepairId(3)}}),
      strong::SplitMarkerKey(GroupId(0x30007), KeyspaceId(5)) + strong::SplitMarkerValue(child)};
}

}  // namespace metaring::fuzz
