// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fusefs/writeback/test_buffer.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/base/check.h"
#include "kvnode/lease/holder.h"
#include "tests/unit/fusefs/ops/spread_kv.h"

namespace metaring::fusefs::writeback {
namespace {

client::KeySlots SlotsOfStore(const TestBufferOptions& options) {
  client::KeySlots slots = SlotsOfVolume(options.slots);
  slots.staging = options.staging;
  return slots;
}

}  // namespace

// --- HistoryKv -----------------------------------------------------------------------------------

HistoryKv::HistoryKv(client::Kv& kv, client::Kv& initial, client::KeySlots slots)
    : PassingKv(kv), slots_(std::move(slots)) {
  const MutexLock lock(mutex_);
  client::ScanRequest all;
  do {
    client::ScanPage page = *initial.Scan(all);
    for (client::ScanItem& item : page.items) Set(item.key, std::move(item.record.value));
    all.cursor = std::move(page.cursor);
  } while (!all.cursor.empty());
  digests_.push_back(digest_);
}

Result<std::optional<client::Record>> HistoryKv::Get(ByteView key) {
  ++reads_;
  return PassingKv::Get(key);
}

Result<std::vector<std::optional<client::Record>>> HistoryKv::MultiGet(
    std::span<const Bytes> keys) {
  ++reads_;
  return PassingKv::MultiGet(keys);
}

Result<client::ScanPage> HistoryKv::Scan(const client::ScanRequest& request) {
  ++reads_;
  return PassingKv::Scan(request);
}

void HistoryKv::Set(const Bytes& key, std::optional<Bytes> value) {
  if (const auto before = records_.extract(key)) digest_ -= Xxh3(before.mapped(), Xxh3(key));
  if (!value) return;
  digest_ += Xxh3(*value, Xxh3(key));
  records_.emplace(key, *std::move(value));
}

Result<client::TransactReply> HistoryKv::Transact(const client::Transaction& transaction) {
  using Kind = client::Op::Kind;
  auto reply = PassingKv::Transact(transaction);
  if (!reply || !reply->succeeded) return reply;
  const MutexLock lock(mutex_);
  for (const client::Op& op : transaction.then_ops) {
    // Updates of these need no place in the order.
    if (op.key.starts_with(keys::DirectoriesInPrefix())) continue;
    const auto before = records_.find(op.key);
    if (op.kind == Kind::kPut || op.kind == Kind::kDelete) {
      Set(op.key, op.kind == Kind::kPut ? std::optional(op.value) : std::nullopt);
    } else if (before == records_.end()) {
      Set(op.key, state::EncodeI64(op.delta));
    } else {
      const int64_t old = *state::DecodeI64(before->second);
      Set(op.key,
          state::EncodeI64(op.kind == Kind::kAdd ? old + op.delta : std::max(old, op.delta)));
    }
  }
  digests_.push_back(digest_);
  return reply;
}

std::vector<uint64_t> HistoryKv::digests() const {
  const MutexLock lock(mutex_);
  return digests_;
}

// --- TestBuffer ----------------------------------------------------------------------------------

// Only a Holder can change the state of a lease.
class TestBuffer::TestLease final : private lease::Routes {
 public:
  TestLease(SlotId slot, const Bytes& prefix) : holder_({}, *this) {
    constexpr int64_t kValidMs = int64_t{1} << 40;
    holder_.Join(slot, 0);
    const lease::Answer renewed{.outcome = lease::Answer::Outcome::kRenewed, .valid_ms = kValidMs};
    holder_.Renewed(holder_.Take(0).renewals.front(), {&renewed, 1}, 0);
    const lease::Want want{prefix, lease::Mode::kWrite};
    const auto ticket = holder_.Begin(slot, {&want, 1}, lease::Holder::Request::kTransaction, 0);
    lease_ = holder_.End(ticket, ticket.asks.front().id, 0);
  }

  const lease::LeasePtr& get() const { return lease_; }
  void Recall() {
    holder_.Woken(0, std::vector<lease::Notice>{{lease_->slot(), {lease_->id()}}}, 0);
  }
  void Release() { holder_.Release(lease_->id(), 0); }

 private:
  lease::Peer Choose(SlotId /*slot*/, std::span<const lease::Peer> /*tried*/) override { return 0; }
  std::optional<lease::Peer> Find(const std::string& /*address*/) override { return 0; }

  lease::Holder holder_;
  lease::LeasePtr lease_;
};

TestBuffer::TestBuffer(TestVolume& volume, const TestBufferOptions& options)
    : volume_(volume),
      has_leases_(options.has_leases),
      below_(volume.kv(), volume.kv(), SlotsOfStore(options)),
      buffer_(*this, volume.clock(), options.buffer),
      kv_(buffer_, Role::kRequest),
      above_(kv_, volume.kv(), SlotsOfVolume(options.slots)),
      stored_(volume.ctx().Over(volume.kv())) {
  BufferEvents events;
  events.lost = [this](const Loss& loss) {
    const MutexLock lock(mutex_);
    losses_.push_back(loss);
  };
  events.may_replay = [this](int64_t since_ns) -> Result<Bytes> {
    const MutexLock lock(mutex_);
    is_replaying_ = true;
    return gate_ ? gate_(since_ns) : Bytes();
  };
  events.uncovered = [this](const std::vector<Ino>& homes) {
    const MutexLock lock(mutex_);
    uncovered_.insert(homes.begin(), homes.end());
  };
  buffer_.Start(std::move(events));
  flusher_ = std::thread([this] { buffer_.RunFlusher(); });
  releaser_ = std::thread([this] { buffer_.RunReleaser(); });
  volume_.Use(above_);
}

TestBuffer::~TestBuffer() {
  buffer_.Close({});
  flusher_.join();
  releaser_.join();
  volume_.Use(volume_.kv());
  CHECK(leased().empty());
}

bool TestBuffer::StoredOnlyPrefixes() const {
  const std::vector<uint64_t> above = above_.digests();
  auto at = above.begin();
  for (const uint64_t digest : below_.digests()) {
    at = std::find(at, above.end(), digest);
    if (at == above.end()) return false;
  }
  return true;
}

void TestBuffer::SetFault(Fault fault) {
  const MutexLock lock(mutex_);
  fault_ = std::move(fault);
}

void TestBuffer::SetGate(ReplayGate gate) {
  const MutexLock lock(mutex_);
  gate_ = std::move(gate);
}

void TestBuffer::Refuse(const Bytes& prefix, bool is_refused) {
  const MutexLock lock(mutex_);
  if (is_refused) {
    refused_.insert(prefix);
  } else {
    refused_.erase(prefix);
  }
}

std::vector<Bytes> TestBuffer::leased() const {
  const MutexLock lock(mutex_);
  std::vector<Bytes> prefixes;
  prefixes.reserve(leases_.size());
  for (const auto& [prefix, held] : leases_) prefixes.push_back(prefix);
  return prefixes;
}

void TestBuffer::Recall(const Bytes& prefix) {
  lease::LeasePtr recalled;
  {
    const MutexLock lock(mutex_);
    const auto found = leases_.find(prefix);
    if (found == leases_.end()) return;
    found->second->Recall();
    recalled = found->second->get();
  }
  buffer_.Recall(recalled);
  while (buffer_.stats().is_retiring) std::this_thread::yield();
  CHECK(recalled->state() == lease::Lease::State::kReleased);
}

void TestBuffer::Break(const Bytes& prefix) {
  const MutexLock lock(mutex_);
  broken_.insert(prefix);
}

void TestBuffer::BreakAll() {
  const MutexLock lock(mutex_);
  for (const auto& [prefix, held] : leases_) broken_.insert(prefix);
}

std::vector<Loss> TestBuffer::losses() const {
  const MutexLock lock(mutex_);
  return losses_;
}

std::set<Ino> TestBuffer::uncovered() const {
  const MutexLock lock(mutex_);
  return uncovered_;
}

Result<lease::LeasePtr> TestBuffer::Acquire(const Bytes& prefix) {
  const MutexLock lock(mutex_);
  if (refused_.contains(prefix)) return nullptr;
  std::unique_ptr<TestLease>& held = leases_[prefix];
  if (!held) held = std::make_unique<TestLease>(below_.slots().Of(prefix), prefix);
  return held->get();
}

void TestBuffer::Release(const lease::LeasePtr& lease) {
  const MutexLock lock(mutex_);
  const auto found = leases_.find(lease->prefix());
  if (found == leases_.end() || found->second->get() != lease) return;
  found->second->Release();
  leases_.erase(found);
  broken_.erase(lease->prefix());
}

Result<client::TransactReply> TestBuffer::Commit(const client::Transaction& batch,
                                                 const std::vector<lease::LeasePtr>& fences) {
  std::set<SlotId> slots;
  const client::KeySlots ring = below_.slots();
  for (const client::Compare& compare : batch.compares) slots.insert(ring.Of(compare.key));
  for (const client::Op& op : batch.then_ops) {
    slots.insert(ring.Of(op.key));
    CHECK(!op.may_stage || ring.AreTogether(op.key, batch.compares.front().key));
  }
  CHECK(slots.size() <= state::kTransactionSlotsMax);
  Fault fault;
  {
    const MutexLock lock(mutex_);
    fault = fault_;
    is_replaying_ = is_replaying_ && fences.empty();
    CHECK(fences.empty() == (!has_leases_ || batch.then_ops.empty() || is_replaying_));
    for (const lease::LeasePtr& fence : fences) {
      CHECK(slots.contains(fence->slot()) && fence->state() < lease::Lease::State::kReleased);
      if (broken_.contains(fence->prefix())) return Fail(ErrorCode::kStale, "fenced");
    }
  }
  if (is_full_ && !batch.frees_space) return Fail(ErrorCode::kNoSpace, "disk full");
  const Send send = [&] { return below_.Transact(batch); };
  return fault ? fault(send) : send();
}

}  // namespace metaring::fusefs::writeback
