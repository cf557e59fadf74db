// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/lease_link.h"

#include <Leases.tcc>
#include <algorithm>
#include <chrono>
#include <kv_types.tcc>
#include <lease_types.tcc>

#include "kvnode/base/logging.h"
#include "kvnode/client/scan_pages.h"
#include "kvnode/client/wire/wire_lease.h"
#include "kvnode/rpc/codec.h"

namespace metaring::client {
namespace {

constexpr std::chrono::milliseconds kLeaseRenewDeadline{3'000};
constexpr std::chrono::milliseconds kLeasePollWait{10'000};
constexpr int64_t kLeaveWaitNs = 2'000'000'000;

template <typename MethodOf>
Result<typename MethodOf::Reply> DecodeLeaseReply(ByteView raw) {
  rpc::Decoded<typename MethodOf::Result> result(raw);
  RETURN_IF_ERROR(result.status());
  if (result->__isset.error) return Fail(FromWire(std::move(result->error)).error);
  if (!result->__isset.success) return Nonsense("the reply is empty");
  return std::move(result->success);
}

// Empty if one of them is invalid.
template <typename To, typename From>
std::vector<To> AllFromWire(const std::vector<From>& from) {
  std::vector<To> all;
  for (const From& each : from) {
    Result<To> one = FromWire(each);
    if (!one) return {};
    all.push_back(*std::move(one));
  }
  return all;
}

}  // namespace

LeaseLink::LeaseLink(RemoteCluster& cluster, KeyspaceInfo keyspace, LeaseOptions options,
                     uint64_t session)
    : cluster_(cluster),
      keyspace_(std::move(keyspace)),
      options_(std::move(options)),
      session_(session),
      holder_({.term_ms = options_.term.count(), .bytes_max = options_.bytes_max}, *this) {}

// --- requests ------------------------------------------------------------------------------------

lease::Holder::Ticket LeaseLink::Begin(SlotId slot, std::span<const lease::Want> wants,
                                       lease::Holder::Request request) {
  const bool may_wait = fiber::CurrentTask() != nullptr || !cluster_.nodes().OnOwnThread();
  const MutexLock lock(mutex_);
  for (;;) {
    const int64_t now_ns = clock_.MonotonicNanos();
    const std::optional<int64_t> until_ns = holder_.Join(slot, now_ns);
    Arm();
    if (!until_ns || !may_wait) break;
    if (!changed_.WaitFor(mutex_, std::chrono::nanoseconds(*until_ns - now_ns))) break;
  }
  lease::Holder::Ticket ticket = holder_.Begin(slot, wants, request, clock_.MonotonicNanos());
  Arm();
  return ticket;
}

lease::LeasePtr LeaseLink::End(const lease::Holder::Ticket& ticket,
                               std::optional<uint64_t> granted) {
  if (ticket.asks.empty()) return ticket.held;
  const MutexLock lock(mutex_);
  lease::LeasePtr covering = holder_.End(ticket, granted, clock_.MonotonicNanos());
  Arm();
  return covering;
}

void LeaseLink::Doubt(SlotId slot, ByteView key) {
  const MutexLock lock(mutex_);
  holder_.Doubt(slot, key);
  epoch_ = holder_.epoch();
  Arm();
}

lease::LeasePtr LeaseLink::FindHeld(SlotId slot, ByteView key, size_t prefix_bytes_min,
                                    lease::Mode mode) {
  const MutexLock lock(mutex_);
  return holder_.Find(slot, key, prefix_bytes_min, mode);
}

void LeaseLink::Release(uint64_t id) {
  const MutexLock lock(mutex_);
  holder_.Release(id, clock_.MonotonicNanos());
  Arm();
}

void LeaseLink::Close() {
  std::map<lease::Peer, Poll> polls;
  {
    const MutexLock lock(mutex_);
    const int64_t end_ns = clock_.MonotonicNanos() + kLeaveWaitNs;
    if (!closed_) holder_.Close(clock_.MonotonicNanos());
    Arm();
    while (!closed_ && holder_.slots() > 0) {
      const std::chrono::nanoseconds left(end_ns - clock_.MonotonicNanos());
      if (left.count() <= 0 || !changed_.WaitFor(mutex_, left)) break;
    }
    closed_ = true;
    while (running_ > 0) changed_.Wait(mutex_);
    polls.swap(polls_);
  }
  for (const auto& [peer, poll] : polls) {
    if (poll.first != nullptr) poll.first->Cancel(poll.second);
  }
}

LeaseStats LeaseLink::stats() const {
  const MutexLock lock(mutex_);
  const lease::Holder::Counts& counts = holder_.counts();
  return {holder_.leases(), holder_.bytes(), holder_.slots(), counts.granted,
          counts.refused,   counts.recalled, counts.lost,     holder_.granted_bytes()};
}

// --- routes --------------------------------------------------------------------------------------

Place LeaseLink::PlaceOf(SlotId slot) const {
  return {keyspace_.options.replicas, keyspace_.options.write_ack, slot};
}

lease::Peer LeaseLink::Choose(SlotId slot, std::span<const lease::Peer> tried) {
  const Router::Order order = cluster_.router().OrderOf(PlaceOf(slot), false);
  return cluster_.nodes().PickChannel({order.leader, order.then, tried}).node;
}

std::optional<lease::Peer> LeaseLink::Find(const std::string& address) {
  const std::optional<size_t> node = cluster_.nodes().Ask(address);
  return node && !cluster_.nodes().IsDown(*node) ? node : std::nullopt;
}

// --- the background ------------------------------------------------------------------------------

void LeaseLink::Arm() {
  const int64_t at_ns = holder_.wake_at_ns();
  if (closed_ || at_ns >= armed_for_ns_) return;
  armed_for_ns_ = at_ns;
  const std::chrono::nanoseconds wait(std::max<int64_t>(at_ns - clock_.MonotonicNanos(), 0));
  // A timer that an earlier one has overtaken does nothing, so timers do not multiply.
  cluster_.nodes().StartDelay(wait, [weak = weak_from_this(), at_ns] {
    const std::shared_ptr<LeaseLink> self = weak.lock();
    if (self == nullptr) return;
    {
      const MutexLock lock(self->mutex_);
      if (self->armed_for_ns_ != at_ns) return;
      self->armed_for_ns_ = INT64_MAX;
    }
    self->WhileOpen([&] { self->Pump(); });
  });
}

template <typename Body>
void LeaseLink::WhileOpen(const Body& body) {
  {
    const MutexLock lock(mutex_);
    if (closed_) return;
    ++running_;
  }
  body();
  const MutexLock lock(mutex_);
  --running_;
  changed_.NotifyAll();
}

void LeaseLink::Pump() {
  lease::Holder::Output output;
  {
    const MutexLock lock(mutex_);
    output = holder_.Take(clock_.MonotonicNanos());
    Arm();
  }
  for (lease::Holder::Renewal& renewal : output.renewals) SendRenewal(std::move(renewal));
  for (const lease::Peer peer : output.waits) SendPoll(peer);
  for (const lease::LeasePtr& recalled : output.recalled) {
    if (options_.on_recall) {
      options_.on_recall(recalled);
    } else {
      Release(recalled->id());
    }
  }
}

template <typename MethodOf, typename Done>
LeaseLink::Poll LeaseLink::Send(const MethodOf& method, typename MethodOf::Request request,
                                lease::Peer peer, std::chrono::milliseconds deadline, Done done) {
  const NodeSet::Pick pick = cluster_.nodes().PickChannel(peer);
  if (pick.channel == nullptr) return {};  // the client is closed for good
  typename MethodOf::Arguments arguments;
  arguments.request = std::move(request);
  arguments.request.__set_target(ToWire(RequestTarget{keyspace_.name, keyspace_.id, deadline}));
  arguments.request.__set_session(static_cast<int64_t>(session_));
  arguments.__isset.request = true;
  Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, method.name, 0);
  rpc::AppendEncoded(frame, arguments);
  auto ended = [self = shared_from_this(), node = pick.node,
                done = std::move(done)](const Result<ByteView>& raw) {
    self->WhileOpen([&] {
      if (raw) {
        self->cluster_.nodes().NoteUp(node);
        done(*self, DecodeLeaseReply<MethodOf>(*raw));
      } else {
        self->cluster_.nodes().NoteDown(node);
        self->cluster_.router().NoteDown();
        done(*self, Fail(raw.error()));
      }
      self->Pump();
    });
  };
  return {pick.channel, pick.channel->CallEncoded(method.name, std::move(frame),
                                                  std::chrono::steady_clock::now() + deadline,
                                                  std::move(ended), rpc::Waits::kWhileHeard)};
}

void LeaseLink::SendRenewal(lease::Holder::Renewal renewal) {
  wire::LeaseRenewRequest request;
  request.__set_term_ms(
      static_cast<int32_t>(lease::TermMsWithinLimits(options_.term.count(), options_.may_write)));
  request.__set_may_write(options_.may_write);
  if (options_.buffers) request.__set_buffers(true);
  for (lease::Report& report : renewal.reports) {
    request.reports.push_back(ToWire(report));
    report.reclaimed = {};
  }
  request.__isset.reports = true;
  const lease::Peer peer = renewal.peer;
  Send(kLeaseRenew, std::move(request), peer, kLeaseRenewDeadline,
       [sent = std::move(renewal)](LeaseLink& link, const Result<wire::LeaseRenewReply>& reply) {
         link.Renewed(sent, reply);
       });
}

void LeaseLink::Renewed(const lease::Holder::Renewal& renewal,
                        const Result<wire::LeaseRenewReply>& reply) {
  std::vector<lease::Answer> answers;
  if (reply) answers = AllFromWire<lease::Answer>(reply->answers);
  if (!reply) LogDebug("leases", "a renewal failed: {}", Escaped(reply.error().message));
  if (answers.size() != renewal.reports.size()) answers.clear();
  for (size_t i = 0; i < answers.size(); ++i) {
    const lease::Report& report = renewal.reports[i];
    if (answers[i].outcome == lease::Answer::Outcome::kElsewhere) {
      const std::string& ask = answers[i].ask;
      cluster_.router().NoteElsewhere(PlaceOf(report.slot), renewal.peer,
                                      ask.empty() ? std::nullopt : Find(ask));
    } else if (report.action != lease::Report::Action::kRenew) {
      cluster_.router().NoteLeads(PlaceOf(report.slot), renewal.peer);
    }
  }
  const MutexLock lock(mutex_);
  holder_.Renewed(renewal, answers, clock_.MonotonicNanos());
}

void LeaseLink::SendPoll(lease::Peer peer) {
  wire::LeaseWaitRequest request;
  request.__set_wait_ms(static_cast<int32_t>(kLeasePollWait.count()));
  // Under the lock, so that the reply finds the poll noted.
  const MutexLock lock(mutex_);
  polls_[peer] = Send(kLeaseWait, std::move(request), peer, kLeasePollWait + kLeaseRenewDeadline,
                      [peer](LeaseLink& link, const Result<wire::LeaseWaitReply>& reply) {
                        link.Woken(peer, reply);
                      });
}

void LeaseLink::Woken(lease::Peer peer, const Result<wire::LeaseWaitReply>& reply) {
  std::optional<std::vector<lease::Notice>> notices;
  if (reply) notices = AllFromWire<lease::Notice>(reply->notices);
  const MutexLock lock(mutex_);
  polls_.erase(peer);
  holder_.Woken(peer, notices, clock_.MonotonicNanos());
}

}  // namespace metaring::client
