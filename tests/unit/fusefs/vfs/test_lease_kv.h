// SPDX-License-Identifier: Apache-2.0
//
// TestLeaseKv: a lease session over a local Kv. It grants every write lease and no read lease, and
// never renews them. A test decides what becomes of a fenced transaction.
#ifndef METARING_TESTS_UNIT_FUSEFS_VFS_TEST_LEASE_KV_H_
#define METARING_TESTS_UNIT_FUSEFS_VFS_TEST_LEASE_KV_H_

#include <chrono>
#include <functional>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/client/lease_kv.h"
#include "kvnode/lease/holder.h"

namespace metaring::fusefs::vfs {

// One caller. `kv` and `clock` outlive it.
class TestLeaseKv final : public client::LeaseKv, private lease::Routes {
 public:
  using Reply = Result<client::TransactReply>;
  using Send = std::function<Reply()>;
  using MaybeRecord = std::optional<client::Record>;

  // All leases have expired this long after the session began.
  static constexpr int64_t kTermNanos = std::chrono::nanoseconds(std::chrono::days(1)).count();

  TestLeaseKv(client::Kv& kv, const Clock& clock) : kv_(kv), clock_(clock), holder_({}, *this) {
    holder_.Join(kSlot, Now());
    renewal_ = holder_.Take(Now()).renewals.front();
    Answer({.outcome = lease::Answer::Outcome::kRenewed, .valid_ms = kTermNanos / 1'000'000});
  }

  // The leader says that the session has ended.
  void LoseLeases() { Answer({.outcome = lease::Answer::Outcome::kGone}); }
  // `fault` takes the place of the next `times` fenced transactions.
  void SetFault(std::function<Reply(const Send&)> fault, int times = 1) {
    fault_ = std::move(fault);
    faults_left_ = times;
  }
  // All later transactions fail, fenced or not.
  void RefuseAll(ErrorCode code) { refusal_ = code; }
  bool has_fault() const { return faults_left_ > 0; }

  Result<MaybeRecord> Get(ByteView key) override { return kv_.Get(key); }
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys) override {
    return kv_.MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    return kv_.Scan(request);
  }
  Result<uint64_t> Put(ByteView key, ByteView value) override { return kv_.Put(key, value); }
  Result<bool> Delete(ByteView key) override { return kv_.Delete(key); }
  Reply Transact(const client::Transaction& transaction) override {
    if (refusal_) return Fail(*refusal_, "refused");
    return kv_.Transact(transaction);
  }
  client::KeySlots slots() override { return kv_.slots(); }

  Result<MaybeRecord> Get(ByteView key, client::LeaseUse& /*use*/) override { return Get(key); }
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys,
                                            client::LeaseUse& /*use*/) override {
    return MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request,
                                client::LeaseUse& /*use*/) override {
    return Scan(request);
  }
  Reply Transact(const client::Transaction& transaction, client::LeaseUse& use) override {
    for (const lease::LeasePtr& fence : use.fences) {
      if (fence->state() >= lease::Lease::State::kReleased)
        return Fail(ErrorCode::kStale, "fenced");
    }
    const Send send = [&] { return Transact(transaction); };
    if (!use.fences.empty() && has_fault()) {
      --faults_left_;
      return fault_(send);
    }
    Reply reply = send();
    if (reply && reply->succeeded && !use.wants.empty() &&
        use.wants.front().mode == lease::Mode::kWrite) {
      const auto ticket =
          holder_.Begin(kSlot, use.wants, lease::Holder::Request::kTransaction, Now());
      use.lease = holder_.End(ticket, ticket.asks.empty() ? 0 : ticket.asks.front().id, Now());
    }
    return reply;
  }
  lease::LeasePtr Find(ByteView key, lease::Mode mode) override {
    return holder_.Find(kSlot, key, key.rfind('/') + 1, mode);
  }
  void Release(const lease::LeasePtr& lease) override { holder_.Release(lease->id(), Now()); }
  void Close() override { holder_.Close(Now()); }
  uint64_t session_id() const override { return 1; }
  client::LeaseStats stats() const override { return {}; }

 private:
  static constexpr SlotId kSlot{0};

  lease::Peer Choose(SlotId /*slot*/, std::span<const lease::Peer> /*tried*/) override { return 0; }
  std::optional<lease::Peer> Find(const std::string& /*address*/) override { return 0; }

  int64_t Now() const { return clock_.MonotonicNanos(); }
  void Answer(const lease::Answer& answer) { holder_.Renewed(renewal_, {&answer, 1}, Now()); }

  client::Kv& kv_;
  const Clock& clock_;
  lease::Holder holder_;
  lease::Holder::Renewal renewal_;
  std::function<Reply(const Send&)> fault_;
  std::optional<ErrorCode> refusal_;
  int faults_left_ = 0;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_TESTS_UNIT_FUSEFS_VFS_TEST_LEASE_KV_H_
