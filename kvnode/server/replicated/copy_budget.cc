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

// Damage is left to the command, which meets and reports it.
CopyBudget::Copies CopyBudget::Estimate(state::Scope scope, ByteView command,
                                        log::SpaceUse use) const {
  if (!free_disk_bytes_) return {};
  // A full store refuses puts, and they must not cancel its backup. Most puts need no read here.
  if (use == log::SpaceUse::kNormal && (!uses_.IsAnyRecent() || store_.usage().Full())) return {};
  const auto view = store_.NewView();
  if (!view) return {};
  const auto all = state::ReadCheckpoints(**view, scope);
  if (!all) return {};
  Copies copies{.scope = scope};
  uint64_t mark = 0;
  for (const state::Checkpoint& each : *all) {
    if (each.ending) continue;
    copies.checkpoints.push_back(each.id);
    mark = each.mark;
  }
  if (mark == 0) return {};
  const auto decoded = state::DecodeCommand(command);
  if (!decoded) return {};
  for (const ByteView key : std::visit(ReplacedKeys(), decoded->body)) {
    const store::ReadScope reading(**view);
    const size_t loaded = CountLoadedValues(**view);
    const Bytes data_key = state::StoreKey(scope, state::KeyKind::kData, key);
    const auto raw = (*view)->Get(data_key);
    if (!raw || !*raw || !state::IsSeenAt(mark, data_key, **raw)) continue;
    const bool is_inline = CountLoadedValues(**view) == loaded;
    copies.bytes += data_key.size() + (*raw)->size();
    copies.inline_bytes += data_key.size() + (is_inline ? (*raw)->size() : 0);
  }
  if (copies.bytes > 0) copies.free_disk_bytes = free_disk_bytes_();
  return copies;
}

bool CopyBudget::HasRoomFor(uint64_t bytes) const {
  store::Usage usage = store_.usage();
  usage.bytes_used += bytes;
  return !usage.Full() && (!free_disk_bytes_ || free_disk_bytes_() >= bytes);
}

void CopyBudget::MakeRoom(strong::Engine& engine, GroupId group, const Copies& copies) {
  if (copies.bytes == 0) return;
  const auto status = engine.Look(group);
  if (!status || status->role != raft::Role::kLeader) return;
  if (const int64_t period = clock_.MonotonicNanos() / kCopyPeriodNanos; period != period_) {
    bytes_before_ = period == period_ + 1 ? bytes_now_ : 0;
    bytes_now_ = 0;
    period_ = period;
  }
  // A full replica has only its reserve, and may keep in data.mdb what this one has in value files.
  const bool is_any_full = std::ranges::any_of(
      status->members, [&](const auto& member) { return engine.IsFull(member.node); });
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
