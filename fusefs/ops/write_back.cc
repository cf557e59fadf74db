// SPDX-License-Identifier: Apache-2.0
//
// WriteBack and Append. Both read the file's record, merge the written ranges into its blocks and
// commit under a compare of the record's version.
//
// A large write takes several transactions, or shares. All but the last have their home in the slot
// of the blocks, so that the content is applied at once and only the record is prepared. Their
// replies do not tell the record's new version, so the next share compares its value if it can.
//
// Where the Kv can stage values, those shares are much larger, and their blocks travel
// concurrently.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/append_ids.h"
#include "fusefs/ops/attributes.h"
#include "fusefs/ops/block_allocation.h"
#include "fusefs/ops/block_merge.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/retry.h"
#include "fusefs/ops/space.h"
#include "fusefs/ops/write_fence.h"

namespace metaring::fusefs {
namespace {

Status CheckRequest(const Context& ctx, const WriteBackRequest& request) {
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  const uint64_t blocks_max = kFileBytesMax / block_bytes;
  std::pair<uint64_t, size_t> previous_end{0, 0};
  for (const BlockRange& range : request.ranges) {
    if (std::pair(range.index, range.begin) < previous_end) {
      return Fail(ErrorCode::kInvalidArgument, "written ranges overlap or are out of order");
    }
    if (range.begin > block_bytes || range.data.size() > block_bytes - range.begin) {
      return Fail(ErrorCode::kInvalidArgument, "a written range crosses the end of its block");
    }
    if (range.index >= blocks_max) {
      return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
    }
    previous_end = {range.index, range.begin + range.data.size()};
  }
  if (request.size && *request.size < 0) {
    return Fail(ErrorCode::kInvalidArgument, "size must not be negative");
  }
  if (request.size && *request.size > kFileBytesMax) {
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  }
  return {};
}

bool HasContent(const WriteBackRequest& request) {
  return !request.ranges.empty() || request.size.has_value();
}

bool ChangesNothing(const WriteBackRequest& request) {
  return !HasContent(request) && !request.mode && !request.uid && !request.gid && !request.atime &&
         !request.mtime && !request.ctime && !request.clear_suid_sgid && !request.clear_sgid;
}

// A noted access is not a change (POSIX, "File Times Update"): it leaves the change time alone.
bool OnlyAccessed(const WriteBackRequest& request) {
  return request.atime && !HasContent(request) && !request.mode && !request.uid && !request.gid &&
         !request.mtime && !request.clear_suid_sgid && !request.clear_sgid;
}

AttributeChange ToChange(const WriteBackRequest& request, const Inode& inode, Time now) {
  AttributeChange change;
  change.mode = request.mode;
  change.uid = request.uid;
  change.gid = request.gid;
  change.atime = request.atime;
  change.mtime = request.mtime;
  if (HasContent(request) && !request.mtime) change.mtime = now;
  change.ctime = request.ctime.value_or(OnlyAccessed(request) ? inode.ctime : now);
  change.drop_capability = request.drop_capability && HasContent(request);
  change.clear_suid_sgid = request.clear_suid_sgid;
  change.clear_sgid = request.clear_sgid;
  return change;
}

// For a share before the last, which may never be stored. New content must not stay behind with
// privileges or permissions that the request takes away.
AttributeChange RestrictionsOf(const WriteBackRequest& request, const Inode& inode, Time now) {
  AttributeChange change;
  if (request.mode) change.mode = *request.mode & inode.mode & ~uint32_t{S_ISUID | S_ISGID};
  change.mtime = now;
  change.ctime = now;
  change.clear_suid_sgid = request.clear_suid_sgid;
  change.clear_sgid = request.clear_sgid;
  return change;
}

// What one transaction stores.
struct WriteShare {
  std::span<const BlockRange> ranges;
  int64_t final_size = 0;  // of the file after the last share
  AttributeChange attributes;
  bool last = true;
  WriteBasis* basis = nullptr;
  bool is_granted = false;
  std::optional<Bytes> record_value = {};  // compared instead of the version
  bool is_staged = false;
};

Status CheckBasis(const WriteBackRequest& request, const Inode& inode) {
  if (request.basis == nullptr || request.basis->Admits(inode)) return {};
  return Fail(ErrorCode::kIo, "another client changed the file before these writes were flushed");
}

// The leading ranges that fit into one transaction. Each block counts in full, since its stored
// bytes are written again.
std::span<const BlockRange> FirstShare(std::span<const BlockRange> ranges, uint32_t block_bytes,
                                       size_t bytes_max) {
  const size_t blocks_max = std::clamp<size_t>(bytes_max / block_bytes, 1, kBatchItemsMax);
  size_t blocks = 0;
  for (size_t i = 0; i < ranges.size(); ++i) {
    const bool starts_block = i == 0 || ranges[i].index != ranges[i - 1].index;
    if (starts_block && ++blocks > blocks_max) return ranges.first(i);
  }
  return ranges;
}

// The leading ranges whose blocks are worth staging, if any. The last block is left for the last
// share.
std::span<const BlockRange> StagedShare(const Context& ctx, std::span<const BlockRange> ranges) {
  const auto last_block = std::ranges::find_if(
      ranges, [&](const BlockRange& range) { return range.index == ranges.back().index; });
  if (last_block == ranges.begin()) return {};
  const client::StagingLimits limits = ctx.kv.slots().staging;
  if (limits.bytes_max == 0) return {};
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  const std::span<const BlockRange> before_last(ranges.begin(), last_block);
  const auto share = FirstShare(before_last, block_bytes, limits.bytes_max);
  // Only written bytes count. They are limited for the whole mount, which limits its memory.
  size_t written = 0;
  for (const BlockRange& range : share) written += range.data.size();
  return written < limits.bytes_min ? share.first(0) : FirstShare(share, block_bytes, 2 * written);
}

// Small content is block 0 alone: the size is below one block.
void PutSmall(Batch& batch, Stored& stored, std::vector<Block> blocks, int64_t size) {
  Inode& inode = stored.inode;
  inode.size = size;
  if (blocks.empty() || blocks[0].index != 0) return;
  Bytes content = std::move(blocks[0].data);
  content.resize(std::min(content.size(), static_cast<size_t>(size)));
  inode.bytes_allocated = static_cast<int64_t>(content.size());
  Bytes key = keys::SmallContent(stored.home(), inode.ino);
  if (content.empty()) {
    batch.Delete(std::move(key));
  } else {
    batch.Put(std::move(key), std::move(content));
  }
}

// The blocks with a size that covers them; the last share with the final size.
Status PutBlocks(const Context& ctx, Batch& batch, Stored& stored, std::vector<Block> blocks,
                 const WriteShare& share) {
  Inode& inode = stored.inode;
  const int64_t block_bytes = ctx.volume.options.block_bytes;
  if (inode.small_content) {
    const bool has_first = !blocks.empty() && blocks.front().index == 0;
    ASSIGN_OR_RETURN(auto content, ConvertToBlocks(ctx, batch, stored, !has_first));
    if (content) batch.Put(keys::Block(inode.ino, inode.generation, 0), std::move(*content));
  }
  BlockIndexes puts;
  int64_t size = inode.size;
  inode.data_end = inode.DataEnd();
  for (Block& block : blocks) {
    const int64_t start = static_cast<int64_t>(block.index) * block_bytes;
    if (start >= share.final_size) break;  // the file does not reach it: nothing is stored
    const int64_t inside = std::min(share.final_size - start, block_bytes);
    block.data.resize(std::min(block.data.size(), static_cast<size_t>(inside)));
    inode.data_end = std::max(inode.data_end, start + std::ssize(block.data));
    batch.Put(keys::Block(inode.ino, inode.generation, block.index), std::move(block.data),
              share.is_staged);
    puts.push_back(block.index);
    size = std::max(size, start + inside);
  }
  if (share.last) size = share.final_size;
  ASSIGN_OR_RETURN(inode.bytes_allocated, AllocationAfter(ctx, inode, puts, {}, size));
  inode.size = size;
  if (inode.preallocated_blocks_end <= BlocksOf(size, static_cast<uint32_t>(block_bytes))) {
    inode.preallocated_blocks_end = 0;
  }
  return {};
}

// Whether the record is all that a share reads. Comparing its value is then as safe as comparing
// its version.
bool ReadsOnlyRecord(const Context& ctx, const Inode& inode, std::span<const BlockRange> ranges) {
  const uint32_t block_bytes = ctx.volume.options.block_bytes;
  return !inode.small_content && !inode.has_large_xattrs && IsDense(inode, block_bytes) &&
         !MergeReadsBlocks(inode, ranges, block_bytes);
}

void PutShareRecord(const Context& ctx, Batch& batch, const Stored& stored,
                    const WriteShare& share) {
  Bytes key = RecordKey(ctx, stored);
  if (!share.last) {
    // The first compare selects the home. This one always holds.
    Bytes blocks = keys::BlockPrefix(stored.inode.ino, stored.inode.generation);
    if (!ctx.kv.slots().AreTogether(blocks, key)) batch.RequireAbsent(std::move(blocks));
  }
  if (!share.record_value) return PutRecord(ctx, batch, stored);
  batch.RequireValue(key, *share.record_value);
  batch.Put(std::move(key), EncodeRecord(stored));
}

// Leaves in `stored` what it has tried to store.
Result<std::optional<Node>> CommitShare(const Context& ctx, Stored& stored, const WriteShare& share,
                                        Batch& batch, int64_t freed = 0) {
  const int64_t allocated = stored.inode.bytes_allocated;
  if (!share.ranges.empty() || share.final_size > stored.inode.size) {
    RETURN_IF_ERROR(CheckHasContent(stored.inode));
    ASSIGN_OR_RETURN(std::vector<Block> blocks, MergeRanges(ctx, stored, share.ranges));
    if (stored.inode.small_content && share.final_size <= ctx.volume.options.small_bytes_max) {
      PutSmall(batch, stored, std::move(blocks), share.final_size);
    } else {
      RETURN_IF_ERROR(PutBlocks(ctx, batch, stored, std::move(blocks), share));
    }
  }
  RETURN_IF_ERROR(ApplyAttributes(ctx, batch, stored, share.attributes));
  const Usage change{.bytes = stored.inode.bytes_allocated - allocated - freed};
  ChargeContent(batch, stored.inode, change.bytes);
  PutShareRecord(ctx, batch, stored, share);
  if (share.is_granted) {
    batch.FreesSpace();
    batch.Count(ctx.usage.counting(), stored.place, change);
  } else {
    RETURN_IF_ERROR(TakeSpace(ctx, batch, stored.place, change));
  }
  if (share.basis != nullptr) share.basis->sent = ContentStamp::Of(stored.inode);
  const auto reply = CommitFile(ctx, batch, stored.inode.ino);
  if (!reply && reply.error().code == ErrorCode::kUnknownOutcome && share.basis != nullptr)
    share.basis->NoteInDoubt(ContentStamp::Of(stored.inode));
  RETURN_IF_ERROR(reply);
  if (!reply->succeeded) return kLost;
  if (share.basis != nullptr) share.basis->NoteStored(ContentStamp::Of(stored.inode));
  return stored.node();
}

enum class ShareKind : uint8_t { kStaged, kPlain, kLast };

// `previous` is the file as the share before has stored it, and is set for the next one.
Result<std::optional<Node>> TryWriteShare(const Context& ctx, const WriteBackRequest& request,
                                          std::span<const BlockRange> ranges, ShareKind kind,
                                          std::optional<Stored>& previous) {
  const bool last = kind == ShareKind::kLast;
  Stored stored;
  std::optional<Bytes> record_value;
  if (previous && ReadsOnlyRecord(ctx, previous->inode, ranges)) {
    stored = *std::exchange(previous, std::nullopt);
    record_value = EncodeRecord(stored);
  } else {
    ASSIGN_OR_RETURN(stored, LoadByRef(ctx, request.ref));
  }
  if (ChangesNothing(request)) return stored.node();
  if (HasContent(request) && !stored.inode.IsRegular()) {
    return Fail(ErrorCode::kInvalidArgument, "not a regular file");
  }
  RETURN_IF_ERROR(CheckBasis(request, stored.inode));
  Batch batch;
  if (request.passes_directory_quotas) batch.PassQuotas();
  const int64_t freed = request.replace ? stored.inode.bytes_allocated : 0;
  if (request.replace) TruncateToNothing(ctx, batch, stored);
  const Time now = TimeFromNanos(ctx.clock.WallNanos());
  const WriteShare share{
      ranges,
      std::max(stored.inode.size, request.size.value_or(0)),
      last ? ToChange(request, stored.inode, now) : RestrictionsOf(request, stored.inode, now),
      last,
      request.basis,
      request.is_granted,
      std::move(record_value),
      kind == ShareKind::kStaged};
  auto outcome = CommitShare(ctx, stored, share, batch, freed);
  if (outcome && *outcome && !last) previous = std::move(stored);
  return outcome;
}

// False: it was not stored, and plain shares should follow. They win a race more easily, and can
// use the last free space.
Result<bool> TryStagedShare(const Context& ctx, const WriteBackRequest& request,
                            std::span<const BlockRange> ranges, std::optional<Stored>& previous) {
  const auto outcome = TryWriteShare(ctx, request, ranges, ShareKind::kStaged, previous);
  if (outcome) return outcome->has_value();
  switch (outcome.error().code) {
    case ErrorCode::kNoSpace:
    case ErrorCode::kConflict:
    case ErrorCode::kUnsupported:  // the node has not heard of the cluster's upgrade yet
      return false;
    default:
      return Fail(outcome.error());
  }
}

// Asks the node for the outcome of the unconfirmed attempt. The attempt stays unconfirmed only if
// the node may have forgotten it.
Status AskForOutcome(const Context& ctx, PendingAppend& append) {
  if (!append.unconfirmed || !append.unconfirmed->query) return {};
  ASSIGN_OR_RETURN(const auto reply, ctx.kv.Transact(*append.unconfirmed->query));
  const int64_t age_nanos = ctx.clock.MonotonicNanos() - append.unconfirmed->began_nanos;
  if (reply.succeeded) append.data.clear();
  if (reply.succeeded || age_nanos < kAppendOutcomeKeptNanos) append.unconfirmed.reset();
  return {};
}

// For an attempt whose outcome no node remembers.
// Whether it must not be repeated: its bytes are in the file, or
// a later truncation has cut off the place where they went.
//
// If the attempt is still in flight, it compares a version that is not newer than `stored`. So at
// most one of it and the caller's transaction commits, and a caller that loses asks again.
Result<bool> IsSettled(const Context& ctx, const Stored& stored, const PendingAppend& append) {
  const int64_t offset = append.unconfirmed->offset;
  const Inode& inode = stored.inode;
  if (inode.generation != append.unconfirmed->generation || inode.size < offset) return true;
  if (inode.size - offset < static_cast<int64_t>(append.data.size())) return false;
  const auto ranges = RangesOf(offset, append.data, ctx.volume.options.block_bytes);
  ASSIGN_OR_RETURN(const auto blocks,
                   ReadBlocks(ctx, stored.node(), ranges.front().index, ranges.size()));
  const auto holds = [](const Block& block, const BlockRange& range) {
    return block.data.size() >= range.begin &&
           ByteView(block.data).substr(range.begin).starts_with(range.data);
  };
  return std::equal(blocks.begin(), blocks.end(), ranges.begin(), ranges.end(), holds);
}

// For an attempt that IsSettled. Another client may have appended equal bytes at that offset,
// unless the file is still as the attempt left it. The mount then rescues the acknowledged bytes.
Status CheckBytesAreOwn(WriteBasis& basis, const Inode& inode,
                        const PendingAppend::Attempt& attempt) {
  const bool is_cut_off = inode.generation != attempt.generation || inode.size < attempt.offset;
  const auto& sent = basis.sent;
  if (is_cut_off || (sent && sent->mtime == inode.mtime && sent->size == inode.size)) return {};
  basis.was_rejected = true;
  return Fail(ErrorCode::kIo,
              "an append may or may not be stored: the cluster has forgotten its outcome, and "
              "another client has changed the file");
}

Result<std::optional<Node>> TryAppend(const Context& ctx, const WriteBackRequest& changes,
                                      PendingAppend& append) {
  ASSIGN_OR_RETURN(Stored stored, LoadByRef(ctx, changes.ref));
  if (!stored.inode.IsRegular()) return Fail(ErrorCode::kInvalidArgument, "not a regular file");
  RETURN_IF_ERROR(CheckBasis(changes, stored.inode));
  ByteView data = append.data;
  if (append.unconfirmed) {
    const Result<bool> settled = IsSettled(ctx, stored, append);
    if (!settled && settled.error().code == ErrorCode::kStale) return kLost;
    if (!settled) return Fail(settled.error());
    if (*settled && changes.basis != nullptr)
      RETURN_IF_ERROR(CheckBytesAreOwn(*changes.basis, stored.inode, *append.unconfirmed));
    if (*settled) data = {};
  }
  const int64_t offset = stored.inode.size;
  const uint64_t generation = stored.inode.generation;
  const int64_t began_nanos = ctx.clock.MonotonicNanos();
  const int64_t end = offset + static_cast<int64_t>(data.size());
  if (end > kFileBytesMax)
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  const Time now = TimeFromNanos(ctx.clock.WallNanos());
  AttributeChange change = ToChange(changes, stored.inode, now);
  change.mtime = changes.mtime.value_or(now);
  change.ctime = changes.ctime.value_or(now);
  // The kernel removes file capabilities before a write, but not before one with direct I/O.
  change.drop_capability = true;
  const auto ranges = RangesOf(offset, data, ctx.volume.options.block_bytes);
  Batch batch;
  if (changes.passes_directory_quotas) batch.PassQuotas();
  batch.EndHolds(changes.quota_holder);
  if (ctx.append_ids != nullptr) batch.SetRequestId(ctx.append_ids->Take());
  auto outcome = CommitShare(ctx, stored,
                             {ranges, end, change, true, changes.basis, changes.is_granted}, batch);
  const client::Transaction& sent = batch.transaction();
  if (outcome || outcome.error().code != ErrorCode::kUnknownOutcome) {
    if (ctx.append_ids != nullptr) ctx.append_ids->Release(*sent.request_id);
    // Only an unconfirmed append is recognised in the file, so no other may count as stored.
    if (changes.basis != nullptr && !append.unconfirmed) changes.basis->sent.reset();
  } else if (!data.empty()) {
    // Of two attempts with unknown outcomes either may commit, so one query cannot settle both.
    const bool can_query = sent.request_id && !append.unconfirmed;
    if (!append.unconfirmed) append.unconfirmed = PendingAppend::Attempt{};
    PendingAppend::Attempt& attempt = *append.unconfirmed;
    attempt.offset = offset;
    attempt.generation = generation;
    attempt.began_nanos = began_nanos;
    attempt.ctime = changes.ctime;
    attempt.query.reset();
    if (can_query) attempt.query = OutcomeQuery(sent);
  }
  return outcome;
}

}  // namespace

Result<Node> WriteBack(const Context& ctx, const WriteBackRequest& request) {
  RETURN_IF_ERROR(CheckRequest(ctx, request));
  std::optional<Stored> previous;
  std::span<const BlockRange> rest = request.ranges;
  // A replacement must be one transaction, and a full store has no space for staged blocks.
  bool may_stage = !request.replace && !request.is_granted;
  for (;;) {
    if (const auto staged = may_stage ? StagedShare(ctx, rest) : rest.first(0); !staged.empty()) {
      ASSIGN_OR_RETURN(may_stage, TryStagedShare(ctx, request, staged, previous));
      if (may_stage) rest = rest.subspan(staged.size());
      continue;
    }
    const auto ranges = FirstShare(rest, ctx.volume.options.block_bytes, kBatchBytesMax);
    rest = rest.subspan(ranges.size());
    Result<Node> node = Change<Node>(ctx, "write", [&](const Context& now) {
      return TryWriteShare(now, request, ranges,
                           rest.empty() ? ShareKind::kLast : ShareKind::kPlain, previous);
    });
    if (!node || rest.empty()) return node;
  }
}

Result<Node> Append(const Context& ctx, const WriteBackRequest& changes, PendingAppend& append) {
  const bool was_sent = append.unconfirmed && changes.ctime &&
                        append.unconfirmed->ctime == changes.ctime && !HasContent(changes) &&
                        !changes.mode && !changes.uid && !changes.gid;
  RETURN_IF_ERROR(AskForOutcome(ctx, append));
  if (append.data.empty() && was_sent) {
    // Storing its times again would hide another client's later write.
    ASSIGN_OR_RETURN(const Stored stored, LoadByRef(ctx, changes.ref));
    RETURN_IF_ERROR(CheckBasis(changes, stored.inode));
    if (changes.basis != nullptr) changes.basis->NoteStored(ContentStamp::Of(stored.inode));
    return stored.node();
  }
  if (append.data.empty()) return WriteBack(ctx, changes);
  if (append.data.size() > kAppendBytesMax) {
    return Fail(ErrorCode::kInvalidArgument, "one append is limited to 1 MiB");
  }
  if (HasContent(changes)) RETURN_IF_ERROR(WriteBack(ctx, changes));
  return Change<Node>(ctx, "append",
                      [&](const Context& now) { return TryAppend(now, changes, append); });
}

}  // namespace metaring::fusefs
