// SPDX-License-Identifier: Apache-2.0
//
// Access times leave together: reading a tree marks every file of it, and a log write for each
// would cost more than the reading did.
#include <map>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kAtimesInOneTransaction = kBatchPlacesMax;

// Adds one compare and one write; nothing when the object is gone or its time is not due.
Result<bool> AddTo(const Context& ctx, Batch& batch, const Accessed& accessed) {
  Result<Stored> stored = LoadByRef(ctx, accessed.ref);
  if (!stored && stored.error().code == ErrorCode::kStale) return false;
  if (!stored) return Fail(std::move(stored).error());
  const bool due = accessed.strict || AtimeIsDue(stored->inode, accessed.when);
  if (accessed.when <= stored->inode.atime || !due) return false;
  if (stored->header) {
    const Ino directory = stored->inode.ino;
    batch.RequireExists(keys::Header(directory));
    batch.Max(keys::DirectoryCounter(directory, keys::Counter::kAccessed),
              NanosFromTime(accessed.when));
  } else {
    stored->inode.atime = accessed.when;
    PutRecord(ctx, batch, *stored);
  }
  return true;
}

// One transaction's share.
Status StoreShare(const Context& ctx, std::vector<Accessed> share) {
  while (!share.empty()) {
    Batch batch;
    std::vector<size_t> added;  // by index of its compare: which of `share`
    size_t end = 0;
    for (; end < share.size() && batch.bytes() < kBatchBytesMax; ++end) {
      ASSIGN_OR_RETURN(const bool adds, AddTo(ctx, batch, share[end]));
      if (adds) added.push_back(end);
    }
    if (!added.empty()) {
      ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
      if (!reply.succeeded) {
        // Somebody changes this object just now; the others go on without it.
        share.erase(share.begin() + static_cast<ptrdiff_t>(added[reply.failed_compare]));
        continue;
      }
    }
    share.erase(share.begin(), share.begin() + static_cast<ptrdiff_t>(end));
  }
  return {};
}

Status StoreInShares(const Context& ctx, std::span<const Accessed> accessed) {
  while (!accessed.empty()) {
    const auto share = accessed.first(std::min(accessed.size(), kAtimesInOneTransaction));
    RETURN_IF_ERROR(StoreShare(ctx, {share.begin(), share.end()}));
    accessed = accessed.subspan(share.size());
  }
  return {};
}

}  // namespace

// A transaction in one slot needs no two-phase commit, and its reply has the version of the new
// records, so they stay cached.
Status StoreAtimes(const Context& ctx, std::span<const Accessed> accessed) {
  const client::KeySlots slots = ctx.kv.slots();
  std::map<SlotId, std::vector<Accessed>> by_slot;
  for (const Accessed& each : accessed) {
    const InodeRef& ref = each.ref;
    const Ino home = ref.directory || ref.place.own() ? ref.ino : ref.place.parent;
    by_slot[slots.count > 1 ? slots.Of(keys::Header(home)) : SlotId{}].push_back(each);
  }
  for (const auto& [slot, in_slot] : by_slot) RETURN_IF_ERROR(StoreInShares(ctx, in_slot));
  return {};
}

}  // namespace metaring::fusefs
