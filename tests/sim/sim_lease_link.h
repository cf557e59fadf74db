// SPDX-License-Identifier: Apache-2.0
//
// SimLeaseLink: the production lease::Holder on the simulated network, in the role of
// client/remote/lease_link.h. Until the run is healed it loses recalls, delivers old renewals again
// much later, and stalls, so that its session expires.
#ifndef METARING_TESTS_SIM_SIM_LEASE_LINK_H_
#define METARING_TESTS_SIM_SIM_LEASE_LINK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "kvnode/lease/holder.h"
#include "tests/sim/sim_server.h"

namespace metaring::sim {

// One caller.
class SimLeaseLink : private lease::Routes, public std::enable_shared_from_this<SimLeaseLink> {
 public:
  using OnRecall = std::function<void(const lease::LeasePtr&)>;

  SimLeaseLink(SimKeyspace& keyspace, NodeId address, const lease::HolderOptions& options,
               bool may_write, uint64_t seed, OnRecall on_recall);

  // Call Wake after each use.
  lease::Holder& holder() { return holder_; }
  void Wake();
  const lease::Caller& caller() const { return applicant_.caller; }
  // On the client's own clock.
  const Clock& clock() const { return clock_; }
  int64_t Now() const { return clock_.MonotonicNanos(); }

  // Nothing is sent or received until then, in true time.
  void StallUntil(int64_t at_ns) { stalled_until_ns_ = at_ns; }
  // Call it before the first use. As LeaseOptions::buffers.
  void AskForSpace() { applicant_.buffers = true; }
  void Heal() { healed_ = true; }
  void Stop() { stopped_ = true; }

 private:
  lease::Peer Choose(SlotId slot, std::span<const lease::Peer> tried) override;
  std::optional<lease::Peer> Find(const std::string& address) override;

  // Runs `task` and then Pump, once the link is not stalled.
  void Deliver(const std::function<void()>& task);
  void Pump();
  // Runs `request` on a fiber of the node. `unreachable` runs here if the node is down.
  void Send(lease::Peer peer, const std::function<void(SimServer&)>& request,
            const std::function<void()>& unreachable);
  void SendRenewal(const lease::Holder::Renewal& renewal);
  void SendPoll(lease::Peer peer);

  SimKeyspace& keyspace_;
  VirtualTime& time_;
  const NodeId address_;
  lease::Applicant applicant_;
  const OnRecall on_recall_;
  Random random_;
  const SimClock clock_;
  lease::Holder holder_;
  int64_t armed_for_ns_ = INT64_MAX;
  int64_t stalled_until_ns_ = 0;
  bool healed_ = false;
  bool stopped_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_LEASE_LINK_H_
