// SPDX-License-Identifier: Apache-2.0
//
// CommitMerger joins the commits of all slots into one sequence of whole transactions. It does no
// I/O: Next says what the caller has to read. README.md explains the order.
#ifndef METARING_FUSEFS_EVENTS_COMMIT_MERGER_H_
#define METARING_FUSEFS_EVENTS_COMMIT_MERGER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "fusefs/events/file_cursor.h"
#include "kvnode/base/clock.h"
#include "kvnode/watch/commit.h"

namespace metaring::fusefs {

// A part that has not appeared is awaited for the first time, and until its transaction is as old
// as the second. Only the first applies to a transaction that began before the watch.
inline constexpr std::chrono::milliseconds kPartWaitMin{250};
inline constexpr std::chrono::seconds kPartWaitMax{30};

// The commits of one transaction, ordered by slot.
struct MergedCommits {
  std::vector<watch::Commit> commits;
  std::vector<bool> is_ahead;  // for each commit: earlier ones of its slot are still to come
  SlotId lead;                 // of a commit that is not ahead
  bool has_split = false;      // as FileCursor::has_split, after this transaction
  bool is_split = false;       // some of its parts are delivered separately, or precede the watch

  void Advance(FileCursor& cursor) const;
};

// One caller.
class CommitMerger {
 public:
  struct Step {
    enum class Kind : uint8_t {
      kDeliver,  // `merged`
      kRead,     // read `slot` after position(slot), and pass the page to AddSlotPage
      kAwait,    // a part has not been applied yet: add further commits, or call again soon
      kIdle,     // everything was delivered
    };
    Kind kind = Kind::kIdle;
    MergedCommits merged = {};
    SlotId slot = {};
    bool reads_ahead = false;  // commits of that slot are already waiting
  };

  // If the cursor is inside a transaction, that one is delivered first. `clock` outlives it.
  CommitMerger(const FileCursor& cursor, const Clock& clock);

  // Call it before adding a batch. kTrimmed: the batch does not continue the earlier ones.
  Status Check(const watch::Batch& batch) { return read_to_.Check(batch); }
  // Commits that were added before are ignored.
  void Add(watch::Batch batch);
  void AddSlotPage(watch::Batch page);
  Step Next();
  // Gives up joining the next transaction of one slot.
  void SplitOne();

  uint64_t position(SlotId slot) const { return read_to_.positions[slot.value()]; }
  size_t bytes() const { return bytes_; }

 private:
  struct Queued {
    watch::Commit commit;
    int64_t time = 0;
    size_t bytes = 0;
    bool is_split = false;  // it was taken out of its transaction
  };
  struct Transaction {
    std::map<SlotId, Queued*> parts;
    std::optional<std::vector<SlotId>> others;  // known once the home part is here
    SlotId home;
    uint64_t seen_at_page = 0;
    int64_t seen_at_ns = 0;
    bool is_abandoned = false;  // missing parts are no longer awaited

    std::vector<SlotId> Missing() const;
  };
  using Queue = std::deque<Queued>;

  void Push(watch::Commit commit);
  const Transaction* TransactionOf(const Queued& queued) const;
  std::vector<SlotId> Candidates() const;
  bool IsAtFront(const Transaction& transaction) const;
  bool CanOvertake(const Transaction& transaction) const;
  bool IsExhausted(SlotId slot, const Transaction& transaction) const;
  bool IsOverdue(state::TxnId id, const Transaction& transaction) const;
  std::optional<SlotId> FindReady(const std::vector<SlotId>& candidates) const;
  std::optional<SlotId> FindSlotToRead(const std::vector<SlotId>& candidates) const;
  std::optional<SlotId> FindOvertaker(const std::vector<SlotId>& candidates) const;
  std::optional<Step> Unblock(const std::vector<SlotId>& candidates);
  Step Deliver(SlotId lead);

  const Clock& clock_;
  const uint64_t started_ms_;
  std::optional<SlotId> first_;  // its next commit must be delivered before any other
  bool has_split_;
  watch::Cursor read_to_;
  std::set<std::pair<SlotId, uint64_t>> ahead_;
  std::map<SlotId, Queue> queues_;  // none is empty
  std::map<state::TxnId, Transaction> transactions_;
  uint64_t slot_pages_ = 0;
  std::map<SlotId, uint64_t> ended_at_page_;  // the last slot page that reached the slot's end
  size_t bytes_ = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_COMMIT_MERGER_H_
