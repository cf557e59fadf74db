// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/removal.h"

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/xattr_set.h"

namespace metaring::fusefs {
namespace {

void UncountInode(const Context& ctx, Batch& batch, const Stored& stored) {
  batch.Count(ctx.usage.counting(), stored.place,
              {.inodes = -1, .bytes = -stored.inode.bytes_allocated});
  RefundInode(batch, stored.inode);
}

// What is counted beside a directory that goes is counted beside its parent from now on.
Status MoveCounts(const Context& ctx, Batch& batch, const Stored& directory) {
  const Ino ino = directory.inode.ino;
  Bytes wanted[] = {keys::UsedInDirectory(ino, keys::Used::kInodes),
                    keys::UsedInDirectory(ino, keys::Used::kBytes)};
  // Mostly there is nothing: what was counted there has gone to the volume's counters.
  if (ctx.guess != nullptr && !ctx.usage.HasCounted(ino)) {
    ctx.guess->Suppose();
    for (Bytes& key : wanted) batch.RequireAbsent(std::move(key));
    return {};
  }
  ASSIGN_OR_RETURN(const auto records, ctx.kv.MultiGet(wanted));
  int64_t counts[2] = {};
  for (size_t i = 0; i < 2; ++i) {
    if (!records[i]) {
      batch.RequireAbsent(std::move(wanted[i]));
      continue;
    }
    const auto count = state::DecodeI64(records[i]->value);
    if (!count)
      return Fail(ErrorCode::kCorrupt,
                  "a directory's usage counter is corrupt: it is not 8 bytes long");
    counts[i] = *count;
    batch.RequireVersion(wanted[i], records[i]->version);
    batch.Delete(std::move(wanted[i]));
  }
  batch.TakeCounts(ctx.usage.counting(), directory.place,
                   {.inodes = counts[0], .bytes = counts[1]});
  return {};
}

}  // namespace

Result<Removed> DropLink(const Context& ctx, Batch& batch, const Stored& file, IfLast if_last,
                         Time now) {
  Removed removed;
  removed.inode = file.inode;
  removed.inode.ctime = now;
  removed.inode.nlink = file.place.own() && file.inode.nlink > 0 ? file.inode.nlink - 1 : 0;
  const Ino ino = file.inode.ino;
  if (file.place.own()) batch.RequireVersion(keys::OwnInode(ino), file.version);
  if (removed.inode.nlink > 0) {
    batch.Put(keys::OwnInode(ino), EncodeInode(removed.inode));
    return removed;
  }
  // Only regular files are opened here: the kernel itself opens devices and pipes.
  if (if_last == IfLast::kOrphan || (ctx.shared && file.inode.IsRegular())) {
    Stored orphan = file;
    orphan.inode = removed.inode;
    // Its quotas do not wait for the sweep. Another mount that has it open charges it again.
    if (if_last == IfLast::kErase && !orphan.inode.quotas.empty()) {
      RefundInode(batch, orphan.inode);
      orphan.inode.is_uncharged = true;
    }
    removed.place = LeaveOrphan(ctx, batch, std::move(orphan), if_last == IfLast::kOrphan).place;
    removed.orphaned = true;
    return removed;
  }
  RETURN_IF_ERROR(EraseBeside(ctx, batch, file));
  if (file.place.own()) batch.Delete(keys::OwnInode(ino));
  UncountInode(ctx, batch, file);
  removed.erased = true;
  return removed;
}

Result<ErasedDirectory> EraseDirectory(const Context& ctx, Batch& batch, const Stored& directory,
                                       Time now) {
  const Ino ino = directory.inode.ino;
  ErasedDirectory erased;
  batch.RequireVersion(keys::Header(ino), directory.version);
  erased.empty_compare = batch.RequireEmpty(keys::EntryPrefix(ino));
  RETURN_IF_ERROR(EraseBeside(ctx, batch, directory));
  batch.Delete(keys::Header(ino));
  for (const auto counter : {keys::Counter::kAccessed, keys::Counter::kChanged,
                             keys::Counter::kEntries, keys::Counter::kSubdirectories}) {
    batch.Delete(keys::DirectoryCounter(ino, counter));
  }
  batch.CountDirectory(ino, -1);
  if (HasOwnQuota(directory.inode)) batch.Delete(keys::QuotaOf(ino));
  RETURN_IF_ERROR(MoveCounts(ctx, batch, directory));
  UncountInode(ctx, batch, directory);
  erased.removed.inode = directory.inode;
  erased.removed.inode.nlink = 0;
  erased.removed.inode.size = 0;
  erased.removed.inode.ctime = now;
  erased.removed.erased = true;
  return erased;
}

Status EraseOrphan(const Context& ctx, Batch& batch, const Stored& orphan) {
  Bytes key = RecordKey(ctx, orphan);
  batch.RequireVersion(key, orphan.version);
  batch.Delete(std::move(key));
  RefundInode(batch, orphan.inode);
  return EraseBeside(ctx, batch, orphan);
}

}  // namespace metaring::fusefs
