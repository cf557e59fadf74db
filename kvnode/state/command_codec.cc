// SPDX-License-Identifier: Apache-2.0
//
// Why so long: every command's encoder and decoder stand next to the one grammar of the log.
//
// Commands as bytes in the log. A command is at most kTransactionBytesMax plus its framing.
//
//   command  = format(u8 = 1) kind(u8) slot(varint) keyspace(varint) log_time(u64 LE) body
//   kind 1   = transaction: flags(u8: 1 request id, 2 frees_space, 4 terms) [request id] [terms]
//              count(varint) compare*  count(varint) op*  count(varint) read*
//   compare  = kind(u8) key version(varint) value end          (key, value, end: length-prefixed)
//   op       = kind(u8) key, then for a put: codec(u8) value; for add and max: delta(u64 LE)
//              with terms, a put ends in ttl_ms(varint)
//            | 129 key staged(u64 LE), a put of a staged value; cluster version 3
//   kind 2   = stage: upload(u64 LE) index(varint) data
//   kind 3   = publish: key codec(u8) upload(u64 LE) chunks(varint) bytes(varint) [request id]
//   kind 4   = prepare: id home(varint), then as kind 1
//   kind 5   = decide: id verdict(u8) failed_compare(varint) count(varint) slot(varint)*
//              count(varint) place(varint)*, then as kind 1
//   kind 6   = settle: id commit(u8)
//   kind 7   = resolve: id
//   kind 8   = forget: count(varint) id*
//   kind 9   = begin checkpoint: checkpoint(u64 LE) idle_seconds(varint)
//              [owner (checkpoint.h); cluster version 3]
//   kind 10  = end checkpoint: checkpoint(u64 LE)
//   kind 11  = lease session: session(u64 LE) fields (lease_session.h); cluster version 2
//   kind 12  = expire: terms count(varint) key*; this and the next three need cluster version 2
//   kind 13  = trim: terms
//   kind 14  = restore: terms count(varint) version* [upload(u64 LE) chunks(varint) bytes(varint)]
//   kind 15  = publish with terms: terms ttl_ms(varint), then as kind 3
//   kind 20  = edit change list: action(u8) number(varint); cluster version 2
//              a start may end in seed(u32 LE); cluster version 3
//   kind 21  = stage values: first(u64 LE) count(varint) (codec(u8) value)*
//              count(varint) dropped(u64 LE)*; cluster version 3
//   kind 22  = edit snapshots: action(u8) checkpoint(u64 LE) mark(varint) list; cluster version 3
//   version  = key kind(u8) version(varint) time_ms(varint) expires_at_ms(varint) codec(u8) value
//   terms    = now_ms(varint) policy (history_rows.h); cluster version 2
//   id       = born(u64 BE) unique(u64 BE), of a transaction over several slots
//   request id = client(u64 LE) sequence(varint) lowest_outstanding(varint)
//
// Decoding is strict: an unknown kind, flag or codec, a number that is too large for its field and
// trailing bytes are all errors. A replica that ignored any of them could diverge from a newer one.
#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

constexpr uint8_t kFormat = 1;
enum class CommandKind : uint8_t {
  kTransaction = 1,
  kStage = 2,
  kPublish = 3,
  kPrepare = 4,
  kDecide = 5,
  kSettle = 6,
  kResolve = 7,
  kForget = 8,
  kBeginCheckpoint = 9,
  kEndCheckpoint = 10,
  kLeaseSession = 11,
  kExpire = 12,
  kTrim = 13,
  kRestore = 14,
  kPublishWithTerms = 15,
  kEditChangeList = 20,
  kStageValues = 21,
  kEditSnapshots = 22,
};
constexpr uint8_t kStagedPut = 129;
constexpr uint8_t kHasRequestId = 1;
constexpr uint8_t kFreesSpace = 2;
constexpr uint8_t kHasTerms = 4;
constexpr int64_t kTimeMillisMax = int64_t{1} << 62;

Bytes Begin(CommandKind kind, Scope scope, int64_t log_time_nanos, size_t body_bytes) {
  Bytes raw;
  raw.reserve(body_bytes + 32);
  AppendU8(raw, kFormat);
  AppendU8(raw, static_cast<uint8_t>(kind));
  AppendVarint(raw, scope.slot.value());
  AppendVarint(raw, scope.keyspace.value());
  AppendLittleU64(raw, static_cast<uint64_t>(log_time_nanos));
  return raw;
}

void AppendCompare(Bytes& raw, const Compare& compare) {
  AppendU8(raw, static_cast<uint8_t>(compare.kind));
  AppendLengthPrefixed(raw, compare.key);
  AppendVarint(raw, compare.version);
  AppendLengthPrefixed(raw, compare.value);
  AppendLengthPrefixed(raw, compare.end);
}

void AppendTerms(Bytes& raw, const WriteTerms& terms) {
  AppendVarint(raw, static_cast<uint64_t>(terms.now_ms));
  AppendPolicy(raw, terms.history);
}

void AppendChunkedHead(Bytes& raw, const ChunkedHead& head) {
  AppendLittleU64(raw, head.upload);
  AppendVarint(raw, head.chunks);
  AppendVarint(raw, head.bytes);
}

void AppendOp(Bytes& raw, const Op& op, bool has_terms) {
  AppendU8(raw, op.staged != 0 ? kStagedPut : static_cast<uint8_t>(op.kind));
  AppendLengthPrefixed(raw, op.key);
  if (op.staged != 0) return AppendLittleU64(raw, op.staged);
  switch (op.kind) {
    case Op::Kind::kPut:
      AppendU8(raw, static_cast<uint8_t>(op.codec));
      AppendLengthPrefixed(raw, op.value);
      if (has_terms) AppendVarint(raw, static_cast<uint64_t>(op.ttl_ms));
      break;
    case Op::Kind::kDelete:
      break;
    case Op::Kind::kAdd:
    case Op::Kind::kMax:
      AppendLittleU64(raw, static_cast<uint64_t>(op.delta));
      break;
  }
}

void AppendRequestId(Bytes& raw, const RequestId& id) {
  AppendLittleU64(raw, id.client);
  AppendVarint(raw, id.sequence);
  AppendVarint(raw, id.lowest_outstanding);
}

void AppendTransaction(Bytes& raw, const Transaction& transaction) {
  const auto& id = transaction.request_id;
  const bool has_terms = transaction.terms.now_ms != 0;
  AppendU8(raw, static_cast<uint8_t>((id ? kHasRequestId : 0) |
                                     (transaction.frees_space ? kFreesSpace : 0) |
                                     (has_terms ? kHasTerms : 0)));
  if (id) AppendRequestId(raw, *id);
  if (has_terms) AppendTerms(raw, transaction.terms);
  AppendVarint(raw, transaction.compares.size());
  for (const Compare& compare : transaction.compares) AppendCompare(raw, compare);
  AppendVarint(raw, transaction.then_ops.size());
  for (const Op& op : transaction.then_ops) AppendOp(raw, op, has_terms);
  AppendVarint(raw, transaction.else_reads.size());
  for (const Bytes& key : transaction.else_reads) AppendLengthPrefixed(raw, key);
}

size_t SizeHint(const Transaction& transaction) {
  size_t bytes = 64;
  for (const Compare& c : transaction.compares) bytes += c.key.size() + c.value.size() + 16;
  for (const Op& op : transaction.then_ops) bytes += op.key.size() + op.value.size() + 16;
  for (const Bytes& key : transaction.else_reads) bytes += key.size() + 4;
  return bytes;
}

// Fails the reader unless `understood`.
void Expect(Reader& reader, bool understood) {
  if (!understood) reader.Take(std::numeric_limits<size_t>::max());
}

template <typename Number>
Number TakeNumber(Reader& reader) {
  const uint64_t value = reader.Varint();
  Expect(reader, value <= std::numeric_limits<Number>::max());
  return static_cast<Number>(value);
}

Codec TakeCodec(Reader& reader) {
  const auto codec = static_cast<Codec>(reader.U8());
  Expect(reader, codec == Codec::kNone || codec == Codec::kZstd);
  return codec;
}

int64_t TakeMillis(Reader& reader, int64_t limit) {
  const auto value = TakeNumber<int64_t>(reader);
  Expect(reader, value <= limit);
  return value;
}

WriteTerms TakeTerms(Reader& reader) {
  const int64_t now_ms = TakeMillis(reader, kTimeMillisMax);
  const std::optional<HistoryPolicy> policy = TakePolicy(reader);
  Expect(reader, now_ms != 0 && policy.has_value());
  return {now_ms, policy.value_or(HistoryPolicy())};
}

ChunkedHead TakeChunkedHead(Reader& reader) {
  ChunkedHead head;
  head.upload = reader.LittleU64();
  head.chunks = TakeNumber<uint32_t>(reader);
  head.bytes = TakeNumber<uint32_t>(reader);
  return head;
}

Compare TakeCompare(Reader& reader) {
  Compare compare;
  compare.kind = static_cast<Compare::Kind>(reader.U8());
  compare.key = Bytes(reader.LengthPrefixed());
  compare.version = reader.Varint();
  compare.value = Bytes(reader.LengthPrefixed());
  compare.end = Bytes(reader.LengthPrefixed());
  return compare;
}

Op TakeOp(Reader& reader, bool has_terms) {
  Op op;
  const uint8_t kind = reader.U8();
  op.key = Bytes(reader.LengthPrefixed());
  if (kind == kStagedPut) {
    op.staged = reader.LittleU64();
    Expect(reader, op.staged != 0);
    return op;
  }
  op.kind = static_cast<Op::Kind>(kind);
  if (op.kind == Op::Kind::kPut) {
    op.codec = TakeCodec(reader);
    op.value = Bytes(reader.LengthPrefixed());
    if (has_terms) op.ttl_ms = TakeMillis(reader, kLifetimeMillisMax);
  } else if (op.kind != Op::Kind::kDelete) {
    op.delta = static_cast<int64_t>(reader.LittleU64());
  }
  return op;
}

RequestId TakeRequestId(Reader& reader) {
  RequestId id;
  id.client = reader.LittleU64();
  id.sequence = reader.Varint();
  id.lowest_outstanding = reader.Varint();
  return id;
}

Transaction TakeTransaction(Reader& reader) {
  Transaction transaction;
  const uint8_t flags = reader.U8();
  Expect(reader, (flags & ~(kHasRequestId | kFreesSpace | kHasTerms)) == 0);
  if ((flags & kHasRequestId) != 0) transaction.request_id = TakeRequestId(reader);
  transaction.frees_space = (flags & kFreesSpace) != 0;
  const bool has_terms = (flags & kHasTerms) != 0;
  if (has_terms) transaction.terms = TakeTerms(reader);
  // Each element takes bytes of its own, so a lying count ends the loops when the input ends.
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    transaction.compares.push_back(TakeCompare(reader));
  }
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    transaction.then_ops.push_back(TakeOp(reader, has_terms));
  }
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    transaction.else_reads.emplace_back(reader.LengthPrefixed());
  }
  return transaction;
}

StageChunk TakeStageChunk(Reader& reader) {
  StageChunk chunk;
  chunk.upload = reader.LittleU64();
  chunk.index = TakeNumber<uint32_t>(reader);
  chunk.data = Bytes(reader.LengthPrefixed());
  return chunk;
}

Publish TakePublish(Reader& reader, bool has_terms) {
  Publish publish;
  if (has_terms) {
    publish.terms = TakeTerms(reader);
    publish.ttl_ms = TakeMillis(reader, kLifetimeMillisMax);
  }
  publish.key = Bytes(reader.LengthPrefixed());
  publish.codec = TakeCodec(reader);
  publish.head = TakeChunkedHead(reader);
  if (reader.ok() && !reader.Done()) publish.request_id = TakeRequestId(reader);
  return publish;
}

Prepare TakePrepare(Reader& reader) {
  Prepare prepare;
  prepare.id = TakeTxnId(reader);
  prepare.home = SlotId(TakeNumber<uint16_t>(reader));
  prepare.part = TakeTransaction(reader);
  return prepare;
}

Decide TakeDecide(Reader& reader) {
  Decide decide;
  decide.id = TakeTxnId(reader);
  decide.verdict = static_cast<Decide::Verdict>(reader.U8());
  decide.failed_compare = TakeNumber<uint32_t>(reader);
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    decide.others.emplace_back(TakeNumber<uint16_t>(reader));
  }
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    decide.places.push_back(TakeNumber<uint32_t>(reader));
  }
  decide.part = TakeTransaction(reader);
  return decide;
}

Settle TakeSettle(Reader& reader) {
  Settle settle;
  settle.id = TakeTxnId(reader);
  const uint8_t commit = reader.U8();
  Expect(reader, commit <= 1);
  settle.commit = commit == 1;
  return settle;
}

Forget TakeForget(Reader& reader) {
  Forget forget;
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    forget.ids.push_back(TakeTxnId(reader));
  }
  return forget;
}

BeginCheckpoint TakeBeginCheckpoint(Reader& reader) {
  BeginCheckpoint begin;
  begin.id = CheckpointId(reader.LittleU64());
  begin.idle_seconds = TakeNumber<uint32_t>(reader);
  Expect(reader, TakeCheckpointOwner(reader, begin.owner));
  return begin;
}

EditSnapshots TakeEditSnapshots(Reader& reader) {
  using Action = EditSnapshots::Action;
  EditSnapshots edit{.action = static_cast<Action>(reader.U8())};
  edit.id = CheckpointId(reader.LittleU64());
  edit.mark = reader.Varint();
  edit.list = reader.LengthPrefixed();
  Expect(reader, edit.action >= Action::kPin && edit.action <= Action::kGrowList);
  return edit;
}

LeaseSession TakeLeaseSession(Reader& reader) {
  LeaseSession session;
  session.id = reader.LittleU64();
  Expect(reader, TakeLeaseFields(reader, session));
  return session;
}

Expire TakeExpire(Reader& reader) {
  Expire expire{TakeTerms(reader), {}};
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    expire.keys.emplace_back(reader.LengthPrefixed());
  }
  return expire;
}

Restore TakeRestore(Reader& reader) {
  Restore restore{.terms = TakeTerms(reader)};
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    KeyVersion& each = restore.versions.emplace_back();
    each.key = reader.LengthPrefixed();
    each.kind = static_cast<ChangeKind>(reader.U8());
    Expect(reader, each.kind >= ChangeKind::kPut && each.kind <= ChangeKind::kExpire);
    each.version = reader.Varint();
    each.time_ms = TakeMillis(reader, kTimeMillisMax);
    each.expires_at_ms = TakeMillis(reader, kTimeMillisMax);
    each.codec = TakeCodec(reader);
    each.value = reader.LengthPrefixed();
  }
  if (!reader.ok() || reader.Done()) return restore;
  restore.staged = TakeChunkedHead(reader);
  Expect(reader, restore.versions.size() == 1 && restore.versions[0].kind == ChangeKind::kPut);
  return restore;
}

EditChangeList TakeEditChangeList(Reader& reader) {
  using Action = EditChangeList::Action;
  EditChangeList edit{static_cast<Action>(reader.U8()), reader.Varint()};
  Expect(reader, edit.action >= Action::kStart && edit.action <= Action::kStop);
  Expect(reader, edit.action != Action::kStart || edit.number != 0);
  if (edit.action == Action::kStart && reader.ok() && !reader.Done())
    edit.seed = reader.LittleU32();
  return edit;
}

StageValues TakeStageValues(Reader& reader) {
  StageValues stage{.first = reader.LittleU64()};
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    Encoded& each = stage.values.emplace_back();
    each.codec = TakeCodec(reader);
    each.value = reader.LengthPrefixed();
  }
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    stage.dropped.push_back(reader.LittleU64());
  }
  return stage;
}

Result<decltype(Command::body)> TakeBody(CommandKind kind, Reader& reader) {
  switch (kind) {
    case CommandKind::kTransaction:
      return TakeTransaction(reader);
    case CommandKind::kStage:
      return TakeStageChunk(reader);
    case CommandKind::kPublish:
    case CommandKind::kPublishWithTerms:
      return TakePublish(reader, kind == CommandKind::kPublishWithTerms);
    case CommandKind::kPrepare:
      return TakePrepare(reader);
    case CommandKind::kDecide:
      return TakeDecide(reader);
    case CommandKind::kSettle:
      return TakeSettle(reader);
    case CommandKind::kResolve:
      return Resolve{TakeTxnId(reader)};
    case CommandKind::kForget:
      return TakeForget(reader);
    case CommandKind::kBeginCheckpoint:
      return TakeBeginCheckpoint(reader);
    case CommandKind::kEndCheckpoint:
      return EndCheckpoint{CheckpointId(reader.LittleU64())};
    case CommandKind::kLeaseSession:
      return TakeLeaseSession(reader);
    case CommandKind::kExpire:
      return TakeExpire(reader);
    case CommandKind::kTrim:
      return Trim{TakeTerms(reader)};
    case CommandKind::kRestore:
      return TakeRestore(reader);
    case CommandKind::kEditChangeList:
      return TakeEditChangeList(reader);
    case CommandKind::kStageValues:
      return TakeStageValues(reader);
    case CommandKind::kEditSnapshots:
      return TakeEditSnapshots(reader);
    default:
      return Fail(ErrorCode::kCorrupt,
                  fmt::format("unknown command kind {}", static_cast<int>(kind)));
  }
}

bool KindsAreKnown(const Transaction& transaction) {
  for (const Compare& c : transaction.compares) {
    if (c.kind < Compare::Kind::kExists || c.kind > Compare::Kind::kRangeEmpty) return false;
  }
  for (const Op& op : transaction.then_ops) {
    if (op.kind < Op::Kind::kPut || op.kind > Op::Kind::kMax) return false;
  }
  return true;
}

bool IsSound(const Transaction& transaction) {
  return KindsAreKnown(transaction);
}
bool IsSound(const Prepare& prepare) {
  // A staged value could expire before the Settle, which must not fail.
  return KindsAreKnown(prepare.part) &&
         std::ranges::none_of(prepare.part.then_ops, [](const Op& op) { return op.staged != 0; });
}
bool IsSound(const Decide& decide) {
  return KindsAreKnown(decide.part) && decide.places.size() == decide.part.compares.size() &&
         decide.verdict >= Decide::Verdict::kCommit && decide.verdict <= Decide::Verdict::kGiveUp;
}
template <typename Body>
bool IsSound(const Body& /*body*/) {
  return true;
}

}  // namespace

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Transaction& transaction) {
  Bytes raw = Begin(CommandKind::kTransaction, scope, log_time_nanos, SizeHint(transaction));
  AppendTransaction(raw, transaction);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const StageChunk& chunk) {
  Bytes raw = Begin(CommandKind::kStage, scope, log_time_nanos, chunk.data.size());
  AppendLittleU64(raw, chunk.upload);
  AppendVarint(raw, chunk.index);
  AppendLengthPrefixed(raw, chunk.data);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Publish& publish) {
  const bool has_terms = publish.terms.now_ms != 0;
  Bytes raw = Begin(has_terms ? CommandKind::kPublishWithTerms : CommandKind::kPublish, scope,
                    log_time_nanos, publish.key.size());
  if (has_terms) {
    AppendTerms(raw, publish.terms);
    AppendVarint(raw, static_cast<uint64_t>(publish.ttl_ms));
  }
  AppendLengthPrefixed(raw, publish.key);
  AppendU8(raw, static_cast<uint8_t>(publish.codec));
  AppendChunkedHead(raw, publish.head);
  if (publish.request_id) AppendRequestId(raw, *publish.request_id);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Prepare& prepare) {
  Bytes raw = Begin(CommandKind::kPrepare, scope, log_time_nanos, SizeHint(prepare.part));
  AppendTxnId(raw, prepare.id);
  AppendVarint(raw, prepare.home.value());
  AppendTransaction(raw, prepare.part);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Decide& decide) {
  Bytes raw = Begin(CommandKind::kDecide, scope, log_time_nanos, SizeHint(decide.part));
  AppendTxnId(raw, decide.id);
  AppendU8(raw, static_cast<uint8_t>(decide.verdict));
  AppendVarint(raw, decide.failed_compare);
  AppendVarint(raw, decide.others.size());
  for (const SlotId slot : decide.others) AppendVarint(raw, slot.value());
  AppendVarint(raw, decide.places.size());
  for (const uint32_t place : decide.places) AppendVarint(raw, place);
  AppendTransaction(raw, decide.part);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Settle& settle) {
  Bytes raw = Begin(CommandKind::kSettle, scope, log_time_nanos, 17);
  AppendTxnId(raw, settle.id);
  AppendU8(raw, settle.commit ? 1 : 0);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Resolve& resolve) {
  Bytes raw = Begin(CommandKind::kResolve, scope, log_time_nanos, 16);
  AppendTxnId(raw, resolve.id);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Forget& forget) {
  Bytes raw = Begin(CommandKind::kForget, scope, log_time_nanos, 4 + 16 * forget.ids.size());
  AppendVarint(raw, forget.ids.size());
  for (const TxnId id : forget.ids) AppendTxnId(raw, id);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const BeginCheckpoint& begin) {
  Bytes raw = Begin(CommandKind::kBeginCheckpoint, scope, log_time_nanos, 16);
  AppendLittleU64(raw, begin.id.value());
  AppendVarint(raw, begin.idle_seconds);
  AppendCheckpointOwner(raw, begin.owner);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EndCheckpoint& end) {
  Bytes raw = Begin(CommandKind::kEndCheckpoint, scope, log_time_nanos, 8);
  AppendLittleU64(raw, end.id.value());
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EditSnapshots& edit) {
  Bytes raw = Begin(CommandKind::kEditSnapshots, scope, log_time_nanos, 16 + edit.list.size());
  AppendU8(raw, static_cast<uint8_t>(edit.action));
  AppendLittleU64(raw, edit.id.value());
  AppendVarint(raw, edit.mark);
  AppendLengthPrefixed(raw, edit.list);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const LeaseSession& session) {
  Bytes raw = Begin(CommandKind::kLeaseSession, scope, log_time_nanos, 32);
  AppendLittleU64(raw, session.id);
  AppendLeaseFields(raw, session);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Expire& expire) {
  Bytes raw = Begin(CommandKind::kExpire, scope, log_time_nanos, 32);
  AppendTerms(raw, expire.terms);
  AppendVarint(raw, expire.keys.size());
  for (const Bytes& key : expire.keys) AppendLengthPrefixed(raw, key);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Trim& trim) {
  Bytes raw = Begin(CommandKind::kTrim, scope, log_time_nanos, 32);
  AppendTerms(raw, trim.terms);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const Restore& restore) {
  Bytes raw = Begin(CommandKind::kRestore, scope, log_time_nanos, 32);
  AppendTerms(raw, restore.terms);
  AppendVarint(raw, restore.versions.size());
  for (const KeyVersion& each : restore.versions) {
    AppendLengthPrefixed(raw, each.key);
    AppendU8(raw, static_cast<uint8_t>(each.kind));
    AppendVarint(raw, each.version);
    AppendVarint(raw, static_cast<uint64_t>(each.time_ms));
    AppendVarint(raw, static_cast<uint64_t>(each.expires_at_ms));
    AppendU8(raw, static_cast<uint8_t>(each.codec));
    AppendLengthPrefixed(raw, each.value);
  }
  if (restore.staged) AppendChunkedHead(raw, *restore.staged);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const EditChangeList& edit) {
  Bytes raw = Begin(CommandKind::kEditChangeList, scope, log_time_nanos, 11);
  AppendU8(raw, static_cast<uint8_t>(edit.action));
  AppendVarint(raw, edit.number);
  if (edit.seed) AppendLittleU32(raw, *edit.seed);
  return raw;
}

Bytes EncodeCommand(Scope scope, int64_t log_time_nanos, const StageValues& stage) {
  size_t bytes = 16 + 8 * stage.dropped.size();
  for (const Encoded& each : stage.values) bytes += each.value.size() + 4;
  Bytes raw = Begin(CommandKind::kStageValues, scope, log_time_nanos, bytes);
  AppendLittleU64(raw, stage.first);
  AppendVarint(raw, stage.values.size());
  for (const Encoded& each : stage.values) {
    AppendU8(raw, static_cast<uint8_t>(each.codec));
    AppendLengthPrefixed(raw, each.value);
  }
  AppendVarint(raw, stage.dropped.size());
  for (const uint64_t id : stage.dropped) AppendLittleU64(raw, id);
  return raw;
}

Result<Command> DecodeCommand(ByteView raw) {
  Reader reader(raw);
  const uint8_t format = reader.U8();
  const auto kind = static_cast<CommandKind>(reader.U8());
  Command command;
  command.scope.slot = SlotId(TakeNumber<uint16_t>(reader));
  command.scope.keyspace = KeyspaceId(TakeNumber<uint32_t>(reader));
  command.log_time_nanos = static_cast<int64_t>(reader.LittleU64());
  if (format != kFormat) {
    return Fail(ErrorCode::kCorrupt, fmt::format("unknown command format {}", format));
  }
  ASSIGN_OR_RETURN(command.body, TakeBody(kind, reader));
  if (!reader.ok()) {
    return Fail(ErrorCode::kCorrupt, "the command is truncated or has an unknown field value");
  }
  if (!reader.Done()) return Fail(ErrorCode::kCorrupt, "the command has trailing bytes");
  if (!std::visit([](const auto& body) { return IsSound(body); }, command.body)) {
    return Fail(ErrorCode::kCorrupt, "the command has an unknown comparison or operation");
  }
  return command;
}

void AppendTxnId(Bytes& raw, TxnId id) {
  AppendBigU64(raw, id.born);
  AppendBigU64(raw, id.unique);
}

TxnId TakeTxnId(Reader& reader) {
  TxnId id;
  id.born = reader.BigU64();
  id.unique = reader.BigU64();
  return id;
}

Bytes TxnKey(Scope scope, KeyKind kind, TxnId id) {
  Bytes rest;
  AppendTxnId(rest, id);
  return StoreKey(scope, kind, rest);
}

Bytes EncodeTransaction(const Transaction& transaction) {
  Bytes raw;
  raw.reserve(SizeHint(transaction));
  AppendTransaction(raw, transaction);
  return raw;
}

Result<Transaction> DecodeTransaction(ByteView raw) {
  Reader reader(raw);
  Transaction transaction = TakeTransaction(reader);
  if (reader.Done() && KindsAreKnown(transaction)) return transaction;
  return Fail(ErrorCode::kCorrupt, "cannot decode a stored transaction");
}

Bytes EncodeI64(int64_t v) {
  Bytes raw;
  AppendLittleU64(raw, static_cast<uint64_t>(v));
  return raw;
}

std::optional<int64_t> DecodeI64(ByteView raw) {
  if (raw.size() != 8) return std::nullopt;
  return static_cast<int64_t>(LoadLittleU64(raw.data()));
}

}  // namespace metaring::state
