// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/departures.h"

#include <algorithm>
#include <utility>

namespace metaring::fusefs {

void Departures::Add(Ino directory, Ino new_parent) {
  has_any = true;
  if (waiting.size() < kDeparturesExactMax) {
    waiting.insert(directory);
  } else {
    waiting.insert(waiting.size() < 2 * kDeparturesExactMax ? new_parent : kRootIno);
  }
}

void Departures::Pass(std::span<const uint64_t> positions) {
  std::erase_if(fence, [&](const auto& end) { return end.second <= positions[end.first.value()]; });
  if (fence.empty()) fenced.clear();
}

void Departures::SetFence(std::span<const uint64_t> ends, std::span<const uint64_t> positions) {
  std::map<SlotId, uint64_t> behind;
  for (size_t slot = 0; slot < positions.size(); ++slot) {
    if (positions[slot] >= ends[slot]) continue;
    if (behind.size() == kFenceSlotsMax) return;
    behind.emplace_hint(behind.end(), SlotId(static_cast<uint16_t>(slot)), ends[slot]);
  }
  fence = std::move(behind);
  fenced = std::exchange(waiting, {});
  Pass(positions);
}

bool Departures::IsBeyondFence(SlotId slot, uint64_t position) const {
  const auto end = fence.find(slot);
  return end == fence.end() || position > end->second;
}

bool Departures::IsCoarse() const {
  return std::max(fenced.size(), waiting.size()) >= kDeparturesExactMax;
}

}  // namespace metaring::fusefs
