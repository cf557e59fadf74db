// SPDX-License-Identifier: Apache-2.0
//
// SimLeaseKv: a lease session on the simulated network, in the role of
// client/remote/lease_session.h. Its process can be paused or killed.
#ifndef METARING_TESTS_SIM_SIM_LEASE_KV_H_
#define METARING_TESTS_SIM_SIM_LEASE_KV_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "kvnode/client/lease_kv.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim_kv.h"
#include "tests/sim/sim_lease_link.h"

namespace metaring::sim {

// One thread; callers are on fibers that go by the cluster's time. It outlives its requests that
// are in the network.
class SimLeaseKv final : public client::LeaseKv {
 public:
  // `address`: not of a node, and different for each session.
  SimLeaseKv(SimKeyspace& keyspace, Invariants& invariants, NodeId address,
             client::LeaseOptions options, uint64_t seed);

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override;

  Result<std::optional<client::Record>> Get(ByteView key, client::LeaseUse& use) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys,
                                                              client::LeaseUse& use) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request, client::LeaseUse& use) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction,
                                         client::LeaseUse& use) override;
  lease::LeasePtr Find(ByteView key, lease::Mode mode) override;
  void Release(const lease::LeasePtr& lease) override;
  void Close() override;
  uint64_t session_id() const override { return link_->caller().session; }
  client::LeaseStats stats() const override;

  // The clock that its leases go by.
  const Clock& clock() const { return link_->clock(); }
  // Until then, in true time, no request is sent and no reply or recall is seen.
  void PauseUntil(int64_t at_ns);
  // The calling thread is slower than the one that renews.
  void DelayRepliesBy(std::chrono::nanoseconds delay) { reply_delay_ = delay; }
  // Nothing is sent any more, and all calls fail with kCancelled.
  void Kill();
  bool is_killed() const { return is_killed_; }
  // Whether a transaction of it may have been on its way at any time since then.
  bool WasWritingSince(int64_t at_ns) const { return writes_ > 0 || written_ns_ >= at_ns; }
  void Heal() { link_->Heal(); }
  void KnowLeaders() { kv_.KnowLeaders(); }

 private:
  void AwaitResume() const;
  Result<client::TransactReply> Commit(const client::Transaction& transaction,
                                       client::LeaseUse& use);
  // `first_key`: nothing if the request goes to several leaders.
  lease::Holder::Ticket Begin(std::optional<ByteView> first_key, const client::LeaseUse& use,
                              lease::Holder::Request request);
  // `send(const lease::Claim&) -> Result<SimKv::Granted<T>>`
  template <typename T, typename Send>
  Result<T> Run(std::optional<ByteView> first_key, client::LeaseUse& use, const Send& send);

  SimKeyspace& keyspace_;
  Invariants& invariants_;
  const client::LeaseOptions options_;
  SimKv kv_;
  const std::shared_ptr<SimLeaseLink> link_;
  int64_t paused_until_ns_ = 0;
  std::chrono::nanoseconds reply_delay_{0};
  int writes_ = 0;  // in flight
  int64_t written_ns_ = 0;
  bool is_killed_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_LEASE_KV_H_
