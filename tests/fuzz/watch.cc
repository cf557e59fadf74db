// SPDX-License-Identifier: Apache-2.0
//
// watch: cursors, listed commits, and the messages of watch_slots.
//
//   input = kind(u8, modulo 5) rest
//   0: the text of a cursor     1: the same without its check, which is added here
//   2: a listed commit          3: a WatchSlotsRequest     4: a WatchSlotsReply
#include <kv_types.tcc>
#include <string>
#include <utility>
#include <vector>
#include <watch_types.tcc>

#include "kvnode/base/check.h"
#include "kvnode/client/wire/wire_watch.h"
#include "kvnode/rpc/codec.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

constexpr uint32_t kWatchedSlots = 64;
constexpr size_t kCheckDigits = 5;

std::string WithCheck(ByteView body) {
  constexpr ByteView kDigits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::string text(body);
  for (size_t digit = kCheckDigits; digit > 0; --digit) {
    text.push_back(kDigits[(Xxh3(body) >> (6 * (digit - 1))) % kDigits.size()]);
  }
  return text;
}

void ReadCursor(ByteView text) {
  const Result<watch::Cursor> cursor = watch::ParseCursor(text);
  if (!cursor) return;
  CHECK(!cursor->positions.empty() && cursor->positions.size() <= watch::kCursorSlotsMax);
  for (const auto& [slot, index] : cursor->partial) {
    CHECK(slot.value() < cursor->positions.size() && index > 0);
  }
  const Result<watch::Cursor> again = watch::ParseCursor(watch::FormatCursor(*cursor));
  CHECK(again && *again == *cursor);
}

void ReadCommit(ByteView raw) {
  const Result<state::ListedCommit> commit = state::DecodeListedCommit(raw);
  if (!commit) return;
  const Bytes encoded = state::EncodeListedCommit(*commit);
  const Result<state::ListedCommit> again = state::DecodeListedCommit(encoded);
  CHECK(again && state::EncodeListedCommit(*again) == encoded);
}

void ReadRequest(ByteView raw) {
  rpc::Decoded<wire::WatchSlotsRequest> sent(raw);
  if (!sent.status()) return;
  const auto request = client::FromWire(std::move(*sent), kWatchedSlots);
  if (!request) return;
  for (const watch::SlotPosition& each : request->slots) CHECK(each.slot.value() < kWatchedSlots);
  CHECK(client::FromWire(client::ToWire(*request), kWatchedSlots));
}

void ReadReply(ByteView raw) {
  rpc::Decoded<wire::WatchSlotsReply> sent(raw);
  if (!sent.status()) return;
  auto reply = client::FromWire(std::move(*sent));
  if (reply) CHECK(client::FromWire(client::ToWire(*std::move(reply))));
}

template <typename Struct>
Bytes SeedOf(char kind, const Struct& message) {
  Bytes raw(1, kind);
  rpc::AppendEncoded(raw, message);
  return raw;
}

}  // namespace

void RunInput(ByteView input) {
  Reader reader(input);
  switch (reader.U8() % 5) {
    case 0:
      return ReadCursor(reader.rest());
    case 1:
      return ReadCursor(WithCheck(reader.rest()));
    case 2:
      return ReadCommit(reader.rest());
    case 3:
      return ReadRequest(reader.rest());
    default:
      return ReadReply(reader.rest());
  }
}

std::vector<Bytes> Seeds() {
  const std::string cursor =
      watch::FormatCursor({{7, 1000}, {0, 0, 9, 12, 12, 3}, {{SlotId(2), 4}}});
  const std::string hashed = watch::FormatCursor(
      {.positions = {5, 8}, .expected = 0xabcdef, .pins = {{{SlotId(1), 9}, 77}}});
  const state::TxnPart part{{1, 2}, SlotId(3), {SlotId(4)}};
  const state::ListedChange listed{watch::ChangeType::kPut, "k", 9,
                                   state::ListedValue{state::Codec::kNone, "v"}, 5};
  const watch::PollRequest request{.filter = {.prefixes = {"a"}},
                                   .origin = watch::Origin{7, 0},
                                   .slots = {{SlotId(1), 300}, {SlotId(9), 0}}};
  watch::PollReply reply;
  reply.batch.commits = {{SlotId(1), 301, 9, part, {{.key = "a", .value = state::Encoded{"v"}}}}};
  reply.batch.progress = {{SlotId(1), 301, false}};
  reply.batch.starts = {{SlotId(1), 300, 77}};
  reply.moves = {{{SlotId(9)}, "node-2:7400"}};
  return {Bytes(1, '\0') + cursor,
          Bytes(1, 1) + cursor.substr(0, cursor.size() - kCheckDigits),
          Bytes(1, 1) + hashed.substr(0, hashed.size() - kCheckDigits),
          Bytes(1, 2) + state::EncodeListedCommit({9, part, {listed}}),
          Bytes(1, 2) + state::EncodeListedCommit({9, part, {listed}, 77}),
          SeedOf(3, client::ToWire(request)),
          SeedOf(4, client::ToWire(std::move(reply)))};
}

}  // namespace metaring::fuzz
