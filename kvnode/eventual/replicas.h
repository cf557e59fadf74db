// SPDX-License-Identifier: Apache-2.0
//
// Replicas holds this node's copies of slots: their records, and for each a small state and a
// digest tree that every write keeps up to date. rows.h has the stored form.
//
// The tree has a root and 64 leaves. A key belongs to a leaf by its hash, and a leaf is the XOR of
// the digests of its records. Memory use depends on the number of slots, not of keys.
#ifndef METARING_KVNODE_EVENTUAL_REPLICAS_H_
#define METARING_KVNODE_EVENTUAL_REPLICAS_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/eventual/journal.h"
#include "kvnode/eventual/requests.h"
#include "kvnode/eventual/rows.h"

namespace metaring::eventual {

inline constexpr size_t kLeaves = 64;
size_t LeafOf(ByteView key);

struct Leaf {
  uint64_t digest = 0;
  uint32_t records = 0;
  uint32_t tombstones = 0;

  bool operator==(const Leaf&) const = default;
};

// A check of a replica's records that is under way (scrubber.h).
struct Audit {
  uint64_t fingerprint = 0;  // of the slot's replica sets when it began
  int64_t started_ms = 0;
  Bytes next{};                             // the first key that it has not read
  std::array<uint64_t, kLeaves> digests{};  // of the present records below `next`, by leaf
};

enum class Loss : uint8_t {
  kMarkedKeys,  // each lost record has left a kDamagedRow
  kUnknownKeys,
};

inline constexpr size_t kDamagedKeyBytesMax = 256;
// In place of a time: the peer is intact, except for the keys that it has marked as damaged.
inline constexpr quorum::Stamp kSourceHasDamage = 1;

struct Replica {
  Scope scope{};
  // Identifies this incarnation of the replica. It changes whenever records may have been lost.
  quorum::Actor actor = 0;
  // Raised by each purge. Records that were sent in an earlier generation are refused.
  uint64_t generation = 0;
  quorum::Stamp purged = 0;  // the highest stamp of a purged tombstone
  // False from the loss of records until enough other replicas have sent their copies (refill.h).
  // It serves no reads meanwhile.
  bool filled = true;
  bool saved = false;  // the fields above are in the store
  // It is unfilled only because it discarded damaged records. A restart forgets this.
  bool only_damaged = false;
  // It was filled in an earlier era, so it has records from before the loss.
  bool is_outdated = false;

  std::vector<Leaf> leaves{};  // empty until the first record
  uint64_t root = 0;
  uint64_t records = 0;
  uint64_t tombstones = 0;
  uint64_t written = 0;  // the journal's sequence number of the last change
  // For each peer, a time by its clock. This replica has everything that the peer had then. The
  // time is 0 if the peer was not intact, and kSourceHasDamage if it had damaged records.
  std::map<NodeId, quorum::Stamp> received{};

  // After a restart, the rest is unknown until the scrubber has read the slot.
  uint64_t damaged = 0;      // rows that are kDamagedRow
  Bytes damaged_key{};       // of one of them, up to kDamagedKeyBytesMax
  quorum::Stamp newest = 0;  // the highest stamp of any record
  // Of the records that this process has marked as damaged: some of the digests in their rows, and
  // `newest` at the time.
  std::set<uint64_t> damaged_digests{};
  quorum::Stamp newest_at_damage = 0;
  std::optional<Audit> audit{};
  uint64_t checked_for = 0;  // Audit::fingerprint of the last finished check

  // Whether it has every write that it acknowledged, or else a kDamagedRow for the key.
  bool IsIntact() const { return filled || only_damaged; }
  uint64_t LeafDigest(size_t leaf) const { return leaves.empty() ? 0 : leaves[leaf].digest; }
};

// One caller, except for IsDurable.
class Replicas {
 public:
  Replicas(Journal& journal, Counters& counters, uint64_t seed)
      : journal_(journal), counters_(counters), random_(seed) {}

  // Before anything else. kFormatMismatch for a store of another format.
  Status Open(bool lost_data);
  // With the first map. If this node has lost data, the keyspaces that exist now must be refilled.
  void NoteFirstMap(bool disk_was_replaced, KeyspaceId keyspace_id_next, uint64_t wall_ms);
  // Makes every replica of the keyspaces below `keyspace_id_next` unfilled, in an era above both
  // the present one and `above`.
  void StartEra(uint64_t above, KeyspaceId keyspace_id_next);
  uint64_t era() const { return era_; }
  // The highest Replica::written of this process.
  uint64_t written() const { return last_written_; }

  // The reference is valid until the replica is erased or its keyspace is forgotten.
  Replica& Of(Scope scope);
  // The keyspaces that have rows in the store, and their slots that do.
  std::vector<KeyspaceId> StoredKeyspaces();
  std::vector<SlotId> StoredSlots(KeyspaceId keyspace);

  // Nothing if the record is damaged.
  std::optional<StoredRecord> Load(const Replica& replica, ByteView key);
  std::optional<StoredRecord> Decode(const Replica& replica, ByteView key, ByteView row);
  // Returns an absent record for a damaged one, after a Recount if the damage is new.
  StoredRecord LoadOrDiscard(Replica& replica, ByteView key);
  // Replaces `old`, which was just loaded. An absent record removes the key.
  void Replace(Replica& replica, ByteView key, const StoredRecord& old,
               const quorum::Record& record);
  // Reads all records and rebuilds the tree. Damaged ones become kDamagedRow. Returns the number of
  // records that it found damaged or missing; if there are any, the replica is unfilled.
  uint64_t Recount(Replica& replica);
  void MarkUnfilled(Replica& replica, Loss loss);

  // Raises the generation and the purged stamp to these values.
  void Adopt(Replica& replica, uint64_t generation, quorum::Stamp purged);
  void MarkFilled(Replica& replica);
  // Clears Replica::received everywhere.
  void ForgetReceived();
  // Each removes a bounded number of rows, and returns true when nothing is left.
  bool EraseSome(Scope scope);
  bool DropSome(KeyspaceId keyspace);

  // Counts the times that a replica became unfilled.
  uint64_t losses() const { return losses_; }
  // Thread-safe. True only if every committed change of the slot is on disk.
  bool IsDurable(SlotId slot) const;

 private:
  void LoadState(Replica& replica);
  void Save(Replica& replica);
  void SaveLeaf(Replica& replica, size_t leaf);
  void Touch(Replica& replica);
  void Count(Replica& replica, size_t leaf, uint64_t digest, bool tombstone, int sign);
  void MarkDamaged(Scope scope, ByteView key);
  bool DeleteSome(ByteView prefix);

  Journal& journal_;
  Counters& counters_;
  Random random_;
  uint64_t era_ = 0;  // raised when writes were lost; a state of an earlier era is not trusted
  // A replica without a state is unfilled if its keyspace is below this. None until the first map.
  std::optional<KeyspaceId> refill_below_;
  uint64_t losses_ = 0;
  uint64_t last_written_ = 0;
  std::map<Scope, Replica> replicas_;
  std::array<std::atomic<uint64_t>, 1024> written_{};  // Replica::written, hashed by slot
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_REPLICAS_H_
