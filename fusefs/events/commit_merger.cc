// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/commit_merger.h"

#include <algorithm>
#include <string_view>

#include "fusefs/events/derive_events.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

// The keys of one commit, to find other commits whose order relative to it matters: those that
// change the same record, or an entry of a directory that the other one creates or removes. The
// store serialises such pairs, so they are in the same order in every slot.
class Footprint {
 public:
  explicit Footprint(const watch::Commit& commit) {
    for (const watch::Change& change : commit.changes) {
      keys_.insert(change.key);
      entries_of_.insert(DirectoryOfEntry(change));
      lifetimes_of_.insert(CreatedOrRemoved(change));
    }
    entries_of_.erase(Ino{});
    lifetimes_of_.erase(Ino{});
  }

  bool Overlaps(const watch::Commit& other) const {
    return std::any_of(other.changes.begin(), other.changes.end(), [&](const watch::Change& each) {
      return keys_.contains(each.key) || lifetimes_of_.contains(DirectoryOfEntry(each)) ||
             entries_of_.contains(CreatedOrRemoved(each));
    });
  }

 private:
  // Both return zero for other changes.
  static Ino DirectoryOfEntry(const watch::Change& change) {
    const std::optional<keys::Under> under = keys::ParseUnder(change.key);
    return under && under->rest.starts_with('e') ? under->ino : Ino{};
  }
  static Ino CreatedOrRemoved(const watch::Change& change) {
    if (change.value && change.previous_value) return {};
    const std::optional<keys::Under> under = keys::ParseUnder(change.key);
    return under && under->rest == "h" ? under->ino : Ino{};
  }

  std::set<std::string_view> keys_;
  std::set<Ino> entries_of_;
  std::set<Ino> lifetimes_of_;
};

watch::Commit EmptyCommit(SlotId slot, uint64_t position, watch::ChainHash hash) {
  return {.slot = slot, .position = position, .hash = hash};
}

size_t MemoryOf(const watch::Commit& commit) {
  size_t bytes = sizeof commit;
  for (const watch::Change& change : commit.changes) {
    bytes += sizeof change + change.key.size();
    if (change.value) bytes += change.value->value.size();
    if (change.previous_value) bytes += change.previous_value->value.size();
  }
  return bytes;
}

}  // namespace

void MergedCommits::Advance(FileCursor& cursor) const {
  cursor.partial_slot = {};
  cursor.partial_events = 0;
  cursor.partial_parts = 0;
  cursor.has_split = has_split;
  for (size_t i = 0; i < commits.size(); ++i) {
    const watch::Commit& commit = commits[i];
    if (is_ahead[i]) {
      cursor.ahead.emplace(commit.slot, commit.position);
      cursor.keyspace.Pin(commit);
    } else {
      cursor.ahead.erase({commit.slot, commit.position});
      cursor.keyspace.Advance(commit.slot, commit.position, commit.hash);
    }
  }
}

std::vector<SlotId> CommitMerger::Transaction::Missing() const {
  if (is_abandoned) return {};
  if (!others) return {home};
  std::vector<SlotId> missing;
  for (const SlotId slot : *others) {
    if (!parts.contains(slot)) missing.push_back(slot);
  }
  return missing;
}

CommitMerger::CommitMerger(const FileCursor& cursor, const Clock& clock)
    : clock_(clock),
      started_ms_(cursor.started_ms),
      has_split_(cursor.has_split),
      read_to_(cursor.keyspace),
      ahead_(cursor.ahead) {
  if (cursor.partial_events != 0) first_ = cursor.partial_slot;
}

// --- input ---------------------------------------------------------------------------------------

void CommitMerger::Push(watch::Commit commit) {
  const SlotId slot = commit.slot;
  if (slot.value() >= read_to_.positions.size() || commit.position <= position(slot)) return;
  read_to_.Advance(slot, commit.position, commit.hash);
  if (ahead_.contains({slot, commit.position}))
    commit = EmptyCommit(slot, commit.position, commit.hash);
  Queued& queued = queues_[slot].emplace_back();
  queued.time = SlimCommit(commit);
  queued.bytes = MemoryOf(commit);
  queued.commit = std::move(commit);
  bytes_ += queued.bytes;
  const std::optional<watch::Part>& part = queued.commit.part;
  if (!part) return;
  Transaction& transaction = transactions_[part->id];
  if (transaction.parts.empty()) {
    transaction.home = part->home;
    transaction.seen_at_ns = clock_.MonotonicNanos();
  }
  transaction.seen_at_page = slot_pages_;
  transaction.parts[slot] = &queued;
  if (slot != part->home) return;
  transaction.others = part->others;
  std::erase_if(*transaction.others,
                [&](SlotId each) { return each.value() >= read_to_.positions.size(); });
}

void CommitMerger::Add(watch::Batch batch) {
  for (watch::Commit& commit : batch.commits) Push(std::move(commit));
  for (const watch::Progress& progress : batch.progress)
    Push(EmptyCommit(progress.slot, progress.position, progress.hash));
}

void CommitMerger::AddSlotPage(watch::Batch page) {
  ++slot_pages_;
  for (const watch::Progress& progress : page.progress) {
    if (progress.at_end) ended_at_page_[progress.slot] = slot_pages_;
  }
  Add(std::move(page));
}

// --- choosing ------------------------------------------------------------------------------------

const CommitMerger::Transaction* CommitMerger::TransactionOf(const Queued& queued) const {
  return queued.commit.part ? &transactions_.at(queued.commit.part->id) : nullptr;
}

// The slots whose first commit may be delivered next.
std::vector<SlotId> CommitMerger::Candidates() const {
  if (first_) return {*first_};
  std::vector<SlotId> slots;
  slots.reserve(queues_.size());
  for (const auto& [slot, queue] : queues_) slots.push_back(slot);
  return slots;
}

bool CommitMerger::IsAtFront(const Transaction& transaction) const {
  return std::all_of(transaction.parts.begin(), transaction.parts.end(), [&](const auto& part) {
    return part.second == &queues_.at(part.first).front();
  });
}

bool CommitMerger::CanOvertake(const Transaction& transaction) const {
  for (const auto& [slot, part] : transaction.parts) {
    const Footprint footprint(part->commit);
    for (auto earlier = queues_.at(slot).begin(); &*earlier != part; ++earlier) {
      if (footprint.Overlaps(earlier->commit)) return false;
    }
  }
  return true;
}

// Whether the slot was read to its end after the transaction's last known part was seen.
bool CommitMerger::IsExhausted(SlotId slot, const Transaction& transaction) const {
  const auto ended = ended_at_page_.find(slot);
  return slot.value() >= read_to_.positions.size() ||
         (ended != ended_at_page_.end() && ended->second > transaction.seen_at_page);
}

bool CommitMerger::IsOverdue(state::TxnId id, const Transaction& transaction) const {
  using std::chrono::nanoseconds;
  if (!transaction.others) return true;  // the home part comes first, so it is before the cursor
  if (nanoseconds(clock_.MonotonicNanos() - transaction.seen_at_ns) < kPartWaitMin) return false;
  const auto too_old =
      static_cast<uint64_t>(clock_.WallNanos() - nanoseconds(kPartWaitMax).count());
  return id.born / 1'000'000 <= started_ms_ || id.born < too_old;
}

// The oldest by the writers' clocks, which makes unrelated events roughly chronological.
std::optional<SlotId> CommitMerger::FindReady(const std::vector<SlotId>& candidates) const {
  std::optional<std::pair<int64_t, SlotId>> oldest;
  for (const SlotId slot : candidates) {
    const Queued& front = queues_.at(slot).front();
    int64_t time = front.time;
    if (const Transaction* const transaction = TransactionOf(front)) {
      if (!transaction->Missing().empty() || (!first_ && !IsAtFront(*transaction))) continue;
      for (const auto& part : transaction->parts) time = std::max(time, part.second->time);
    }
    if (!oldest || time < oldest->first) oldest = {time, slot};
  }
  return oldest ? std::optional(oldest->second) : std::nullopt;
}

// Of the slots that may hold a missing part, the one with the fewest commits waiting.
std::optional<SlotId> CommitMerger::FindSlotToRead(const std::vector<SlotId>& candidates) const {
  std::optional<std::pair<size_t, SlotId>> shortest;
  for (const SlotId slot : candidates) {
    const Transaction& transaction = *TransactionOf(queues_.at(slot).front());
    for (const SlotId missing : transaction.Missing()) {
      if (IsExhausted(missing, transaction)) continue;
      const auto queue = queues_.find(missing);
      const size_t waiting = queue == queues_.end() ? 0 : queue->second.size();
      if (!shortest || waiting < shortest->first) shortest = {waiting, missing};
    }
  }
  return shortest ? std::optional(shortest->second) : std::nullopt;
}

std::optional<SlotId> CommitMerger::FindOvertaker(const std::vector<SlotId>& candidates) const {
  if (ahead_.size() >= kCommitsAheadSoftMax) return std::nullopt;
  for (const SlotId slot : candidates) {
    const Transaction& transaction = *TransactionOf(queues_.at(slot).front());
    if (slot == transaction.home && transaction.Missing().empty() && CanOvertake(transaction)) {
      return slot;
    }
  }
  return std::nullopt;
}

// Every candidate is part of a transaction that is not ready. Nothing: look again.
std::optional<CommitMerger::Step> CommitMerger::Unblock(const std::vector<SlotId>& candidates) {
  const std::optional<SlotId> to_read = FindSlotToRead(candidates);
  const bool reads_ahead = to_read && queues_.contains(*to_read);
  if (!to_read || reads_ahead) {
    if (const std::optional<SlotId> overtaker = FindOvertaker(candidates))
      return Deliver(*overtaker);
  }
  if (to_read) return Step{.kind = Step::Kind::kRead, .slot = *to_read, .reads_ahead = reads_ahead};
  bool is_awaiting = false;
  for (const SlotId slot : candidates) {
    const state::TxnId id = queues_.at(slot).front().commit.part->id;
    Transaction& transaction = transactions_.at(id);
    if (transaction.Missing().empty()) continue;
    transaction.is_abandoned = IsOverdue(id, transaction);
    if (transaction.is_abandoned) return std::nullopt;
    is_awaiting = true;
  }
  if (!is_awaiting) {
    SplitOne();
    return std::nullopt;
  }
  ended_at_page_.clear();
  return Step{.kind = Step::Kind::kAwait};
}

void CommitMerger::SplitOne() {
  if (queues_.empty()) return;
  auto queue = first_ ? queues_.find(*first_) : queues_.end();
  if (queue == queues_.end()) queue = queues_.begin();
  std::optional<watch::Part>& part = queue->second.front().commit.part;
  if (!part) return;
  const auto transaction = transactions_.find(part->id);
  has_split_ = true;
  transaction->second.is_abandoned = true;
  transaction->second.parts.erase(queue->first);
  if (transaction->second.parts.empty()) transactions_.erase(transaction);
  part.reset();
  queue->second.front().is_split = true;
}

CommitMerger::Step CommitMerger::Deliver(SlotId lead) {
  first_.reset();
  Queued& front = queues_.at(lead).front();
  std::map<SlotId, Queued*> parts = {{lead, &front}};
  bool is_split = front.is_split;
  if (front.commit.part) {
    Transaction transaction = std::move(transactions_.extract(front.commit.part->id).mapped());
    parts = std::move(transaction.parts);
    is_split = transaction.is_abandoned;
    if (!transaction.others && !has_split_) {
      // Its home part precedes the watch, so its client may have had the reply by then.
      for (const auto& [slot, part] : parts) part->commit.changes.clear();
    } else if (transaction.is_abandoned) {
      has_split_ = true;
    }
  }
  Step step{.kind = Step::Kind::kDeliver};
  step.merged.lead = lead;
  step.merged.is_split = is_split;
  step.merged.has_split = has_split_;
  for (const auto& [slot, part] : parts) {
    Queue& queue = queues_.at(slot);
    const std::pair<SlotId, uint64_t> where{slot, part->commit.position};
    // A part that is ahead leaves an empty commit, which moves the cursor later.
    step.merged.commits.push_back(
        std::exchange(part->commit, EmptyCommit(slot, where.second, part->commit.hash)));
    step.merged.is_ahead.push_back(part != &queue.front());
    bytes_ -= std::exchange(part->bytes, 0);
    if (step.merged.is_ahead.back()) {
      part->time = 0;
      ahead_.insert(where);
      continue;
    }
    ahead_.erase(where);
    queue.pop_front();
    if (queue.empty()) queues_.erase(slot);
  }
  return step;
}

CommitMerger::Step CommitMerger::Next() {
  if (first_ && !queues_.contains(*first_)) {
    if (!ended_at_page_.contains(*first_)) return {.kind = Step::Kind::kRead, .slot = *first_};
    first_.reset();  // the cursor names a commit that does not exist
  }
  while (!queues_.empty()) {
    const std::vector<SlotId> candidates = Candidates();
    if (const std::optional<SlotId> ready = FindReady(candidates)) return Deliver(*ready);
    if (std::optional<Step> step = Unblock(candidates)) return *std::move(step);
  }
  return {};
}

}  // namespace metaring::fusefs
