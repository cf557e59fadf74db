// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/replay.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/writeback/footprint.h"
#include "fusefs/writeback/replay_quotas.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::writeback {
namespace {

bool IsSameRecord(ByteView key, const Value& a, const Value& b) {
  if (!a || !b) return !a && !b;
  if (*a == *b) return true;
  const std::optional<Bytes> rest = WithoutIncidentals(key, *a);
  return rest && rest == WithoutIncidentals(key, *b);
}

// Every change of a directory's entries writes this key, so its version stands for a scan.
Bytes WitnessOf(const Condition& range) {
  return keys::DirectoryCounter(Classify(range.key).home, keys::Counter::kChanged);
}

// A step compares a directory's usage counter only to move its value elsewhere and delete it. What
// other clients have added or moved is no conflict: this write adds the difference to the volume's
// counter. Nothing for any other condition.
std::optional<Write> CorrectionOf(const Condition& condition, const Value& found) {
  const auto under = keys::ParseUnder(condition.key);
  const auto what = under ? keys::ParseUsedInDirectory(under->rest) : std::nullopt;
  if (!what || condition.kind != Condition::Kind::kValue) return std::nullopt;
  const auto count_of = [](const Value& value) -> std::optional<int64_t> {
    if (!value) return 0;
    const auto count = state::DecodeI64(*value);
    return count ? std::optional(*count) : std::nullopt;
  };
  const auto is = count_of(found);
  const auto was = count_of(condition.value);
  if (!is || !was) return std::nullopt;
  return Write{client::Op::Kind::kAdd, keys::UsedInVolume(*what), nullptr, *is - *was};
}

// The store as it would be after the steps that are accepted so far.
class ReplayState {
 public:
  Status Load(std::span<const Step> steps, client::Kv& kv);
  bool Holds(const Condition& condition) const;
  void Accept(const Step& step);
  client::Transaction ToTransaction() const;

 private:
  struct Known {
    uint64_t version = 0;  // in the store; 0: absent
    Value value = {};      // after the accepted steps
    bool is_compared = false;
  };

  // A batch leaves room for one item per slot, which a replay does not need.
  static constexpr size_t kCorrectionsMax = state::kTransactionSlotsMax - 8;

  void Apply(Write write);
  Status LoadRange(const Condition& range, client::Kv& kv);
  bool IsRangeEmpty(const Condition& range) const;

  std::map<Bytes, Known> known_;  // the keys of all conditions
  std::set<Bytes> stored_in_ranges_;
  std::set<Bytes> crowded_ranges_;  // with more keys than a batch can have deleted
  std::map<Bytes, Write> writes_;
  size_t corrections_ = 0;  // that have added a write
};

Status ReplayState::Load(std::span<const Step> steps, client::Kv& kv) {
  std::vector<const Condition*> ranges;
  std::vector<Bytes> wanted;
  for (const Step& step : steps) {
    for (const Condition& condition : step.conditions) {
      const bool is_range = condition.kind == Condition::Kind::kRangeEmpty;
      if (is_range) ranges.push_back(&condition);
      const auto [at, is_new] = known_.try_emplace(is_range ? WitnessOf(condition) : condition.key);
      if (is_new) wanted.push_back(at->first);
    }
  }
  constexpr size_t kKeysAtOnce = 512;
  for (size_t begin = 0; begin < wanted.size(); begin += kKeysAtOnce) {
    const auto some =
        std::span(wanted).subspan(begin, std::min(kKeysAtOnce, wanted.size() - begin));
    ASSIGN_OR_RETURN(auto records, kv.MultiGet(some));
    for (size_t i = 0; i < some.size(); ++i) {
      std::optional<client::Record>& record = records[i];
      if (!record) continue;
      known_[some[i]] = {record->version, std::make_shared<const Bytes>(std::move(record->value))};
    }
  }
  // After their witnesses.
  for (const Condition* const range : ranges) RETURN_IF_ERROR(LoadRange(*range, kv));
  return {};
}

Status ReplayState::LoadRange(const Condition& range, client::Kv& kv) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.keys_only = true;
  scan.keep_damaged = true;
  scan.begin = range.key;
  scan.end = range.end;
  size_t count = 0;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (client::ScanItem& item : page.items) stored_in_ranges_.insert(std::move(item.key));
    count += page.items.size();
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty() && count <= state::kTransactionItemsMax);
  if (!scan.cursor.empty()) crowded_ranges_.insert(range.key);
  return {};
}

bool ReplayState::IsRangeEmpty(const Condition& range) const {
  const auto exists = [](const auto& each) {
    return each.second.kind != client::Op::Kind::kDelete;
  };
  const auto is_written = [this](const Bytes& key) { return writes_.contains(key); };
  return !crowded_ranges_.contains(range.key) &&
         std::none_of(writes_.lower_bound(range.key), writes_.lower_bound(range.end), exists) &&
         std::all_of(stored_in_ranges_.lower_bound(range.key),
                     stored_in_ranges_.lower_bound(range.end), is_written);
}

bool ReplayState::Holds(const Condition& condition) const {
  if (IsPlanted(Plant::kReplayUnchecked)) return true;
  if (condition.kind == Condition::Kind::kRangeEmpty) return IsRangeEmpty(condition);
  const Value& value = known_.at(condition.key).value;
  if (condition.kind == Condition::Kind::kExists) return value != nullptr;
  return IsSameRecord(condition.key, value, condition.value) ||
         ((condition.value || corrections_ < kCorrectionsMax) && CorrectionOf(condition, value));
}

void ReplayState::Apply(Write write) {
  if (const auto known = known_.find(write.key); known != known_.end()) {
    known->second.value = ValueAfter(write, known->second.value);
  }
  const auto [at, is_new] = writes_.try_emplace(write.key);
  // No counter is changed both by kAdd and by kMax.
  if (!is_new) Combine(at->second, write);
  at->second = std::move(write);
}

void ReplayState::Accept(const Step& step) {
  for (const Condition& condition : step.conditions) {
    const bool is_range = condition.kind == Condition::Kind::kRangeEmpty;
    const Bytes key = is_range ? WitnessOf(condition) : condition.key;
    // A value that an earlier step has put there does not depend on the store.
    const auto written = writes_.find(key);
    if (is_range || written == writes_.end() || written->second.is_number()) {
      known_.at(key).is_compared = true;
    }
    const Value& found = known_.at(key).value;
    if (is_range || IsSameRecord(key, found, condition.value)) continue;
    if (auto correction = CorrectionOf(condition, found)) {
      corrections_ += condition.value ? 0 : 1;
      Apply(*std::move(correction));
      Apply({client::Op::Kind::kDelete, key});
    }
  }
  for (const Write& write : step.writes) Apply(write);
}

client::Transaction ReplayState::ToTransaction() const {
  client::Transaction transaction;
  for (const auto& [key, known] : known_) {
    if (!known.is_compared) continue;
    client::Compare& compare = transaction.compares.emplace_back();
    compare.kind =
        known.version == 0 ? client::Compare::Kind::kAbsent : client::Compare::Kind::kVersion;
    compare.key = key;
    compare.version = known.version;
  }
  for (const auto& [key, write] : writes_) transaction.then_ops.push_back(write.ToOp());
  return transaction;
}

// The file, not a directory, that a record has inside. Nothing for any other record.
std::optional<Ino> FileInEntry(ByteView key, const Value& value) {
  if (!value || !keys::ParseEntry(Classify(key).home, key)) return std::nullopt;
  const auto entry = DecodeEntry(*value);
  if (!entry || !entry->inode || entry->inode->IsDirectory()) return std::nullopt;
  return entry->ino;
}

// The steps that created the files whose rename or removal is among `rejected`.
std::set<size_t> CreatorsOfLeftovers(std::span<const Step> steps,
                                     std::span<const size_t> rejected) {
  std::map<Ino, std::optional<size_t>> creators;  // nothing if the file was there before
  std::set<size_t> found;
  for (size_t i = 0; i < steps.size(); ++i) {
    const Step& step = steps[i];
    for (const Condition& condition : step.conditions) {
      const auto file = FileInEntry(condition.key, condition.value);
      if (!file) continue;
      const std::optional<size_t> creator = creators[*file];
      const auto deletes = [&condition](const Write& write) {
        return write.kind == client::Op::Kind::kDelete && write.key == condition.key;
      };
      if (creator && std::ranges::binary_search(rejected, i) &&
          std::ranges::any_of(step.writes, deletes)) {
        found.insert(*creator);
      }
    }
    for (const Write& write : step.writes) {
      if (const auto file = FileInEntry(write.key, write.value)) creators.try_emplace(*file, i);
    }
  }
  return found;
}

Replay Decide(ReplayState state, std::span<const Step> steps, const std::set<size_t>& refused) {
  Replay replay;
  const auto holds = [&state](const Condition& condition) { return state.Holds(condition); };
  for (size_t i = 0; i < steps.size(); ++i) {
    if (!refused.contains(i) && std::ranges::all_of(steps[i].conditions, holds)) {
      state.Accept(steps[i]);
    } else {
      replay.rejected.push_back(i);
    }
  }
  replay.transaction = state.ToTransaction();
  return replay;
}

}  // namespace

Result<Replay> PlanReplay(std::span<const Step> steps, client::Kv& kv) {
  ReplayState state;
  RETURN_IF_ERROR(state.Load(steps, kv));
  Replay replay = Decide(state, steps, {});
  if (replay.rejected.empty()) return replay;
  // A temporary file or a lock file would stay for ever under its first name.
  const std::set<size_t> refused = CreatorsOfLeftovers(steps, replay.rejected);
  return refused.empty() ? replay : Decide(std::move(state), steps, refused);
}

}  // namespace metaring::fusefs::writeback
