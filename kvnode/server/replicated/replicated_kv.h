// SPDX-License-Identifier: Apache-2.0
//
// ReplicatedKv: one strong keyspace of a node. A key belongs to a slot, and the slot's group of the
// keyspace's class is read and written through the engine, here, if this node leads it; else the
// answer is kUnavailable, surely not done, with who does (Error::ask).
//
// multi_get and scan may touch all slots that this node leads; a transaction any slots, if this
// node leads that of its first key.
#ifndef METARING_KVNODE_SERVER_REPLICATED_REPLICATED_KV_H_
#define METARING_KVNODE_SERVER_REPLICATED_REPLICATED_KV_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/server/replicated/replicated_parts.h"
#include "kvnode/server/replicated/settled_reads.h"
#include "kvnode/state/codec.h"
#include "kvnode/state/machine.h"

namespace metaring::server {

// Thread-safe. Waits as a fiber or a thread does. Errors as client::Kv's.
class ReplicatedKv {
 public:
  using MaybeRecord = std::optional<state::Record>;

  ReplicatedKv(ReplicatedParts& parts, client::KeyspaceInfo info)
      : ReplicatedKv(parts, std::move(info), std::nullopt) {}
  // Keyspace 0: what the cluster knows of itself, in the one slot of class 0.
  static std::unique_ptr<ReplicatedKv> System(ReplicatedParts& parts);

  const client::KeyspaceInfo& info() const { return info_; }
  // kUnavailable without a map.
  Result<SlotId> SlotOf(ByteView key) const;
  GroupId GroupOf(SlotId slot) const {
    return parts_.reads.Owner(strong::GroupOf(class_, slot), info_.id);
  }

  // Nothing: it would have to wait, so Get is to be called.
  std::optional<Result<MaybeRecord>> TryGet(ByteView key, const ReadWay& way) const;
  Result<MaybeRecord> Get(ByteView key, const ReadWay& way) const;
  // From one snapshot of all slots.
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys, const ReadWay& way) const;
  // `slots`: ascending; nothing: all in which there can be such keys.
  Result<state::ScanPage> Scan(const state::ScanRequest& request,
                               const std::optional<std::vector<SlotId>>& slots,
                               const ReadWay& way) const;

  // `claim`: of the client's lease session, or null. Its `granted` is set.
  Result<uint64_t> Put(ByteView key, state::Encoded value,
                       const std::optional<state::RequestId>& request_id,
                       lease::Claim* claim = nullptr, int64_t ttl_ms = 0) const;
  Result<bool> Delete(ByteView key, const std::optional<state::RequestId>& request_id,
                      lease::Claim* claim = nullptr) const;
  Result<state::TransactReply> Transact(state::Transaction transaction,
                                        lease::Claim* claim = nullptr) const;
  // Returns the id of the first value.
  Result<uint64_t> StageValues(state::StageRequest request) const;

  // In replicated_kv_history.cc. The arguments are validated there.
  Result<state::HistoryPage> History(const state::HistoryRequest& request,
                                     const ReadWay& way) const;
  Result<state::ExportPage> ExportVersions(const state::ExportRequest& request,
                                           const ReadWay& way) const;
  Status ImportVersions(std::vector<state::KeyVersion> versions) const;
  // These two also apply to eventual keyspaces. An import has one slot.
  Status CheckExport(const state::ExportRequest& request) const;
  Result<SlotId> CheckImport(const std::vector<state::KeyVersion>& versions) const;
  // kUnsupported, saying what to upgrade, before cluster version 2.
  Status RequireTerms(std::string_view feature) const;

  // As Checkpoints has them.
  Result<state::CheckpointId> BeginCheckpoint(std::chrono::seconds idle,
                                              state::CheckpointOwner owner = {}) const;
  Result<std::vector<CheckpointSummary>> ListCheckpoints() const;
  Status RenewCheckpoint(state::CheckpointId id) const;
  Status EndCheckpoint(state::CheckpointId id) const;
  Result<Snapshots> snapshots() const;

 private:
  ReplicatedKv(ReplicatedParts& parts, client::KeyspaceInfo info, std::optional<SlotId> only_slot);

  // The reads above, before keys past their deadline are dealt with.
  std::optional<Result<MaybeRecord>> TryGetStored(ByteView key, const ReadWay& way) const;
  Result<MaybeRecord> GetStored(ByteView key, const ReadWay& way) const;
  Result<std::vector<MaybeRecord>> MultiGetStored(std::span<const Bytes> keys,
                                                  const ReadWay& way) const;
  Result<state::ScanPage> ScanStored(const state::ScanRequest& request,
                                     const std::optional<std::vector<SlotId>>& slots,
                                     const ReadWay& way) const;
  Result<state::TransactReply> TransactOnce(const state::Transaction& transaction,
                                            lease::Claim* claim) const;

  // In replicated_kv_history.cc.
  class Deadlines;
  // Empty before cluster version 2, and in keyspace 0.
  state::WriteTerms Terms() const;
  Status ExpireKeys(const std::vector<Bytes>& keys, const state::WriteTerms& terms) const;

  // Nothing: its keys are in several slots.
  Result<std::optional<SlotId>> OnlySlotOf(const state::Transaction& transaction) const;
  // What it does in each slot, that of its first key first; at least one. It has keys.
  Result<std::vector<TransactionPart>> Split(const state::Transaction& transaction) const;
  Status CheckRange(const state::Compare& compare) const;
  // Keys that are one after the other may be in any slot.
  bool RangesAreSpread() const;
  Result<std::vector<SlotId>> AllSlots() const;
  state::Scope ScopeOf(SlotId slot) const { return {slot, info_.id}; }
  TransactionGround ground() const { return {class_, info_.id}; }
  SettledReads settled() const { return {parts_.reads, parts_.steps}; }

  // In replicated_kv_leases.cc. They do nothing in a keyspace that cannot have leases.
  using LeaseSlots = std::vector<SharedLeaseSlot>;
  bool MeetsLeases(const ReadWay& way) const { return can_have_leases_ && way.SeesDecided(); }
  Result<LeaseSlots> AwaitLeases(std::span<const SlotId> slots, std::span<const Bytes> keys,
                                 const ReadWay& way) const;
  Result<LeaseSlots> AwaitLeases(std::span<const SlotId> slots, const state::ScanRequest& request,
                                 const ReadWay& way) const;
  Status ConfirmLeases(const LeaseSlots& slots) const;
  Result<LeasePass> PassLeases(SlotId slot, ByteView key, lease::Claim* claim) const;
  // `parts`: empty if the transaction is in `slot` alone. Otherwise `slot` is the first one's, and
  // they get what their leaders need.
  Result<LeasePass> PassLeases(SlotId slot, const state::Transaction& transaction,
                               std::vector<TransactionPart>& parts, lease::Claim* claim) const;

  // Waits for its turn if the transaction is a Swap, which must then leave the queue. If it has
  // lost by then, `parts` become a single part that fails without taking locks.
  std::optional<Swap> EnterSwap(const state::Transaction& transaction,
                                std::vector<TransactionPart>& parts) const;
  Result<state::TransactReply> TransactIn(SlotId slot, const state::Transaction& transaction,
                                          const LeaseProof& proof) const;
  Result<state::TransactReply> TransactAcross(std::vector<TransactionPart> parts,
                                              const std::vector<Bytes>& else_reads) const;
  // Records of keys in any slots, led here or not.
  Result<std::vector<MaybeRecord>> ReadAnywhere(const std::vector<Bytes>& keys,
                                                const std::optional<lease::Claim>& claim) const;
  // The answer to a transaction whose compare fails now: a read, with no need for the log.
  std::optional<Result<state::TransactReply>> AnswerIfFailed(
      SlotId slot, const state::Transaction& transaction) const;
  Result<bool> DeleteOnce(ByteView key, const std::optional<state::RequestId>& request_id,
                          lease::Claim* claim) const;
  Status RequireStaging() const;
  // The first of `count` unused ids. Two values with one id would share their chunks.
  uint64_t NewUploadIds(size_t count) const;
  // Stages the chunks of a large value.
  Result<state::ChunkedHead> Upload(SlotId slot, ByteView value) const;
  // Waits a while for room, since nothing of a value is there before its end. `encode` makes the
  // commands, for each attempt anew, which few need: so no copy of them is kept.
  using EncodeChunks = std::function<std::vector<Bytes>()>;
  Result<state::TransactReply> Stage(SlotId slot, const EncodeChunks& encode) const;
  // One command, whoever has locks in its way.
  template <typename Body>
  Result<state::TransactReply> Write(SlotId slot, const Body& body, log::SpaceUse use,
                                     const LeaseProof& proof) const;
  // All of them at once; the last reply, or the first error.
  Result<state::Applied> Propose(SlotId slot, std::vector<Bytes> commands, log::SpaceUse use,
                                 const LeaseProof& proof = {}) const;
  template <typename Body>
  Bytes Encode(SlotId slot, const Body& body) const;

  ReplicatedParts& parts_;
  const client::KeyspaceInfo info_;
  const strong::ClassId class_;
  const std::optional<SlotId> only_slot_;
  const bool can_have_leases_ = !only_slot_ && CanHaveLeases(info_.options);
  // Of the cluster, for good; zero before its first map.
  mutable std::atomic<uint32_t> ring_size_{0};
  mutable std::atomic<bool> has_terms_{false};  // the cluster version allows WriteTerms
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_REPLICATED_KV_H_
