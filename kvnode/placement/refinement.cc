// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/refinement.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "kvnode/base/random.h"

namespace metaring::placement {
namespace {

// Costs are in slot replicas that move.
constexpr double kBrokenCost = 40;  // of each replica beyond a promise
constexpr double kNearCost = 12;    // of one more at the bound of load; none at load_easy
constexpr double kThreshold = 1.5;  // so much worse a trial may be at first; at the end, nothing
constexpr uint32_t kSweeps = 64;
constexpr uint32_t kTrialsPerSweep = 1024;

class Refinement {
 public:
  Refinement(std::vector<Member> holders, const RefinementGoal& goal)
      : goal_(goal), holders_(std::move(holders)), walk_(goal.racks, goal.replicas) {
    for (const double fair : goal.fair_loads) nodes_.push_back({{fair}, {fair}});
    walk_.Count(holders_);
    for (uint32_t slot = 0; slot < holders_.size(); ++slot) CountList(slot, 1);
    for (Holdings& node : nodes_) {
      for (Amount* const amount : {&node.replicas, &node.firsts}) {
        amount->least = std::min(amount->held, goal.load_min * amount->fair);
      }
    }
  }

  std::vector<Member> Run() {
    std::vector<Member> best = holders_;
    double best_cost = Cost();
    for (uint32_t left = kSweeps; left-- > 0 && FindSuspects();) {
      for (uint32_t i = 0; i < kTrialsPerSweep; ++i) Try(kThreshold * left / kSweeps);
      if (Cost() >= best_cost) continue;
      best = holders_;
      best_cost = Cost();
    }
    return best;
  }

 private:
  struct Amount {
    double fair;
    double held = 0;
    double least = 0;
  };
  struct Holdings {
    Amount replicas;
    Amount firsts;  // each counts as a whole list
  };

  double CostOf(const Amount& amount) const {
    const double most = goal_.load_max * amount.fair;
    const double easy = goal_.load_easy * amount.fair;
    const double near = std::max(0.0, amount.held - easy);
    const double broken =
        std::ceil(std::max({0.0, amount.held - most, amount.least - amount.held}));
    return kBrokenCost * broken + kNearCost * near * near / (2 * (most - easy));
  }
  double Cost() const {
    return load_cost_ + moved_ + kBrokenCost * std::max(0.0, moved_ - goal_.moved_max);
  }

  void Add(Amount& amount, double more) {
    load_cost_ -= CostOf(amount);
    amount.held += more;
    load_cost_ += CostOf(amount);
  }
  void CountList(uint32_t slot, double sign) {
    const std::vector<Member>& before = goal_.lists_before[slot];
    Add(nodes_[holders_[slot]].firsts, sign * goal_.replicas);
    for (const uint32_t position : walk_.From(holders_, slot)) {
      const Member node = holders_[position];
      Add(nodes_[node].replicas, sign);
      if (std::find(before.begin(), before.end(), node) == before.end()) moved_ += sign;
    }
  }

  // Returns who had it. The lists that change are those whose walks reach it.
  Member Give(uint32_t slot, Member node) {
    const auto size = static_cast<uint32_t>(holders_.size());
    const auto behind = [&](uint32_t back) { return (slot + size - back) % size; };
    uint32_t lists = 0;
    do {
      CountList(behind(lists++), -1);
    } while (lists < size && walk_.reach() >= lists);
    const Member had = std::exchange(holders_[slot], node);
    while (lists > 0) CountList(behind(--lists), 1);
    return had;
  }

  // The tokens worth a trial. False: there are none.
  bool FindSuspects() {
    changed_.clear();
    heavy_.clear();
    for (uint32_t slot = 0; slot < holders_.size(); ++slot) {
      const Holdings& node = nodes_[holders_[slot]];
      if (holders_[slot] != goal_.lists_before[slot].front()) changed_.push_back(slot);
      if (CostOf(node.replicas) + CostOf(node.firsts) > 0) heavy_.push_back(slot);
    }
    return !changed_.empty();
  }
  // One of them; of all, if there are none.
  uint32_t AnyOf(const std::vector<uint32_t>& slots) {
    if (slots.empty()) return static_cast<uint32_t>(random_.Below(holders_.size()));
    return slots[random_.Below(slots.size())];
  }

  // A token goes back to who had it, or to anybody; who loses it may get another one for it.
  void Try(double threshold) {
    const uint32_t slot = AnyOf(random_.OneIn(2) ? changed_ : heavy_);
    Member to = goal_.lists_before[slot].front();
    if (to == kNobody || to == holders_[slot] || random_.OneIn(4)) to = holders_[AnyOf({})];
    if (IsLast(slot)) return;
    const double cost_max = Cost() + threshold;
    const Member from = Give(slot, to);
    if (Cost() < cost_max) return;
    const uint32_t other = random_.OneIn(2) ? AnyOf(heavy_) : AnyOf({});
    if (!IsLast(other)) {
      const Member had = Give(other, from);
      if (Cost() < cost_max) return;
      Give(other, had);
    }
    Give(slot, from);
  }
  // Of its node, which the walk counts on.
  bool IsLast(uint32_t slot) const { return nodes_[holders_[slot]].firsts.held <= goal_.replicas; }

  const RefinementGoal& goal_;
  std::vector<Member> holders_;
  PreferenceWalk walk_;
  std::vector<Holdings> nodes_;
  double load_cost_ = 0;
  double moved_ = 0;
  std::vector<uint32_t> changed_;  // slots, as of the beginning of the sweep
  std::vector<uint32_t> heavy_;    // of nodes near a bound
  Random random_{1};
};

}  // namespace

std::vector<Member> Refine(std::vector<Member> holders, const RefinementGoal& goal) {
  return Refinement(std::move(holders), goal).Run();
}

}  // namespace metaring::placement
