// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/copy_budget.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "kvnode/base/logging.h"
#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/state/machine.h"

namespace metaring::server {
namespace {

// Twice the default age of an overlay: LMDB reuses a page two flushes after it was freed.
constexpr int64_t kCopyPeriodNanos = 10'000'000'000;
constexpr int64_t kSpaceLookNanos = 50'000'000;

// A Prepare stands for its Settle, which names no keys.
struct ReplacedKeys {
  using Keys = std::vector<ByteView>;

  Keys operator()(const state::Transaction& transaction) const {
    Keys keys;
    keys.reserve(transaction.then_ops.size());
    for (const state::Op& op : transaction.then_ops) keys.emplace_back(op.key);
    return keys;
  }
  Keys operator()(const state::Prepare& prepare) const { return (*this)(prepare.part); }
  Keys operator()(const state::Decide& decide) const {
    return decide.verdict == state::Decide::Verdict::kCommit ? (*this)(decide.part) : Keys();
  }
  Keys operator()(const state::Publish& publish) const { return {publish.key}; }
  Keys operator()(const state::Expire& expire) const {
    return {expire.keys.begin(), expire.keys.end()};
  }
  template <typename Body>
  Keys operator()(const Body& /*body*/) const {
    return {};
  }
};

size_t CountLoadedValues(const store::View& view) {
  return view.loaded_values() == nullptr ? 0 : view.loaded_values()->size();
}

}  // namespace

CopyBudget::CopyBudget(const store::Store& store, const Clock& clock, const CheckpointUses& uses,
                       FreeDiskBytes free_disk_bytes)
    : store_(store), clock_(clock), uses_(uses), free_disk_bytes_(std::move(free_disk_bytes)) {}

bool CopyBudget::IsShortOfSpace() const {
  constexpr uint64_t kAmpleBytes = uint64_t{1} << 30;
  const int64_t now_ns = clock_.MonotonicNanos();
  if (now_ns >= look_at_disk_ns_) {
    if (!HasRoomFor(kAmpleBytes)) short_until_ns_ = now_ns + kCopyPeriodNanos;
    look_at_disk_ns_ = now_ns + kSpaceLookNanos;
  }
  return now_ns < short_until_ns_;
}

// Damage is left to the command, which meets and reports it.
CopyBudget::Copies CopyBudget::Estimate(state::Scope scope, ByteView command,
                                        log::SpaceUse use) const {
  if (!free_disk_bytes_) return {};
  const bool is_short = IsShortOfSpace();
  // A full store refuses puts, and they must not cancel its backup. Most puts need no read here.
  const bool may_keep = is_short || uses_.IsAnyRecent();
  if (use == log::SpaceUse::kNormal && (!may_keep || store_.usage().Full())) return {};
  const auto view = store_.NewView();
  if (!view) return {};
  const auto all = state::ReadCheckpoints(
      **view, scope, is_short ? state::Pinned::kWith : state::Pinned::kWithout);
  if (!all) return {};
  Copies copies{.scope = scope};
  uint64_t mark = 0;
  uint64_t pinned_mark = 0;
  for (const state::Checkpoint& each : *all) {
    if (each.ending) continue;
    if (!each.pinned) copies.checkpoints.push_back(each.id);
    (each.pinned ? pinned_mark : mark) = each.mark;
  }
  if (mark == 0 && pinned_mark == 0) return {};
  const auto decoded = state::DecodeCommand(command);
  if (!decoded) return {};
  uint64_t freed_bytes = 0;
  uint64_t pinned_file_bytes = 0;
  for (const ByteView key : std::visit(ReplacedKeys(), decoded->body)) {
    const store::ReadScope reading(**view);
    const size_t loaded = CountLoadedValues(**view);
    const Bytes data_key = state::StoreKey(scope, state::KeyKind::kData, key);
    const auto raw = (*view)->Get(data_key);
    if (!raw || !*raw) continue;
    const bool is_inline = CountLoadedValues(**view) == loaded;
    const uint64_t inline_bytes = data_key.size() + (is_inline ? (*raw)->size() : 0);
    if (pinned_mark != 0 && state::IsSeenAt(pinned_mark, data_key, **raw)) {
      constexpr uint64_t kRowBytes = 64;
      // Mounts must be able to renew their sessions and locks.
      if (key.starts_with("/~/")) continue;
      copies.pinned_bytes += inline_bytes + key.size() + kRowBytes;
      if (!is_inline) pinned_file_bytes += (*raw)->size();
    } else if (mark != 0 && state::IsSeenAt(mark, data_key, **raw)) {
      copies.bytes += data_key.size() + (*raw)->size();
      copies.inline_bytes += inline_bytes;
    } else {
      freed_bytes += (*raw)->size();
    }
  }
  copies.frees_more = freed_bytes > copies.pinned_bytes + command.size();
  copies.pins_value_files = pinned_file_bytes > freed_bytes;
  if (copies.bytes + copies.pinned_bytes > 0) copies.free_disk_bytes = free_disk_bytes_();
  return copies;
}

bool CopyBudget::HasRoomFor(uint64_t bytes) const {
  store::Usage usage = store_.usage();
  usage.bytes_used += bytes;
  return !usage.Full() && (!free_disk_bytes_ || free_disk_bytes_() >= bytes);
}

Status CopyBudget::MakeRoom(strong::Engine& engine, GroupId group, const Copies& copies) {
  if (!free_disk_bytes_) return {};
  const int64_t now_ns = clock_.MonotonicNanos();
  if (copies.bytes + copies.pinned_bytes == 0 && now_ns < look_at_peers_ns_) return {};
  look_at_peers_ns_ = now_ns + kSpaceLookNanos;
  const auto status = engine.Look(group);
  if (!status || status->role != raft::Role::kLeader) return {};
  if (const int64_t period = now_ns / kCopyPeriodNanos; period != period_) {
    bytes_before_ = period == period_ + 1 ? bytes_now_ : 0;
    bytes_now_ = 0;
    period_ = period;
  }
  const auto full = std::ranges::count_if(
      status->members, [&](const auto& member) { return engine.IsFull(member.node); });
  const bool lacks_majority = 2 * full >= std::ssize(status->members);
  const bool is_full = lacks_majority || store_.usage().Full();
  if (is_full) short_until_ns_ = now_ns + kCopyPeriodNanos;
  if (full == 0 && !is_full) pinned_while_full_ = 0;
  if (copies.pinned_bytes > 0) {
    RETURN_IF_ERROR(AdmitPinned(copies, is_full && !copies.frees_more,
                                lacks_majority && status->members.size() > 1));
  }
  if (copies.bytes > 0) EndCheckpointsIfNeeded(engine, group, copies, full > 0);
  return {};
}

Status CopyBudget::AdmitPinned(const Copies& copies, bool is_full, bool needs_full_follower) {
  const uint64_t reserve = store_.usage().bytes_reserve;
  const uint64_t room = reserve / 4 + copies.free_disk_bytes / 2;
  // Removing a file that is newer than the snapshots frees space, but changes its directory too.
  const bool fits = !is_full || pinned_while_full_ + copies.pinned_bytes <= reserve / 16;
  // A follower may have in data.mdb what this node has in value files. If copying it stalled a
  // majority, not even the snapshot could be deleted.
  const bool may_stall = needs_full_follower && copies.pins_value_files;
  if (!fits || may_stall || copies.pinned_bytes > room) {
    return Fail(ErrorCode::kNoSpace,
                "the disk or the quota is full, and a snapshot would keep the old data; free space "
                "with `kvctl snapshot delete`");
  }
  if (bytes_before_ + bytes_now_ + copies.pinned_bytes > room) {
    return Fail(ErrorCode::kBusy,
                "the nearly full node is copying data for snapshots; retry later");
  }
  bytes_now_ += copies.pinned_bytes;
  if (is_full) pinned_while_full_ += copies.pinned_bytes;
  return {};
}

void CopyBudget::EndCheckpointsIfNeeded(strong::Engine& engine, GroupId group, const Copies& copies,
                                        bool is_any_full) {
  // A full replica has only its reserve, and may keep in data.mdb what this one has in value files.
  const uint64_t bytes = is_any_full ? copies.bytes : copies.inline_bytes;
  const uint64_t room =
      store_.usage().bytes_reserve / 4 + (is_any_full ? 0 : copies.free_disk_bytes / 2);
  if (bytes_before_ + bytes_now_ + bytes <= room) {
    bytes_now_ += bytes;
    return;
  }
  LogWarn("checkpoints",
          "dropping the checkpoints of keyspace {} in slot {}: a node is too full to keep {} more "
          "bytes for them",
          copies.scope.keyspace.value(), copies.scope.slot.value(), bytes);
  // One command stops a checkpoint from keeping records, and LeftoverSweep erases the rest. An
  // engine that refuses it refuses the caller's command too.
  for (const state::CheckpointId id : copies.checkpoints) {
    engine.Propose(group, state::EncodeCommand(copies.scope, 0, state::EndCheckpoint{id}),
                   log::SpaceUse::kReserve, [](const Result<state::Applied>& /*ended*/) {});
  }
}

}  // namespace metaring::server
