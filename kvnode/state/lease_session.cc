// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/lease_session.h"

#include <utility>

#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

constexpr uint32_t kDamagedSessionTermMs = 20'000;

constexpr uint8_t kSessionMayWrite = 1;
constexpr uint8_t kSessionHasRemaining = 2;
constexpr uint8_t kSessionHasMarks = 4;
constexpr uint8_t kSessionIsUpdate = 8;
constexpr uint8_t kSessionFlagsMax = 15;

constexpr uint8_t kReadMark = 'r';
constexpr uint8_t kWriteMark = 'w';

void AppendSessionFields(Bytes& raw, const LeaseSession& session, bool is_update) {
  AppendVarint(raw, session.serial);
  AppendLittleU64(raw, session.owner);
  AppendVarint(raw, session.term_ms);
  AppendU8(raw, static_cast<uint8_t>((session.may_write ? kSessionMayWrite : 0) |
                                     (session.remaining_ms != 0 ? kSessionHasRemaining : 0) |
                                     (session.has_marks ? kSessionHasMarks : 0) |
                                     (is_update ? kSessionIsUpdate : 0)));
  if (session.remaining_ms != 0) AppendVarint(raw, session.remaining_ms);
}

bool TakeSessionFields(Reader& reader, LeaseSession& session) {
  session.serial = reader.Varint();
  session.owner = reader.LittleU64();
  const uint64_t term_ms = reader.Varint();
  const uint8_t flags = reader.U8();
  const bool has_remaining = (flags & kSessionHasRemaining) != 0;
  const uint64_t remaining_ms = has_remaining ? reader.Varint() : 0;
  session.term_ms = static_cast<uint32_t>(term_ms);
  session.remaining_ms = static_cast<uint32_t>(remaining_ms);
  session.may_write = (flags & kSessionMayWrite) != 0;
  session.has_marks = (flags & kSessionHasMarks) != 0;
  session.is_update = (flags & kSessionIsUpdate) != 0;
  return reader.ok() && term_ms <= UINT32_MAX && flags <= kSessionFlagsMax &&
         remaining_ms <= term_ms && has_remaining == (remaining_ms != 0);
}

void AppendLeaseMarks(Bytes& raw, const std::vector<LeaseMark>& marks) {
  AppendVarint(raw, marks.size());
  for (const LeaseMark& mark : marks) {
    AppendU8(raw, mark.is_write ? kWriteMark : kReadMark);
    AppendLengthPrefixed(raw, mark.prefix);
  }
}

bool AddLeaseMark(uint8_t mode, ByteView prefix, std::vector<LeaseMark>& marks) {
  if ((mode != kReadMark && mode != kWriteMark) || prefix.size() > kLeaseMarkBytesMax) return false;
  marks.push_back({Bytes(prefix), mode == kWriteMark});
  return true;
}

bool TakeLeaseMarks(Reader& reader, std::vector<LeaseMark>& marks) {
  for (uint64_t n = reader.Varint(); reader.ok() && n > 0; --n) {
    const uint8_t mode = reader.U8();
    if (!AddLeaseMark(mode, reader.LengthPrefixed(), marks)) return false;
  }
  return reader.ok();
}

Result<LeaseSession> DecodeLeaseSession(ByteView raw) {
  Reader reader(raw);
  LeaseSession session;
  session.token = reader.Varint();
  if (TakeSessionFields(reader, session) && reader.Done() && !session.is_update) return session;
  return Fail(ErrorCode::kCorrupt, "a lease session record is corrupt");
}

Bytes LeaseMarkKey(Bytes session_key, const LeaseMark& mark) {
  AppendU8(session_key, mark.is_write ? kWriteMark : kReadMark);
  return session_key.append(mark.prefix);
}

// Deletes nothing on error.
Status DeleteSessionAndMarks(store::Txn& txn, ByteView session_key) {
  std::vector<Bytes> keys;
  {
    const auto cursor = txn.NewCursor();
    for (cursor->SeekPrefix(session_key); cursor->Valid(); cursor->Next()) {
      keys.emplace_back(cursor->key());
    }
    RETURN_IF_ERROR(cursor->status());
  }
  for (const Bytes& key : keys) txn.Delete(key);
  return {};
}

}  // namespace

void AppendLeaseFields(Bytes& raw, const LeaseSession& session) {
  AppendSessionFields(raw, session, session.is_update);
  if (!session.is_update) return;
  AppendVarint(raw, session.token);
  AppendLeaseMarks(raw, session.dropped);
  AppendLeaseMarks(raw, session.marks);
}

bool TakeLeaseFields(Reader& reader, LeaseSession& session) {
  if (!TakeSessionFields(reader, session)) return false;
  if (!session.is_update) return true;
  session.token = reader.Varint();
  return session.term_ms != 0 && TakeLeaseMarks(reader, session.dropped) &&
         TakeLeaseMarks(reader, session.marks);
}

Result<std::vector<LeaseSession>> ReadLeaseSessions(const store::View& view, Scope scope) {
  std::vector<LeaseSession> sessions;
  const Bytes range = StoreKey(scope, KeyKind::kLeaseSession, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    const ByteView rest = cursor->key().substr(kScopePrefixBytes);
    const uint64_t id = Reader(rest).BigU64();
    if (rest.size() <= sizeof(id)) {
      const auto decoded = Unseal(cursor->key(), cursor->value(), DecodeLeaseSession);
      sessions.push_back(
          decoded.value_or(LeaseSession{.term_ms = kDamagedSessionTermMs, .may_write = true}));
      sessions.back().id = id;
    } else if (!sessions.empty() && sessions.back().id == id) {
      const auto value = Unseal(cursor->key(), cursor->value());
      const bool is_whole = value && value->empty() &&
                            AddLeaseMark(static_cast<uint8_t>(rest[sizeof(id)]),
                                         rest.substr(sizeof(id) + 1), sessions.back().marks);
      if (!is_whole) sessions.back().has_marks = false;
    }
  }
  RETURN_IF_ERROR(cursor->status());
  return sessions;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t version, const LeaseSession& session) {
  Bytes id;
  AppendBigU64(id, session.id);
  const Bytes key = StoreKey(scope, KeyKind::kLeaseSession, id);
  if (!session.is_update) RETURN_IF_ERROR(DeleteSessionAndMarks(txn, key));
  if (session.term_ms != 0) {
    Bytes raw;
    AppendVarint(raw, session.is_update ? session.token : version);
    AppendSessionFields(raw, session, /*is_update=*/false);
    PutSealed(txn, key, std::move(raw));
    for (const LeaseMark& mark : session.dropped) txn.Delete(LeaseMarkKey(key, mark));
    for (const LeaseMark& mark : session.marks) PutSealed(txn, LeaseMarkKey(key, mark), {});
  }
  return TransactReply{true, version, 0, {}};
}

}  // namespace metaring::state
