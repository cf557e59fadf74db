// SPDX-License-Identifier: Apache-2.0
//
// ListedKv: a Kv that keeps a change list for each of its imagined slots, and watchers that read
// them in small pages. As in a cluster, the home slot lists its part of a transaction first. The
// other parts follow at random moments, but before any transaction that conflicts with them.
#ifndef METARING_TESTS_UNIT_FUSEFS_EVENTS_LISTED_KV_H_
#define METARING_TESTS_UNIT_FUSEFS_EVENTS_LISTED_KV_H_

#include <cstdint>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/passing_kv.h"
#include "kvnode/watch/watcher.h"

namespace metaring::fusefs {

// One caller.
class ListedKv final : public client::PassingKv {
 public:
  ListedKv(client::Kv& kv, const Clock& clock, uint32_t slots, uint32_t seed);

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return slots_; }

  // The transactions between these two calls are listed as one.
  void BeginBatch() { is_batching_ = true; }
  void EndBatch();
  void SettleAll();
  // Reads before the present end of this slot's list fail with kTrimmed.
  void Trim(SlotId slot) { trimmed_[slot] = lists_.at(slot.value()).size(); }
  bool IsTrimmed(SlotId slot, uint64_t position) const {
    return trimmed_.contains(slot) && position < trimmed_.at(slot);
  }
  // Later commits have no previous values, like the end of a very large one.
  void OmitPreviousValues() { has_previous_values_ = false; }

  watch::OpenWatcher Watchers();
  watch::Batch Page(SlotId slot, uint64_t position, const watch::Filter& filter) const;

 private:
  struct Part {
    watch::Commit commit;
    std::set<Bytes> read;
    std::set<Bytes> written;  // without commutative changes
  };
  static bool Conflicts(const Part& earlier, const Part& later);
  void List(watch::Commit commit);

  const Clock& clock_;
  const client::KeySlots slots_;
  std::mt19937 random_;
  bool has_previous_values_ = true;
  bool is_batching_ = false;
  std::optional<SlotId> home_;
  std::map<SlotId, Part> parts_;
  std::map<Bytes, std::optional<client::Record>> before_;
  std::vector<Part> unsettled_;
  std::vector<std::vector<watch::Commit>> lists_;
  std::map<SlotId, uint64_t> trimmed_;
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_EVENTS_LISTED_KV_H_
