// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/change_recorder.h"

#include <algorithm>

#include "kvnode/base/plant.h"
#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

// Stands for the version of a record that is too damaged to tell.
constexpr uint64_t kUnknownPreviousVersion = 1;

bool IsListable(const StoredRecord& stored) {
  return !stored.chunked && stored.payload.size() <= kListedValueBytesMax;
}

Status EraseListedCommits(store::Txn& txn, Scope scope) {
  std::vector<Bytes> keys;
  const Bytes range = StoreKey(scope, KeyKind::kListedCommit, "");
  const auto cursor = txn.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) keys.emplace_back(cursor->key());
  RETURN_IF_ERROR(cursor->status());
  for (const Bytes& key : keys) txn.Delete(key);
  return {};
}

}  // namespace

Result<ChangeList> ChangeRecorder::Load(store::Txn& txn, Scope scope, uint64_t index) {
  Result<ChangeList> list = ReadChangeList(txn, scope);
  if (list || DamagedKey(list.error()).empty()) return list;
  damage_ = std::move(list).error();
  RETURN_IF_ERROR(EraseListedCommits(txn, scope));
  // Each position takes a log entry, so no reader has reached this one.
  const ChangeList stopped{.dropped = index, .last = index};
  PutChangeList(txn, scope, stopped);
  return stopped;
}

Status ChangeRecorder::Begin(store::Txn& txn, Scope scope, uint64_t index) {
  const auto known = std::ranges::find_if(lists_, [&](const KnownList& each) {
    return each.scope.slot == scope.slot && each.scope.keyspace == scope.keyspace;
  });
  current_ = static_cast<size_t>(known - lists_.begin());
  if (known == lists_.end()) {
    ASSIGN_OR_RETURN(const ChangeList list, Load(txn, scope, index));
    lists_.push_back({scope, list, false});
  }
  recording_ = lists_[current_].list.IsOn();
  return {};
}

Status ChangeRecorder::NotePrevious(const store::View& view, ByteView data_key, Pending& pending) {
  ASSIGN_OR_RETURN(const auto raw, view.Get(data_key));
  if (!raw) return {};
  const Result<StoredRecord> stored = DecodeStored(data_key, *raw);
  if (!stored) {
    damage_ = stored.error();
    pending.previous_version = kUnknownPreviousVersion;
    return {};
  }
  pending.previous_version = stored->version;
  if (IsListable(*stored) && previous_bytes_ + stored->payload.size() <= kListedPreviousBytesMax) {
    previous_bytes_ += stored->payload.size();
    pending.previous_value = OwnedValue{stored->codec, Bytes(stored->payload)};
  }
  return {};
}

Status ChangeRecorder::Note(const store::View& view, ByteView data_key, const Change& change) {
  if (!recording_) return {};
  version_ = change.version;
  const auto [at, is_first] = pending_.try_emplace(Bytes(change.key));
  Pending& pending = at->second;
  if (is_first) {
    pending.order = pending_.size() - 1;
    RETURN_IF_ERROR(NotePrevious(view, data_key, pending));
  }
  pending.kind = change.kind;
  pending.version = change.version;
  pending.value.reset();
  if (change.kind != ChangeKind::kPut) return {};
  ASSIGN_OR_RETURN(const StoredRecord stored, DecodeStored(data_key, change.stored));
  if (IsListable(stored)) {
    pending.value = OwnedValue{stored.codec, Bytes(stored.payload)};
  } else {
    unlisted_hash_ = Xxh3(stored.payload, unlisted_hash_);
  }
  return {};
}

void ChangeRecorder::NotePart(uint64_t version, TxnId id, SlotId home,
                              const std::vector<SlotId>& others) {
  if (!recording_) return;
  version_ = version;
  part_ = TxnPart{id, home, others};
  if (IsPlanted(Plant::kSettleNotListed) && others.empty()) pending_.clear();
}

ListedCommit ChangeRecorder::Gathered() const {
  const auto view_of = [](const std::optional<OwnedValue>& value) {
    return value ? std::optional(ListedValue{value->codec, value->bytes}) : std::nullopt;
  };
  ListedCommit commit{version_, part_, std::vector<ListedChange>(pending_.size()),
                      lists_[current_].list.hash};
  for (const auto& [key, pending] : pending_) {
    commit.changes[pending.order] = {pending.kind,
                                     key,
                                     pending.version,
                                     view_of(pending.value),
                                     pending.previous_version,
                                     view_of(pending.previous_value)};
  }
  // The command created and deleted these.
  std::erase_if(commit.changes, [](const ListedChange& change) {
    return change.kind != ChangeKind::kPut && change.previous_version == 0;
  });
  return commit;
}

Status ChangeRecorder::End(store::Txn& txn) {
  if (!std::exchange(recording_, false) || (pending_.empty() && !part_)) return {};
  Bytes raw = EncodeListedCommit(Gathered());
  pending_.clear();
  part_.reset();
  previous_bytes_ = 0;

  KnownList& known = lists_[current_];
  const uint64_t unlisted_hash = std::exchange(unlisted_hash_, 0);
  if (known.list.hash) known.list.hash = static_cast<ChainHash>(Xxh3(raw, unlisted_hash));
  const Bytes key = ListedCommitKey(known.scope, ++known.list.last);
  PutSealed(txn, key, std::move(raw));
  ASSIGN_OR_RETURN(const auto sealed, txn.Get(key));
  known.list.bytes += key.size() + sealed.value_or(ByteView()).size();
  known.grown = true;
  const auto too_large = [](const ChangeList& list) {
    return list.bytes > list.bytes_max && list.dropped + 1 < list.last;
  };
  RETURN_IF_ERROR(DropWhile(txn, too_large));
  PutChangeList(txn, known.scope, known.list);
  return {};
}

Result<bool> ChangeRecorder::DropWhile(store::Txn& txn,
                                       const std::function<bool(const ChangeList&)>& wanted) {
  const Scope scope = lists_[current_].scope;
  ChangeList& list = lists_[current_].list;
  for (uint64_t count = 0; list.dropped < list.last && wanted(list); ++count) {
    if (count == kCommitsDroppedMax) return false;
    const Bytes key = ListedCommitKey(scope, ++list.dropped);
    ASSIGN_OR_RETURN(const auto raw, txn.Get(key));
    list.bytes -= std::min<uint64_t>(list.bytes, key.size() + raw.value_or(ByteView()).size());
    txn.Delete(key);
  }
  return true;
}

Result<bool> ChangeRecorder::Edit(store::Txn& txn, const EditChangeList& edit) {
  using Action = EditChangeList::Action;
  KnownList& known = lists_[current_];
  bool done = true;
  if (edit.action == Action::kStart) {
    // The present position of a running list is in cursors already, so it keeps hash 0.
    if (edit.seed && !known.list.hash) known.list.hash = known.list.IsOn() ? 0 : *edit.seed;
    known.list.bytes_max = edit.number;
  } else if (!known.list.IsOn()) {
    return true;
  } else {
    const uint64_t through = edit.action == Action::kTrim ? edit.number : known.list.last;
    const auto too_old = [through](const ChangeList& list) { return list.dropped < through; };
    ASSIGN_OR_RETURN(done, DropWhile(txn, too_old));
    if (done && edit.action == Action::kStop) {
      known.list = {.dropped = through + 1, .last = through + 1};
    }
  }
  PutChangeList(txn, known.scope, known.list);
  return done;
}

void ChangeRecorder::TakeGrown(const std::function<void(Scope, uint64_t)>& grown) {
  for (KnownList& known : lists_) {
    if (std::exchange(known.grown, false)) grown(known.scope, known.list.last);
  }
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope /*scope*/, int64_t /*log_time_nanos*/,
                               uint64_t /*index*/, const EditChangeList& edit) {
  Applied reply;
  ASSIGN_OR_RETURN(reply.succeeded, changes_.Edit(txn, edit));
  return reply;
}

}  // namespace metaring::state
