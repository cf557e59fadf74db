// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_lease_kv.h"

#include <algorithm>
#include <chrono>
#include <type_traits>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/staging.h"

namespace metaring::sim {
namespace {

using MaybeSimRecords = std::vector<std::optional<client::Record>>;

constexpr std::chrono::milliseconds kJoinPolledEvery{5};
constexpr int64_t kFailedWriteLingersNs = 5'000 * lease::kNanosPerMs;

tl::unexpected<Error> ProcessIsKilled() {
  return Fail(ErrorCode::kCancelled, "the process was killed");
}

}  // namespace

SimLeaseKv::SimLeaseKv(SimKeyspace& keyspace, Invariants& invariants, NodeId address,
                       client::LeaseOptions options, uint64_t seed)
    : keyspace_(keyspace),
      invariants_(invariants),
      options_(std::move(options)),
      kv_(keyspace, address, seed),
      link_(std::make_shared<SimLeaseLink>(
          keyspace, address,
          lease::HolderOptions{.term_ms = options_.term.count(), .bytes_max = options_.bytes_max},
          options_.may_write, seed + 1, [this](const lease::LeasePtr& lease) {
            if (options_.on_recall) return options_.on_recall(lease);
            Release(lease);
          })) {
  if (options_.buffers) link_->AskForSpace();
}

void SimLeaseKv::PauseUntil(int64_t at_ns) {
  paused_until_ns_ = at_ns;
  link_->StallUntil(at_ns);
}

void SimLeaseKv::AwaitResume() const {
  const VirtualTime& time = keyspace_.parts().cluster.time;
  while (time.now_ns() < paused_until_ns_) {
    fiber::SleepFor(std::chrono::nanoseconds(paused_until_ns_ - time.now_ns()));
  }
}

void SimLeaseKv::Kill() {
  is_killed_ = true;
  kv_.Stop();
  link_->Stop();
}

lease::Holder::Ticket SimLeaseKv::Begin(std::optional<ByteView> first_key,
                                        const client::LeaseUse& use,
                                        lease::Holder::Request request) {
  if (!first_key) return {};
  const SlotId slot = keyspace_.SlotOf(*first_key);
  std::vector<lease::Want> wants = use.wants;
  std::erase_if(wants,
                [&](const lease::Want& want) { return keyspace_.SlotOf(want.prefix) != slot; });
  if (wants.empty()) return {};
  while (link_->holder().Join(slot, link_->Now()) && !is_killed_) {
    link_->Wake();
    fiber::SleepFor(kJoinPolledEvery);
  }
  lease::Holder::Ticket ticket = link_->holder().Begin(slot, wants, request, link_->Now());
  link_->Wake();
  return ticket;
}

template <typename T, typename Send>
Result<T> SimLeaseKv::Run(std::optional<ByteView> first_key, client::LeaseUse& use,
                          const Send& send) {
  constexpr bool kWrites = std::is_same_v<T, client::TransactReply>;
  use.lease = nullptr;
  const lease::Holder::Ticket ticket =
      Begin(first_key, use,
            kWrites ? lease::Holder::Request::kTransaction : lease::Holder::Request::kRead);
  lease::Claim claim{link_->caller(), link_->holder().epoch(), ticket.raft_term, ticket.asks};
  for (const lease::LeasePtr& fence : use.fences) {
    if (fence != nullptr) claim.fences.push_back({fence->slot(), fence->id()});
  }
  AwaitResume();
  if (is_killed_) return ProcessIsKilled();
  if constexpr (kWrites) ++writes_;
  Result<SimKv::Granted<T>> reply = send(claim);
  if constexpr (kWrites) {
    --writes_;
    const int64_t now_ns = keyspace_.parts().cluster.time.now_ns();
    written_ns_ = std::max(written_ns_, now_ns + (reply ? 0 : kFailedWriteLingersNs));
  }
  if (reply_delay_.count() > 0) fiber::SleepFor(reply_delay_);
  AwaitResume();
  if (is_killed_) return ProcessIsKilled();
  bool succeeded = reply.has_value();
  if constexpr (kWrites) succeeded = succeeded && reply->value.succeeded;
  use.lease = link_->holder().End(ticket, succeeded ? std::optional(reply->lease) : std::nullopt,
                                  link_->Now());
  link_->Wake();
  if (!reply) return Fail(reply.error());
  return std::move(reply->value);
}

Result<std::optional<client::Record>> SimLeaseKv::Get(ByteView key, client::LeaseUse& use) {
  return Run<std::optional<client::Record>>(
      key, use, [&](const lease::Claim& claim) { return kv_.Get(Bytes(key), claim); });
}

Result<MaybeSimRecords> SimLeaseKv::MultiGet(std::span<const Bytes> keys, client::LeaseUse& use) {
  const bool in_one_slot = !keys.empty() && std::ranges::all_of(keys, [&](const Bytes& key) {
    return keyspace_.SlotOf(key) == keyspace_.SlotOf(keys.front());
  });
  return Run<MaybeSimRecords>(in_one_slot ? std::optional<ByteView>(keys.front()) : std::nullopt,
                              use,
                              [&](const lease::Claim& claim) { return kv_.MultiGet(keys, claim); });
}

Result<client::ScanPage> SimLeaseKv::Scan(const client::ScanRequest& request,
                                          client::LeaseUse& use) {
  return Run<client::ScanPage>(
      request.one_place ? std::optional<ByteView>(request.begin) : std::nullopt, use,
      [&](const lease::Claim& claim) { return kv_.Scan(request, claim); });
}

Result<client::TransactReply> SimLeaseKv::Transact(const client::Transaction& transaction,
                                                   client::LeaseUse& use) {
  if (!client::WantsStaging(transaction)) return Commit(transaction, use);
  const auto stage = [this](const state::StageRequest& request, const client::StageDone& done) {
    AwaitResume();
    done(is_killed_ ? Result<uint64_t>(ProcessIsKilled()) : kv_.Stage(request));
    return nullptr;
  };
  return client::TransactStaged(
      transaction, keyspace_.info().options, stage,
      [&](const client::Transaction& staged) { return Commit(staged, use); });
}

Result<client::TransactReply> SimLeaseKv::Commit(const client::Transaction& transaction,
                                                 client::LeaseUse& use) {
  const bool has_ended = std::ranges::any_of(use.fences, [](const lease::LeasePtr& fence) {
    return fence != nullptr && fence->state() >= lease::Lease::State::kReleased;
  });
  if (has_ended) return Fail(ErrorCode::kStale, "the write's lease has ended");
  const Bytes& first = transaction.compares.empty() ? transaction.then_ops.front().key
                                                    : transaction.compares.front().key;
  Result<client::TransactReply> reply = Run<client::TransactReply>(
      first, use, [&](const lease::Claim& claim) { return kv_.Transact(transaction, claim); });
  if (LogEnabled(LogLevel::kDebug)) {
    LogDebug("session", "{} us: {} changes {} with {} fences: {}",
             keyspace_.parts().cluster.time.now_ns() / 1000, session_id(), Escaped(first),
             use.fences.size(),
             !reply             ? reply.error().message
             : reply->succeeded ? "ok"
                                : "a compare failed");
  }
  if (reply && reply->succeeded) {
    invariants_.Acknowledged(keyspace_.GroupOf(first), raft::LogIndex(reply->version));
  }
  if (!reply && reply.error().code == ErrorCode::kUnknownOutcome) {
    for (const client::Op& op : transaction.then_ops) {
      link_->holder().Doubt(keyspace_.SlotOf(op.key), op.key);
    }
    link_->Wake();
  }
  return reply;
}

Result<std::optional<client::Record>> SimLeaseKv::Get(ByteView key) {
  client::LeaseUse none;
  return Get(key, none);
}

Result<MaybeSimRecords> SimLeaseKv::MultiGet(std::span<const Bytes> keys) {
  client::LeaseUse none;
  return MultiGet(keys, none);
}

Result<client::ScanPage> SimLeaseKv::Scan(const client::ScanRequest& request) {
  client::LeaseUse none;
  return Scan(request, none);
}

Result<client::TransactReply> SimLeaseKv::Transact(const client::Transaction& transaction) {
  client::LeaseUse none;
  return Transact(transaction, none);
}

Result<uint64_t> SimLeaseKv::Put(ByteView key, ByteView value) {
  client::Transaction transaction;
  client::Op& op = transaction.then_ops.emplace_back();
  op.key = Bytes(key);
  op.value = Bytes(value);
  ASSIGN_OR_RETURN(const client::TransactReply reply, Transact(transaction));
  return reply.version;
}

Result<bool> SimLeaseKv::Delete(ByteView key) {
  client::Transaction transaction;
  transaction.compares.emplace_back().key = Bytes(key);
  client::Op& op = transaction.then_ops.emplace_back();
  op.kind = client::Op::Kind::kDelete;
  op.key = Bytes(key);
  ASSIGN_OR_RETURN(const client::TransactReply reply, Transact(transaction));
  return reply.succeeded;
}

client::KeySlots SimLeaseKv::slots() {
  // Simulated files are small, so every flush of two blocks stages one.
  return {.count = keyspace_.map().Get()->ring().ring_size(),
          .keyspace = keyspace_.info(),
          .staging = {.bytes_min = 1, .bytes_max = 1 << 20}};
}

lease::LeasePtr SimLeaseKv::Find(ByteView key, lease::Mode mode) {
  return link_->holder().Find(keyspace_.SlotOf(key), key, key.rfind('/') + 1, mode);
}

void SimLeaseKv::Release(const lease::LeasePtr& lease) {
  if (lease == nullptr) return;
  link_->holder().Release(lease->id(), link_->Now());
  link_->Wake();
}

void SimLeaseKv::Close() {
  link_->holder().Close(link_->Now());
  link_->Wake();
}

client::LeaseStats SimLeaseKv::stats() const {
  const lease::Holder& holder = link_->holder();
  const lease::Holder::Counts& counts = holder.counts();
  return {holder.leases(), holder.bytes(),  holder.slots(), counts.granted,
          counts.refused,  counts.recalled, counts.lost,    holder.granted_bytes()};
}

}  // namespace metaring::sim
