// SPDX-License-Identifier: Apache-2.0
//
// SnapshotReceiver: takes a leader's snapshot into the spool, checks all of it, and only then lets
// it replace what the store has. What fits into one Txn replaces it in one. More takes several: the
// first marks the group as being erased, so that a crash in the middle leaves a replica that knows
// that it has nothing (recovery.cc), and never one that serves a mixture. The core hears of the
// installation when it is flushed: only then may it promise what the snapshot holds. A state that
// is renewed (renewal.h) is replaced in the same way below a log that stays.
#ifndef METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_RECEIVE_H_
#define METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_RECEIVE_H_

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <string>

#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/snapshot/snapshot_format.h"

namespace metaring::strong {

// One caller.
class SnapshotReceiver {
 public:
  // DivergesFrom of integrity/divergence.h.
  using ForkCheck = Result<bool> (*)(Shared&, Group&, NodeId, const History&, EntryId);

  SnapshotReceiver(Shared& shared, ForkCheck diverges) : shared_(shared), diverges_(diverges) {}

  void Receive(NodeId from, const SnapshotChunk& chunk);
  // Output::install.
  void Install(Group& group, const raft::InstallSnapshot& snapshot);
  // In each round: steps of installations, and what came of transfers.
  void Run();
  void Forget(const Group& group);

 private:
  enum class Stage { kReceiving, kComplete, kInstalling, kFlushing };

  struct Transfer {
    NodeId from;
    SnapshotChunk head;  // of the first chunk, without its data
    std::string name;
    std::unique_ptr<File> file;
    PairParser parser;
    Stage stage = Stage::kReceiving;
    uint64_t bytes = 0;  // received; then: installed
    uint64_t checksum = 0;
    bool erased = false;
    bool marked = false;  // the store says that the group is being erased
    bool renews = false;  // a state that the log has got past: the core knows nothing of it
    uint64_t txn = 0;     // of the last step
    log::Lsn void_before{};
    int64_t heard_ns = 0;  // of the last chunk
    History history{};     // of the snapshot
  };

  // Senders repeat what is not answered, so one that is silent for so long has given up.
  static constexpr int64_t kSilentNanosMax = 2'000'000'000;

  bool HasPlace();
  void Wait(NodeId from, const SnapshotChunk& chunk);
  // Null: it cannot be.
  Transfer* Begin(NodeId from, const SnapshotChunk& chunk);
  void EndSilent();
  Status Take(Transfer& transfer, const SnapshotChunk& chunk);
  void Complete(Group& group, Transfer& transfer);
  // What becomes of a snapshot that the core did not want installed.
  void Unwanted(Group& group, Transfer& transfer);
  void BeginInstalling(Group& group, Transfer& transfer);
  // A step of an installation. The one place where a snapshot becomes state.
  Status Step(Group& group, Transfer& transfer);
  Status StepIn(store::Txn& txn, Group& group, Transfer& transfer);
  Status PutSome(store::Txn& txn, Transfer& transfer) const;
  void PutRecord(store::Txn& txn, Group& group, Transfer& transfer, bool whole) const;
  void Installed(Group& group, Transfer& transfer);
  void Reply(NodeId to, const SnapshotChunk& about, SnapshotAnswer answer, uint64_t offset = 0);
  // Ends a transfer with an answer.
  void End(GroupId group, SnapshotAnswer answer);

  Shared& shared_;
  const ForkCheck diverges_;
  std::map<GroupId, Transfer> transfers_;  // at most EngineOptions::snapshots_max
  // For a place, in their order, with the first chunk's head: one for each leader and group. They
  // are told that the beginning is wanted when they ask, and again when there is a place.
  std::deque<std::pair<NodeId, SnapshotChunk>> waiting_;
  uint64_t number_ = 0;
  std::array<uint64_t, 2> pieces_{};  // the Txns of the last two
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_RECEIVE_H_
