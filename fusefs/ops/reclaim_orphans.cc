// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/removal.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {
namespace {

// The note of an orphan that was left without a session names its home.
Result<std::optional<keys::Note>> FindNote(const Context& ctx, Ino ino) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::LeftoverNotePrefix(SessionId{}, ino.value());
  scan.limit = 1;
  scan.keys_only = true;
  scan.keep_damaged = true;
  ASSIGN_OR_RETURN(const client::ScanPage page, ctx.kv.Scan(scan));
  if (page.items.empty()) return std::nullopt;
  return keys::ParseLeftoverNote(page.items[0].key);
}

Result<std::optional<bool>> TryReclaim(const Context& ctx, Ino ino) {
  ASSIGN_OR_RETURN(const auto note, FindNote(ctx, ino));
  if (!note) return false;
  ASSIGN_OR_RETURN(const auto orphan, LoadOrphan(ctx, note->home, ino));
  Batch batch;
  batch.FreesSpace();
  if (orphan) {
    RETURN_IF_ERROR(EraseOrphan(ctx, batch, *orphan));
    batch.Count(ctx.usage.counting(), orphan->place,
                {.inodes = -1, .bytes = -orphan->inode.bytes_allocated});
  }
  batch.Delete(keys::LeftoverNote(*note));
  ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
  if (!reply.succeeded) return kLost;
  return true;
}

}  // namespace

Status ReclaimOrphans(const Context& ctx, const std::vector<Ino>& inos) {
  for (const Ino ino : inos) {
    RETURN_IF_ERROR(Retry<bool>("reclaim", [&] { return TryReclaim(ctx, ino); }));
  }
  return {};
}

}  // namespace metaring::fusefs
