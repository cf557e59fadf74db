// SPDX-License-Identifier: Apache-2.0
//
// SettledReads: reads that see every transaction that was answered before they began, also one over
// several slots that is committed at its home and not settled here yet. A read that meets the lock
// of a writer asks its home what has become of it: what is decided is settled here, and read anew;
// what is not decided may yet be, later than this read. So a reader never waits for a transaction.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SETTLED_READS_H_
#define METARING_KVNODE_SERVER_REPLICATED_SETTLED_READS_H_

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kvnode/lease/protocol.h"
#include "kvnode/server/replicated/group_reads.h"
#include "kvnode/state/locks.h"
#include "kvnode/state/read.h"

namespace metaring::server {

class SlotSteps;

// How a read is served.
struct ReadWay {
  // NOLINTNEXTLINE(google-explicit-constructor): most reads have no more to say.
  ReadWay(ReadMode mode_in, std::optional<state::CheckpointId> at_in = std::nullopt)
      : mode(mode_in), at(at_in) {}
  ReadMode mode;
  std::optional<state::CheckpointId> at;  // as it was there; nothing: as it is
  lease::Claim* claim = nullptr;          // of the client's lease session, for ReplicatedKv
  // What is decided and not settled here yet has to be seen. A checkpoint has nothing of that.
  bool SeesDecided() const { return mode != ReadMode::kStale && !at; }
};

// Whose lock lay on what was read, and where.
struct MetWriter {
  GroupId group;
  state::LockHolder holder;
  friend bool operator==(const MetWriter&, const MetWriter&) = default;
};
template <typename T>
struct SeenValue {
  T value;
  std::vector<MetWriter> writers;
};

// Thread-safe, as GroupReads.
class SettledReads {
 public:
  using MaybeRecord = std::optional<state::Record>;

  SettledReads(const GroupReads& reads, const SlotSteps& steps) : reads_(reads), steps_(steps) {}

  // Nothing: it would have to wait. `ticket`: as GroupReads::Try has it.
  std::optional<Result<MaybeRecord>> TryGet(
      strong::ClassId replica_class, state::Scope scope, ByteView key, const ReadWay& way,
      const std::optional<strong::ReadTicket>& ticket = {}) const;
  // `slots` has the one of each key; as state::ReadAll.
  Result<std::vector<MaybeRecord>> MultiGet(strong::ClassId replica_class, KeyspaceId keyspace,
                                            std::span<const SlotId> slots,
                                            std::span<const Bytes> keys, const ReadWay& way) const;
  // As state::ScanKeys.
  Result<state::ScanPage> Scan(strong::ClassId replica_class, KeyspaceId keyspace,
                               std::span<const SlotId> slots, const state::ScanRequest& request,
                               const ReadWay& way) const;

 private:
  // For as long as new transactions are committed and not settled; each round settles what it met.
  static constexpr int kRoundsMax = 64;

  template <typename T, typename Body>
  Result<T> Read(KeyspaceId keyspace, std::span<const GroupId> groups, const ReadWay& way,
                 const Body& body) const;
  template <typename T, typename Body>
  Result<SeenValue<T>> ReadCheckpoint(std::span<const GroupId> groups, const Body& body) const;
  // Settles what is decided. False: nothing was.
  Result<bool> SettleDecided(KeyspaceId keyspace, const std::vector<MetWriter>& writers) const;

  const GroupReads& reads_;
  const SlotSteps& steps_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SETTLED_READS_H_
