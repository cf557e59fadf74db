// SPDX-License-Identifier: Apache-2.0
//
// How checkpoints begin, keep the records that are replaced, and end.
#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/plant.h"
#include "kvnode/state/kept_index.h"
#include "kvnode/state/machine.h"
#include "kvnode/state/snapshot_list.h"

namespace metaring::state {
namespace {

// The newest below `mark` that is not ending. Its own mark is 0 if there is none.
Checkpoint NewestBelow(const std::vector<Checkpoint>& all, uint64_t mark) {
  const auto found = std::find_if(all.rbegin(), all.rend(), [&](const Checkpoint& each) {
    return !each.ending && each.mark < mark;
  });
  return found == all.rend() ? Checkpoint() : *found;
}

struct Kept {
  Bytes key;  // of the store
  Bytes raw;
};

// Some of what is kept under a mark; all of it if there is less than a command may end.
struct SomeKept {
  std::vector<Kept> items;
  bool all = true;
};
Result<SomeKept> TakeSome(const store::View& view, Scope scope, uint64_t mark) {
  SomeKept some;
  size_t bytes = 0;
  const Bytes range = KeptKey(scope, mark, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    if (some.items.size() >= kEndedItemsMax || bytes >= kEndedBytesMax) {
      some.all = false;
      break;
    }
    some.items.push_back({Bytes(cursor->key()), Bytes(cursor->value())});
    bytes += some.items.back().key.size() + some.items.back().raw.size();
  }
  RETURN_IF_ERROR(cursor->status());
  return some;
}

Status CheckCheckpointLimits(const std::vector<Checkpoint>& all, const CheckpointOwner& owner) {
  size_t in_pool = 0;
  size_t of_client = 0;
  for (const Checkpoint& each : all) {
    if (each.owner.pool == owner.pool && !IsSnapshot(each.id)) ++in_pool;
    if (!owner.client.empty() && each.owner.client == owner.client) ++of_client;
  }
  if (of_client >= kClientCheckpointsMax) {
    return Fail(
        ErrorCode::kTooBig,
        fmt::format("client \"{}\" already has {} checkpoints of the keyspace, which is the "
                    "limit; drop one or wait for it to expire",
                    Escaped(owner.client), of_client));
  }
  if (in_pool < kCheckpointsMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the keyspace already has {} checkpoints of callers with these rights, "
                          "which is the limit; see `kvctl checkpoint list`, and drop one or wait "
                          "for it to expire",
                          in_pool));
}

Result<bool> HasPinned(const store::View& view, Scope scope) {
  const auto cursor = view.NewCursor();
  cursor->SeekPrefix(StoreKey(scope, KeyKind::kPinned, ""));
  RETURN_IF_ERROR(cursor->status());
  return cursor->Valid();
}

}  // namespace

Result<Checkpoint*> Machine::NewestForWrites(store::Txn& txn, Scope scope) {
  Known& known = KnownOf(scope);
  if (known.newest) return &*known.newest;
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(txn, scope));
  for (Checkpoint& each : all) {
    if (!each.still) continue;
    each.still = false;
    PutCheckpoint(txn, scope, each);
  }
  return &known.newest.emplace(NewestBelow(all, UINT64_MAX));
}

// A damaged row stays as it is, so that reads of this key at a checkpoint fail.
Result<bool> Machine::ListKept(store::Txn& txn, Scope scope, ByteView key, uint64_t mark,
                               bool is_kept) {
  Result<std::vector<uint64_t>> marks = ReadKeptMarks(txn, scope, key);
  if (!marks && DamagedKey(marks.error()).empty()) return Fail(marks.error());
  if (!marks) {
    damage_ = marks.error();
    return true;
  }
  const auto place = std::ranges::lower_bound(*marks, mark);
  if ((place != marks->end() && *place == mark) == is_kept) return false;
  if (is_kept) {
    marks->insert(place, mark);
  } else {
    marks->erase(place);
  }
  PutKeptMarks(txn, scope, key, *marks);
  return true;
}

Status Machine::Keep(store::Txn& txn, Scope scope, Checkpoint& under, ByteView data_key,
                     ByteView raw, ByteView source) {
  const ByteView key = data_key.substr(kScopePrefixBytes);
  if (under.indexed) {
    // A damaged record counts as seen, but must not replace the one that was kept before.
    ASSIGN_OR_RETURN(const bool is_first, ListKept(txn, scope, key, under.mark, true));
    if (!is_first) return {};
    under.kept_bytes += KeptBytes(data_key, raw);
    PutCheckpoint(txn, scope, under);
  }
  txn.PutCopy(KeptKey(scope, under.mark, key), raw, source);
  return {};
}

Status Machine::LetGoOf(store::Txn& txn, Scope scope, ByteView data_key, bool stays_in_history) {
  ASSIGN_OR_RETURN(Checkpoint* const newest, NewestForWrites(txn, scope));
  const uint64_t mark = newest->mark;
  ASSIGN_OR_RETURN(const bool chunks, MayHaveChunks(txn, scope));
  if (mark == 0 && !chunks) return {};
  // A record that has chunks is small.
  ASSIGN_OR_RETURN(const auto raw, mark == 0 ? txn.GetSmall(data_key) : txn.Get(data_key));
  if (!raw) return {};
  if (mark != 0) {
    const auto stored = DecodeStored(data_key, *raw);
    if (!stored) damage_ = stored.error();
    if (!stored && !newest->indexed) {  // as in Keep
      const Bytes kept = KeptKey(scope, mark, data_key.substr(kScopePrefixBytes));
      ASSIGN_OR_RETURN(const bool is_kept, txn.Contains(kept));
      if (is_kept) return {};
    }
    if (!stored || stored->version <= mark)
      return Keep(txn, scope, *newest, data_key, *raw, data_key);
  }
  if (chunks && !stays_in_history) DropChunksOf(txn, scope, data_key, *raw);
  return {};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t index, const BeginCheckpoint& begin) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  ASSIGN_OR_RETURN(const auto found, FindCheckpoint(txn, scope, begin.id));
  if (found) return TransactReply{!found->ending, found->mark, 0, {}};
  ASSIGN_OR_RETURN(const auto others, ReadCheckpoints(txn, scope, Pinned::kWithout));
  // Attempts that failed during an outage must not keep out the next snapshot until they expire.
  constexpr ptrdiff_t kUnpinnedMax = 16;
  const auto is_cut = [](const Checkpoint& each) { return IsSnapshot(each.id) && !each.ending; };
  if (!IsSnapshot(begin.id)) {
    RETURN_IF_ERROR(CheckCheckpointLimits(others, begin.owner));
  } else if (std::ranges::count_if(others, is_cut) >= kUnpinnedMax) {
    RETURN_IF_ERROR(EndSome(txn, scope, *std::ranges::find_if(others, is_cut)));
  }
  Checkpoint begun{begin.id, version, begin.idle_seconds, true, false, begin.owner};
  begun.indexed = IsSnapshot(begin.id) || std::ranges::any_of(others, &Checkpoint::indexed);
  if (!begun.indexed) {
    ASSIGN_OR_RETURN(begun.indexed, HasPinned(txn, scope));
  }
  PutCheckpoint(txn, scope, begun);
  KnownOf(scope).newest.reset();
  return TransactReply{true, version, 0, {}};
}

Result<bool> Machine::EndSome(store::Txn& txn, Scope scope, Checkpoint ended) {
  ASSIGN_OR_RETURN(const SomeKept kept, TakeSome(txn, scope, ended.mark));
  Checkpoint before;
  if (!kept.items.empty() && !IsPlanted(Plant::kKeptNotHandedDown)) {
    ASSIGN_OR_RETURN(const std::vector<Checkpoint> all, ReadCheckpoints(txn, scope));
    before = NewestBelow(all, ended.mark);
  }
  KnownOf(scope).newest.reset();
  for (const Kept& each : kept.items) {
    const ByteView key = ByteView(each.key).substr(kKeptPrefixBytes);
    const Bytes data_key = StoreKey(scope, KeyKind::kData, key);
    const auto stored = DecodeStored(data_key, each.raw);
    if (!stored) damage_ = stored.error();  // see DropChunksOf
    const bool is_needed = before.mark != 0 && (!stored || stored->version <= before.mark);
    if (is_needed) RETURN_IF_ERROR(Keep(txn, scope, before, data_key, each.raw, each.key));
    txn.Delete(each.key);
    if (ended.indexed) RETURN_IF_ERROR(ListKept(txn, scope, key, ended.mark, false));
    ended.kept_bytes -= std::min(ended.kept_bytes, KeptBytes(data_key, each.raw));
    if (is_needed || !stored || !stored->chunked) continue;
    ASSIGN_OR_RETURN(const auto in_history, txn.Get(OldVersionKey(scope, stored->version, key)));
    if (!in_history) DropChunksOf(txn, scope, data_key, each.raw);
  }
  ended.ending = true;
  (kept.all ? DeleteCheckpoint : PutCheckpoint)(txn, scope, ended);
  return kept.all;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t version, const EndCheckpoint& end) {
  TransactReply reply{true, version, 0, {}};
  ASSIGN_OR_RETURN(const auto found, FindCheckpoint(txn, scope, end.id));
  if (!found || found->pinned) return reply;
  ASSIGN_OR_RETURN(reply.succeeded, EndSome(txn, scope, *found));
  return reply;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t version, const EditSnapshots& edit) {
  using enum EditSnapshots::Action;
  TransactReply reply{true, version, 0, {}};
  if (edit.action == kPutList || edit.action == kGrowList) {
    ASSIGN_OR_RETURN(reply.succeeded, PutSnapshotList(txn, scope, edit.list));
    return reply;
  }
  ASSIGN_OR_RETURN(auto found, FindCheckpoint(txn, scope, edit.id));
  if (edit.action == kErase) {
    if (!found) return reply;
    ASSIGN_OR_RETURN(reply.succeeded, EndSome(txn, scope, *found));
    return reply;
  }
  reply.succeeded = found && !found->ending && found->mark == edit.mark && IsSnapshot(edit.id);
  if (!reply.succeeded || found->pinned) return reply;
  DeleteCheckpoint(txn, scope, *found);
  found->pinned = true;
  found->still = false;
  PutCheckpoint(txn, scope, *found);
  KnownOf(scope).newest.reset();
  return reply;
}

}  // namespace metaring::state
