// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/lost_rows.h"

#include <algorithm>

namespace metaring::eventual {
namespace {

// Whether a row that starts with `prefix` may be missing.
bool Touches(const std::vector<store::LostRange>& lost, const Bytes& prefix) {
  return std::ranges::any_of(lost, [&](const store::LostRange& range) {
    return range.after < PrefixEnd(prefix) && (range.before.empty() || prefix < range.before);
  });
}

void CheckSlot(Context& context, const std::vector<store::LostRange>& lost, Scope scope,
               bool trusts_states) {
  const auto touches = [&](RowKind kind) { return Touches(lost, RowKey(scope, kind)); };
  // With its tree and its state intact, a recount shows whether the slot has lost a record.
  const bool is_unverifiable =
      !trusts_states || touches(RowKind::kLeaf) || touches(RowKind::kState);
  if (!is_unverifiable && !touches(RowKind::kRecord) && !touches(RowKind::kContinuation) &&
      !touches(RowKind::kTombstone)) {
    return;
  }
  Replica& replica = context.replicas.Of(scope);
  context.replicas.Recount(replica);
  if (is_unverifiable && (replica.records > 0 || context.layout->IsReplica(scope, context.self))) {
    context.replicas.MarkUnfilled(replica, Loss::kUnknownKeys);
  }
}

}  // namespace

void UnfillLostSlots(Context& context, const std::vector<store::LostRange>& lost) {
  if (lost.empty()) return;
  // These two rows say which of the slots' states are valid.
  const bool trusts_states = !Touches(lost, Bytes(kMetaRow)) && !Touches(lost, Bytes(kLossRow));
  for (const auto& [id, keyspace] : context.layout->keyspaces()) {
    for (size_t index = 0; index < keyspace.slots->size(); ++index) {
      CheckSlot(context, lost, {id, SlotId(static_cast<uint16_t>(index))}, trusts_states);
    }
  }
}

}  // namespace metaring::eventual
