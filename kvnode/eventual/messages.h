// SPDX-License-Identifier: Apache-2.0
//
// The messages between the drivers of two nodes. Each request has one reply. A StoreMark and a
// RollbackNotice have none.
//
//   packet   = 01 envelope...
//            | 02 id(varint) offset(varint) total(varint) bytes     a part of a larger packet
//   envelope = call(varint) type(u8) fields        type is the index in Message
//
// The fields follow in the order of each message's Fields. Integers, flags and ids are varints, a
// string or a list starts with its length, and quorum/record.h defines a record. Example: a
// CensusRequest as call 5 is the packet 01 | 05 0e.
#ifndef METARING_KVNODE_EVENTUAL_MESSAGES_H_
#define METARING_KVNODE_EVENTUAL_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "kvnode/eventual/layout.h"
#include "kvnode/log/mark.h"
#include "kvnode/quorum/record.h"

namespace metaring::eventual {

enum class Verdict : uint8_t {
  kOk,
  kOtherMap,       // the two nodes disagree about the slot's replicas; try again
  kOldGeneration,  // tombstones were purged since the records were read; read them again
  kFilling,
  kDamaged,
  kNoSpace,
  kTooFarAhead,  // a stamp is beyond the skew limit
  kTooBig,
  // The records are stored, but another replica may have older writes with higher stamps
  // (clock_witness.h). Cluster version 3.
  kUnordered,
};

// What the sender of a request knows about a slot.
struct SlotHead {
  Scope scope{};
  int64_t epoch = 0;         // Layout::epoch
  uint64_t fingerprint = 0;  // of SlotReplicas
  uint64_t generation = 0;   // of its Replica
  quorum::Stamp purged = 0;

  auto Fields() {
    return std::tie(scope.keyspace, scope.slot, epoch, fingerprint, generation, purged);
  }
};

struct SlotReply {
  Verdict verdict = Verdict::kOk;
  uint64_t generation = 0;
  quorum::Stamp purged = 0;
  bool is_unordered = false;  // not sent: Context::Push turns kUnordered into kOk and this flag

  auto Fields() { return std::tie(verdict, generation, purged); }
};

struct KeyedRecord {
  Bytes key{};
  quorum::Record record{};

  auto Fields() { return std::tie(key, record); }
};

struct KeyedDigest {
  Bytes key{};
  uint64_t digest = 0;

  auto Fields() { return std::tie(key, digest); }
};

// Merge these records. The reply, a SlotReply, is sent when they are on disk.
struct StoreRequest {
  SlotHead head{};
  std::vector<KeyedRecord> records{};

  auto Fields() { return std::tie(head, records); }
};

struct SlotRead {
  SlotHead head{};
  std::vector<Bytes> keys{};  // none in a scan

  auto Fields() { return std::tie(head, keys); }
};

struct ReadRequest {
  std::vector<SlotRead> slots{};
  uint64_t limit = 0;  // 0: read the keys; otherwise scan at most this many records
  Bytes begin{};
  Bytes end{};  // empty: none
  bool keys_only = false;
  bool with_history = false;  // otherwise the records come without their older versions

  auto Fields() { return std::tie(slots, limit, begin, end, keys_only, with_history); }
};

struct SlotAnswer {
  SlotReply reply{};
  quorum::Stamp settled = 0;              // state::Versions::settled
  std::vector<quorum::Record> records{};  // one for each key
  std::vector<uint64_t> digests{};        // of these records

  auto Fields() { return std::tie(reply, settled, records, digests); }
};

struct ReadReply {
  std::vector<SlotAnswer> slots{};
  std::vector<KeyedRecord> scanned{};  // in key order, with tombstones
  Bytes next{};                        // the first key that was left out; empty: none

  auto Fields() { return std::tie(slots, scanned, next); }
};

// Opens and closes a comparison of a slot. If the roots are equal, or if `actor` is the receiver's,
// the receiver has everything that the sender had at `started`.
struct CompareRequest {
  SlotHead head{};
  uint64_t root = 0;
  quorum::Stamp started = 0;
  quorum::Actor actor = 0;  // when closing: from the reply that opened

  auto Fields() { return std::tie(head, root, started, actor); }
};

struct CompareReply {
  SlotReply reply{};
  bool complete = false;
  quorum::Actor actor = 0;
  Bytes leaves{};  // unless complete: their digests, each a u64 LE; empty if there are no records

  auto Fields() { return std::tie(reply, complete, actor, leaves); }
};

// The XOR of the digests of the keys from `first` to `last` in the selected leaves.
struct KeyRange {
  Bytes first{};
  Bytes last{};  // empty: the same as `first`
  uint64_t digest = 0;

  auto Fields() { return std::tie(first, last, digest); }
};

struct RangesRequest {
  SlotHead head{};
  uint64_t leaves = 0;  // a bit for each selected leaf
  std::vector<KeyRange> ranges{};

  auto Fields() { return std::tie(head, leaves, ranges); }
};

inline constexpr char kRangeEqual = '=';
inline constexpr char kRangeDiffers = '!';
inline constexpr char kRangeEmpty = '0';

struct RangesReply {
  SlotReply reply{};
  Bytes outcomes{};  // one of the above for each range

  auto Fields() { return std::tie(reply, outcomes); }
};

// Remove these tombstones, which every replica has confirmed. The reply is a SlotReply.
struct PurgeRequest {
  SlotHead head{};
  std::vector<KeyedDigest> tombstones{};

  auto Fields() { return std::tie(head, tombstones); }
};

// A client's write, from a node that is no replica of its slot.
struct ForwardRequest {
  KeyspaceId keyspace{};
  uint8_t level = 0;
  Bytes key{};
  bool is_delete = false;
  Bytes value{};
  uint8_t codec = 0;
  quorum::Stamp stamp_min = 0;
  quorum::Stamp stamp_max = 0;
  bool replay = false;
  Bytes context{};

  auto Fields() {
    return std::tie(keyspace, level, key, is_delete, value, codec, stamp_min, stamp_max, replay,
                    context);
  }
};

struct ForwardReply {
  bool misdirected = false;  // the receiver is no replica either, and did nothing
  uint8_t error_code = 0;    // 0: success
  std::string error_message{};
  std::string error_ask{};
  quorum::Stamp stamp = 0;
  bool existed = false;
  Bytes context{};
  quorum::Actor actor = 0;  // siblings only

  auto Fields() {
    return std::tie(misdirected, error_code, error_message, error_ask, stamp, existed, context,
                    actor);
  }
};

struct InspectRequest {
  Scope scope{};
  Bytes key{};

  auto Fields() { return std::tie(scope.keyspace, scope.slot, key); }
};

struct InspectReply {
  bool filling = false;
  bool damaged = false;
  quorum::Stamp stamp = 0;
  uint32_t values = 0;
  uint64_t digest = 0;
  std::vector<NodeId> hints_for{};

  auto Fields() { return std::tie(filling, damaged, stamp, values, digest, hints_for); }
};

// Asks whether the receiver holds slots that it is no replica of, and for its clock.
struct CensusRequest {
  static auto Fields() { return std::tie(); }
};

struct CensusReply {
  int64_t epoch = 0;  // Layout::epoch
  bool holds_stray_data = true;
  quorum::Stamp clock = 0;  // the wall clock

  auto Fields() { return std::tie(epoch, holds_stray_data, clock); }
};

// Asks whether the receiver has applied a sibling put (put_retries.h). Cluster version 3.
struct RecallRequest {
  SlotHead head{};
  Bytes key{};
  uint64_t put = 0;  // PutIdOf
  quorum::Stamp stamp_min = 0;

  auto Fields() { return std::tie(head, key, put, stamp_min); }
};

// Both are false if it cannot tell.
struct RecallReply {
  bool applied = false;
  bool never_applied = false;

  auto Fields() { return std::tie(applied, never_applied); }
};

// Ends each packet from cluster version 3 on (rollback.h). Its era is Replicas::era, and its
// positions are sequence numbers of the journal.
using StoreMark = log::Mark;

// The receiver's store is an older copy.
struct RollbackNotice {
  StoreMark about{};  // of the receiver's packet
  uint64_t era_heard = 0;
  KeyspaceId keyspace_id_next{};  // of the sender's map
  uint64_t durable_heard = 0;     // if not 0, it holds only if the receiver's journal is shorter

  auto Fields() { return std::tie(about, era_heard, keyspace_id_next, durable_heard); }
};

// New messages go at the end.
using Message = std::variant<SlotReply, ReadReply, CompareReply, RangesReply, ForwardReply,
                             InspectReply, CensusReply, StoreRequest, ReadRequest, CompareRequest,
                             RangesRequest, PurgeRequest, ForwardRequest, InspectRequest,
                             CensusRequest, RecallRequest, RecallReply, StoreMark, RollbackNotice>;

inline bool IsReply(const Message& message) {
  constexpr size_t kFirstRequest = 7;
  return message.index() < kFirstRequest || std::holds_alternative<RecallReply>(message);
}

struct Envelope {
  uint64_t call = 0;
  Message message{};
};

inline constexpr char kWholePacket = 1;
inline constexpr char kPacketPart = 2;

// `envelope` is not changed.
void AppendEnvelope(Bytes& out, Envelope& envelope);
// The envelopes that follow the first byte of a whole packet. Nothing if any is malformed.
std::optional<std::vector<Envelope>> ParseEnvelopes(ByteView bytes);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_MESSAGES_H_
