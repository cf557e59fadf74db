// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/slot_scan.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/client/remote/typed_call.h"

namespace metaring::client {
namespace {

// Above a part's share of a page: keys are not spread quite evenly.
constexpr size_t kMoreRecords = 16;

size_t ShareOf(size_t limit, size_t slots, size_t all_slots) {
  const size_t share = limit * slots / all_slots;
  return std::min(limit, share + share / 4 + kMoreRecords);
}

}  // namespace

Result<ScanPage> PageFor(const ScanStep& step, wire::ScanReply&& reply) {
  ASSIGN_OR_RETURN(ScanPage page, FromWire(std::move(reply)));
  RETURN_IF_ERROR(CheckPage(step, page));
  return page;
}

SlotScan::SlotScan(RemoteCluster& cluster, const KeyspaceInfo& keyspace, wire::Target target,
                   ScanRequest request, TimePoint deadline, Done done)
    : SlotReads(cluster, keyspace, deadline),
      target_(std::move(target)),
      request_(std::move(request)),
      done_(std::move(done)) {}

SlotReads::Slots SlotScan::SlotsIn(const Routes& routes) {
  const uint32_t ring_size = routes.ring.ring_size();
  Slots slots;
  if (IsInOneSlot(keyspace()) ||
      (request_.one_place && keyspace().options.placement == Placement::kParent)) {
    slots.push_back(routes.ring.SlotOf(keyspace(), request_.begin));
  } else {
    slots.reserve(ring_size);
    for (uint32_t i = 0; i < ring_size; ++i) slots.emplace_back(static_cast<uint16_t>(i));
  }
  const MutexLock lock(mutex_);
  ring_size_ = ring_size;
  slot_count_ = slots.size();
  return slots;
}

std::shared_ptr<RemoteCall> SlotScan::Ask(const std::optional<Slots>& slots, Route route,
                                          Ended ended) {
  Result<ScanStep> next = NextStep(request_, slots.has_value() || keyspace().options.IsEventual());
  CHECK(next);
  auto step = std::make_shared<ScanStep>(std::move(*next));
  {
    const MutexLock lock(mutex_);
    if (slots) step->request.limit = ShareOf(request_.limit, slots->size(), slot_count_);
  }
  wire::ScanRequest asked = ToWire(step->request);
  asked.__set_target(target_);
  if (slots) {
    for (const SlotId slot : *slots) asked.slots.push_back(slot.value());
    asked.__isset.slots = true;
  }
  return BeginCall(
      cluster().nodes(), kScan, std::move(asked), Repeatable::kAlways, deadline(),
      [step](wire::ScanReply&& reply) { return PageFor(*step, std::move(reply)); },
      [this, self = shared_from_this(), step, slots,
       ended = std::move(ended)](Result<ScanPage> page) {
        ended(page ? Keep(slots, *step, *std::move(page)) : Fail(std::move(page).error()));
      },
      route);
}

Status SlotScan::Keep(const std::optional<Slots>& slots, const ScanStep& step, ScanPage page) {
  const MutexLock lock(mutex_);
  for (const ScanItem& item : page.items) {
    if (!slots) break;
    const SlotId slot = placement::SlotOf(keyspace(), item.key, ring_size_);
    if (std::binary_search(slots->begin(), slots->end(), slot)) continue;
    return Fail(ErrorCode::kIo,
                "invalid reply from the node: a key from a slot that was not requested");
  }
  step_ = step;
  if (!slots) page = PageOfOne(step, std::move(page));
  pages_.push_back(std::move(page));
  return {};
}

void SlotScan::Deliver(Status status) {
  if (!status) return done_(Fail(std::move(status).error()));
  std::vector<ScanPage> pages;
  std::optional<ScanStep> step;
  bool merges = false;
  {
    const MutexLock lock(mutex_);
    pages.swap(pages_);
    step.swap(step_);
    merges = slot_count_ != 0;
  }
  if (!merges) return done_(std::move(pages.front()));
  step->request.limit = request_.limit;
  done_(Merged(*step, std::move(pages)));
}

}  // namespace metaring::client
