// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/txn_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace metaring::sim {
namespace {

using state::Op;
using state::Transaction;

constexpr uint64_t kTransactionsMax = 1'000'000;  // of one client
constexpr uint64_t kListsMax = 4;                 // of one transaction
constexpr int64_t kCatchUpAfterNanos = 3'000'000'000;

// A run fails unless every list is appended to soon after the healing. Random choices can miss one
// for that long, so the clients turn to the missed lists halfway through that time.
std::vector<Bytes> ListsToChange(const TxnWorld& world, int64_t now_ns) {
  if (now_ns - kCatchUpAfterNanos < world.healed_at_ns) return world.lists;
  std::vector<Bytes> missed = world.lists;
  std::erase_if(missed, [&](const Bytes& key) {
    const auto last = world.last_appends.find(key);
    return last != world.last_appends.end() && last->second > world.healed_at_ns;
  });
  return missed.empty() ? world.lists : missed;
}

Op PutList(const Bytes& key, const List& list) {
  Op op;
  op.key = key;
  for (const uint64_t id : list) AppendBigU64(op.value, id);
  return op;
}

Op NumberOp(Op::Kind kind, const Bytes& key, int64_t delta) {
  Op op;
  op.kind = kind;
  op.key = key;
  op.delta = delta;
  return op;
}

}  // namespace

Bytes MarkOf(uint64_t transaction) {
  return fmt::format("mark-{}", transaction);
}

List ListOf(const std::optional<state::Record>& record) {
  List list;
  if (!record) return list;
  Reader reader(record->value);
  while (reader.ok() && !reader.Done()) list.push_back(reader.BigU64());
  return list;
}

int64_t NumberOf(const std::optional<state::Record>& record) {
  return record ? state::DecodeI64(record->value).value_or(0) : 0;
}

TxnClient::TxnClient(TxnWorld& world, NodeId address, uint64_t seed)
    : world_(world),
      random_(seed),
      kv_(world.keyspace, address, random_.Next()),
      id_(address.value() * kTransactionsMax) {}

void TxnClient::Run() {
  const Lag rest{0, world_.keyspace.parts().lease_ns};
  while (!stops_) {
    if (random_.OneIn(8)) {
      Audit();
    } else if (random_.OneIn(4)) {
      (void)GetList(world_.lists[random_.Below(world_.lists.size())]);
    } else {
      Change();
    }
    fiber::SleepFor(std::chrono::nanoseconds(rest.Draw(random_)));
  }
}

// -------------------------------------------------------------------------------------------------
// Reads

std::optional<TxnClient::MaybeRecord> TxnClient::Get(const Bytes& key) {
  const auto mode = random_.OneIn(2) ? strong::ReadMode::kLease : strong::ReadMode::kReadIndex;
  auto record = kv_.Get(key, mode);
  if (record) return *std::move(record);
  NoteRefusal(record.error());
  return std::nullopt;
}

std::optional<TxnClient::MaybeRecord> TxnClient::GetList(const Bytes& key) {
  ListTransaction read{.call_ns = Now()};
  std::optional<MaybeRecord> record = Get(key);
  if (!record) return std::nullopt;
  read.return_ns = Now();
  read.reads[key] = ListOf(*record);
  world_.seen.push_back(std::move(read));
  known_[key] = *record;
  return record;
}

// All accounts as they were at one moment: no transaction is half in it.
void TxnClient::Audit() {
  Transaction same;
  uint64_t sum = 0;
  for (const Bytes& key : world_.accounts) {
    const std::optional<MaybeRecord> record = Get(key);
    if (!record) return;
    Compare(same, key, *record);
    sum += static_cast<uint64_t>(NumberOf(*record));
  }
  if (!Transact(same, {}, {}) || sum == 0) return;
  world_.invariants.Fail("accounts have something together, and were given nothing");
}

// -------------------------------------------------------------------------------------------------
// Transactions

void TxnClient::Compare(Transaction& transaction, const Bytes& key, const MaybeRecord& record) {
  state::Compare& compare = transaction.compares.emplace_back();
  compare.key = key;
  if (!record) {
    compare.kind = state::Compare::Kind::kAbsent;
  } else if (random_.OneIn(2)) {
    compare.kind = state::Compare::Kind::kVersion;
    compare.version = record->version;
  } else {
    compare.kind = state::Compare::Kind::kValue;
    compare.value = record->value;
  }
}

void TxnClient::Change() {
  Transaction transaction;
  ListTransaction seen{.id = ++id_};
  Moved moved;
  std::vector<Bytes> lists = ListsToChange(world_, Now());
  for (uint64_t left = random_.Below(std::min(kListsMax, lists.size()) + 1); left > 0; --left) {
    const auto chosen = lists.begin() + static_cast<ptrdiff_t>(random_.Below(lists.size()));
    const Bytes key = *chosen;
    lists.erase(chosen);
    // What it knew before is old, sometimes.
    const auto known = known_.find(key);
    const bool remembers = known != known_.end() && random_.OneIn(3);
    const std::optional<MaybeRecord> record = remembers ? known->second : GetList(key);
    if (!record) return;
    Compare(transaction, key, *record);
    transaction.else_reads.push_back(key);
    List& list = seen.reads[key] = ListOf(*record);
    if (random_.OneIn(3)) continue;  // others may be written because of it
    seen.appends.push_back(key);
    transaction.then_ops.push_back(PutList(key, list));
    AppendBigU64(transaction.then_ops.back().value, seen.id);
  }
  if (seen.reads.empty() || random_.OneIn(2)) MoveSomething(transaction, moved);
  seen.appends.push_back(MarkOf(seen.id));
  transaction.then_ops.push_back(PutList(seen.appends.back(), {seen.id}));
  Transact(transaction, std::move(seen), moved);
}

void TxnClient::MoveSomething(Transaction& transaction, Moved& moved) {
  const size_t from = random_.Below(world_.accounts.size());
  const size_t to = (from + 1 + random_.Below(world_.accounts.size() - 1)) % world_.accounts.size();
  const auto amount = static_cast<int64_t>(1 + random_.Below(1000));
  moved.adds = {{world_.accounts[from], -amount}, {world_.accounts[to], amount}};
  for (const auto& [key, delta] : moved.adds) {
    transaction.then_ops.push_back(NumberOp(Op::Kind::kAdd, key, delta));
  }
  if (!random_.OneIn(3)) return;
  moved.highest = static_cast<int64_t>(random_.Below(1 << 20));
  transaction.then_ops.push_back(NumberOp(Op::Kind::kMax, kHighestKey, moved.highest));
}

bool TxnClient::Transact(const Transaction& transaction, ListTransaction seen, const Moved& moved) {
  seen.call_ns = Now();
  const Result<state::TransactReply> reply = kv_.Transact(transaction);
  if (seen.call_ns > world_.healed_at_ns) {
    world_.longest_ns = std::max(world_.longest_ns, Now() - seen.call_ns);
  }
  if (!reply && reply.error().code != ErrorCode::kUnknownOutcome) {
    NoteRefusal(reply.error());
    return false;
  }
  if (!reply) {
    Note(std::move(seen), moved);
    return false;
  }
  if (!reply->succeeded) {
    for (size_t i = 0; i < transaction.else_reads.size(); ++i) {
      const Bytes& key = transaction.else_reads[i];
      known_[key] = reply->reads.at(i);
      world_.seen.push_back(
          {.call_ns = seen.call_ns, .return_ns = Now(), .reads = {{key, ListOf(known_[key])}}});
    }
    return false;
  }
  const Bytes& first = transaction.compares.empty() ? transaction.then_ops.front().key
                                                    : transaction.compares.front().key;
  world_.invariants.Acknowledged(world_.keyspace.GroupOf(first), raft::LogIndex(reply->version));
  for (const Bytes& key : seen.appends) {
    known_.erase(key);
    world_.last_appends[key] = Now();
  }
  seen.return_ns = Now();
  Note(std::move(seen), moved);
  return true;
}

void TxnClient::Note(ListTransaction seen, const Moved& moved) {
  if (seen.appends.empty()) return;
  world_.moved[seen.id] = moved;
  world_.seen.push_back(std::move(seen));
}

// These say that nothing was done, and are no fault.
void TxnClient::NoteRefusal(const Error& error) {
  const ErrorCode code = error.code;
  if (code == ErrorCode::kUnavailable || code == ErrorCode::kBusy || code == ErrorCode::kNoSpace) {
    return;
  }
  world_.invariants.Fail(
      fmt::format("a client is told {}: {}", ErrorCodeName(code), error.message));
}

}  // namespace metaring::sim
