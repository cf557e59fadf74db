// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/lease_session.h"

#include <utility>

#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

constexpr uint32_t kDamagedSessionTermMs = 20'000;

Result<LeaseSession> DecodeLeaseSession(ByteView raw) {
  Reader reader(raw);
  LeaseSession session;
  session.token = reader.Varint();
  if (TakeLeaseFields(reader, session) && reader.Done()) return session;
  return Fail(ErrorCode::kCorrupt, "a lease session record is corrupt");
}

}  // namespace

void AppendLeaseFields(Bytes& raw, const LeaseSession& session) {
  AppendVarint(raw, session.serial);
  AppendLittleU64(raw, session.owner);
  AppendVarint(raw, session.term_ms);
  AppendU8(raw, session.may_write ? 1 : 0);
}

bool TakeLeaseFields(Reader& reader, LeaseSession& session) {
  session.serial = reader.Varint();
  session.owner = reader.LittleU64();
  const uint64_t term_ms = reader.Varint();
  const uint8_t may_write = reader.U8();
  session.term_ms = static_cast<uint32_t>(term_ms);
  session.may_write = may_write == 1;
  return reader.ok() && term_ms <= UINT32_MAX && may_write <= 1;
}

Result<std::vector<LeaseSession>> ReadLeaseSessions(const store::View& view, Scope scope) {
  std::vector<LeaseSession> sessions;
  const Bytes range = StoreKey(scope, KeyKind::kLeaseSession, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    const auto decoded = Unseal(cursor->key(), cursor->value(), DecodeLeaseSession);
    LeaseSession& session = sessions.emplace_back(
        decoded ? *decoded : LeaseSession{.term_ms = kDamagedSessionTermMs, .may_write = true});
    session.id = Reader(cursor->key().substr(kScopePrefixBytes)).BigU64();
  }
  RETURN_IF_ERROR(cursor->status());
  return sessions;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t version, const LeaseSession& session) {
  Bytes id;
  AppendBigU64(id, session.id);
  const Bytes key = StoreKey(scope, KeyKind::kLeaseSession, id);
  if (session.term_ms == 0) {
    txn.Delete(key);
  } else {
    Bytes raw;
    AppendVarint(raw, version);
    AppendLeaseFields(raw, session);
    PutSealed(txn, key, std::move(raw));
  }
  return TransactReply{true, version, 0, {}};
}

}  // namespace metaring::state
