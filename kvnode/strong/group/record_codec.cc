// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/record_codec.h"

#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/copy_bytes.h"

namespace metaring::strong {
namespace {

using raft::LogIndex;
using raft::Term;

constexpr uint8_t kLearner = 1;
constexpr uint8_t kOutOfSync = 2;
constexpr uint8_t kForgot = 128;

tl::unexpected<Error> Damaged(const char* what) {
  return Fail(ErrorCode::kCorrupt, std::string("cannot decode a log record: ") + what);
}

void AppendHardState(Bytes& raw, const raft::HardState& hard_state) {
  AppendVarint(raw, hard_state.term.value());
  AppendVarint(raw, hard_state.vote.value());
}
raft::HardState TakeHardState(Reader& reader) {
  const Term term(reader.Varint());
  return {term, NodeId(reader.Varint())};
}

bool InBounds(LogIndex index) {
  return index.value() <= raft::kLogIndexMax;
}
bool InBounds(Term term) {
  return term.value() <= raft::kTermMax;
}

void AppendConfiguration(Bytes& raw, const raft::Configuration& configuration) {
  AppendVarint(raw, configuration.members().size());
  for (const raft::Member& member : configuration.members()) {
    AppendVarint(raw, member.node.value());
    const bool learner = member.role == raft::MemberRole::kLearner;
    AppendU8(raw,
             static_cast<uint8_t>((learner ? kLearner : 0) | (member.in_sync ? 0 : kOutOfSync)));
  }
}

raft::Configuration TakeConfiguration(Reader& reader) {
  const uint64_t count = reader.Varint();
  std::vector<raft::Member> members;
  for (uint64_t i = 0; reader.ok() && i < count; ++i) {
    raft::Member member{.node = NodeId(reader.Varint())};
    const uint8_t flags = reader.U8();
    if ((flags & ~(kLearner | kOutOfSync)) != 0) reader.Take(SIZE_MAX);  // fails the reader
    if ((flags & kLearner) != 0) member.role = raft::MemberRole::kLearner;
    member.in_sync = (flags & kOutOfSync) == 0;
    members.push_back(member);
  }
  return raft::Configuration(std::move(members));
}

bool IsWhole(const Reader& reader, const raft::Configuration& configuration) {
  return reader.Done() && (configuration.members().empty() || configuration.Check());
}

}  // namespace

Bytes EncodeEntry(const EntryRecord& entry) {
  Bytes raw;
  raw.reserve(entry.payload.size() + 31);
  AppendVarint(raw, entry.index.value());
  AppendVarint(raw, entry.term.value());
  AppendVarint(raw, entry.commit.value());
  AppendU8(raw, static_cast<uint8_t>(entry.kind));
  AppendBehindHeader(raw, entry.payload);
  return raw;
}

Result<EntryRecord> DecodeEntry(ByteView raw) {
  Reader reader(raw);
  EntryRecord entry;
  entry.index = LogIndex(reader.Varint());
  entry.term = Term(reader.Varint());
  entry.commit = LogIndex(reader.Varint());
  entry.kind = static_cast<EntryKind>(reader.U8());
  entry.payload = reader.rest();
  const bool known = entry.kind >= EntryKind::kNoOp && entry.kind <= EntryKind::kSplit;
  const bool sane = InBounds(entry.index) && entry.index > LogIndex(0) && InBounds(entry.term) &&
                    InBounds(entry.commit);
  if (!reader.ok() || !known || !sane) return Damaged("entry");
  return entry;
}

Bytes EncodeHardState(const HardStateRecord& record) {
  Bytes raw;
  AppendHardState(raw, record.hard_state);
  AppendVarint(raw, record.commit.value());
  return raw;
}

Result<HardStateRecord> DecodeHardState(ByteView raw) {
  Reader reader(raw);
  HardStateRecord record{TakeHardState(reader), LogIndex(reader.Varint())};
  if (!reader.Done() || !InBounds(record.hard_state.term) || !InBounds(record.commit)) {
    return Damaged("term and vote");
  }
  return record;
}

Bytes EncodeTruncated(LogIndex from) {
  Bytes raw;
  AppendVarint(raw, from.value());
  return raw;
}

Result<LogIndex> DecodeTruncated(ByteView raw) {
  Reader reader(raw);
  const LogIndex from(reader.Varint());
  if (!reader.Done() || !InBounds(from)) return Damaged("truncation");
  return from;
}

Bytes EncodeDamaged(const DamagedRecord& record) {
  Bytes raw;
  AppendVarint(raw, record.damage.value());
  AppendVarint(raw, record.first_lost.value());
  AppendU8(raw, record.forgot ? 1 : 0);
  AppendVarint(raw, record.places);
  return raw;
}

Result<DamagedRecord> DecodeDamaged(ByteView raw) {
  Reader reader(raw);
  DamagedRecord record;
  record.damage = raft::RepairId(reader.Varint());
  record.first_lost = LogIndex(reader.Varint());
  const uint8_t forgot = reader.U8();
  record.forgot = forgot == 1;
  record.places = reader.Varint();
  if (!reader.Done() || !InBounds(record.first_lost) || forgot > 1) return Damaged("damage marker");
  return record;
}

Bytes EncodeRepaired(raft::RepairId damage) {
  Bytes raw;
  AppendVarint(raw, damage.value());
  return raw;
}

Result<raft::RepairId> DecodeRepaired(ByteView raw) {
  Reader reader(raw);
  const raft::RepairId damage(reader.Varint());
  if (!reader.Done()) return Damaged("repair marker");
  return damage;
}

Bytes EncodeCreated(const CreatedRecord& record) {
  Bytes raw;
  AppendU8(raw, static_cast<uint8_t>(static_cast<uint8_t>(record.write_ack) |
                                     (record.forgot ? kForgot : 0)));
  AppendVarint(raw, record.damage.value());
  AppendHardState(raw, record.hard_state);
  AppendConfiguration(raw, record.configuration);
  return raw;
}

Result<CreatedRecord> DecodeCreated(ByteView raw) {
  Reader reader(raw);
  CreatedRecord record;
  const uint8_t flags = reader.U8();
  record.forgot = (flags & kForgot) != 0;
  const uint8_t write_ack = flags & ~kForgot;
  record.write_ack = static_cast<raft::WriteAck>(write_ack);
  record.damage = raft::RepairId(reader.Varint());
  record.hard_state = TakeHardState(reader);
  record.configuration = TakeConfiguration(reader);
  const bool known = write_ack <= static_cast<uint8_t>(raft::WriteAck::kAllInSync);
  const bool named = !record.forgot || record.damage != raft::RepairId();
  if (!IsWhole(reader, record.configuration) || !known || !named ||
      !InBounds(record.hard_state.term)) {
    return Damaged("replica creation");
  }
  return record;
}

Bytes EncodeNode(const NodeRecord& record) {
  Bytes raw;
  AppendVarint(raw, record.incarnation);
  AppendVarint(raw, record.support.value());
  if (record.starts.empty()) return raw;
  AppendLengthPrefixed(raw, record.starts);
  for (const auto& [node, heard] : record.heard) {
    AppendVarint(raw, node.value());
    heard.AppendTo(raw);
  }
  if (record.forgotten_epoch == 0) return raw;
  AppendVarint(raw, NodeId().value());
  AppendVarint(raw, static_cast<uint64_t>(record.forgotten_epoch));
  return raw;
}

Result<NodeRecord> DecodeNode(ByteView raw) {
  Reader reader(raw);
  NodeRecord record;
  record.incarnation = reader.Varint();
  record.support = raft::SupportEpoch(reader.Varint());
  if (reader.Done()) return record;
  record.starts = reader.LengthPrefixed();
  while (reader.ok() && !reader.Done()) {
    const NodeId node(reader.Varint());
    if (node == NodeId()) {
      record.forgotten_epoch = static_cast<int64_t>(reader.Varint());
    } else {
      record.heard[node] = log::HeardMark::Parse(reader);
    }
  }
  if (!reader.ok() || record.starts.empty() || record.starts.size() % log::kStartBytes != 0) {
    return Damaged("node state");
  }
  return record;
}

Bytes EncodeConfiguration(const raft::Configuration& configuration) {
  Bytes raw;
  AppendConfiguration(raw, configuration);
  return raw;
}

Result<raft::Configuration> DecodeConfiguration(ByteView raw) {
  Reader reader(raw);
  raft::Configuration configuration = TakeConfiguration(reader);
  if (!IsWhole(reader, configuration)) return Damaged("configuration");
  return configuration;
}

}  // namespace metaring::strong
