// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fusefs/events/listed_kv.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "tests/unit/fusefs/ops/spread_kv.h"

namespace metaring::fusefs {
namespace {

constexpr uint64_t kListedPageCommits = 3;

class ListedWatcher final : public watch::Watcher {
 public:
  ListedWatcher(const ListedKv& kv, watch::Filter filter, watch::Cursor cursor)
      : kv_(kv), filter_(std::move(filter)), cursor_(std::move(cursor)) {}

  Result<watch::Batch> Next(std::chrono::milliseconds /*wait*/) override {
    watch::Batch all;
    for (size_t slot = 0; slot < cursor_.positions.size(); ++slot) {
      uint64_t& position = cursor_.positions[slot];
      watch::Batch page = kv_.Page(SlotId(static_cast<uint16_t>(slot)), position, filter_);
      if (page.progress.front().position == position) continue;
      position = page.progress.front().position;
      all.progress.push_back(page.progress.front());
      for (watch::Commit& commit : page.commits) all.commits.push_back(std::move(commit));
    }
    return all;
  }
  const watch::Cursor& cursor() const override { return cursor_; }
  Result<watch::Batch> ReadSlot(SlotId slot, uint64_t position,
                                const watch::Filter& filter) override {
    if (kv_.IsTrimmed(slot, position)) return Fail(ErrorCode::kTrimmed, "trimmed");
    return kv_.Page(slot, position, filter);
  }
  void Cancel() override {}

 private:
  const ListedKv& kv_;
  const watch::Filter filter_;
  watch::Cursor cursor_;
};

bool AnyStartsWith(const std::set<Bytes>& keys, const std::set<Bytes>& prefixes) {
  return std::any_of(prefixes.begin(), prefixes.end(), [&](const Bytes& prefix) {
    const auto next = keys.lower_bound(prefix);
    return next != keys.end() && next->starts_with(prefix);
  });
}

}  // namespace

ListedKv::ListedKv(client::Kv& kv, const Clock& clock, uint32_t slots, uint32_t seed)
    : PassingKv(kv),
      clock_(clock),
      slots_(SlotsOfVolume(slots, /*few_nodes=*/false)),
      random_(seed),
      lists_(slots) {}

Result<client::TransactReply> ListedKv::Transact(const client::Transaction& transaction) {
  for (const client::Op& op : transaction.then_ops) {
    if (!before_.contains(op.key)) before_[op.key] = Get(op.key).value();
  }
  ASSIGN_OR_RETURN(client::TransactReply reply, PassingKv::Transact(transaction));
  for (const client::Compare& compare : transaction.compares) {
    home_ = home_.value_or(slots_.Of(compare.key));
    parts_[slots_.Of(compare.key)].read.insert(compare.key);
  }
  for (const client::Op& op : transaction.then_ops) {
    home_ = home_.value_or(slots_.Of(op.key));
    Part& part = parts_[slots_.Of(op.key)];
    if (op.kind == client::Op::Kind::kPut || op.kind == client::Op::Kind::kDelete) {
      part.written.insert(op.key);
    }
  }
  if (!is_batching_) EndBatch();
  return reply;
}

bool ListedKv::Conflicts(const Part& earlier, const Part& later) {
  return AnyStartsWith(earlier.written, later.written) ||
         AnyStartsWith(earlier.written, later.read) || AnyStartsWith(later.written, earlier.read);
}

void ListedKv::List(watch::Commit commit) {
  std::vector<watch::Commit>& list = lists_[commit.slot.value()];
  commit.position = list.size() + 1;
  list.push_back(std::move(commit));
}

void ListedKv::EndBatch() {
  is_batching_ = false;
  for (const auto& [key, before] : std::exchange(before_, {})) {
    const std::optional<client::Record> after = Get(key).value();
    if ((before ? before->version : 0) == (after ? after->version : 0)) continue;
    watch::Change change{.type = after ? watch::ChangeType::kPut : watch::ChangeType::kDelete,
                         .key = key};
    if (after) change.value = state::Encoded{after->value};
    if (before) change.previous_version = before->version;
    if (before && has_previous_values_) change.previous_value = state::Encoded{before->value};
    parts_[slots_.Of(key)].commit.changes.push_back(std::move(change));
  }
  std::erase_if(unsettled_, [&](const Part& earlier) {
    const auto later = parts_.find(earlier.commit.slot);
    const bool settles =
        random_() % 4 == 0 || (later != parts_.end() && Conflicts(earlier, later->second));
    if (settles) List(earlier.commit);
    return settles;
  });
  if (!home_) return;
  const SlotId home = *std::exchange(home_, std::nullopt);
  const watch::Part other{{static_cast<uint64_t>(clock_.WallNanos()), random_()}, home};
  watch::Part at_home = other;
  for (auto& [slot, part] : parts_) {
    part.commit.slot = slot;
    if (slot == home) continue;
    at_home.others.push_back(slot);
    part.commit.part = other;
    unsettled_.push_back(part);
  }
  if (!at_home.others.empty()) parts_[home].commit.part = at_home;
  List(std::move(parts_[home].commit));
  parts_.clear();
}

void ListedKv::SettleAll() {
  for (Part& part : std::exchange(unsettled_, {})) List(std::move(part.commit));
}

watch::Batch ListedKv::Page(SlotId slot, uint64_t position, const watch::Filter& filter) const {
  const std::vector<watch::Commit>& list = lists_.at(slot.value());
  const uint64_t end = std::min<uint64_t>(position + kListedPageCommits, list.size());
  watch::Batch page{.progress = {{slot, end, end == list.size()}}};
  for (; position < end; ++position) {
    watch::Commit commit = list[position];
    std::erase_if(commit.changes, [&](const watch::Change& change) {
      return !filter.prefixes.empty() && !change.key.starts_with(filter.prefixes.front());
    });
    if (!commit.changes.empty() || (commit.part && filter.all_parts)) {
      page.commits.push_back(std::move(commit));
    }
  }
  return page;
}

watch::OpenWatcher ListedKv::Watchers() {
  return [this](const watch::Filter& filter,
                std::optional<watch::Cursor> cursor) -> Result<std::unique_ptr<watch::Watcher>> {
    if (!cursor) {
      cursor.emplace();
      for (const auto& list : lists_) cursor->positions.push_back(list.size());
    }
    return std::make_unique<ListedWatcher>(*this, filter, *std::move(cursor));
  };
}

}  // namespace metaring::fusefs
