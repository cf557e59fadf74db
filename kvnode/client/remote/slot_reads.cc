// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/slot_reads.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {
namespace {

// Adds one, and lets go of those that have ended.
template <typename T>
void Note(std::vector<std::weak_ptr<T>>& all, const std::shared_ptr<T>& one) {
  std::erase_if(all, [](const auto& each) { return each.expired(); });
  all.push_back(one);
}

}  // namespace

SlotReads::SlotReads(RemoteCluster& cluster, const KeyspaceInfo& keyspace, TimePoint deadline)
    : cluster_(cluster), keyspace_(keyspace), deadline_(deadline) {}

Place SlotReads::PlaceOf(SlotId slot) const {
  return PlaceIn(keyspace_, slot);
}

void SlotReads::Start() {
  const Part everything{
      .slots = std::nullopt,
      .node = std::nullopt,
      .retry = Retry(Repeatable::kAlways, std::chrono::steady_clock::now(),
                     cluster_.nodes().EndOf(deadline_), cluster_.nodes().retry_limits())};
  Plan(everything);
}

// --- plans ---------------------------------------------------------------------------------------

void SlotReads::Plan(const Part& part) {
  cluster_.maps().WhenKnown(
      [self = shared_from_this(), part] { self->BeginAll(self->PlanOf(part, std::nullopt)); });
}

SlotReads::Parts SlotReads::Grouped(Slots slots, const Retry& retry, bool replanned) {
  Router& router = cluster_.router();
  const auto routes = router.routes();
  std::map<std::optional<size_t>, Slots> by_node;
  // Slots of the same first and second node moved together if they moved.
  const auto second = [&](SlotId slot) {
    const auto list = routes->ReplicasOf(PlaceOf(slot));
    return list.size() > 1 ? list[1] : NodeId();
  };
  std::stable_sort(slots.begin(), slots.end(),
                   [&](SlotId a, SlotId b) { return second(a) < second(b); });
  for (const SlotId slot : slots) {
    by_node[router.Choose(PlaceOf(slot), AnyReplica())].push_back(slot);
  }
  Parts parts;
  for (auto& [node, of_node] : by_node) {
    parts.push_back(
        {.slots = std::move(of_node), .node = node, .replanned = replanned, .retry = retry});
  }
  return parts;
}

SlotReads::Parts SlotReads::PlanOf(const Part& part, std::optional<size_t> asked) {
  Parts parts;
  if (!part.slots) {
    const auto routes = cluster_.router().routes();
    Slots slots;
    if (routes != nullptr && !routes->IsOfOneNode()) slots = SlotsIn(*routes);
    if (!slots.empty()) return Grouped(std::move(slots), part.retry, false);
    parts.push_back(part);
    return parts;
  }
  if (asked) {
    parts.push_back({.slots = part.slots,
                     .node = asked,
                     .redirected = true,
                     .replanned = true,
                     .retry = part.retry});
    return parts;
  }
  const Slots& slots = *part.slots;
  if (slots.size() == 1 || !part.node || cluster_.nodes().IsDown(*part.node)) {
    return Grouped(slots, part.retry, true);
  }
  const auto middle = slots.begin() + static_cast<ptrdiff_t>(slots.size() / 2);
  for (Slots half : {Slots(slots.begin(), middle), Slots(middle, slots.end())}) {
    for (Part& each : Grouped(std::move(half), part.retry, true)) parts.push_back(std::move(each));
  }
  return parts;
}

// --- requests ------------------------------------------------------------------------------------

void SlotReads::BeginAll(Parts parts) {
  {
    const MutexLock lock(mutex_);
    left_ += parts.size() - 1;
  }
  for (Part& part : parts) Begin(std::move(part));
}

void SlotReads::Begin(Part part) {
  bool over = false;
  {
    const MutexLock lock(mutex_);
    over = over_;
  }
  if (over) return EndOne(Fail(ErrorCode::kCancelled, "cancelled"));
  Route route{.router = &cluster_.router(), .place = std::nullopt, .any_replica = AnyReplica()};
  if (part.slots && part.slots->size() == 1) {
    route.place = PlaceOf(part.slots->front());
  } else {
    route.once = true;
    route.node = part.node;
  }
  std::optional<Slots> slots = part.slots;
  if (slots) std::sort(slots->begin(), slots->end());
  const std::shared_ptr<RemoteCall> call =
      Ask(slots, route, [self = shared_from_this(), part = std::move(part)](const Status& status) {
        self->PartEnded(part, status);
      });
  {
    const MutexLock lock(mutex_);
    if (!over_) return Note(calls_, call);
  }
  call->Cancel();
}

void SlotReads::PartEnded(const Part& part, const Status& status) {
  const bool single = part.slots && part.slots->size() == 1;
  if (status) {
    if (part.replanned && !single && !AnyReplica()) {
      for (const SlotId slot : *part.slots) cluster_.router().NoteLeads(PlaceOf(slot), *part.node);
    }
    return EndOne({});
  }
  if (single || status.error().code != ErrorCode::kUnavailable) return EndOne(status);
  Replan(part, status.error());
}

void SlotReads::Replan(const Part& part, const Error& error) {
  NodeSet& nodes = cluster_.nodes();
  Failure failure{error};
  failure.elsewhere = true;
  failure.node = part.node.value_or(0);
  std::optional<size_t> asked;
  if (!error.ask.empty() && !part.redirected && !IsLevelUnmet(error)) asked = nodes.Ask(error.ask);
  if (asked && (asked == part.node || nodes.IsDown(*asked))) asked.reset();
  failure.redirected = asked.has_value();
  Part again = part;
  std::optional<size_t> round;
  if (part.slots) round = size_t{PlaceOf(SlotId()).replicas} + 1;
  const Retry::Verdict verdict = nodes.Judge(again.retry, failure, round);
  if (!verdict.again) return EndOne(Fail(verdict.error));
  // Who knew no map looks for one again.
  auto go_on = [self = shared_from_this(), again, asked] {
    if (!again.slots) return self->Plan(again);
    self->BeginAll(self->PlanOf(again, asked));
  };
  if (verdict.wait.count() == 0) return go_on();
  const std::shared_ptr<rpc::Delay> delay = nodes.StartDelay(verdict.wait, std::move(go_on));
  {
    const MutexLock lock(mutex_);
    if (!over_) return Note(delays_, delay);
  }
  delay->Cut();
}

// --- the end -------------------------------------------------------------------------------------

void SlotReads::EndOne(Status status) {
  bool is_first_error = false;
  bool is_last = false;
  Status outcome;
  {
    const MutexLock lock(mutex_);
    if (!status && outcome_) {
      outcome_ = std::move(status);
      is_first_error = true;
    }
    is_last = --left_ == 0;
    if (is_last) outcome = outcome_;
  }
  if (is_last) return Deliver(std::move(outcome));
  if (is_first_error) Cancel();  // nobody needs the rest
}

std::vector<size_t> SlotReads::AwaitedNodes() {
  std::vector<std::weak_ptr<RemoteCall>> calls;
  {
    const MutexLock lock(mutex_);
    calls = calls_;
  }
  std::vector<size_t> nodes;
  for (const auto& each : calls) {
    const auto call = each.lock();
    if (call == nullptr) continue;
    for (const size_t node : call->AwaitedNodes()) nodes.push_back(node);
  }
  return nodes;
}

void SlotReads::Cancel() {
  std::vector<std::weak_ptr<RemoteCall>> calls;
  std::vector<std::weak_ptr<rpc::Delay>> delays;
  {
    const MutexLock lock(mutex_);
    over_ = true;
    calls.swap(calls_);
    delays.swap(delays_);
  }
  for (const auto& each : calls) {
    if (const auto call = each.lock(); call != nullptr) call->Cancel();
  }
  for (const auto& each : delays) {
    if (const auto delay = each.lock(); delay != nullptr) delay->Cut();
  }
}

}  // namespace metaring::client
