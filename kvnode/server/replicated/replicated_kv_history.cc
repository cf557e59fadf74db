// SPDX-License-Identifier: Apache-2.0
//
// How the requests of ReplicatedKv treat deadlines, and its history requests.
//
// A key exists until its expiry is logged. A linearizable request that meets a key past its
// deadline therefore logs the expiry and starts again. Hiding the key instead would let it reappear
// under a leader with a slower clock.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "kvnode/fiber/fiber.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/replicated/replicated_kv.h"
#include "kvnode/state/history_read.h"

namespace metaring::server {
namespace {

std::vector<Bytes> KeysReadBy(const state::Transaction& transaction) {
  std::vector<Bytes> keys;
  for (const state::Compare& compare : transaction.compares) keys.push_back(compare.key);
  for (const state::Op& op : transaction.then_ops) {
    if (op.kind == state::Op::Kind::kAdd || op.kind == state::Op::Kind::kMax)
      keys.push_back(op.key);
  }
  return keys;
}

}  // namespace

// The deadlines that one request meets. One caller.
class ReplicatedKv::Deadlines {
 public:
  Deadlines(const ReplicatedKv& kv, const ReadWay& way)
      : kv_(kv), hides_(way.mode == ReadMode::kStale), is_past_(way.at.has_value()) {}

  // Sets the remaining TTL. False: the record must not be served.
  bool Check(ByteView key, state::Record& record) {
    if (record.expires_at_ms == 0) return true;
    // One time for all rounds, so that they come to an end while other keys keep expiring.
    if (terms_.now_ms == 0)
      terms_ = {kv_.parts_.steps.WallNanos() / 1'000'000, kv_.info_.options.history};
    record.ttl_ms = std::max<int64_t>(record.expires_at_ms - terms_.now_ms, 1);
    if (!IsDue(record)) return true;
    if (!hides_) due_.emplace_back(key);
    return false;
  }
  void Check(ByteView key, MaybeRecord& record) {
    if (record && !Check(key, *record)) record.reset();
  }
  void Check(std::span<const Bytes> keys, std::vector<MaybeRecord>& records) {
    for (size_t i = 0; i < records.size(); ++i) Check(keys[i], records[i]);
  }
  // After Check.
  bool IsDue(const state::Record& record) const {
    return !is_past_ && record.expires_at_ms != 0 && record.expires_at_ms <= terms_.now_ms;
  }
  bool MustExpire() const { return !due_.empty(); }
  Status Expire() { return kv_.ExpireKeys(std::exchange(due_, {}), terms_); }

  // Repeats `attempt`, which calls Check, until it meets no key that has to expire first.
  template <typename Attempt>
  auto Run(const Attempt& attempt) -> decltype(attempt()) {
    for (int round = 0; round < kRoundsMax; ++round) {
      auto outcome = attempt();
      if (!MustExpire()) return outcome;
      // A comparison of a range does not say which key it met, so that one is left to the Expirer.
      if (round > 0) fiber::SleepFor(round * kRoundPause);
      RETURN_IF_ERROR(Expire());
    }
    return Fail(ErrorCode::kBusy, "the request kept meeting keys that are expiring; try again");
  }
  // A command with these terms has failed with state::IsPastDeadline, because of one of the keys.
  void Suspect(std::vector<Bytes> keys, const state::WriteTerms& terms) {
    due_ = std::move(keys);
    terms_ = terms;
  }

 private:
  static constexpr int kRoundsMax = 16;
  static constexpr std::chrono::milliseconds kRoundPause{20};

  const ReplicatedKv& kv_;
  const bool hides_;    // a stale read may be served by a follower, and waits for nobody
  const bool is_past_;  // a checkpoint shows the keys that existed at its instant
  state::WriteTerms terms_;
  std::vector<Bytes> due_;
};

state::WriteTerms ReplicatedKv::Terms() const {
  if (!has_terms_.load(std::memory_order_relaxed)) {
    const auto view = only_slot_ ? nullptr : parts_.map.Get();
    if (view == nullptr || view->map().version < placement::kClusterVersion2) return {};
    has_terms_.store(true, std::memory_order_relaxed);
  }
  return {std::max<int64_t>(parts_.steps.WallNanos() / 1'000'000, 1), info_.options.history};
}

Status ReplicatedKv::RequireTerms(std::string_view feature) const {
  const auto view = parts_.map.Get();
  if (view == nullptr) return Fail(ErrorCode::kUnavailable, "this node has no cluster map yet");
  return placement::RequireClusterVersion(view->map(), placement::kClusterVersion2, feature);
}

Status ReplicatedKv::ExpireKeys(const std::vector<Bytes>& keys,
                                const state::WriteTerms& terms) const {
  Expirer::KeysBySlot by_slot;
  for (const Bytes& key : keys) {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(key));
    by_slot[slot].push_back(key);
  }
  return parts_.expirer.ExpireNow(info_, ground(), terms, by_slot);
}

// --- reads ---------------------------------------------------------------------------------------

std::optional<Result<ReplicatedKv::MaybeRecord>> ReplicatedKv::TryGet(ByteView key,
                                                                      const ReadWay& way) const {
  auto record = TryGetStored(key, way);
  Deadlines deadlines(*this, way);
  if (record && *record) deadlines.Check(key, **record);
  if (deadlines.MustExpire()) record.reset();
  return record;
}

Result<ReplicatedKv::MaybeRecord> ReplicatedKv::Get(ByteView key, const ReadWay& way) const {
  Deadlines deadlines(*this, way);
  return deadlines.Run([&] {
    Result<MaybeRecord> record = GetStored(key, way);
    if (record) deadlines.Check(key, *record);
    return record;
  });
}

Result<std::vector<ReplicatedKv::MaybeRecord>> ReplicatedKv::MultiGet(std::span<const Bytes> keys,
                                                                      const ReadWay& way) const {
  Deadlines deadlines(*this, way);
  return deadlines.Run([&] {
    Result<std::vector<MaybeRecord>> records = MultiGetStored(keys, way);
    if (records) deadlines.Check(keys, *records);
    return records;
  });
}

Result<state::ScanPage> ReplicatedKv::Scan(const state::ScanRequest& request,
                                           const std::optional<std::vector<SlotId>>& slots,
                                           const ReadWay& way) const {
  Deadlines deadlines(*this, way);
  std::optional<state::ScanRequest> rest;
  for (;;) {
    Result<state::ScanPage> page = ScanStored(rest ? *rest : request, slots, way);
    if (!page) return page;
    bool is_whole = true;
    for (state::ScanItem& item : page->items)
      is_whole = deadlines.Check(item.key, item.record) && is_whole;
    if (is_whole) return page;
    if (deadlines.MustExpire()) {
      RETURN_IF_ERROR(deadlines.Expire());
      continue;
    }
    std::erase_if(page->items,
                  [&](const state::ScanItem& item) { return deadlines.IsDue(item.record); });
    if (!page->items.empty() || page->cursor.empty()) return page;
    if (!rest) rest = request;
    rest->cursor = std::move(page->cursor);
  }
}

// --- writes --------------------------------------------------------------------------------------

Result<bool> ReplicatedKv::Delete(ByteView key, const std::optional<state::RequestId>& request_id,
                                  lease::Claim* claim) const {
  Deadlines deadlines(*this, ReadMode::kReadIndex);
  return deadlines.Run([&] {
    Result<bool> existed = DeleteOnce(key, request_id, claim);
    if (!existed && state::IsPastDeadline(existed.error()))
      deadlines.Suspect({Bytes(key)}, Terms());
    return existed;
  });
}

Result<state::TransactReply> ReplicatedKv::Transact(state::Transaction transaction,
                                                    lease::Claim* claim) const {
  const auto has_ttl = [](const state::Op& op) { return op.ttl_ms != 0; };
  if (std::ranges::any_of(transaction.then_ops, has_ttl)) RETURN_IF_ERROR(RequireTerms("a TTL"));
  transaction.terms = Terms();
  Deadlines deadlines(*this, ReadMode::kReadIndex);
  return deadlines.Run([&] {
    Result<state::TransactReply> reply = TransactOnce(transaction, claim);
    if (reply) {
      deadlines.Check(transaction.else_reads, reply->reads);
    } else if (state::IsPastDeadline(reply.error())) {
      deadlines.Suspect(KeysReadBy(transaction), transaction.terms);
    }
    return reply;
  });
}

// --- history -------------------------------------------------------------------------------------

Result<state::HistoryPage> ReplicatedKv::History(const state::HistoryRequest& request,
                                                 const ReadWay& way) const {
  RETURN_IF_ERROR(RequireTerms("reading history"));
  RETURN_IF_ERROR(state::Validate(request));
  if (way.at) return Fail(ErrorCode::kUnsupported, "target.checkpoint: history has no checkpoints");
  // This waits for leases, settles decided transactions and logs an expiry that is due. It is no
  // error here if the current value is damaged.
  const ReadWay plain(way.mode);
  if (const auto got = Get(request.key, plain); !got && got.error().code != ErrorCode::kCorrupt) {
    return Fail(got.error());
  }
  ASSIGN_OR_RETURN(const SlotId slot, SlotOf(request.key));
  const GroupId group = GroupOf(slot);
  const uint64_t applied = parts_.reads.StandingOf(group).applied.value();
  auto page = parts_.reads.Read<state::HistoryPage>(
      std::span(&group, 1), way.mode, [&](const store::View& view) {
        return state::ReadHistory(view, ScopeOf(slot), request, Terms(), applied);
      });
  RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), info_.id));
  return page;
}

Status ReplicatedKv::CheckExport(const state::ExportRequest& request) const {
  RETURN_IF_ERROR(RequireTerms("reading history"));
  RETURN_IF_ERROR(state::ValidateKey(request.start.key));
  const uint32_t ring_size = parts_.map.Get()->ring().ring_size();
  if (request.slot < ring_size) return {};
  return Fail(ErrorCode::kInvalidArgument, fmt::format("slot: must be less than {}", ring_size));
}

Result<state::ExportPage> ReplicatedKv::ExportVersions(const state::ExportRequest& request,
                                                       const ReadWay& way) const {
  RETURN_IF_ERROR(CheckExport(request));
  const SlotId slot(request.slot);
  const GroupId group = GroupOf(slot);
  const auto read = [&](ReadMode mode) {
    return parts_.reads.Read<state::ExportPage>(
        std::span(&group, 1), mode, [&](const store::View& view) {
          return state::ExportVersions(view, ScopeOf(slot), request, Terms(), way.at);
        });
  };
  auto page = read(way.mode);
  // A lagging replica takes a new checkpoint for one that has ended.
  if (!page && way.at && way.mode == ReadMode::kStale &&
      (page.error().code == ErrorCode::kNotFound || page.error().code == ErrorCode::kTrimmed))
    page = read(ReadMode::kReadIndex);
  RETURN_IF_ERROR(parts_.reads.CheckOwners(std::span(&group, 1), info_.id));
  return page;
}

Result<SlotId> ReplicatedKv::CheckImport(const std::vector<state::KeyVersion>& versions) const {
  RETURN_IF_ERROR(RequireTerms("restoring history or TTLs"));
  RETURN_IF_ERROR(state::ValidateImport(versions));
  if (info_.options.filled_from == 0) {
    return Fail(
        ErrorCode::kReadOnly,
        fmt::format("keyspace \"{}\" is not being restored, so its history cannot be written",
                    info_.name));
  }
  ASSIGN_OR_RETURN(const SlotId first, SlotOf(versions.front().key));
  for (const state::KeyVersion& each : versions) {
    ASSIGN_OR_RETURN(const SlotId slot, SlotOf(each.key));
    if (slot != first) return Fail(ErrorCode::kInvalidArgument, "versions: must be in one slot");
  }
  return first;
}

Status ReplicatedKv::ImportVersions(std::vector<state::KeyVersion> versions) const {
  ASSIGN_OR_RETURN(const SlotId slot, CheckImport(versions));
  RETURN_IF_ERROR(parts_.reads.AwaitLeads(GroupOf(slot)));
  const WriteGate::Pass pass = parts_.gate.Enter(info_.id);
  state::Restore restore{Terms(), std::move(versions), std::nullopt};
  state::KeyVersion& first = restore.versions.front();
  if (restore.versions.size() == 1 && first.value.size() > state::kStagedValueBytesMin) {
    ASSIGN_OR_RETURN(restore.staged, Upload(slot, std::exchange(first.value, {})));
  }
  auto applied =
      Propose(slot, {state::EncodeCommand(ScopeOf(slot), 0, restore)}, log::SpaceUse::kNormal);
  if (applied) return {};
  // It may be repeated, so the client need not know whether it was applied.
  if (applied.error().code == ErrorCode::kUnknownOutcome)
    applied.error().code = ErrorCode::kUnavailable;
  return Fail(std::move(applied).error());
}

}  // namespace metaring::server
