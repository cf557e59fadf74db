// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/watch/page.h"

namespace metaring::client {
namespace {

Result<SlotId> WatchedSlotOf(int32_t slot) {
  if (slot < 0 || slot > UINT16_MAX) return Wrong("slot", "is out of range");
  return SlotId(static_cast<uint16_t>(slot));
}

std::vector<int32_t> WatchedSlotsToWire(const std::vector<SlotId>& slots) {
  std::vector<int32_t> to;
  to.reserve(slots.size());
  for (const SlotId slot : slots) to.push_back(slot.value());
  return to;
}

Result<std::vector<SlotId>> WatchedSlotsOf(const std::vector<int32_t>& from) {
  std::vector<SlotId> slots;
  for (const int32_t slot : from) {
    ASSIGN_OR_RETURN(slots.emplace_back(), WatchedSlotOf(slot));
  }
  return slots;
}

Result<uint64_t> WatchPositionOf(const char* field, int64_t number) {
  if (static_cast<uint64_t>(number) > watch::kPositionMax) return Wrong(field, "is out of range");
  return static_cast<uint64_t>(number);
}

wire::WatchOrigin OriginToWire(const watch::Origin& origin) {
  wire::WatchOrigin to;
  to.__set_keyspace(static_cast<int32_t>(origin.keyspace));
  if (origin.recovery != 0) to.__set_recovery(static_cast<int64_t>(origin.recovery));
  return to;
}

Result<watch::Origin> OriginFromWire(const wire::WatchOrigin& from) {
  ASSIGN_OR_RETURN(const uint64_t recovery, WatchPositionOf("origin.recovery", from.recovery));
  return watch::Origin{static_cast<uint32_t>(from.keyspace), recovery};
}

Result<std::vector<watch::SlotPosition>> SlotPositionsOf(ByteView packed, uint32_t ring_size) {
  std::vector<watch::SlotPosition> all;
  all.reserve(std::min<size_t>(packed.size() / 2, ring_size));
  Reader reader(packed);
  uint64_t slot = 0;
  while (!reader.Done()) {
    const uint64_t distance = reader.Varint();
    const uint64_t position = reader.Varint();
    if (!reader.ok() || position > watch::kPositionMax) return Wrong("positions", "is malformed");
    if (distance >= ring_size - slot || (distance == 0 && !all.empty())) {
      return Wrong("positions", fmt::format("slots must ascend and be less than {}", ring_size));
    }
    slot += distance;
    all.push_back({SlotId(static_cast<uint16_t>(slot)), position});
  }
  return all;
}

Result<std::vector<watch::SlotHash>> SlotHashesOf(ByteView packed) {
  std::vector<watch::SlotHash> all;
  for (Reader reader(packed); !reader.Done();) {
    const uint64_t slot = reader.Varint();
    const uint64_t position = reader.Varint();
    const watch::ChainHash hash = reader.LittleU32();
    if (!reader.ok() || slot > UINT16_MAX) return Wrong("starts", "is malformed");
    all.push_back({SlotId(static_cast<uint16_t>(slot)), position, hash});
  }
  return all;
}

Result<state::Encoded> WatchedValueOf(Bytes&& value, bool has_codec,
                                      const wire::Codec::type& codec) {
  state::Encoded to{std::move(value)};
  RETURN_IF_ERROR(
      SetEnum("codec", has_codec, codec, state::Codec::kNone, state::Codec::kZstd, to.codec));
  return to;
}

Result<watch::Change> ChangeFromWire(wire::WatchEvent&& from) {
  watch::Change to;
  ASSIGN_OR_RETURN(to.type,
                   EnumOf("type", from.type, watch::ChangeType::kPut, watch::ChangeType::kExpire));
  ASSIGN_OR_RETURN(to.index, Unsigned("index", from.index));
  to.key = std::move(from.key);
  to.version = static_cast<uint64_t>(from.version);
  to.previous_version = static_cast<uint64_t>(from.previous_version);
  if (from.__isset.value) {
    ASSIGN_OR_RETURN(to.value,
                     WatchedValueOf(std::move(from.value), from.__isset.codec, from.codec));
  }
  if (from.__isset.previous_value) {
    ASSIGN_OR_RETURN(to.previous_value,
                     WatchedValueOf(std::move(from.previous_value), from.__isset.previous_codec,
                                    from.previous_codec));
  }
  return to;
}

wire::WatchCommit CommitToWire(watch::Commit&& commit) {
  wire::WatchCommit to;
  to.__set_slot(commit.slot.value());
  to.__set_position(static_cast<int64_t>(commit.position));
  to.__set_version(static_cast<int64_t>(commit.version));
  if (commit.previous_hash != 0) to.__set_previous_hash(static_cast<int32_t>(commit.previous_hash));
  if (commit.hash != 0) to.__set_hash(static_cast<int32_t>(commit.hash));
  if (commit.part) {
    to.part.__set_born(static_cast<int64_t>(commit.part->id.born));
    to.part.__set_unique(static_cast<int64_t>(commit.part->id.unique));
    to.part.__set_home(commit.part->home.value());
    if (!commit.part->others.empty()) to.part.__set_others(WatchedSlotsToWire(commit.part->others));
    to.__isset.part = true;
  }
  to.events.reserve(commit.changes.size());
  for (watch::Change& change : commit.changes) {
    const auto index = static_cast<int32_t>(change.index);
    to.events.push_back(client::ToWire(std::move(change)));
    if (index != 0) to.events.back().__set_index(index);
  }
  to.__isset.events = true;
  return to;
}

Result<watch::Commit> CommitFromWire(wire::WatchCommit&& from) {
  watch::Commit to;
  ASSIGN_OR_RETURN(to.slot, WatchedSlotOf(from.slot));
  ASSIGN_OR_RETURN(to.position, WatchPositionOf("position", from.position));
  to.version = static_cast<uint64_t>(from.version);
  to.previous_hash = static_cast<watch::ChainHash>(from.previous_hash);
  to.hash = static_cast<watch::ChainHash>(from.hash);
  if (from.__isset.part) {
    watch::Part& part = to.part.emplace();
    part.id = {static_cast<uint64_t>(from.part.born), static_cast<uint64_t>(from.part.unique)};
    ASSIGN_OR_RETURN(part.home, WatchedSlotOf(from.part.home));
    ASSIGN_OR_RETURN(part.others, WatchedSlotsOf(from.part.others));
  }
  for (wire::WatchEvent& event : from.events) {
    ASSIGN_OR_RETURN(to.changes.emplace_back(), ChangeFromWire(std::move(event)));
  }
  return to;
}

}  // namespace

Result<watch::Filter> FromWire(wire::WatchFilter&& from) {
  watch::Filter to;
  to.prefixes = std::move(from.prefixes);
  if (from.__isset.value_bytes_max) to.value_bytes_max = from.value_bytes_max;
  to.previous_values = from.previous_values;
  RETURN_IF_ERROR(watch::Validate(to));
  return to;
}

Result<std::chrono::milliseconds> WatchWaitOf(int32_t wait_ms) {
  const std::chrono::milliseconds wait(wait_ms);
  if (wait_ms >= 0 && wait <= watch::kPollWaitMax) return wait;
  return Wrong("wait_ms",
               fmt::format("is {}; it must be 0 to {}", wait_ms, watch::kPollWaitMax.count()));
}

wire::WatchEvent ToWire(watch::Change&& change) {
  const auto codec_of = [](const state::Encoded& encoded) {
    return static_cast<wire::Codec::type>(encoded.codec);
  };
  wire::WatchEvent to;
  to.__set_type(static_cast<wire::WatchEventType::type>(change.type));
  to.key = std::move(change.key);
  to.__isset.key = true;
  to.__set_version(static_cast<int64_t>(change.version));
  if (change.value) {
    if (change.value->codec != state::Codec::kNone) to.__set_codec(codec_of(*change.value));
    to.value = std::move(change.value->value);
    to.__isset.value = true;
  }
  if (change.previous_version != 0) {
    to.__set_previous_version(static_cast<int64_t>(change.previous_version));
  }
  if (change.previous_value) {
    if (change.previous_value->codec != state::Codec::kNone) {
      to.__set_previous_codec(codec_of(*change.previous_value));
    }
    to.previous_value = std::move(change.previous_value->value);
    to.__isset.previous_value = true;
  }
  return to;
}

wire::WatchSlotsRequest ToWire(const watch::PollRequest& request) {
  const watch::Filter& filter = request.filter;
  wire::WatchSlotsRequest to;
  if (!filter.prefixes.empty()) to.filter.__set_prefixes(filter.prefixes);
  to.filter.__set_value_bytes_max(
      static_cast<int32_t>(std::clamp<int64_t>(filter.value_bytes_max, -1, INT32_MAX)));
  if (filter.previous_values) to.filter.__set_previous_values(true);
  to.__isset.filter = true;
  if (filter.all_parts) to.__set_all_parts(true);
  if (request.origin) to.__set_origin(OriginToWire(*request.origin));
  uint64_t previous = 0;
  to.positions.reserve(request.slots.size() * 3);
  for (const watch::SlotPosition& each : request.slots) {
    AppendVarint(to.positions, each.slot.value() - previous);
    AppendVarint(to.positions, each.position);
    previous = each.slot.value();
  }
  to.__isset.positions = true;
  to.__set_wait_ms(static_cast<int32_t>(request.wait.count()));
  if (request.watcher != 0) to.__set_watcher(static_cast<int64_t>(request.watcher));
  if (request.linearizable) to.__set_linearizable(true);
  to.__set_bytes_max(static_cast<int32_t>(request.bytes_max));
  return to;
}

Result<watch::PollRequest> FromWire(wire::WatchSlotsRequest&& from, uint32_t ring_size) {
  watch::PollRequest to;
  ASSIGN_OR_RETURN(to.filter, FromWire(std::move(from.filter)));
  to.filter.all_parts = from.all_parts;
  if (from.__isset.origin) {
    ASSIGN_OR_RETURN(to.origin, OriginFromWire(from.origin));
  }
  ASSIGN_OR_RETURN(to.slots, SlotPositionsOf(from.positions, ring_size));
  ASSIGN_OR_RETURN(to.wait, WatchWaitOf(from.wait_ms));
  to.watcher = static_cast<uint64_t>(from.watcher);
  to.linearizable = from.linearizable;
  if (from.__isset.bytes_max) {
    ASSIGN_OR_RETURN(const size_t bytes_max, Unsigned("bytes_max", from.bytes_max));
    to.bytes_max = std::clamp<size_t>(bytes_max, 1, watch::kPageBytesMax);
  }
  return to;
}

wire::WatchSlotsReply ToWire(watch::PollReply&& reply) {
  wire::WatchSlotsReply to;
  to.__set_origin(OriginToWire(reply.origin));
  to.commits.reserve(reply.batch.commits.size());
  for (watch::Commit& commit : reply.batch.commits) {
    to.commits.push_back(CommitToWire(std::move(commit)));
  }
  for (const watch::Progress& each : reply.batch.progress) {
    wire::WatchProgress& progress = to.progress.emplace_back();
    progress.__set_slot(each.slot.value());
    progress.__set_position(static_cast<int64_t>(each.position));
    if (!each.at_end) progress.__set_more(true);
    if (each.hash != 0) progress.__set_hash(static_cast<int32_t>(each.hash));
  }
  for (const watch::SlotHash& each : reply.batch.starts) {
    AppendVarint(to.starts, each.slot.value());
    AppendVarint(to.starts, each.position);
    AppendLittleU32(to.starts, each.hash);
  }
  to.__isset.starts = !to.starts.empty();
  for (const watch::Move& each : reply.moves) {
    wire::WatchMove& move = to.moves.emplace_back();
    move.__set_slots(WatchedSlotsToWire(each.slots));
    if (!each.ask.empty()) move.__set_ask(each.ask);
  }
  to.__isset.commits = !to.commits.empty();
  to.__isset.progress = !to.progress.empty();
  to.__isset.moves = !to.moves.empty();
  return to;
}

Result<watch::PollReply> FromWire(wire::WatchSlotsReply&& from) {
  watch::PollReply to;
  ASSIGN_OR_RETURN(to.origin, OriginFromWire(from.origin));
  for (wire::WatchCommit& commit : from.commits) {
    ASSIGN_OR_RETURN(to.batch.commits.emplace_back(), CommitFromWire(std::move(commit)));
  }
  for (const wire::WatchProgress& each : from.progress) {
    watch::Progress& progress = to.batch.progress.emplace_back();
    ASSIGN_OR_RETURN(progress.slot, WatchedSlotOf(each.slot));
    ASSIGN_OR_RETURN(progress.position, WatchPositionOf("position", each.position));
    progress.at_end = !each.more;
    progress.hash = static_cast<watch::ChainHash>(each.hash);
  }
  ASSIGN_OR_RETURN(to.batch.starts, SlotHashesOf(from.starts));
  for (wire::WatchMove& each : from.moves) {
    ASSIGN_OR_RETURN(std::vector<SlotId> slots, WatchedSlotsOf(each.slots));
    to.moves.push_back({std::move(slots), std::move(each.ask)});
  }
  return to;
}

}  // namespace metaring::client
