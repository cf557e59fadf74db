// SPDX-License-Identifier: Apache-2.0
//
// Finishes what was left: orphans after a crash, and content that waits to be erased. Content in
// the queue is of a dead generation, which nobody writes, so its blocks need no compare.
#include <functional>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sessions.h"

namespace metaring::fusefs {
namespace {

// Of a volume that was copied from a cluster.
Status DropSessions(const Context& ctx, Bytes prefix) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = std::move(prefix);
  scan.keys_only = true;
  scan.keep_damaged = true;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, ctx.kv.Scan(scan));
    for (const client::ScanItem& item : page.items) RETURN_IF_ERROR(ctx.kv.Delete(item.key));
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return {};
}

// Erases in transactions of up to kBatchItemsMax deletes, over several contents: their marks are in
// one place, the blocks of each in one of their own.
class Eraser {
 public:
  explicit Eraser(const Context& ctx) : ctx_(ctx) {}

  // From the last block to the first, because a stale read takes a missing block for a hole if a
  // later one exists.
  Status Erase(keys::Content content) {
    if (contents_ == kBatchPlacesMax - 1) RETURN_IF_ERROR(Commit());
    ++contents_;
    // A file can have millions of blocks, so only the first key of each page is kept.
    std::vector<Bytes> starts;
    std::vector<Bytes> last;
    const Bytes prefix = keys::BlockPrefix(content.ino, content.generation);
    RETURN_IF_ERROR(List(prefix, {}, [&](Bytes key) {
      if (last.size() == kBatchItemsMax) last.clear();
      if (last.empty()) starts.push_back(key);
      last.push_back(std::move(key));
    }));
    for (size_t page = starts.size(); page-- > 0;) {
      for (; !last.empty(); last.pop_back()) {
        if (batch_.items() >= kBatchItemsMax) RETURN_IF_ERROR(Commit());
        batch_.Delete(std::move(last.back()));
      }
      if (page == 0) break;
      RETURN_IF_ERROR(
          List(starts[page - 1], starts[page], [&](Bytes key) { last.push_back(std::move(key)); }));
    }
    batch_.Delete(keys::Reclaim(content));
    return {};
  }

  Status Commit() {
    if (batch_.items() == 0) return {};
    batch_.FreesSpace();
    RETURN_IF_ERROR(batch_.Commit(ctx_.kv));
    batch_ = Batch();
    contents_ = 0;
    return {};
  }

 private:
  Status List(const Bytes& begin, const Bytes& end, const std::function<void(Bytes)>& take) const {
    client::ScanRequest scan;
    scan.one_place = true;
    scan.begin = begin;
    scan.end = end;
    scan.limit = kBatchItemsMax;
    scan.keys_only = true;
    scan.keep_damaged = true;
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(scan));
      for (client::ScanItem& item : page.items) take(std::move(item.key));
      scan.cursor = std::move(page.cursor);
    } while (!scan.cursor.empty());
    return {};
  }

  const Context& ctx_;
  Batch batch_;
  size_t contents_ = 0;  // that have blocks or marks in the batch
};

Status EraseQueued(const Context& ctx, std::span<const client::ScanItem> marks) {
  Eraser eraser(ctx);
  for (const client::ScanItem& mark : marks) {
    const auto content = keys::ParseReclaim(mark.key);
    if (!content)
      return Fail(ErrorCode::kCorrupt, "an entry of the deletion queue has an invalid key");
    RETURN_IF_ERROR(eraser.Erase(*content));
  }
  return eraser.Commit();
}

Result<uint64_t> SweepContents(const Context& ctx) {
  uint64_t finished = 0;
  Status refused;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::ReclaimPrefix();
  scan.keys_only = true;
  scan.keep_damaged = true;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, ctx.kv.Scan(scan));
    scan.cursor = std::move(page.cursor);
    finished += page.items.size();
    const Status erased = EraseQueued(ctx, page.items);
    if (erased) continue;
    if (erased.error().code != ErrorCode::kNoSpace) return Fail(erased.error());
    // A full store refuses to erase what a snapshot holds, but other files may free space.
    for (const client::ScanItem& item : page.items) {
      const Status alone = EraseQueued(ctx, {&item, 1});
      if (!alone && alone.error().code != ErrorCode::kNoSpace) return Fail(alone.error());
      if (!alone) refused = alone;
    }
  } while (!scan.cursor.empty());
  RETURN_IF_ERROR(refused);
  return finished;
}

}  // namespace

Result<uint64_t> SweepVolume(const Context& ctx, bool orphans_too) {
  uint64_t finished = 0;
  if (orphans_too) {
    ASSIGN_OR_RETURN(const auto notes, LoadNotes(ctx));
    ASSIGN_OR_RETURN(const Swept swept, SweepNotes(ctx, notes, Claims::kIgnore));
    finished = swept.orphans;
    RETURN_IF_ERROR(DropSessions(ctx, keys::SessionPrefix()));
    RETURN_IF_ERROR(DropSessions(ctx, keys::ExpiredSessionPrefix()));
    RETURN_IF_ERROR(ctx.usage.Settle(ctx.kv));
  }
  ASSIGN_OR_RETURN(const uint64_t contents, SweepContents(ctx));
  return finished + contents;
}

Result<uint64_t> SweepSharedVolume(const Context& ctx) {
  uint64_t finished = 0;
  // The notes first: a mount that has one of their files open has begun its session before.
  ASSIGN_OR_RETURN(const auto notes, LoadNotes(ctx));
  if (!notes.empty()) {
    const Result<Sessions> sessions = ListSessions(ctx.kv);
    // A session that cannot be decoded counts as a mount.
    if (!sessions && sessions.error().code != ErrorCode::kCorrupt) return Fail(sessions.error());
    if (sessions && sessions->empty()) {
      ASSIGN_OR_RETURN(const Swept swept, SweepNotes(ctx, notes, Claims::kRespect));
      finished = swept.orphans;
    }
  }
  ASSIGN_OR_RETURN(const uint64_t contents, SweepContents(ctx));
  return finished + contents;
}

}  // namespace metaring::fusefs
