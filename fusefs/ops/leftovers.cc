// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/leftovers.h"

#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/scan_place.h"

namespace metaring::fusefs {
namespace {

// Adds the note, unless it is there; gives the epoch for the record. Without a session each
// leftover is an epoch of its own, of this number.
uint64_t NoteLeftover(const Context& ctx, Batch& batch, Ino home, uint64_t alone,
                      const Usage& erasable) {
  auto epoch = ctx.epochs != nullptr ? ctx.epochs->current() : nullptr;
  if (!epoch) {
    batch.Put(keys::LeftoverNote({SessionId{}, alone, home}), {});
    return alone;
  }
  const uint64_t number = epoch->number();
  if (epoch->NeedsNote(home)) batch.Put(keys::LeftoverNote({epoch->session(), number, home}), {});
  batch.Leave(std::move(epoch), home, erasable);
  return number;
}

}  // namespace

Result<std::optional<StoredLeftover>> LoadLeftover(const Context& ctx, Ino home, Ino ino) {
  ASSIGN_OR_RETURN(const auto record, ctx.kv.Get(keys::Leftover(home, ino)));
  if (!record) return std::nullopt;
  StoredLeftover leftover;
  ASSIGN_OR_RETURN(leftover.record, DecodeLeftover(record->value));
  if (leftover.record.ino != ino) {
    return Fail(ErrorCode::kCorrupt, "a leftover record is stored under the key of another inode");
  }
  leftover.version = record->version;
  return leftover;
}

Stored OrphanOf(Ino home, StoredLeftover leftover) {
  Stored orphan;
  orphan.inode = *std::move(leftover.record.inode);
  orphan.place = {home, ""};
  orphan.version = leftover.version;
  orphan.epoch = leftover.record.epoch;
  return orphan;
}

Result<std::optional<Stored>> LoadOrphan(const Context& ctx, Ino home, Ino ino) {
  if (home == ino) {
    ASSIGN_OR_RETURN(auto own, LoadOwn(ctx, ino));
    if (own && own->inode.nlink > 0) own.reset();
    return own;
  }
  ASSIGN_OR_RETURN(auto leftover, LoadLeftover(ctx, home, ino));
  if (!leftover || !leftover->record.inode) return std::nullopt;
  return OrphanOf(home, *std::move(leftover));
}

Stored LeaveOrphan(const Context& ctx, Batch& batch, Stored file, bool is_open) {
  const Ino ino = file.inode.ino;
  const Ino home = file.home();
  file.inode.nlink = 0;
  file.epoch = NoteLeftover(ctx, batch, home, ino.value(),
                            {.inodes = 1, .bytes = file.inode.bytes_allocated});
  if (!file.place.own()) file.place = {home, ""};
  batch.Put(RecordKey(ctx, file), file.place.own()
                                      ? EncodeRecord(file)
                                      : EncodeLeftover({ino, file.inode, {}, file.epoch, is_open}));
  return file;
}

void LeaveForward(const Context& ctx, Batch& batch, Ino from, Ino ino, const Place& to) {
  const auto now = static_cast<uint64_t>(ctx.clock.WallNanos());
  const uint64_t epoch = NoteLeftover(ctx, batch, from, now, {});
  batch.Put(keys::Leftover(from, ino), EncodeLeftover({ino, std::nullopt, to, epoch}));
}

Result<std::vector<keys::Note>> LoadNotes(const Context& ctx) {
  std::vector<keys::Note> notes;
  const auto add = [&](const client::ScanItem& item) {
    if (const auto note = keys::ParseLeftoverNote(item.key)) notes.push_back(*note);
    return Status{};
  };
  RETURN_IF_ERROR(ScanPlace(ctx.kv, keys::LeftoverNotePrefix(), ScanFor::kKeys, add));
  return notes;
}

}  // namespace metaring::fusefs
