// SPDX-License-Identifier: Apache-2.0
//
// Applying: committed entries become state. All groups of a round share one Txn, and each group's
// applied index, term and hard state stand in that same Txn (pitfall 6).
#ifndef METARING_KVNODE_STRONG_APPLY_H_
#define METARING_KVNODE_STRONG_APPLY_H_

#include <deque>
#include <memory>
#include <vector>

#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// What an entry does to the state. Total: an error is an outcome that all replicas share, but for
// kIo, which is the store's end, and a damaged record, which is this replica's own (renewal.h).
// kFormatMismatch is no outcome either: this build cannot fully decode the entry, although another
// replica may. Nothing was written, and the entry must not count as applied (stop.h).
// `payload_end` is from Log::Share.
Result<state::Applied> ApplyEntry(store::Txn& txn, GroupId group, ApplyCache& cache,
                                  raft::LogIndex index, EntryKind kind, ByteView payload,
                                  const std::optional<FilePlace>& payload_end = std::nullopt);

// ExtendHistory, but without reading the store for most commands.
Status NoteApplied(store::Txn& txn, GroupId group, ApplyCache& cache, const AppliedEntry& entry,
                   bool may_start);

// The group's record as of now. The one place where the applied index is put into the Txn.
void PutProgress(store::Txn& txn, const Group& group);

// One caller.
class Applier {
 public:
  explicit Applier(Shared& shared) : shared_(shared) {}

  // The group has entries to apply, or its record is due.
  void Want(Group& group);
  // Applies as much as a round may. What is left asks for another round.
  void Run();
  // Engine::EraseKeyspaces. Not within Run.
  Result<bool> EraseKeyspaces(const std::function<bool(KeyspaceId)>& is_gone);
  // The group is going.
  void Forget(const Group& group);

 private:
  Status RunIn(store::Txn& txn);
  Status ApplySome(store::Txn& txn, Group& group, uint64_t& bytes);
  // False: it met a damaged record, and is to be applied again when the state was renewed; or it
  // does not decode, and the group is stopped.
  Result<bool> ApplyOne(store::Txn& txn, Group& group, raft::LogIndex index,
                        const std::shared_ptr<const Bytes>& payload);
  Result<ApplyCache*> CacheOf(const store::View& view, Group& group);
  void AnswerProposal(Group& group, raft::LogIndex index, Result<state::Applied> reply);

  Shared& shared_;
  std::deque<GroupId> queue_;
  std::vector<Group*> changed_;  // in the open Txn
  int64_t slice_end_ns_ = 0;     // of this round
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_APPLY_H_
