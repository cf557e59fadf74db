// SPDX-License-Identifier: Apache-2.0
//
// Checkpoints: what a scope was like right after one command, for who reads it slowly while writes
// go on. Nothing is copied when one begins. From then on a record that the newest checkpoint sees
// is kept when it is replaced or deleted: beside the data, as it was, under that checkpoint. So
// each has what was current at its mark and went before the next one began.
//
// A read at a checkpoint looks for the key there, then in the later ones, in their order, then in
// the data. The first that it finds is what the key was; if that is newer than the mark there was
// none. Example: "a" is written at 5, 12 and 25, "b" at 15 and 30; checkpoints are at 10 and 20.
//
//   data    a@25   b@30
//   20      a@12   b@15          at 20: a@12, b@15
//   10      a@5                  at 10: a@5; of "b" the first is b@15, so there was none
//
// Ending a checkpoint hands down what the one before it sees and erases the rest, in bounded steps.
// A large value's chunks stay where they are, and go with the last head that names them.
//
// A snapshot begins as a checkpoint that cannot be read, and is then pinned. Only EditSnapshots
// ends a pinned one. Snapshots and all later checkpoints find kept records by kept_index.h.
//
//   kind 's' : rest = id(u64 BE); the value is mark(u64 LE) idle_seconds(u32 LE)
//              flags(u8: 1 still, 2 ending, 4 indexed) [kept_bytes(varint), if indexed] [owner]
//   kind 'z' : the same for a pinned one
//   owner    = pool(u8: 1 readers, 2 writers) client(length-prefixed)
//   kind 'k' : rest = mark(u64 BE), then the user's key; the value is the stored record of the data
//
// Flag 4, kind 'z' and the owner need cluster version 3.
#ifndef METARING_KVNODE_STATE_CHECKPOINT_H_
#define METARING_KVNODE_STATE_CHECKPOINT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/state/layout.h"
#include "kvnode/store/store.h"

namespace metaring::state {

// Random. A checkpoint of a keyspace is one of the same id in each of its slots.
using CheckpointId = StrongId<struct CheckpointIdTag>;

// The id tells a deleted snapshot from an expired checkpoint. Nodes give the latter odd ids.
inline constexpr uint64_t kSnapshotIdTag = 0x5a;
inline CheckpointId SnapshotIdFrom(uint64_t random) {
  return CheckpointId((random << 8 | kSnapshotIdTag) & INT64_MAX);
}
inline bool IsSnapshot(CheckpointId id) {
  return (id.value() & 0xff) == kSnapshotIdTag && id.value() > UINT16_MAX;
}

// Of one scope at a time, including those that are ending.
inline constexpr size_t kCheckpointsMax = 4;        // in each pool
inline constexpr size_t kClientCheckpointsMax = 2;  // of one client
// Of kept records, by one command.
inline constexpr size_t kEndedItemsMax = 1024;
inline constexpr size_t kEndedBytesMax = 1 << 20;  // and at least one

// Each pool has its own limit, so that callers cannot use up the checkpoints of those with more
// rights. Before cluster version 3 all checkpoints are in the pool of the admins.
struct CheckpointOwner {
  enum class Pool : uint8_t { kAdmins = 0, kReaders = 1, kWriters = 2 };
  Pool pool = Pool::kAdmins;
  std::string client = {};  // the name in its certificate; empty for kAdmins
};

struct Checkpoint {
  CheckpointId id;
  uint64_t mark = 0;          // the version of the command that began it: it sees what is not above
  uint32_t idle_seconds = 0;  // when nobody has used it for so long, it may be ended
  bool still = true;          // nothing was written since
  bool ending = false;        // nobody reads it any more
  CheckpointOwner owner = {};
  bool indexed = false;
  bool pinned = false;
  uint64_t kept_bytes = 0;  // of the records under its mark; counted only if it is indexed
};

// --- commands ------------------------------------------------------------------------------------

// Applied::version is its mark. Repeating it changes nothing. kTooBig: a limit is reached.
struct BeginCheckpoint {
  CheckpointId id;
  uint32_t idle_seconds = 0;
  CheckpointOwner owner = {};
};
// Repeat it until it succeeds: then nothing is left. It does not affect a pinned checkpoint.
struct EndCheckpoint {
  CheckpointId id;
};
// Cluster version 3. Repeating it is harmless.
struct EditSnapshots {
  enum class Action : uint8_t {
    kPin = 1,       // Applied::succeeded is false if the checkpoint has ended
    kErase = 2,     // as EndCheckpoint, whether it is pinned or not
    kPutList = 3,   // succeeds if the stored list has the revision before that of `list`
    kGrowList = 4,  // the same, but a full store refuses it
  };
  Action action = Action::kPin;
  CheckpointId id = {};
  // For kPin. A late copy of a BeginCheckpoint can bring back the id, but not the mark.
  uint64_t mark = 0;
  Bytes list = {};  // snapshot_list.h
};

// The owner ends a command or a record, and takes no bytes for kAdmins. False: it is malformed.
void AppendCheckpointOwner(Bytes& raw, const CheckpointOwner& owner);
bool TakeCheckpointOwner(Reader& reader, CheckpointOwner& owner);

// --- looks ---------------------------------------------------------------------------------------

// By their marks. There are few without the pinned ones.
enum class Pinned : uint8_t { kWith, kWithout };
Result<std::vector<Checkpoint>> ReadCheckpoints(const store::View& view, Scope scope,
                                                Pinned pinned = Pinned::kWith);
Result<std::optional<Checkpoint>> FindCheckpoint(const store::View& view, Scope scope,
                                                 CheckpointId id);
void PutCheckpoint(store::Txn& txn, Scope scope, const Checkpoint& checkpoint);
void DeleteCheckpoint(store::Txn& txn, Scope scope, const Checkpoint& checkpoint);

// The space that a kept record takes, with its chunks.
uint64_t KeptBytes(ByteView data_key, ByteView raw);

// Whether the records that are kept for the checkpoint take more than `bytes`.
Result<bool> KeepsMoreThan(const store::View& view, Scope scope, const Checkpoint& checkpoint,
                           uint64_t bytes);

// Whether nothing was written since it began, and no transaction is prepared. Errors as PointOf.
Result<bool> IsStill(const store::View& view, Scope scope, CheckpointId id);

// Where a read looks before it looks in the data: under its mark, then under later ones. Empty: it
// wants what is current.
struct ReadPoint {
  std::vector<uint64_t> marks;
  bool indexed = false;  // then `marks` has only its own
  bool IsNow() const { return marks.empty(); }
};
// kNotFound: there is no such checkpoint, or not any more. For a snapshot that is kTrimmed,
// because the filesystem would take kNotFound for a missing file.
Result<ReadPoint> PointOf(const store::View& view, Scope scope, std::optional<CheckpointId> at);

// Whether a checkpoint sees a stored record of the data. One that is damaged counts as seen: it is
// for who reads it to say so.
bool IsSeenAt(uint64_t mark, ByteView data_key, ByteView raw);

Bytes KeptKey(Scope scope, uint64_t mark, ByteView user_key);
inline constexpr size_t kKeptPrefixBytes = kScopePrefixBytes + 8;

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_CHECKPOINT_H_
