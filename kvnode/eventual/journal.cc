// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/journal.h"

#include <algorithm>
#include <utility>

namespace metaring::eventual {
namespace {

constexpr uint8_t kChangesRecord = 1;
constexpr size_t kPieceBytesMax = 512 << 10;

}  // namespace

Status Journal::Open(ByteView on_loss) {
  committed_ = store_.applied();
  uint64_t highest = committed_;
  bool ends_in_damage = false;
  uint64_t pieces = 0;
  Bytes changes;
  RETURN_IF_ERROR(log_.Replay(log_.begin(), [&](const log::Record& record) -> Status {
    ends_in_damage = record.lost;
    if (record.lost) return {};
    Reader reader(record.payload);
    const uint64_t sequence = reader.Varint();
    const uint64_t index = reader.Varint();
    const bool last = reader.U8() != 0;
    if (record.type != kChangesRecord || !reader.ok()) {
      return Fail(ErrorCode::kFormatMismatch,
                  "the log of the eventual keyspaces has a record of an unknown format; start the "
                  "version of kvnode that wrote it");
    }
    highest = std::max(highest, sequence);
    if (sequence != committed_ + 1) return {};
    if (index == 0) {  // also after a crash left a transaction incomplete
      changes.clear();
      pieces = 0;
    }
    if (index != pieces) {
      highest = std::max(highest, sequence + 1);
      return {};
    }
    ++pieces;
    changes.append(reader.rest());
    if (!last) return {};
    pieces = 0;
    unflushed_.push_back({sequence, record.end});
    return Redo(sequence, changes);
  }));
  // A crash can cut only the last transaction short.
  if (ends_in_damage || highest > committed_ + (pieces > 0 ? 1 : 0)) {
    Bytes mark(1, '\1');
    AppendLengthPrefixed(mark, on_loss);
    AppendLengthPrefixed(mark, "");
    RETURN_IF_ERROR(Redo(highest + 1, mark));
    RETURN_IF_ERROR(store_.Flush());
  }
  durable_.store(committed_, std::memory_order_release);
  return {};
}

Status Journal::Redo(uint64_t sequence, ByteView changes) {
  ASSIGN_OR_RETURN(const auto txn, store_.Begin());
  Reader reader(changes);
  while (!reader.Done()) {
    const bool is_put = reader.U8() != 0;
    const ByteView key = reader.LengthPrefixed();
    const ByteView value = is_put ? reader.LengthPrefixed() : ByteView();
    if (!reader.ok() || key.empty() || key.size() > store::kKeyBytesMax ||
        value.size() > store::kValueBytesMax) {
      return Fail(ErrorCode::kCorrupt, "the log of the eventual keyspaces has a malformed change");
    }
    is_put ? txn->Put(key, value) : txn->Delete(key);
  }
  txn->Commit(sequence);
  committed_ = sequence;
  return {};
}

const store::View& Journal::view() {
  if (txn_) return *txn_;
  if (!view_) {
    auto opened = store_.NewView();
    if (!opened) {
      Check(Fail(opened.error()));
      return Writable();
    }
    view_ = std::move(*opened);
  }
  return *view_;
}

store::Txn& Journal::Writable() {
  if (txn_) return *txn_;
  auto begun = store_.Begin();
  if (!begun) {
    Check(Fail(begun.error()));
    fallback_ = store::NewMemoryStore();
    begun = fallback_->Begin();
  }
  txn_ = std::move(*begun);
  return *txn_;
}

std::optional<ByteView> Journal::Get(ByteView key) {
  const auto value = view().Get(key);
  if (value) return *value;
  Check(Fail(value.error()));
  return std::nullopt;
}

void Journal::Put(ByteView key, ByteView value) {
  AppendU8(changes_, 1);
  AppendLengthPrefixed(changes_, key);
  AppendLengthPrefixed(changes_, value);
  Writable().Put(key, value);
}

void Journal::Delete(ByteView key) {
  AppendU8(changes_, 0);
  AppendLengthPrefixed(changes_, key);
  Writable().Delete(key);
}

void Journal::Check(const Status& status) {
  if (health_ && !status) health_ = status;
}

bool Journal::IsFull() {
  if (!full_) {
    full_ = store_.usage().Full() || !log_.CheckSpace(kPieceBytesMax, log::SpaceUse::kNormal);
  }
  return *full_ || IsStalled();
}

Status Journal::Commit() {
  view_.reset();
  full_.reset();
  RETURN_IF_ERROR(health_);
  if (txn_) {
    txn_->Commit(++committed_);
    txn_.reset();
    Split();
  }
  Check(AppendPieces());
  Check(Advance());
  return health_;
}

void Journal::Split() {
  const ByteView changes = changes_;
  for (size_t index = 0; index * kPieceBytesMax < changes.size(); ++index) {
    Piece piece{.sequence = committed_, .last = (index + 1) * kPieceBytesMax >= changes.size()};
    AppendVarint(piece.payload, committed_);
    AppendVarint(piece.payload, index);
    AppendU8(piece.payload, piece.last ? 1 : 0);
    piece.payload.append(changes.substr(index * kPieceBytesMax, kPieceBytesMax));
    unlogged_.push_back(std::move(piece));
  }
  changes_.clear();
  if (changes_.capacity() > kPieceBytesMax) changes_.shrink_to_fit();
}

Status Journal::AppendPieces() {
  std::optional<log::Lsn> to_sync;
  for (; !unlogged_.empty(); unlogged_.pop_front()) {
    const Piece& piece = unlogged_.front();
    if (piece.sequence <= store_.flushed()) continue;
    const auto end = log_.Append(GroupId(), kChangesRecord, piece.payload, log::SpaceUse::kReserve);
    if (!end && end.error().code == ErrorCode::kNoSpace) break;
    if (!end) return Fail(end.error());
    if (piece.last) unsynced_.push_back({piece.sequence, *end});
    to_sync = *end;
  }
  if (to_sync) host_.StartSync(*to_sync);
  return {};
}

Status Journal::Advance() {
  const uint64_t flushed = store_.flushed();
  uint64_t durable = std::max(flushed, durable_.load(std::memory_order_relaxed));
  for (; !unsynced_.empty() && unsynced_.front().end <= log_.durable(); unsynced_.pop_front()) {
    durable = std::max(durable, unsynced_.front().sequence);
    unflushed_.push_back(unsynced_.front());
  }
  durable_.store(durable, std::memory_order_release);
  std::optional<log::Lsn> keep_from;
  for (; !unflushed_.empty() && unflushed_.front().sequence <= flushed; unflushed_.pop_front()) {
    keep_from = unflushed_.front().end;
  }
  return keep_from ? log_.TruncateBefore(*keep_from) : Status();
}

}  // namespace metaring::eventual
