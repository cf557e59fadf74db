// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/lease_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "tests/sim/lease_outage.h"

namespace metaring::sim {
namespace {

constexpr uint64_t kPausedOneIn = 150;  // of the steps
constexpr uint64_t kPausedAfterGrantOneIn = 24;

Bytes DirectoryOfCounter(const Bytes& key) {
  return key.substr(0, key.rfind('/') + 1);
}

void PutCounter(state::Transaction& transaction, const Bytes& key, int64_t value) {
  state::Op& op = transaction.then_ops.emplace_back();
  op.key = key;
  op.value = state::EncodeI64(value);
}

void SleepNanos(int64_t nanos) {
  fiber::SleepFor(std::chrono::nanoseconds(nanos));
}

}  // namespace

LeaseClient::LeaseClient(LeaseWorld& world, NodeId address, Kind kind, uint64_t seed)
    : world_(world),
      address_(address),
      kind_(kind),
      random_(seed),
      kv_(world.keyspace, address, random_.Next()) {
  lease::HolderOptions options{.term_ms = world.term_ms};
  if (random_.OneIn(4)) options.bytes_max = 1'500;
  if (random_.OneIn(4)) options.idle_ms = world.term_ms / 4;
  link_ = std::make_shared<SimLeaseLink>(world.keyspace, address, options, kind == Kind::kWriter,
                                         random_.Next(),
                                         [this](const lease::LeasePtr& lease) { Recalled(lease); });
}

void LeaseClient::Run() {
  const Lag rest{0, world_.term_ns() / static_cast<int64_t>(10 + random_.Below(40))};
  while (!stops_) {
    SleepNanos(1 + rest.Draw(random_));
    if (!world_.healed_at_ns && random_.OneIn(kPausedOneIn)) Pause(AnyKey());
    AwaitResume();
    const int64_t begin_ns = Now();
    Step();
    if (world_.IsCalmAt(begin_ns))
      world_.longest_ns = std::max(world_.longest_ns, Now() - begin_ns);
  }
}

// Either the whole process stops, or it goes on using its cache while it hears nothing.
void LeaseClient::Pause(const Bytes& key) {
  const int64_t until_ns = Now() + Lag{0, 2 * world_.term_ns()}.Draw(random_);
  link_->StallUntil(until_ns);
  if (random_.OneIn(2)) paused_until_ns_ = until_ns;
  if (random_.OneIn(3)) return;
  SimNode* const leader = MoveLeaderOf(world_.keyspace, world_.keyspace.SlotOf(key), random_);
  if (leader != nullptr && random_.OneIn(4)) world_.crash(*leader);
}

void LeaseClient::AwaitResume() const {
  while (Now() < paused_until_ns_) SleepNanos(paused_until_ns_ - Now());
}

void LeaseClient::Step() {
  // A buffer is flushed after a pause as a timer would, before the loss of its lease is known.
  if (!buffers_.empty() && random_.OneIn(8)) {
    const Bytes buffered = buffers_.begin()->first;
    return Flush(buffered);
  }
  const Bytes& key = AnyKey();
  const uint64_t what = random_.Below(kind_ == Kind::kReader ? 14 : 20);
  if (what >= 17 && kind_ == Kind::kWriter) return IncrementInBuffer(key);
  if (buffers_.contains(key)) return;
  if (what < 12) {
    Read(key);
  } else if (what < 14) {
    List(key);
  } else if (const Bytes& other = AnyKey(); other != key && random_.OneIn(2)) {
    if (!buffers_.contains(other)) Increment({key, other});
  } else {
    Increment({key});
  }
}

void LeaseClient::Saw(const Bytes& key, int64_t begin_ns, int64_t value, const char* how,
                      bool increments) {
  world_.seen[key].push_back({begin_ns, Now(), value, how, increments, address_});
}

lease::Holder::Ticket LeaseClient::Begin(const Bytes& key, const std::vector<lease::Want>& wants,
                                         lease::Holder::Request request, lease::Claim& claim) {
  if (kind_ == Kind::kWithoutSession) return {};
  const SlotId slot = world_.keyspace.SlotOf(key);
  if (!wants.empty()) link_->holder().Join(slot, link_->Now());
  lease::Holder::Ticket ticket = link_->holder().Begin(slot, wants, request, link_->Now());
  link_->Wake();
  claim = {link_->caller(), link_->holder().epoch(), ticket.raft_term, ticket.asks};
  return ticket;
}

lease::LeasePtr LeaseClient::End(const lease::Holder::Ticket& ticket,
                                 std::optional<uint64_t> granted) {
  // The thread that got the reply may be slower than the one that renews.
  if (granted.value_or(0) != 0 && !world_.healed_at_ns && random_.OneIn(8)) {
    SleepNanos(Lag{0, world_.term_ns()}.Draw(random_));
  }
  lease::LeasePtr covering = link_->holder().End(ticket, granted, link_->Now());
  link_->Wake();
  return covering;
}

std::vector<lease::Want> LeaseClient::ReadWants(const Bytes& key) {
  if (random_.OneIn(2)) return {{key, lease::Mode::kRead}};
  return {{DirectoryOfCounter(key), lease::Mode::kRead}, {key, lease::Mode::kRead}};
}

std::optional<LeaseClient::Counter> LeaseClient::Fetch(const Bytes& key,
                                                       const std::vector<lease::Want>& wants) {
  const int64_t begin_ns = Now();
  lease::Claim claim;
  const lease::Holder::Ticket ticket = Begin(key, wants, lease::Holder::Request::kRead, claim);
  const auto reply = kv_.Get(key, claim);
  Counter counter;
  if (reply && reply->value) {
    counter.value = state::DecodeI64(reply->value->value).value_or(-1);
    counter.version = reply->value->version;
  }
  if (reply) Saw(key, begin_ns, counter.value, "read", false);
  counter.lease = End(ticket, reply ? std::optional(reply->lease) : std::nullopt);
  return reply ? std::optional(counter) : std::nullopt;
}

std::optional<LeaseClient::Counter> LeaseClient::Read(const Bytes& key) {
  const auto cached = cache_.find(key);
  if (cached != cache_.end() && cached->second.lease->ValidAt(link_->Now())) {
    ++world_.cache_hits;
    Saw(key, Now(), cached->second.value, "cached read", false);
    return cached->second;
  }
  std::optional<Counter> counter = Fetch(key, ReadWants(key));
  if (!counter || counter->lease == nullptr) return counter;
  cache_[key] = *counter;
  // Before the lease is logged.
  const bool is_new = counter->lease->is_provisional() && Now() >= paused_until_ns_;
  if (is_new && !world_.healed_at_ns && random_.OneIn(kPausedAfterGrantOneIn)) Pause(key);
  return counter;
}

void LeaseClient::List(const Bytes& key) {
  state::ScanRequest request;
  request.begin = DirectoryOfCounter(key);
  request.one_place = true;
  const auto is_buffered = [&](const auto& each) { return each.first.starts_with(request.begin); };
  if (std::ranges::any_of(buffers_, is_buffered)) return;
  const int64_t begin_ns = Now();
  lease::Claim claim;
  const lease::Holder::Ticket ticket =
      Begin(key, {{request.begin, lease::Mode::kRead}}, lease::Holder::Request::kRead, claim);
  const auto reply = kv_.Scan(request, claim);
  const lease::LeasePtr covering = End(ticket, reply ? std::optional(reply->lease) : std::nullopt);
  if (!reply) return;
  for (const state::ScanItem& item : reply->value.items) {
    const int64_t value = state::DecodeI64(item.record.value).value_or(-1);
    Saw(item.key, begin_ns, value, "scan", false);
    if (covering != nullptr) cache_[item.key] = {value, item.record.version, covering};
  }
}

Result<SimKv::Granted<state::TransactReply>> LeaseClient::Commit(
    const state::Transaction& transaction, const lease::Claim& claim) {
  for (const state::Op& op : transaction.then_ops) cache_.erase(op.key);
  auto reply = kv_.Transact(transaction, claim);
  if (reply && reply->value.succeeded) {
    world_.invariants.Acknowledged(world_.keyspace.GroupOf(transaction.then_ops.front().key),
                                   raft::LogIndex(reply->value.version));
  }
  if (!reply && reply.error().code == ErrorCode::kUnknownOutcome) {
    for (const state::Op& op : transaction.then_ops) {
      link_->holder().Doubt(world_.keyspace.SlotOf(op.key), op.key);
    }
    link_->Wake();
  }
  return reply;
}

void LeaseClient::Increment(const std::vector<Bytes>& keys) {
  state::Transaction transaction;
  for (const Bytes& key : keys) {
    const std::optional<Counter> counter = Read(key);
    if (!counter) return;
    state::Compare& compare = transaction.compares.emplace_back();
    compare.key = key;
    compare.kind =
        counter->version == 0 ? state::Compare::Kind::kAbsent : state::Compare::Kind::kVersion;
    compare.version = counter->version;
    PutCounter(transaction, key, counter->value + 1);
  }
  // As a create does, it may bring a write lease along.
  std::vector<lease::Want> wants;
  if (random_.OneIn(4)) wants.push_back({keys.front(), lease::Mode::kWrite});
  const int64_t begin_ns = Now();
  lease::Claim claim;
  const lease::Holder::Ticket ticket =
      Begin(keys.front(), wants, lease::Holder::Request::kTransaction, claim);
  const auto reply = Commit(transaction, claim);
  const bool succeeded = reply && reply->value.succeeded;
  for (size_t i = 0; succeeded && i < keys.size(); ++i) {
    Saw(keys[i], begin_ns, *state::DecodeI64(transaction.then_ops[i].value), "increment", true);
  }
  lease::LeasePtr covering = End(ticket, succeeded ? std::optional(reply->lease) : std::nullopt);
  if (!succeeded || covering == nullptr || !covering->ValidAt(link_->Now())) return;
  buffers_[keys.front()] = {std::move(covering),
                            *state::DecodeI64(transaction.then_ops.front().value)};
}

void LeaseClient::IncrementInBuffer(const Bytes& key) {
  if (!buffers_.contains(key)) {
    const std::optional<Counter> counter = Fetch(key, {{key, lease::Mode::kWrite}});
    if (!counter || counter->lease == nullptr || !counter->lease->ValidAt(link_->Now())) return;
    buffers_[key] = {counter->lease, counter->value};
  }
  Buffer& buffer = buffers_.at(key);
  if (buffer.flushing || !buffer.lease->ValidAt(link_->Now())) return;
  cache_.erase(key);
  ++buffer.value;
  buffer.increments.push_back({Now(), Now(), buffer.value, "buffered increment", true, address_});
}

// Ends the buffer and its lease. The increments are lost if the lease is.
void LeaseClient::Flush(const Bytes& key) {
  Buffer& buffer = buffers_.at(key);
  if (std::exchange(buffer.flushing, true)) return;
  state::Transaction transaction;
  PutCounter(transaction, key, buffer.value);
  // Like a block of the file, in any slot.
  if (random_.OneIn(3)) PutCounter(transaction, fmt::format("block{}/b", random_.Below(8)), 0);
  while (!buffer.increments.empty() && !stops_) {
    const auto reply =
        Commit(transaction, {.caller = link_->caller(),
                             .epoch = link_->holder().epoch(),
                             .fences = {{buffer.lease->slot(), buffer.lease->id()}}});
    if (!reply && reply.error().code == ErrorCode::kStale) break;
    if (!reply) {
      SleepNanos(world_.term_ns() / 50);
      continue;
    }
    std::vector<CounterSeen>& seen = world_.seen[key];
    seen.insert(seen.end(), buffer.increments.begin(), buffer.increments.end());
    break;
  }
  link_->holder().Release(buffer.lease->id(), link_->Now());
  link_->Wake();
  buffers_.erase(key);
}

void LeaseClient::Recalled(const lease::LeasePtr& lease) {
  if (lease->state() == lease::Lease::State::kLost && world_.IsCalmAt(Now())) {
    world_.invariants.Fail(fmt::format("client {} loses its lease on {} in a healthy cluster",
                                       address_.value(), lease->prefix()));
  }
  world_.fibers.Spawn([this, lease] {
    SleepNanos(Lag{1, world_.term_ns() / 100}.Draw(random_));
    AwaitResume();
    const auto buffer = buffers_.find(lease->prefix());
    if (buffer != buffers_.end() && buffer->second.lease == lease) return Flush(lease->prefix());
    link_->holder().Release(lease->id(), link_->Now());
    link_->Wake();
  });
}

}  // namespace metaring::sim
