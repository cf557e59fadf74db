// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/disk_watch.h"

#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::strong {

bool DiskWatch::SpaceIsShort() {
  if (!space_is_short_) {
    space_is_short_ = shared_.world.store.usage().Full() ||
                      !shared_.world.log.CheckSpace(kLogPayloadBytesMax, log::SpaceUse::kNormal);
  }
  if (*space_is_short_) shared_.blocked.insert(shared_.host.self);
  return *space_is_short_;
}

bool DiskWatch::StandsStill() {
  const World& world = shared_.world;
  const log::Lsn was_durable = std::exchange(durable_, world.log.durable());
  const uint64_t was_flushed = std::exchange(flushed_, world.store.flushed());
  return (durable_ == was_durable && shared_.stage.Awaited()) ||
         (flushed_ == was_flushed && world.store.BeginWaits());
}

void DiskWatch::Run() {
  space_is_short_.reset();
  const int64_t now_ns = shared_.Now();
  if (now_ns < look_at_ns_) return;
  look_at_ns_ = now_ns + shared_.options.lease.lease_ns / 4;
  const bool stands_still = StandsStill();
  const bool is_full = SpaceIsShort();
  space_is_short_.reset();  // the next proposal may be far off
  if (!stands_still && !is_full) {
    if (bad_looks_ == kLooksToYield) LogInfo("strong", "the disk takes writes again");
    bad_looks_ = 0;
    shared_.blocked.erase(shared_.host.self);
    return;
  }
  if (bad_looks_ < kLooksToYield && ++bad_looks_ == kLooksToYield) {
    LogWarn("strong", "the disk {}: other nodes lead, where a majority of them can",
            is_full ? "or the quota is full" : "does not answer");
  }
  if (bad_looks_ >= kLooksToTell) shared_.blocked.insert(shared_.host.self);
  if (bad_looks_ < kLooksToYield) return;
  for (auto& [id, group] : shared_.groups) {
    if (group.Leads()) Yield(group);
  }
}

bool DiskWatch::Yield(Group& group) {
  raft::Core& core = group.core;
  if (core.HandsOver()) return true;
  NodeId heir;  // who would campaign first, whom clients ask next
  size_t well = 0;
  for (const raft::Progress& member : core.progress()) {
    if (!core.Serves(member) || shared_.blocked.contains(member.node())) continue;
    if (well++ == 0) heir = member.node();
  }
  if (well < core.configuration().majority() || !core.TransferLeadership(heir)) return false;
  shared_.Touch(group);
  return true;
}

}  // namespace metaring::strong
