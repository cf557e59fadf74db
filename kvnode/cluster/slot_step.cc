// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/slot_step.h"

#include <algorithm>
#include <utility>

#include "kvnode/client/wire/wire.h"
#include "kvnode/client/wire/wire_lease.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/wire_checks.h"
#include "kvnode/state/locks.h"
#include "kvnode/state/machine.h"
#include "kvnode/state/read.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::cluster {
namespace {

using state::Op;
using state::Transaction;

wire::TransactionId ToWire(state::TxnId id) {
  wire::TransactionId to;
  to.__set_born(static_cast<int64_t>(id.born));
  to.__set_unique(static_cast<int64_t>(id.unique));
  return to;
}

state::TxnId FromWire(const wire::TransactionId& from) {
  return {static_cast<uint64_t>(from.born), static_cast<uint64_t>(from.unique)};
}

// A step of another kind is nobody's to ask for.
struct CheckBody {
  Status operator()(const state::Prepare& prepare) const {
    if (prepare.part.request_id || !prepare.part.else_reads.empty()) {
      return Fail(ErrorCode::kInvalidArgument,
                  "command: a prepare may contain only compares and ops");
    }
    return state::Validate(prepare.part);
  }
  Status operator()(const state::Settle& /*settle*/) const { return {}; }
  Status operator()(const state::Resolve& /*resolve*/) const { return {}; }
  Status operator()(const state::Forget& forget) const {
    if (forget.ids.size() <= state::kForgottenAtOnceMax) return {};
    return Fail(ErrorCode::kInvalidArgument, "command: too many transaction ids to forget");
  }
  Status operator()(const state::BeginCheckpoint& /*begin*/) const { return {}; }
  Status operator()(const state::EndCheckpoint& /*end*/) const { return {}; }
  Status operator()(const state::EditSnapshots& /*edit*/) const { return {}; }
  Status operator()(const state::Trim& /*trim*/) const { return {}; }
  Status operator()(const state::Expire& expire) const {
    for (const Bytes& key : expire.keys) RETURN_IF_ERROR(state::ValidateKey(key));
    if (expire.keys.size() <= state::kDueKeysMax) return {};
    return Fail(ErrorCode::kInvalidArgument, "command: too many keys to expire");
  }
  Status operator()(const state::EditChangeList& /*edit*/) const { return {}; }
  template <typename Body>
  Status operator()(const Body& /*body*/) const {
    return Fail(ErrorCode::kInvalidArgument, "command: not a step of a cross-slot transaction");
  }
};

bool UsesReserve(const state::Command& command) {
  if (const auto* const edit = std::get_if<state::EditSnapshots>(&command.body)) {
    return edit->action != state::EditSnapshots::Action::kGrowList;
  }
  const auto* const prepare = std::get_if<state::Prepare>(&command.body);
  return prepare == nullptr || state::MayUseReserve(prepare->part);
}

Status TakeCommand(SlotStep& step, Bytes&& raw, const std::optional<lease::Claim>& claim) {
  const auto command = state::DecodeCommand(raw);
  if (!command) return Fail(ErrorCode::kInvalidArgument, "command: cannot be decoded");
  if (command->scope.slot != strong::SlotOf(step.group) ||
      command->scope.keyspace != step.keyspace) {
    return Fail(ErrorCode::kInvalidArgument, "command: belongs to another slot or keyspace");
  }
  const auto* const plain = std::get_if<state::Transaction>(&command->body);
  const bool changes_map = plain != nullptr && step.group == kMapGroup;
  RETURN_IF_ERROR(changes_map ? state::Validate(*plain) : std::visit(CheckBody(), command->body));
  step.uses_reserve = UsesReserve(*command);
  const auto* const prepare = std::get_if<state::Prepare>(&command->body);
  if (claim && prepare != nullptr) step.leases = lease::AccessOf(prepare->part, *claim);
  const auto* const expire = std::get_if<state::Expire>(&command->body);
  if (claim && expire != nullptr) step.leases = WritesOf(expire->keys);
  step.command = std::move(raw);
  return {};
}

wire::CheckpointStep ToWire(const CheckpointStep& step) {
  wire::CheckpointStep to;
  to.__set_id(static_cast<int64_t>(step.id.value()));
  if (step.ask != CheckpointStep::Ask::kStill) to.__set_ask(static_cast<int32_t>(step.ask));
  if (step.hold) to.__set_hold_ms(static_cast<int32_t>(step.hold->count()));
  return to;
}

CheckpointStep FromWire(const wire::CheckpointStep& from, Checks& checks) {
  CheckpointStep to{state::CheckpointId(static_cast<uint64_t>(from.id)), std::nullopt};
  using Ask = CheckpointStep::Ask;
  to.ask =
      static_cast<Ask>(checks.Number("checkpoint.ask", from.ask, static_cast<int>(Ask::kMark)));
  if (from.__isset.hold_ms) {
    to.hold = std::chrono::milliseconds(
        checks.Number("checkpoint.hold_ms", from.hold_ms, kHoldMax.count()));
  }
  return to;
}

}  // namespace

lease::Access ReadsOf(const std::vector<Bytes>& keys, lease::Claim claim) {
  lease::Access access{std::move(claim), {}, {}};
  for (const Bytes& key : keys) access.reads.push_back(lease::Span::Key(key));
  return access;
}

lease::Access WritesOf(const std::vector<Bytes>& keys) {
  lease::Access access;
  for (const Bytes& key : keys) access.writes.push_back(lease::Span::Key(key));
  return access;
}

wire::SlotStepRequest ToWire(const Envelope& envelope, const SlotStep& step) {
  wire::SlotStepRequest to;
  to.__set_cluster_id(envelope.cluster_id);
  to.__set_from_node(static_cast<int64_t>(envelope.from.value()));
  to.__set_to_node(static_cast<int64_t>(envelope.to.value()));
  to.__set_group(static_cast<int32_t>(step.group.value()));
  to.__set_keyspace_id(static_cast<int32_t>(step.keyspace.value()));
  to.__set_directory(static_cast<int64_t>(envelope.directory));
  to.__set_replaced_epoch(envelope.replaced_epoch);
  to.__set_cluster_version_max(static_cast<int32_t>(envelope.version_max));
  if (step.relay_to) to.__set_relay_to(static_cast<int64_t>(step.relay_to->value()));
  if (step.leases) {
    to.__set_lease(client::ToWire(step.leases->claim));
    to.__set_lease_owner(static_cast<int64_t>(step.leases->claim.caller.owner));
  }
  if (!step.command.empty()) {
    to.__set_command(step.command);
  } else if (step.inquired) {
    to.__set_inquired(ToWire(*step.inquired));
  } else if (step.checkpoint) {
    to.__set_checkpoint(ToWire(*step.checkpoint));
  } else {
    to.__set_keys(step.keys);
  }
  return to;
}

Envelope EnvelopeOf(const wire::SlotStepRequest& request) {
  // No node has a negative id, nor a directory.
  return {request.cluster_id,
          NodeId(static_cast<uint64_t>(request.from_node)),
          NodeId(static_cast<uint64_t>(request.to_node)),
          0,
          static_cast<uint64_t>(request.directory),
          request.replaced_epoch,
          placement::ClusterVersionOf(request.cluster_version_max)};
}

Result<SlotStep> FromWire(wire::SlotStepRequest&& request) {
  SlotStep step;
  step.group = GroupId(static_cast<uint32_t>(request.group));
  step.keyspace = KeyspaceId(static_cast<uint32_t>(request.keyspace_id));
  const auto& has = request.__isset;
  if (int{has.command} + int{has.inquired} + int{has.keys} + int{has.checkpoint} != 1) {
    return Fail(ErrorCode::kInvalidArgument,
                "exactly one of command, inquired, keys and checkpoint is required");
  }
  std::optional<lease::Claim> claim;
  if (has.lease) {
    ASSIGN_OR_RETURN(claim,
                     client::FromWire(request.lease, static_cast<uint64_t>(request.lease_owner)));
  }
  if (has.command) RETURN_IF_ERROR(TakeCommand(step, std::move(request.command), claim));
  if (has.inquired) step.inquired = FromWire(request.inquired);
  Checks checks;
  if (has.checkpoint) step.checkpoint = FromWire(request.checkpoint, checks);
  checks.AtMost("keys", request.keys.size(), state::kTransactionItemsMax);
  RETURN_IF_ERROR(checks.Take());
  if (has.relay_to) {
    const bool is_for_a_node = step.checkpoint && step.checkpoint->hold;
    if (request.relay_to < 0 || (request.relay_to != 0) != is_for_a_node) {
      return Fail(ErrorCode::kInvalidArgument,
                  "relay_to: must be a node id for a step with hold_ms, and 0 for any other");
    }
    step.relay_to = NodeId(static_cast<uint64_t>(request.relay_to));
  }
  for (const Bytes& key : request.keys) RETURN_IF_ERROR(state::ValidateKey(key));
  step.keys = std::move(request.keys);
  if (claim && has.keys) step.leases = ReadsOf(step.keys, *claim);
  return step;
}

wire::SlotStepReply ToWire(state::Applied&& applied) {
  wire::SlotStepReply to;
  to.__set_state(static_cast<wire::TransactionState::type>(applied.state));
  to.__set_floor(ToWire(applied.floor));
  for (const state::LockHolder& holder : applied.held_by) {
    wire::LockHolder& each = to.held_by.emplace_back();
    each.__set_id(ToWire(holder.id));
    each.__set_home(holder.home.value());
  }
  to.__isset.held_by = !to.held_by.empty();
  to.__set_reply(client::ToWire(state::TransactReply(std::move(applied))));
  return to;
}

Result<state::Applied> FromWire(wire::SlotStepReply&& reply) {
  ASSIGN_OR_RETURN(state::Applied applied, client::FromWire(std::move(reply.reply)));
  Checks checks;
  applied.state =
      checks.Enum("state", reply.state, state::TxnState::kUndecided, state::TxnState::kAborted);
  applied.floor = FromWire(reply.floor);
  checks.AtMost("held_by", reply.held_by.size(), state::kHoldersNamedMax);
  for (const wire::LockHolder& holder : reply.held_by) {
    applied.held_by.push_back(
        {FromWire(holder.id), checks.IdOf<SlotId>("held_by.home", holder.home, UINT16_MAX)});
  }
  RETURN_IF_ERROR(checks.Take());
  return applied;
}

}  // namespace metaring::cluster
