// SPDX-License-Identifier: Apache-2.0
//
// SnapshotSender: copies groups' states from one View to the spool, at the disk's speed and beside
// the loop, and then sends them from there, one chunk at a time, at the receiver's speed. So a
// slow receiver pins no old pages of the store. Peers wait in a queue for their turn.
#ifndef METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_SEND_H_
#define METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_SEND_H_

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/snapshot/snapshot_copy.h"

namespace metaring::strong {

// One caller.
class SnapshotSender {
 public:
  explicit SnapshotSender(Shared& shared) : shared_(shared) {}

  // Output::snapshots.
  void Want(const Group& group, NodeId peer);
  void Receive(NodeId from, const SnapshotReply& reply);
  // In each round: begins, copies and sends.
  void Run();
  void Tick();
  void Drop(NodeId peer);
  void Forget(const Group& group);
  // Who gets one now.
  std::set<NodeId> Receivers() const;
  bool Sends(GroupId group, NodeId peer) const { return transfers_.contains({group, peer}); }

 private:
  static constexpr uint32_t kResendTicks = 5;
  static constexpr uint32_t kGiveUpTicks = 300;         // without any answer
  static constexpr int64_t kRestNanos = 5'000'000'000;  // after one to a blocked disk has failed
  static constexpr int64_t kSpoolRestNanos = 1'000'000'000;  // after the spool had no space

  using Key = std::pair<GroupId, NodeId>;
  struct Transfer {
    TransferId id;
    raft::Term term;
    raft::InstallSnapshot head;
    std::shared_ptr<SnapshotCopy> copy;  // the worker's
    SnapshotCopy::Progress copied;
    bool at_work = false;  // the worker has something of it to do
    uint64_t offset = 0;   // of the chunk that is due or under way
    bool due = false;      // it is to be sent
    bool waits = false;    // for a place at the receiver
    uint32_t silent_ticks = 0;
    int64_t paced_until_ns = INT64_MIN;  // no chunk is sent before it (move_pacer.h)
  };

  // A replica of a group that is led here asks for its state (SnapshotAnswer::kWanted).
  void Renew(const Key& key);
  // Out of the queue, with a place for it.
  std::optional<Key> TakeNext();
  Status Begin(const Key& key);
  // Pauses new transfers, and lets other voters send this snapshot and the queued ones.
  void NoteFullSpool(GroupId failed);
  // `work(SnapshotCopy&) -> Result<T>` beside the loop; then, if the transfer is still there,
  // `done(Transfer&, T)`, or it is given up.
  template <typename T, typename Work, typename Done>
  void OnCopy(const Key& key, Work work, Done done);
  void Copy(const Key& key);
  void SendChunk(const Key& key, Transfer& transfer);
  void Discard(const Transfer& transfer);
  // Ends one, whether it exists or not. Its core hears of success at once and of failure at the
  // next tick, so that what cannot be done is not tried without end.
  void End(const Key& key, bool delivered);
  void Tell(const Key& key, raft::LogIndex index, bool delivered);
  bool Stands(const Key& key, raft::Term term);

  Shared& shared_;
  std::deque<Key> queue_;
  std::vector<Key> failed_;
  std::map<Key, Transfer> transfers_;  // at most EngineOptions::snapshots_max
  std::set<NodeId> silent_;  // from a transfer that timed out until the peer's next reply or Drop
  uint64_t number_ = 0;
  int64_t rest_until_ns_ = 0;
  int64_t spool_rest_until_ns_ = INT64_MIN;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_SEND_H_
