// SPDX-License-Identifier: Apache-2.0
//
// The rows that hold the history and the deadlines of a scope. A scope that has used neither has
// none.
//
// The current value of a key stays in its data record. When it is replaced, that record moves to a
// 'v' row unchanged, and a large value's chunks stay where they are. The 'h' row lists the
// versions.
//
//   kind 'g' : no rest; sealed: offset policy flags(u8: 1 used TTLs, 2 sweeping) sweep_key
//   kind 'h' : rest = the user's key; sealed: timer_ms entry..., newest first
//   kind 'v' : rest = version(u64 BE), then the user's key; the value is a stored record of the
//   data kind 'x' : rest = due_ms(u64 BE) purpose(u8: 1 expire, 2 trim), then the user's key;
//   sealed, empty policy   = epoch keep_versions keep_for_ms entry    = kind(u8) version time_ms
//
// Numbers without a type are varints. Example: "a" was put as version 5 at 100 ms and deleted as
// version 7 at 120 ms. Its 'h' row is 00 | 02 07 78 | 01 05 64, and it has one 'v' row.
#ifndef METARING_KVNODE_STATE_HISTORY_ROWS_H_
#define METARING_KVNODE_STATE_HISTORY_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/state/key_history.h"
#include "kvnode/state/layout.h"

namespace metaring::state {

// The 'g' row.
struct Retention {
  // Added to a log index to make a version. A restore raises it above the versions that it stores.
  uint64_t offset = 0;
  HistoryPolicy policy = {};  // of the highest epoch that a command has brought
  bool uses_ttl = false;      // never goes back to false
  // After a change of the policy: the keys from this one on may still have too many versions.
  std::optional<Bytes> sweep = std::nullopt;

  // Whether keys may have 'h' rows.
  bool HasHistory() const { return policy.IsOn() || sweep.has_value(); }
};

// The 'h' row.
struct VersionList {
  std::vector<KeyVersion> versions = {};  // kind, version and time only; newest first
  int64_t timer_ms = 0;                   // of the key's trim timer; 0: it has none
};

enum class TimerPurpose : uint8_t { kExpire = 1, kTrim = 2 };

struct Timer {
  int64_t due_ms = 0;
  TimerPurpose purpose = TimerPurpose::kExpire;
  Bytes key = {};
};

// All reads fail with kCorrupt for a damaged row, and return the default for a missing one.
Result<Retention> ReadRetention(const store::View& view, Scope scope);
void PutRetention(store::Txn& txn, Scope scope, const Retention& retention);

Result<VersionList> ReadVersionList(const store::View& view, Scope scope, ByteView key);
// Deletes the row if the list is empty.
void PutVersionList(store::Txn& txn, Scope scope, ByteView key, const VersionList& list);

Bytes OldVersionKey(Scope scope, uint64_t version, ByteView key);

Bytes TimerKey(Scope scope, int64_t due_ms, TimerPurpose purpose, ByteView key);

// What one command should handle: the earliest timers up to `now_ms`, within these limits.
inline constexpr size_t kDueKeysMax = 512;
inline constexpr size_t kDueBytesMax = 512 << 10;  // of their keys, but at least one
struct DueTimers {
  std::vector<Timer> due = {};
  int64_t next_ms = 0;  // of the first timer after them; 0: there is none
};
Result<DueTimers> ReadDueTimers(const store::View& view, Scope scope, int64_t now_ms);

// The deadline of a key whose data record is `raw`; 0: none. If the record is damaged, the timers
// are searched, so that all replicas come to the same answer.
Result<int64_t> DeadlineOf(const store::View& view, Scope scope, ByteView key, ByteView raw);

void AppendPolicy(Bytes& raw, const HistoryPolicy& policy);
// Nothing if a field is out of range.
std::optional<HistoryPolicy> TakePolicy(Reader& reader);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_HISTORY_ROWS_H_
