// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/leased_kv.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/base/check.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {
namespace {

// Identifies the calling fiber's task, or the thread if it runs none.
const void* CallerIdentity() {
  thread_local const char thread_marker = 0;
  const fiber::Task* const task = fiber::CurrentTask();
  return task != nullptr ? static_cast<const void*>(task) : &thread_marker;
}

Bytes PlacePrefixOf(ByteView key) {
  return Bytes(key.substr(0, key.rfind('/') + 1));
}

bool ComparesKey(const client::Transaction& transaction, ByteView key) {
  return std::any_of(transaction.compares.begin(), transaction.compares.end(),
                     [key](const client::Compare& compare) { return compare.key == key; });
}

// The header that a mkdir creates. Every other change of a header compares it.
const client::Op* CreatedHeader(const client::Transaction& transaction) {
  for (const client::Op& op : transaction.then_ops) {
    const bool puts_header = op.kind == client::Op::Kind::kPut && op.key.ends_with("/0/h");
    if (puts_header && !ComparesKey(transaction, op.key)) return &op;
  }
  return nullptr;
}

}  // namespace

std::optional<Ino> HomeOf(ByteView key) {
  const auto under = keys::ParseUnder(key);
  if (!under || under->generation != 0) return std::nullopt;
  return under->ino;
}

Result<std::unique_ptr<LeasedKv>> LeasedKv::Open(const Opener& open, client::LeaseOptions options,
                                                 const Clock& clock) {
  std::unique_ptr<LeasedKv> kv(new LeasedKv(clock));
  options.on_recall = [self = kv.get()](const lease::LeasePtr& lease) { self->OnRecall(lease); };
  ASSIGN_OR_RETURN(kv->session_, open(std::move(options)));
  return kv;
}

LeasedKv::~LeasedKv() {
  if (session_) session_->Close();
}

// --- read leases ---------------------------------------------------------------------------------

std::optional<Covered> LeasedKv::Of(ByteView key) const {
  const auto covered = ReadLeaseOf(key);
  PlaceOwner* const owner = owner_;
  return covered || owner == nullptr ? covered : owner->Covers(key);
}

std::optional<Covered> LeasedKv::ReadLeaseOf(ByteView key) const {
  const auto home = HomeOf(key);
  if (!home) return std::nullopt;
  const int64_t now = clock_.MonotonicNanos();
  const Shard& shard = shards_[ShardIndex(*home)];
  const MutexLock lock(shard.mutex);
  const auto found = shard.leases.find(*home);
  if (found == shard.leases.end()) return std::nullopt;
  const int64_t until_ns = found->second.lease->valid_until_ns();
  if (now >= until_ns) return std::nullopt;
  return Covered{found->second.since_ns, until_ns};
}

void LeasedKv::Install(const lease::LeasePtr& lease, int64_t since_ns) {
  if (!lease || lease->mode() != lease::Mode::kRead) return;
  const auto home = HomeOf(lease->prefix());
  if (!home) return;
  Shard& shard = shards_[ShardIndex(*home)];
  const MutexLock lock(shard.mutex);
  // Its recall may have run already, and would not erase it.
  if (lease->state() != lease::Lease::State::kHeld) return;
  ReadLease& known = shard.leases[*home];
  if (!known.lease || known.lease->state() != lease::Lease::State::kHeld) known = {lease, since_ns};
}

template <typename Read>
auto LeasedKv::ReadWithLease(ByteView key, const Read& read) {
  if (!keys::IsVolumeKey(key)) ++reads_;
  client::LeaseUse use;
  if (keys::IsOfObject(key)) use.wants.push_back({PlacePrefixOf(key), lease::Mode::kRead});
  auto result = read(use);
  // Not from when the read was sent: a concurrent read may have been answered before the grant.
  if (use.lease) Install(use.lease, clock_.MonotonicNanos());
  return result;
}

Result<std::optional<client::Record>> LeasedKv::Get(ByteView key) {
  return ReadWithLease(key, [&](client::LeaseUse& use) { return session_->Get(key, use); });
}

Result<std::vector<std::optional<client::Record>>> LeasedKv::MultiGet(std::span<const Bytes> keys) {
  if (keys.empty()) return session_->MultiGet(keys);
  return ReadWithLease(keys.front(),
                       [&](client::LeaseUse& use) { return session_->MultiGet(keys, use); });
}

Result<client::ScanPage> LeasedKv::Scan(const client::ScanRequest& request) {
  return ReadWithLease(request.begin,
                       [&](client::LeaseUse& use) { return session_->Scan(request, use); });
}

// --- recalls -------------------------------------------------------------------------------------

void LeasedKv::SetRecallHandler(RecallHandler handler) {
  const MutexLock lock(mutex_);
  handler_ = std::move(handler);
}

void LeasedKv::OnRecall(const lease::LeasePtr& lease) {
  PlaceOwner* const owner = owner_;
  if (owner != nullptr && lease->prefix().ends_with('/') && lease->mode() == lease::Mode::kWrite) {
    return owner->Recall(lease);
  }
  if (const auto home = HomeOf(lease->prefix())) {
    Shard& shard = shards_[ShardIndex(*home)];
    const MutexLock lock(shard.mutex);
    const auto found = shard.leases.find(*home);
    if (found != shard.leases.end() && found->second.lease == lease) shard.leases.erase(found);
  }
  RecallHandler handler;
  {
    const MutexLock lock(mutex_);
    handler = handler_;
  }
  if (handler) {
    handler(lease);
  } else {
    session_->Release(lease);
  }
}

// --- writes --------------------------------------------------------------------------------------

LeasedKv::Scope::Scope(LeasedKv& kv) : kv_(kv), caller_(CallerIdentity()) {
  const MutexLock lock(kv_.mutex_);
  const bool is_first = kv_.scopes_.emplace(caller_, this).second;
  CHECK(is_first);
}

LeasedKv::Scope::~Scope() {
  const MutexLock lock(kv_.mutex_);
  kv_.scopes_.erase(caller_);
}

LeasedKv::Scope* LeasedKv::CurrentScope() {
  const MutexLock lock(mutex_);
  const auto found = scopes_.find(CallerIdentity());
  return found == scopes_.end() ? nullptr : found->second;
}

bool LeasedKv::IsFenced() {
  const Scope* const scope = CurrentScope();
  return scope != nullptr && scope->fence_;
}

Result<client::TransactReply> LeasedKv::Transact(const client::Transaction& transaction) {
  Scope* const scope = CurrentScope();
  if (scope != nullptr && scope->fence_) return TransactFenced(transaction, *scope);
  client::LeaseUse use;
  if (scope != nullptr && !scope->wanted_.empty() && ComparesKey(transaction, scope->wanted_)) {
    use.wants.push_back({scope->wanted_, lease::Mode::kWrite});
    auto reply = session_->Transact(transaction, use);
    scope->granted_ = std::move(use.lease);
    return reply;
  }
  if (const client::Op* const header = CreatedHeader(transaction)) {
    use.wants.push_back({PlacePrefixOf(header->key), lease::Mode::kRead});
  }
  auto reply = session_->Transact(transaction, use);
  // Nothing can have been read from a directory before it existed.
  Install(use.lease, /*since_ns=*/0);
  return reply;
}

Result<client::TransactReply> LeasedKv::TransactFenced(const client::Transaction& transaction,
                                                       Scope& scope) {
  client::LeaseUse use;
  use.fences.push_back(scope.fence_);
  const Bytes& leased_key = scope.fence_->prefix();
  std::optional<client::Transaction> widened;
  if (!ComparesKey(transaction, leased_key)) {
    // The record has moved. A compare that always holds takes the fence to the lease's slot.
    client::Compare& anchor = widened.emplace(transaction).compares.emplace_back();
    anchor.kind = client::Compare::Kind::kAbsent;
    anchor.key = PlacePrefixOf(leased_key);
  }
  auto reply = session_->Transact(widened ? *widened : transaction, use);
  if (reply || reply.error().code != ErrorCode::kStale) return reply;
  scope.was_fenced_ = true;
  return Fail(ErrorCode::kIo, "the write was rejected because this mount lost its lease");
}

}  // namespace metaring::fusefs
