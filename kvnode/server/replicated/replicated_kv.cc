// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/replicated_kv.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "kvnode/cluster/groups.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/state/read.h"

namespace metaring::server {
namespace {

using state::Compare;
using state::Op;
using state::RequestId;
using state::ScanPage;
using state::ScanRequest;
using state::Transaction;
using state::TransactReply;

// Chunks of a large value that are under way at a time, so that it leaves room for others.
constexpr size_t kChunksAtATime = 8;
// While too much of others waits for disks.
constexpr int kStageAttemptsMax = 500;
constexpr std::chrono::milliseconds kStagePause{10};

log::SpaceUse UseOf(const Transaction& transaction) {
  return state::MayUseReserve(transaction) ? log::SpaceUse::kReserve : log::SpaceUse::kNormal;
}

// The map is published before the keyspaces that are made from it.
strong::ClassId ClassOfKeyspace(const cluster::CurrentMap& map, const client::KeyspaceInfo& info) {
  const auto view = map.Get();
  if (view != nullptr) return cluster::ClassIdOf(view->map(), info);
  return cluster::ClassIdOf(info.options.replicas, info.options.write_ack);
}

}  // namespace

ReplicatedKv::ReplicatedKv(ReplicatedParts& parts, client::KeyspaceInfo info,
                           std::optional<SlotId> only_slot)
    : parts_(parts),
      info_(std::move(info)),
      class_(only_slot ? strong::ClassId(0) : ClassOfKeyspace(parts.map, info_)),
      only_slot_(only_slot) {}

std::unique_ptr<ReplicatedKv> ReplicatedKv::System(ReplicatedParts& parts) {
  return std::unique_ptr<ReplicatedKv>(new ReplicatedKv(parts, {}, SlotId(0)));
}

// --- slots ---------------------------------------------------------------------------------------

Result<SlotId> ReplicatedKv::SlotOf(ByteView key) const {
  if (only_slot_) return *only_slot_;
  uint32_t ring_size = ring_size_.load(std::memory_order_relaxed);
  if (ring_size == 0) {
    const auto view = parts_.map.Get();
    if (view == nullptr) return Fail(ErrorCode::kUnavailable, "this node has no cluster map yet");
    ring_size = view->ring().ring_size();
    ring_size_.store(ring_size, std::memory_order_relaxed);
  }
  return placement::SlotOf(info_, key, ring_size);
}

Status ReplicatedKv::CheckRange(const Compare& compare) const {
  if (compare.kind != Compare::Kind::kRangeEmpty) return {};
  if (info_.options.placement == placement::Placement::kParent && !only_slot_) {
    const Bytes limit = PrefixEnd(placement::HashedPart(info_.options.placement, compare.key));
    if (limit.empty() || compare.end <= limit) return {};
    return Fail(ErrorCode::kUnsupported,
                "range_empty: with placement parent, the range must stay within one parent");
  }
  if (!RangesAreSpread()) return {};
  return Fail(ErrorCode::kUnsupported,
              "range_empty: needs a keyspace with placement parent or whole; in this one a range "
              "spans many slots");
}

Result<std::vector<TransactionPart>> ReplicatedKv::Split(const Transaction& transaction) const {
  std::vector<TransactionPart> parts;
  const auto part_of = [&](ByteView key) -> Result<TransactionPart*> {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
    for (TransactionPart& part : parts) {
      if (part.slot == slot) return &part;
    }
    if (parts.size() == state::kTransactionSlotsMax) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("the transaction's keys are in more than {} slots",
                              state::kTransactionSlotsMax));
    }
    TransactionPart& part = parts.emplace_back();
    part.slot = slot;
    part.part.frees_space = transaction.frees_space;
    part.part.terms = transaction.terms;
    return &part;
  };
  for (uint32_t i = 0; i < transaction.compares.size(); ++i) {
    const Compare& compare = transaction.compares[i];
    RETURN_IF_ERROR(CheckRange(compare));
    ASSIGN_OR_RETURN(TransactionPart* const part, part_of(compare.key));
    part->part.compares.push_back(compare);
    part->places.push_back(i);
  }
  for (const Op& op : transaction.then_ops) {
    ASSIGN_OR_RETURN(TransactionPart* const part, part_of(op.key));
    if (op.staged != 0 && part != &parts.front()) {
      return Fail(ErrorCode::kInvalidArgument,
                  "a staged put must be in the slot of the transaction's first key");
    }
    part->part.then_ops.push_back(op);
  }
  if (parts.empty()) RETURN_IF_ERROR(part_of(transaction.else_reads.front()));
  parts.front().part.request_id = transaction.request_id;
  return parts;
}

Result<std::optional<SlotId>> ReplicatedKv::OnlySlotOf(const Transaction& transaction) const {
  std::optional<SlotId> one;
  bool several = false;
  const auto note = [&](ByteView key) -> Status {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
    several = several || (one && *one != slot);
    one = slot;
    return {};
  };
  for (const Compare& compare : transaction.compares) {
    RETURN_IF_ERROR(CheckRange(compare));
    RETURN_IF_ERROR(note(compare.key));
  }
  for (const Op& op : transaction.then_ops) RETURN_IF_ERROR(note(op.key));
  for (const Bytes& key : transaction.else_reads) RETURN_IF_ERROR(note(key));
  if (several) return std::nullopt;
  if (!one) RETURN_IF_ERROR(note(ByteView()));  // it says nothing, and that can be said anywhere
  return one;
}

bool ReplicatedKv::RangesAreSpread() const {
  if (info_.options.placement != placement::Placement::kKey || only_slot_) return false;
  const auto view = parts_.map.Get();
  return view == nullptr || view->ring().ring_size() > 1;
}

Result<std::vector<SlotId>> ReplicatedKv::AllSlots() const {
  const bool is_whole = info_.options.placement == placement::Placement::kWhole;
  if (is_whole || only_slot_) {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(ByteView()));
    return std::vector<SlotId>{slot};
  }
  const auto view = parts_.map.Get();
  if (view == nullptr) return Fail(ErrorCode::kUnavailable, "this node has no cluster map yet");
  std::vector<SlotId> slots;
  slots.reserve(view->ring().ring_size());
  for (uint32_t slot = 0; slot < view->ring().ring_size(); ++slot) {
    slots.emplace_back(static_cast<uint16_t>(slot));
  }
  return slots;
}

// --- reads ---------------------------------------------------------------------------------------

std::optional<Result<ReplicatedKv::MaybeRecord>> ReplicatedKv::TryGetStored(
    ByteView key, const ReadWay& way) const {
  if (const Status valid = state::ValidateKey(key); !valid) return Fail(valid.error());
  const Result<SlotId> slot = SlotOf(key);
  if (!slot) return Fail(slot.error());
  SharedLeaseSlot leases;
  if (MeetsLeases(way)) {
    leases = parts_.leases.TryRead(GroupOf(*slot), info_.id, key, way.claim);
    if (leases == nullptr) return std::nullopt;
  }
  auto record = settled().TryGet(class_, ScopeOf(*slot), key, way);
  if (leases != nullptr && !parts_.lease_tables.IsCurrent(*leases)) return std::nullopt;
  // Who leads instead may yet have to be elected.
  if (record && !*record && record->error().code == ErrorCode::kUnavailable) return std::nullopt;
  return record;
}

Result<ReplicatedKv::MaybeRecord> ReplicatedKv::GetStored(ByteView key, const ReadWay& way) const {
  const Bytes one(key);
  if (way.mode != ReadMode::kStale && !way.at) {
    RETURN_IF_ERROR(state::ValidateKey(key));
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
    RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
    ASSIGN_OR_RETURN(const LeaseSlots leases,
                     AwaitLeases(std::span(&slot, 1), std::span(&one, 1), way));
    ASSIGN_OR_RETURN(const auto ticket, parts_.reads.AwaitTicket(GroupOf(slot), way.mode));
    // Most often that was all that it lacked.
    if (auto record = settled().TryGet(class_, ScopeOf(slot), key, way, ticket)) {
      RETURN_IF_ERROR(ConfirmLeases(leases));
      return *std::move(record);
    }
  }
  ASSIGN_OR_RETURN(std::vector<MaybeRecord> records, MultiGetStored(std::span(&one, 1), way));
  return std::move(records.front());
}

Result<std::vector<ReplicatedKv::MaybeRecord>> ReplicatedKv::MultiGetStored(
    std::span<const Bytes> keys, const ReadWay& way) const {
  if (keys.size() > state::kMultiGetKeysMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("keys has {} elements; the limit is {}",
                                                         keys.size(), state::kMultiGetKeysMax));
  }
  std::vector<SlotId> slots;
  slots.reserve(keys.size());
  for (const Bytes& key : keys) {
    RETURN_IF_ERROR(state::ValidateKey(key));
    ASSIGN_OR_RETURN(slots.emplace_back(), SlotOf(key));
  }
  ASSIGN_OR_RETURN(const LeaseSlots leases, AwaitLeases(slots, keys, way));
  auto records = settled().MultiGet(class_, info_.id, slots, keys, way);
  if (records) RETURN_IF_ERROR(ConfirmLeases(leases));
  return records;
}

Result<ScanPage> ReplicatedKv::ScanStored(const ScanRequest& request,
                                          const std::optional<std::vector<SlotId>>& slots,
                                          const ReadWay& way) const {
  RETURN_IF_ERROR(state::Validate(request));
  std::vector<SlotId> in;
  if (slots) {
    const auto view = parts_.map.Get();
    if (view != nullptr && !slots->empty() && slots->back().value() >= view->ring().ring_size()) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("slots: must be less than {}", view->ring().ring_size()));
    }
    in = *slots;
  } else {
    ASSIGN_OR_RETURN(in, AllSlots());
  }
  ASSIGN_OR_RETURN(const LeaseSlots leases, AwaitLeases(in, request, way));
  auto page = settled().Scan(class_, info_.id, in, request, way);
  if (page) RETURN_IF_ERROR(ConfirmLeases(leases));
  return page;
}

// --- writes --------------------------------------------------------------------------------------

template <typename Body>
Bytes ReplicatedKv::Encode(SlotId slot, const Body& body) const {
  return state::EncodeCommand(ScopeOf(slot), 0, body);
}

template <typename Body>
Result<TransactReply> ReplicatedKv::Write(SlotId slot, const Body& body, log::SpaceUse use,
                                          const LeaseProof& proof) const {
  const auto propose = [&] {
    std::vector<Bytes> commands;  // an initializer list would copy the command
    commands.push_back(Encode(slot, body));
    return Propose(slot, std::move(commands), use, proof);
  };
  Result<state::Applied> first = propose();
  if (!first || first->held_by.empty()) return first;
  return parts_.transactions.Clear(ground(), slot, std::move(first), propose);
}

Result<uint64_t> ReplicatedKv::Put(ByteView key, state::Encoded value,
                                   const std::optional<RequestId>& request_id, lease::Claim* claim,
                                   int64_t ttl_ms) const {
  if (ttl_ms != 0) RETURN_IF_ERROR(RequireTerms("a TTL"));
  RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(state::ValidateEncoded(value.codec, value.value));
  RETURN_IF_ERROR(state::ValidateRequestId(request_id));
  ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
  ASSIGN_OR_RETURN(const LeasePass leases, PassLeases(slot, key, claim));
  const WriteGate::Pass pass = parts_.gate.Enter(info_.id);
  if (value.value.size() > state::kStagedValueBytesMin) {
    ASSIGN_OR_RETURN(const state::ChunkedHead head, Upload(slot, value.value));
    const state::Publish publish{Bytes(key), value.codec, head, request_id, ttl_ms, Terms()};
    ASSIGN_OR_RETURN(const TransactReply published,
                     Write(slot, publish, log::SpaceUse::kReserve, leases.proof()));
    return published.version;
  }
  Transaction transaction;
  transaction.terms = Terms();
  transaction.request_id = request_id;
  Op& op = transaction.then_ops.emplace_back();
  op.key = Bytes(key);
  op.value = std::move(value.value);
  op.codec = value.codec;
  op.ttl_ms = ttl_ms;
  ASSIGN_OR_RETURN(const TransactReply reply,
                   Write(slot, transaction, log::SpaceUse::kNormal, leases.proof()));
  return reply.version;
}

// Consecutive ids keep the chunks of a file in few pages of the store. All fit a positive i64.
uint64_t ReplicatedKv::NewUploadIds(size_t count) const {
  return 1 + parts_.seed / 4 + parts_.uploads.fetch_add(count);
}

Result<state::ChunkedHead> ReplicatedKv::Upload(SlotId slot, ByteView value) const {
  state::ChunkedHead head;
  head.upload = NewUploadIds(1);
  head.bytes = static_cast<uint32_t>(value.size());
  for (size_t from = 0; from < value.size(); from += kChunksAtATime * state::kChunkBytes) {
    const ByteView some = value.substr(from, kChunksAtATime * state::kChunkBytes);
    const uint32_t first = head.chunks;
    head.chunks += static_cast<uint32_t>((some.size() - 1) / state::kChunkBytes + 1);
    const auto staged = Stage(slot, [&] {
      std::vector<Bytes> commands;
      for (size_t at = 0; at < some.size(); at += state::kChunkBytes) {
        state::StageChunk chunk;
        chunk.upload = head.upload;
        chunk.index = first + static_cast<uint32_t>(commands.size());
        chunk.data = Bytes(some.substr(at, state::kChunkBytes));
        commands.push_back(Encode(slot, chunk));
      }
      return commands;
    });
    // Whatever became of the chunks: the value is not there before it is published.
    if (!staged && staged.error().code == ErrorCode::kUnknownOutcome) {
      return Fail(ErrorCode::kUnavailable, staged.error().message);
    }
    if (!staged) return Fail(staged.error());
  }
  return head;
}

Result<TransactReply> ReplicatedKv::Stage(SlotId slot, const EncodeChunks& encode) const {
  auto staged = Propose(slot, encode(), log::SpaceUse::kNormal);
  // A chunk that is staged twice is there once.
  for (int i = 0; i < kStageAttemptsMax; ++i) {
    if (staged || staged.error().code != ErrorCode::kBusy) break;
    fiber::SleepFor(kStagePause);
    staged = Propose(slot, encode(), log::SpaceUse::kNormal);
  }
  return staged;
}

Status ReplicatedKv::RequireStaging() const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return Fail(ErrorCode::kUnavailable, "this node has no cluster map yet");
  return placement::RequireClusterVersion(view->map(), placement::kClusterVersion3,
                                          "staging values");
}

Result<uint64_t> ReplicatedKv::StageValues(state::StageRequest request) const {
  RETURN_IF_ERROR(RequireStaging());
  RETURN_IF_ERROR(state::Validate(request));
  ASSIGN_OR_RETURN(const SlotId slot, SlotOf(request.key));
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
  const bool uses_reserve = request.frees_space || request.values.empty();
  // Staged values take space beside those that they replace, and dropping them frees it only at the
  // next flush. They must leave enough for ordinary writes.
  constexpr uint64_t kFreeBytesMin = 64 << 20;
  if (!uses_reserve && !parts_.copies.HasRoomFor(kFreeBytesMin)) {
    return Fail(ErrorCode::kNoSpace,
                "the node is too full to stage values; send them in ordinary transactions");
  }
  const uint64_t first = NewUploadIds(request.values.size());
  std::vector<Bytes> commands;
  commands.push_back(Encode(
      slot, state::StageValues{first, std::move(request.values), std::move(request.dropped)}));
  parts_.staging.Enter();
  parts_.loop.Post([&gate = parts_.staging](strong::Engine& engine) {
    gate.NoteApplied(engine.counters().entries_applied);
  });
  auto staged = Propose(slot, std::move(commands),
                        uses_reserve ? log::SpaceUse::kReserve : log::SpaceUse::kNormal);
  parts_.staging.Leave();
  if (staged) return first;
  // Nobody can use the values without their ids, so the outcome does not matter.
  if (staged.error().code == ErrorCode::kUnknownOutcome) {
    return Fail(ErrorCode::kUnavailable, staged.error().message);
  }
  return Fail(std::move(staged).error());
}

Result<bool> ReplicatedKv::DeleteOnce(ByteView key, const std::optional<RequestId>& request_id,
                                      lease::Claim* claim) const {
  RETURN_IF_ERROR(state::ValidateKey(key));
  RETURN_IF_ERROR(state::ValidateRequestId(request_id));
  ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
  Transaction transaction;
  transaction.request_id = request_id;
  transaction.compares.emplace_back().key = Bytes(key);
  Op& op = transaction.then_ops.emplace_back();
  op.kind = Op::Kind::kDelete;
  op.key = Bytes(key);
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
  ASSIGN_OR_RETURN(const LeasePass leases, PassLeases(slot, key, claim));
  const WriteGate::Pass pass = parts_.gate.Enter(info_.id);
  transaction.terms = Terms();
  // Not bound as a transaction of users is: it has the key twice, and any key can be deleted.
  ASSIGN_OR_RETURN(const TransactReply reply, TransactIn(slot, transaction, leases.proof()));
  return reply.succeeded;
}

Result<TransactReply> ReplicatedKv::TransactOnce(const Transaction& transaction,
                                                 lease::Claim* claim) const {
  RETURN_IF_ERROR(state::Validate(transaction));
  if (std::ranges::any_of(transaction.then_ops, [](const Op& op) { return op.staged != 0; })) {
    RETURN_IF_ERROR(RequireStaging());
  }
  ASSIGN_OR_RETURN(const std::optional<SlotId> slot, OnlySlotOf(transaction));
  std::vector<TransactionPart> parts;
  if (!slot) {
    ASSIGN_OR_RETURN(parts, Split(transaction));
  }
  const SlotId home = slot ? *slot : parts.front().slot;
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(home)));
  ASSIGN_OR_RETURN(const LeasePass leases, PassLeases(home, transaction, parts, claim));
  const uint64_t granted_at = parts_.leases.VersionAtGrant(leases);
  // After the leases: a swap that held its turn during a recall would delay the holder's flush.
  const std::optional<Swap> swap = EnterSwap(transaction, parts);
  const WriteGate::Pass pass = parts_.gate.Enter(info_.id);
  Result<TransactReply> reply = slot ? TransactIn(*slot, transaction, leases.proof())
                                     : TransactAcross(std::move(parts), transaction.else_reads);
  if (swap) parts_.swaps.Leave(*swap, reply && !reply->succeeded && reply->failed_compare == 0);
  // A remembered outcome brings no lease: others may have written since, without a recall.
  if (claim != nullptr && reply && reply->succeeded && reply->version > granted_at)
    claim->granted = parts_.leases.LoggedGrant(leases);
  return reply;
}

std::optional<Swap> ReplicatedKv::EnterSwap(const Transaction& transaction,
                                            std::vector<TransactionPart>& parts) const {
  std::optional<Swap> swap = SwapOf(info_.id, transaction);
  // Only volumes have a file service. Elsewhere a probe is a reader, for whom no writer waits.
  if (!swap || (swap->is_probe && !can_have_leases_)) return std::nullopt;
  swap->is_exclusive = parts.size() > 1 && !swap->is_probe;
  parts_.swaps.Enter(*swap);
  if (!swap->is_exclusive) return swap;
  // Versions only grow, so even a stale read can prove that the compare fails.
  const auto stored = TryGetStored(transaction.compares.front().key, ReadMode::kStale);
  if (!stored || !*stored || !**stored || (**stored)->version <= swap->version) return swap;
  parts_.swaps.Share(*swap);
  // It still goes to the log, because it may be the retry of the request that has won.
  parts.resize(1);
  Transaction& home = parts.front().part;
  home.then_ops.clear();
  home.compares.resize(1);
  home.compares.front().version = INT64_MAX;
  return swap;
}

Result<TransactReply> ReplicatedKv::TransactAcross(std::vector<TransactionPart> parts,
                                                   const std::vector<Bytes>& else_reads) const {
  const SlotId home = parts.front().slot;
  const GroupId group = GroupOf(home);
  // Nobody is asked for anything before that is so.
  if (!parts_.reads.Leads(group)) return Fail(parts_.reads.Elsewhere(group));
  const std::optional<lease::Claim> claim = parts.front().claim;
  Result<TransactReply> reply = parts.size() == 1
                                    ? TransactIn(home, parts.front().part, parts.front().proof)
                                    : parts_.transactions.Run(ground(), std::move(parts));
  // See SlotSteps::PassLeases.
  if (!reply && reply.error().message == kLeaseNotReturned) reply.error().code = ErrorCode::kBusy;
  if (!reply || reply->succeeded) return reply;
  ASSIGN_OR_RETURN(reply->reads, ReadAnywhere(else_reads, claim));
  return reply;
}

Result<std::vector<ReplicatedKv::MaybeRecord>> ReplicatedKv::ReadAnywhere(
    const std::vector<Bytes>& keys, const std::optional<lease::Claim>& claim) const {
  std::vector<cluster::SlotStep> steps;
  std::vector<std::pair<size_t, size_t>> places;  // of each key: which step, and where in it
  for (const Bytes& key : keys) {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
    const GroupId group = ground().GroupOf(slot);
    const auto known = std::find_if(steps.begin(), steps.end(),
                                    [&](const auto& step) { return step.group == group; });
    cluster::SlotStep& step = known == steps.end() ? steps.emplace_back() : *known;
    step.group = group;
    step.keyspace = info_.id;
    places.emplace_back(&step - steps.data(), step.keys.size());
    step.keys.push_back(key);
  }
  for (cluster::SlotStep& step : steps) {
    if (claim) step.leases = cluster::ReadsOf(step.keys, {.caller = claim->caller});
  }
  std::vector<Result<state::Applied>> answers = parts_.steps.DoAll(std::move(steps));
  std::vector<MaybeRecord> records;
  size_t bytes = 0;
  for (const auto& [step, place] : places) {
    if (!answers[step]) return Fail(answers[step].error());
    if (place >= answers[step]->reads.size())
      return Fail(ErrorCode::kIo, "a peer's reply lacks a requested record");
    records.push_back(std::move(answers[step]->reads[place]));
    if (records.back()) bytes += records.back()->value.size();
  }
  if (bytes <= state::kReadBytesMax) return records;
  return Fail(ErrorCode::kTooBig,
              fmt::format("the values of else_reads have {} bytes; the limit is {}", bytes,
                          state::kReadBytesMax));
}

Result<TransactReply> ReplicatedKv::TransactIn(SlotId slot, const Transaction& transaction,
                                               const LeaseProof& proof) const {
  if (auto answer = AnswerIfFailed(slot, transaction)) return *std::move(answer);
  return Write(slot, transaction, UseOf(transaction), proof);
}

std::optional<Result<TransactReply>> ReplicatedKv::AnswerIfFailed(
    SlotId slot, const Transaction& transaction) const {
  // A retry must find out what the first attempt came to, which may still be on its way.
  if (transaction.request_id || transaction.compares.empty()) return std::nullopt;
  using MaybeReply = std::optional<TransactReply>;
  const GroupId group = GroupOf(slot);
  const auto answer = parts_.reads.Try<MaybeReply>(
      group, ReadMode::kReadIndex, [&](const store::View& view) -> Result<MaybeReply> {
        const state::Scope scope = ScopeOf(slot);
        // Then it is for the log to say who is in the way.
        ASSIGN_OR_RETURN(const bool locked, state::HasLocks(view, scope));
        if (locked) return MaybeReply();
        ASSIGN_OR_RETURN(const auto failed, state::FirstFailed(view, scope, transaction.compares,
                                                               transaction.terms.now_ms));
        if (!failed) return MaybeReply();
        TransactReply reply;
        reply.failed_compare = *failed;
        ASSIGN_OR_RETURN(reply.reads, state::ReadAll(view, scope, transaction.else_reads));
        return MaybeReply(std::move(reply));
      });
  if (!answer || GroupOf(slot) != group) return std::nullopt;
  if (!*answer) return Fail(answer->error());
  if (!**answer) return std::nullopt;
  RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), info_.id));
  return ***answer;
}

Result<state::Applied> ReplicatedKv::Propose(SlotId slot, std::vector<Bytes> commands,
                                             log::SpaceUse use, const LeaseProof& proof) const {
  const GroupId group = GroupOf(slot);
  fiber::Baton ended;
  std::optional<Error> failed;
  state::Applied last;
  size_t left = commands.size();
  // Only chunks come several at a time, and they replace nothing.
  const auto copies = parts_.copies.Estimate(ScopeOf(slot), commands.back(), use);
  const bool posted = parts_.loop.Post([&](strong::Engine& engine) {
    Status admitted = proof.Check(engine, group);
    if (admitted) admitted = parts_.copies.MakeRoom(engine, group, copies);
    if (!admitted) {
      failed = admitted.error();
      return ended.Post();
    }
    for (Bytes& command : commands) {
      engine.Propose(group, std::move(command), use, [&](Result<state::Applied> reply) {
        if (!reply && !failed) failed = reply.error();
        if (reply) last = *std::move(reply);
        if (--left == 0) ended.Post();
      });
    }
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  if (!failed) return last;
  if (failed->code != ErrorCode::kUnavailable) return Fail(*std::move(failed));
  // It was handed over a moment ago, say.
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
  return Fail(parts_.reads.Elsewhere(GroupOf(slot)));
}

// --- checkpoints ---------------------------------------------------------------------------------

Result<state::CheckpointId> ReplicatedKv::BeginCheckpoint(std::chrono::seconds idle,
                                                          state::CheckpointOwner owner) const {
  ASSIGN_OR_RETURN(const std::vector<SlotId> slots, AllSlots());
  return parts_.checkpoints.Begin(ground(), slots, idle, std::move(owner));
}

Result<std::vector<CheckpointSummary>> ReplicatedKv::ListCheckpoints() const {
  ASSIGN_OR_RETURN(const std::vector<SlotId> slots, AllSlots());
  return parts_.checkpoints.List(info_.id, slots);
}

Status ReplicatedKv::RenewCheckpoint(state::CheckpointId id) const {
  ASSIGN_OR_RETURN(const SlotId slot, SlotOf(ByteView()));
  return parts_.checkpoints.Renew(ground(), slot, id);
}

Result<Snapshots> ReplicatedKv::snapshots() const {
  return Snapshots::Of({parts_.steps, parts_.reads, parts_.checkpoints, parts_.clock()},
                       *parts_.map.Get(), info_);
}

Status ReplicatedKv::EndCheckpoint(state::CheckpointId id) const {
  if (state::IsSnapshot(id)) {
    return Fail(ErrorCode::kInvalidArgument, "this checkpoint is a snapshot; use snapshot_delete");
  }
  ASSIGN_OR_RETURN(std::vector<SlotId> slots, AllSlots());
  parts_.checkpoints.End(ground(), std::move(slots), id);
  return {};
}

}  // namespace metaring::server
