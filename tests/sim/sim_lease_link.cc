// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_lease_link.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/server/replicated/lease_sessions.h"

namespace metaring::sim {
namespace {

// Together with the nodes' 10.1% this nearly uses up what the holder allows for.
constexpr int64_t kHolderClockErrorPpm = 20'000;
constexpr uint64_t kRecallLostOneIn = 16;
constexpr uint64_t kRenewalRepeatedOneIn = 16;

using LeaseAnswers = std::vector<lease::Answer>;
using LeaseNotices = std::optional<std::vector<lease::Notice>>;

}  // namespace

SimLeaseLink::SimLeaseLink(SimKeyspace& keyspace, NodeId address,
                           const lease::HolderOptions& options, bool may_write, uint64_t seed,
                           OnRecall on_recall)
    : keyspace_(keyspace),
      time_(keyspace.parts().cluster.time),
      address_(address),
      applicant_{{address.value(), 1}, options.term_ms, may_write},
      on_recall_(std::move(on_recall)),
      random_(seed),
      clock_(time_, Lag{-kHolderClockErrorPpm, kHolderClockErrorPpm}.Draw(random_), 0),
      holder_(options, *this) {}

lease::Peer SimLeaseLink::Choose(SlotId /*slot*/, std::span<const lease::Peer> tried) {
  const size_t nodes = keyspace_.parts().cluster.nodes.size();
  lease::Peer peer = 1 + random_.Below(nodes);
  for (size_t i = 0; i < nodes && std::ranges::count(tried, peer) > 0; ++i) peer = 1 + peer % nodes;
  return peer;
}

std::optional<lease::Peer> SimLeaseLink::Find(const std::string& address) {
  const NodeId node = keyspace_.NodeAt(address);
  return node == NodeId() ? std::nullopt : std::optional<lease::Peer>(node.value());
}

void SimLeaseLink::Wake() {
  const int64_t at_ns = holder_.wake_at_ns();
  if (at_ns >= armed_for_ns_) return;
  armed_for_ns_ = at_ns;
  time_.At(clock_.WhenItShows(std::max(at_ns, Now())), [self = shared_from_this(), at_ns] {
    if (self->armed_for_ns_ != at_ns) return;
    self->Deliver([self] { self->armed_for_ns_ = INT64_MAX; });
  });
}

void SimLeaseLink::Deliver(const std::function<void()>& task) {
  if (stopped_) return;
  if (time_.now_ns() < stalled_until_ns_) {
    time_.At(stalled_until_ns_, [self = shared_from_this(), task] { self->Deliver(task); });
    return;
  }
  task();
  Pump();
}

void SimLeaseLink::Pump() {
  const lease::Holder::Output output = holder_.Take(Now());
  for (const lease::Holder::Renewal& renewal : output.renewals) SendRenewal(renewal);
  for (const lease::Peer peer : output.waits) SendPoll(peer);
  for (const lease::LeasePtr& recalled : output.recalled) on_recall_(recalled);
  Wake();
}

void SimLeaseLink::Send(lease::Peer peer, const std::function<void(SimServer&)>& request,
                        const std::function<void()>& unreachable) {
  if (stopped_) return;
  const NodeId to(peer);
  keyspace_.parts().cluster.network.Carry(
      address_, to, [self = shared_from_this(), to, request, unreachable] {
        if (self->stopped_) return;
        const std::shared_ptr<SimServer> server = self->keyspace_.At(to);
        if (server == nullptr) return unreachable();
        server->node().InReader(0, [server, request] {
          server->Serve([&serving = *server, request] { request(serving); });
        });
      });
}

void SimLeaseLink::SendRenewal(const lease::Holder::Renewal& renewal) {
  const auto self = shared_from_this();
  const auto answered = [self, renewal,
                         once = std::make_shared<bool>(false)](const LeaseAnswers& answers) {
    if (std::exchange(*once, true)) return;
    self->Deliver(
        [self, renewal, answers] { self->holder_.Renewed(renewal, answers, self->Now()); });
  };
  SimNetwork& network = keyspace_.parts().cluster.network;
  const auto request = [self, &network, renewal, answered](SimServer& server) {
    const LeaseAnswers answers =
        server::RenewLeases(server.lease_tables(), server.kv(), self->applicant_, renewal.reports);
    if (server.ended()) return;
    network.Carry(NodeId(renewal.peer), self->address_, [answered, answers] { answered(answers); });
  };
  const int64_t term_ns = applicant_.term_ms * lease::kNanosPerMs;
  time_.In(term_ns / 6, [answered] { answered({}); });
  Send(renewal.peer, request, [answered] { answered({}); });
  if (healed_ || !random_.OneIn(kRenewalRepeatedOneIn)) return;
  time_.In(Lag{term_ns / 6, 3 * term_ns}.Draw(random_),
           [self, peer = renewal.peer, request] { self->Send(peer, request, [] {}); });
}

void SimLeaseLink::SendPoll(lease::Peer peer) {
  const auto self = shared_from_this();
  const auto woken = [self, peer,
                      once = std::make_shared<bool>(false)](const LeaseNotices& notices) {
    if (std::exchange(*once, true)) return;
    self->Deliver([self, peer, notices] { self->holder_.Woken(peer, notices, self->Now()); });
  };
  const int64_t wait_ns = applicant_.term_ms * lease::kNanosPerMs / 4;
  time_.In(wait_ns + 150 * lease::kNanosPerMs, [woken] { woken(std::nullopt); });
  const auto done = [self, peer, woken](const Result<std::vector<lease::Notice>>& notices) {
    if (self->stopped_ || !notices) return;
    if (!self->healed_ && self->random_.OneIn(kRecallLostOneIn)) return;
    self->keyspace_.parts().cluster.network.Carry(NodeId(peer), self->address_,
                                                  [woken, all = *notices] { woken(all); });
  };
  Send(
      peer,
      [self, wait_ns, done](SimServer& server) {
        server.lease_tables().mailboxes().Wait(server.kv().info().id, self->caller(), wait_ns,
                                               done);
      },
      [woken] { woken(std::nullopt); });
}

}  // namespace metaring::sim
