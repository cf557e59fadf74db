// SPDX-License-Identifier: Apache-2.0
//
// Each writer commits numbered cross-slot transactions on keys of its own, so its counter tells
// what all its keys must be. Meanwhile clients create, read and delete snapshots through any node.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "tests/sim/load.h"
#include "tests/sim/sim_kv.h"
#include "tests/sim/true_time.h"

namespace metaring::sim {
namespace {

using SnapshotContent = std::map<Bytes, Bytes>;

constexpr size_t kNumberedWriters = 3;

Bytes CounterKeyOf(size_t writer) {
  return fmt::format("{}/counter", writer);
}

// It succeeds only once, and only after the step before.
state::Transaction NumberedStep(size_t writer, size_t step) {
  state::Transaction transaction;
  // The first key chooses the coordinator.
  transaction.compares.emplace_back().kind = state::Compare::Kind::kAbsent;
  transaction.compares.front().key = fmt::format("{}-{}/", writer, step);
  state::Compare& compare = transaction.compares.emplace_back();
  compare.key = CounterKeyOf(writer);
  compare.kind = step == 1 ? state::Compare::Kind::kAbsent : state::Compare::Kind::kValue;
  if (step > 1) compare.value = std::to_string(step - 1);
  transaction.then_ops.resize(2);
  transaction.then_ops[0].key = compare.key;
  transaction.then_ops[0].value = std::to_string(step);
  Random random(step * kNumberedWriters + writer);
  state::Op& op = transaction.then_ops[1];
  op.key = fmt::format("{}/{}/key", writer, random.Below(1 + random.Below(24)));
  op.kind = random.OneIn(4) ? state::Op::Kind::kDelete : state::Op::Kind::kPut;
  if (op.kind == state::Op::Kind::kPut) op.value = std::to_string(step);
  return transaction;
}

class SnapshotLoad : public Load {
 public:
  SnapshotLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, [this](SimNode& node) { MayCrash(node); }, parts_.map},
                  random_.Next()) {
    time_.Attach(fibers_);
    for (uint64_t i = 0; i < kNumberedWriters + 2; ++i) {
      clients_.push_back(std::make_unique<SimKv>(keyspace_, NodeId(100 + i), random_.Next()));
    }
  }
  ~SnapshotLoad() override {
    stopped_ = true;
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  SnapshotLoad(const SnapshotLoad&) = delete;
  SnapshotLoad& operator=(const SnapshotLoad&) = delete;

  void Start() override {
    for (size_t i = 0; i < clients_.size(); ++i) {
      fibers_.Spawn([this, i] {
        while (!stopped_) {
          i < kNumberedWriters ? Write(i) : UseSnapshots(*clients_[i]);
          fiber::SleepFor(std::chrono::nanoseconds(
              Lag{0, parts_.lease_ns / (i < kNumberedWriters ? 4 : 1)}.Draw(random_)));
        }
      });
    }
  }
  void Stop() override { stopped_ = true; }
  void Heal() override { keyspace_.Heal(); }
  bool GoesOn() const override { return has_created_since_healing_; }
  uint64_t operations() const override { return operations_; }
  bool IsOver() override {
    if (fibers_.live() > 0) return false;
    if (has_read_all_) return keyspace_.idle();
    fibers_.Spawn([this] {
      has_read_all_ = std::ranges::all_of(taken_, [&](const auto& each) {
        return each->is_deleted || Read(*clients_.back(), *each);
      });
    });
    return false;
  }
  std::string Picture() const override { return "\n  last failed create: " + last_error_; }
  void Judge() override {
    for (const auto& each : taken_) {
      if (each->content) JudgeOne(*each, *each->content);
    }
  }

 private:
  struct Interval {
    int64_t begin_ns = 0;
    int64_t end_ns = INT64_MAX;
  };
  struct Taken {
    state::ListedSnapshot listed;
    Interval call;
    std::optional<SnapshotContent> content = std::nullopt;  // as it was first read
    bool is_deleted = false;                                // or a client has tried
  };

  int64_t now_ns() const { return parts_.cluster.time.now_ns(); }
  GroupId AnyGroup() {
    return keyspace_.GroupOf(SlotId(static_cast<uint16_t>(random_.Below(parts_.groups.size()))));
  }

  void MayCrash(SimNode& node) {
    if (keyspace_.is_healed() || !random_.OneIn(400)) return;
    parts_.cluster.time.In(Lag{0, 3'000'000}.Draw(random_), [this, &node] { parts_.crash(node); });
  }

  // A failed compare means that an earlier attempt has succeeded.
  void Write(size_t writer) {
    std::vector<Interval>& steps = steps_.at(writer);
    if (steps.empty() || steps.back().end_ns != INT64_MAX) steps.push_back({now_ns()});
    const state::Transaction step = NumberedStep(writer, steps.size());
    const auto reply = clients_[writer]->Transact(step);
    if (reply) steps.back().end_ns = now_ns();
    if (!reply || !reply->succeeded) return;
    parts_.invariants.Acknowledged(keyspace_.GroupOf(step.compares.front().key),
                                   raft::LogIndex(reply->version));
  }

  void UseSnapshots(SimKv& kv) {
    if (taken_.empty() || random_.OneIn(3)) return Create(kv);
    Taken& taken = *taken_[random_.Below(taken_.size())];
    if (!random_.OneIn(3)) return static_cast<void>(Read(kv, taken));
    taken.is_deleted = true;
    (void)kv.Repeat(
        AnyGroup(),
        [id = taken.listed.id](const server::ReplicatedKv& node) -> Result<SnapshotReply> {
          RETURN_IF_ERROR(node.snapshots()->Delete(id));
          return SnapshotReply();
        });
  }

  void Create(SimKv& kv) {
    state::ListedSnapshot wanted;
    wanted.token = random_.Next() | 1;
    wanted.name = std::to_string(wanted.token);
    const int64_t begin_ns = now_ns();
    const auto created =
        kv.Repeat(AnyGroup(), [wanted](const server::ReplicatedKv& node) -> Result<SnapshotReply> {
          ASSIGN_OR_RETURN(const auto listed,
                           node.snapshots()->Create(wanted, /*epoch=*/1, std::chrono::seconds(1)));
          return SnapshotReply{listed};
        });
    if (!created) last_error_ = created.error().message;
    if (!created) return;
    has_created_since_healing_ = keyspace_.is_healed();
    taken_.push_back(std::make_unique<Taken>(Taken{created->created, {begin_ns, now_ns()}}));
  }

  // False: a slot did not answer.
  bool Read(SimKv& kv, Taken& taken) {
    SnapshotContent content;
    for (uint16_t slot = 0; slot < static_cast<uint16_t>(parts_.groups.size()); ++slot) {
      const auto scan =
          [slot, id = taken.listed.id](const server::ReplicatedKv& node) -> Result<SnapshotReply> {
        ASSIGN_OR_RETURN(const auto page,
                         node.Scan({}, std::vector{SlotId(slot)}, {strong::ReadMode::kLease, id}));
        return SnapshotReply{{}, page.items};
      };
      const auto items = kv.Repeat(keyspace_.GroupOf(SlotId(slot)), scan);
      if (!items && items.error().code == ErrorCode::kTrimmed && !taken.is_deleted) {
        parts_.invariants.Fail("snapshot " + taken.listed.name + " has vanished");
      }
      if (!items) return false;
      for (const auto& item : items->items) content[item.key] = item.record.value;
    }
    ++operations_;
    if (!taken.content) taken.content = content;
    if (taken.content != content)
      parts_.invariants.Fail("snapshot " + taken.listed.name + " has changed");
    return true;
  }

  void JudgeOne(const Taken& taken, const SnapshotContent& content) const {
    SnapshotContent model;
    Interval instant = taken.call;
    for (size_t writer = 0; writer < kNumberedWriters; ++writer) {
      const auto counter = content.find(CounterKeyOf(writer));
      const size_t done = counter == content.end() ? 0 : std::stoul(counter->second);
      for (size_t step = 1; step <= done; ++step) {
        for (const state::Op& op : NumberedStep(writer, step).then_ops) model[op.key] = op.value;
      }
      const std::vector<Interval>& steps = steps_.at(writer);
      if (done > 0) instant.begin_ns = std::max(instant.begin_ns, steps.at(done - 1).begin_ns);
      if (done < steps.size()) instant.end_ns = std::min(instant.end_ns, steps[done].end_ns);
    }
    std::erase_if(model, [](const auto& each) { return each.second.empty(); });
    if (model != content)
      parts_.invariants.Fail("snapshot " + taken.listed.name + " differs from the model");
    if (instant.begin_ns > instant.end_ns) {
      parts_.invariants.Fail("snapshot " + taken.listed.name +
                             " is of no instant during its request");
    }
  }

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  std::vector<std::unique_ptr<SimKv>> clients_;  // the writers come first
  std::array<std::vector<Interval>, kNumberedWriters> steps_;
  std::vector<std::unique_ptr<Taken>> taken_;
  std::string last_error_;  // of a create
  uint64_t operations_ = 0;
  bool has_created_since_healing_ = false;
  bool has_read_all_ = false;
  bool stopped_ = false;
};

}  // namespace

std::unique_ptr<Load> NewSnapshotLoad(LoadParts parts, Random& random) {
  return std::make_unique<SnapshotLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
