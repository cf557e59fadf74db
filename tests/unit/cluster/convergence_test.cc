// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/convergence.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>

#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/voter_plan.h"

namespace metaring::cluster {
namespace {

using placement::ClusterNode;
using placement::ReplicaClass;
using placement::WriteAck;
using raft::MemberRole;
using raft::Role;
using strong::GroupStatus;

constexpr uint32_t kRingSize = 16;
constexpr NodeId kSelf{1};

ClusterNode NodeOf(uint64_t id) {
  ClusterNode node;
  node.id = NodeId(id);
  node.name = "node-" + std::to_string(id);
  node.address = node.peer_address = "127.0.0.1:" + std::to_string(7000 + id);
  return node;
}

class ConvergenceTest : public testing::Test {
 protected:
  // Nodes 1 to `nodes`, and a class of three replicas that the first three of them found.
  void Map(uint64_t nodes, bool founded) {
    ClusterState state = *FirstState(std::string(32, 'c'), kRingSize, NodeOf(1));
    for (uint64_t id = 2; id <= nodes; ++id) EXPECT_TRUE(PutNode(state, NodeOf(id)));
    state.map.classes = {{3, WriteAck::kMajority, {NodeId(1), NodeId(2), NodeId(3)}, founded, 2}};
    state.map.epoch = 2;
    view_ = std::make_unique<MapView>(std::move(state));
  }
  static GroupId GroupAt(uint32_t slot) {
    return strong::GroupOf(ClassIdOf(3, WriteAck::kMajority), SlotId(static_cast<uint16_t>(slot)));
  }
  GroupStatus& Has(GroupId group, Role role, const std::vector<uint64_t>& voters) {
    GroupStatus& status = groups_[group];
    status.group = group;
    status.role = role;
    status.last_index = raft::LogIndex(100);
    for (const uint64_t id : voters) {
      status.members.push_back({NodeId(id), MemberRole::kVoter, true, raft::LogIndex(100)});
    }
    return status;
  }
  std::vector<uint64_t> Target(GroupId group) const {
    std::vector<uint64_t> ids;
    for (const NodeId id : TargetOf(*view_, group)) ids.push_back(id.value());
    return ids;
  }
  ConvergenceInput Input() {
    return {*view_, kSelf,
            [this](GroupId group) -> std::optional<GroupStatus> {
              const auto found = groups_.find(group);
              if (found == groups_.end()) return std::nullopt;
              return found->second;
            },
            [this](NodeId node) { return !dead_.contains(node); }};
  }
  ConvergenceWork Plan() { return PlanConvergence(Input()); }

  std::unique_ptr<MapView> view_;
  std::map<GroupId, GroupStatus> groups_;
  std::set<NodeId> dead_;
};

TEST_F(ConvergenceTest, ControlNodesAreTheFirstFive) {
  Map(7, true);
  const auto control = ControlNodes(view_->map());
  EXPECT_EQ(control, (std::vector<NodeId>{NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)}));
}

TEST_F(ConvergenceTest, AReplicaThatIsBeingRebuiltNeitherLeadsNorBecomesTheOnlyOne) {
  GroupStatus& status = Has(GroupAt(0), Role::kLeader, {1, 2});
  strong::MemberStatus& other = status.members.back();
  other.reachable = true;
  const std::vector<NodeId> target{other.node};
  const std::function<bool(NodeId)> is_alive = [](NodeId) { return true; };
  const auto next = [&] { return NextVoters({status, target, kSelf, is_alive, {}}).voters; };
  EXPECT_TRUE(CanLead(status, other.node));
  EXPECT_EQ(next(), target);
  other.state = raft::ProgressState::kSnapshot;
  EXPECT_FALSE(CanLead(status, other.node));
  EXPECT_EQ(next(), (std::vector{kSelf, other.node}));
}

TEST_F(ConvergenceTest, AnOldCopyFoundsOnlyClassesThatAreNewerThanItsStart) {
  Map(5, false);
  Has(kMapGroup, Role::kLeader, {1, 2, 3, 4, 5});
  ConvergenceInput input = Input();
  input.forgotten_epoch = 2;
  EXPECT_TRUE(PlanConvergence(input).create.at(0).returns);
  input.forgotten_epoch = 1;
  EXPECT_FALSE(PlanConvergence(input).create.at(0).returns);
}

TEST_F(ConvergenceTest, EachFounderMakesAllGroupsWithAllOfThemAndSaysSo) {
  Map(5, false);
  Has(kMapGroup, Role::kLeader, {1, 2, 3, 4, 5});
  ConvergenceWork work = Plan();
  ASSERT_EQ(work.create.size(), kRingSize);
  EXPECT_EQ(work.create[0].voters, (std::vector{NodeId(1), NodeId(2), NodeId(3)}));
  EXPECT_FALSE(work.create[0].returns);
  EXPECT_TRUE(work.founded.empty());
  EXPECT_FALSE(work.settled);
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    Has(GroupAt(slot), Role::kLeader, {1, 2, 3}).leader = kSelf;
  }
  work = Plan();
  EXPECT_TRUE(work.create.empty() && work.campaign.empty());
  EXPECT_EQ(work.founded, std::vector{ClassIdOf(3, WriteAck::kMajority)});
  EXPECT_TRUE(work.set_voters.empty()) << "others come when the map says that it is founded";
  EXPECT_TRUE(work.settled) << "it may have to wait long for who is down";
}

TEST_F(ConvergenceTest, OneOfTheFoundersThatAreAliveCampaignsAtOnce) {
  Map(3, false);
  Has(kMapGroup, Role::kFollower, {1, 2, 3});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) Has(GroupAt(slot), Role::kFollower, {1, 2, 3});
  const auto first_alive = [&](uint32_t slot) {
    const std::vector<uint64_t> target = Target(GroupAt(slot));
    return *std::find_if(target.begin(), target.end(),
                         [&](uint64_t id) { return !dead_.contains(NodeId(id)); });
  };
  for (const bool one_is_dead : {false, true}) {
    if (one_is_dead) dead_.insert(NodeId(2));
    std::vector<GroupId> own;
    for (uint32_t slot = 0; slot < kRingSize; ++slot) {
      if (first_alive(slot) == kSelf.value()) own.push_back(GroupAt(slot));
    }
    EXPECT_EQ(Plan().campaign, own);
  }
}

TEST_F(ConvergenceTest, AClassIsFoundedWhenAllOfItsFoundersHaveMadeTheirPart) {
  Map(3, false);
  const strong::ClassId id = ClassIdOf(3, WriteAck::kMajority);
  std::map<NodeId, std::set<strong::ClassId>> made{{NodeId(1), {id}}, {NodeId(2), {id}}};
  EXPECT_TRUE(FoundedClasses(*view_, made).empty()) << "node 3 may yet make its own";
  // It comes back with nothing, and will not.
  ClusterState state = view_->state();
  state.map.epoch = 2;
  ASSERT_TRUE(*ReplaceDirectory(state, NodeId(3), 5));
  ++state.map.epoch;
  view_ = std::make_unique<MapView>(ClusterState(state));
  EXPECT_EQ(FoundedClasses(*view_, made).size(), 1U);
  made[NodeId(3)] = {id};
  EXPECT_EQ(FoundedClasses(*view_, made).size(), 1U);
}

TEST_F(ConvergenceTest, WhoHasLostItsDirectoryComesBackToWhatIsOlderAsOneThatForgot) {
  Map(3, true);
  ClusterState state = view_->state();
  ASSERT_TRUE(*ReplaceDirectory(state, kSelf, 5));
  state.map.epoch = 3;
  state.map.classes.push_back({1, WriteAck::kMajority, {kSelf}, false, 4});
  state.map.epoch = 4;
  view_ = std::make_unique<MapView>(std::move(state));
  const ConvergenceWork work = Plan();
  ASSERT_EQ(work.create.size(), 2 * kRingSize + 1);
  for (const auto& each : work.create) {
    const bool is_new = strong::ClassOf(each.group) == ClassIdOf(1, WriteAck::kMajority);
    EXPECT_EQ(each.returns, !is_new) << each.group.value();
    const size_t voters = each.group == kMapGroup ? 0 : is_new ? 1 : 3;
    EXPECT_EQ(each.voters.size(), voters);
  }
}

TEST_F(ConvergenceTest, FoundersAreThisNodeAndOthersThatAreAlive) {
  Map(5, true);
  dead_ = {NodeId(1), NodeId(3)};
  const auto founders = [&](uint32_t replicas) {
    return ChooseFounders(view_->map(), replicas, NodeId(4),
                          [&](NodeId node) { return !dead_.contains(node); });
  };
  EXPECT_EQ(founders(3), (std::vector{NodeId(4), NodeId(2), NodeId(5)}));
  EXPECT_EQ(founders(9).size(), 5U);
}

TEST_F(ConvergenceTest, NobodyElseMakesAGroupOfAClassThatIsNotFounded) {
  Map(4, false);
  ConvergenceInput input = Input();
  input.self = NodeId(4);
  const ConvergenceWork work = PlanConvergence(input);
  ASSERT_EQ(work.create.size(), 1U);
  EXPECT_EQ(work.create[0].group, kMapGroup);
  EXPECT_TRUE(work.create[0].voters.empty());
}

TEST_F(ConvergenceTest, AReplicaThatIsOutIsKeptUntilAMemberHasItsHistory) {
  Map(5, true);
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    auto& status = Has(GroupAt(slot), Role::kFollower, {2, 3, 4});
    status.left = status.sole_history = true;
  }
  EXPECT_TRUE(Plan().destroy.empty());
}

TEST_F(ConvergenceTest, AReplicaThatIsOutIsErasedUnlessTheRingWantsIt) {
  Map(5, true);
  size_t unwanted = 0;
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    Has(GroupAt(slot), Role::kFollower, {2, 3, 4}).left = true;
    const std::vector<uint64_t> target = Target(GroupAt(slot));
    if (std::find(target.begin(), target.end(), 1U) == target.end()) ++unwanted;
  }
  ASSERT_GT(unwanted, 0U);
  const ConvergenceWork work = Plan();
  EXPECT_EQ(work.destroy.size(), unwanted);
  for (const GroupId group : work.destroy) {
    const std::vector<uint64_t> target = Target(group);
    EXPECT_EQ(std::find(target.begin(), target.end(), 1U), target.end());
  }
}

TEST_F(ConvergenceTest, WhoseReplicaTheRingWantsMakesAnEmptyOne) {
  Map(5, true);
  const ConvergenceWork work = Plan();
  std::set<GroupId> created;
  for (const auto& each : work.create) {
    EXPECT_TRUE(each.voters.empty() && !each.returns);
    created.insert(each.group);
  }
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    const auto target = Target(GroupAt(slot));
    EXPECT_EQ(target.size(), 3U);
    const bool wanted = std::find(target.begin(), target.end(), 1) != target.end();
    EXPECT_EQ(created.contains(GroupAt(slot)), wanted) << slot;
  }
}

TEST_F(ConvergenceTest, TheLeaderGoesToTheRingsVoters) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) Has(GroupAt(slot), Role::kLeader, {1});
  ConvergenceWork work = Plan();
  EXPECT_EQ(work.set_voters.size(), kRingSize + 1);
  EXPECT_FALSE(work.settled);
  EXPECT_TRUE(work.transfer.empty());
  // What is under way is left alone.
  for (auto& [group, status] : groups_) status.target = {NodeId(1), NodeId(2), NodeId(3)};
  work = Plan();
  EXPECT_TRUE(work.set_voters.empty());
  EXPECT_FALSE(work.settled);
}

TEST_F(ConvergenceTest, ChangesOfVotersAreBounded) {
  Map(3, true);
  ClusterState state = view_->state();
  state.map.ring_size = 1024;
  state.map.epoch = 3;
  view_ = std::make_unique<MapView>(std::move(state));
  for (uint32_t slot = 0; slot < 1024; ++slot) Has(GroupAt(slot), Role::kLeader, {1});
  EXPECT_EQ(Plan().set_voters.size(), kVoterChangesMax);
}

TEST_F(ConvergenceTest, WhoLeadsMoreThanItsShareHandsOverToTheFirstOfTheList) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1, 2, 3});
  size_t own = 0;
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    Has(GroupAt(slot), Role::kLeader, {1, 2, 3});
    own += Target(GroupAt(slot)).front() == 1 ? 1 : 0;
  }
  const ConvergenceWork work = Plan();
  EXPECT_EQ(work.transfer.size(), kRingSize - own - 1) << "one more than its share may stay";
  for (const auto& each : work.transfer) {
    EXPECT_EQ(each.to.value(), Target(each.group).front());
    EXPECT_NE(each.to, kSelf);
  }
}

TEST_F(ConvergenceTest, ANodeThatLacksOneSlotAtEachPeerGetsThemBack) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1, 2, 3});
  std::vector<GroupId> of_third;
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    const NodeId first(Target(GroupAt(slot)).front());
    Has(GroupAt(slot), first == kSelf ? Role::kLeader : Role::kFollower, {1, 2, 3}).leader = first;
    if (first == NodeId(3)) of_third.push_back(GroupAt(slot));
  }
  groups_[of_third[0]].role = Role::kLeader;
  groups_[of_third[0]].leader = kSelf;
  EXPECT_TRUE(Plan().transfer.empty()) << "one slot is within the tolerance";
  groups_[of_third[1]].leader = NodeId(2);
  const ConvergenceWork work = Plan();
  ASSERT_EQ(work.transfer.size(), 1U);
  EXPECT_EQ(work.transfer[0].group, of_third[0]);
  EXPECT_EQ(work.transfer[0].to, NodeId(3));
}

TEST_F(ConvergenceTest, FollowersCampaignInTheOrderOfTheListWithoutTheLeader) {
  Map(3, true);
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    const std::vector<uint64_t> target = Target(GroupAt(slot));
    const bool is_last = target.back() == kSelf.value();
    // Led by the first that is not this node.
    const uint64_t leader = target.front() == kSelf.value() ? target[1] : target.front();
    EXPECT_EQ(ElectionRank(*view_, GroupAt(slot), NodeId(leader), kSelf), is_last ? 1 : 0);
    // Whoever leads, each of the others has another place.
    for (const uint64_t gone : target) {
      std::set<uint8_t> ranks;
      for (const uint64_t node : target) {
        if (node == gone) continue;
        ranks.insert(ElectionRank(*view_, GroupAt(slot), NodeId(gone), NodeId(node)));
      }
      EXPECT_EQ(ranks, (std::set<uint8_t>{0, 1}));
    }
  }
}

TEST_F(ConvergenceTest, NobodyIsGivenWhatItCannotLeadAtOnce) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1, 2, 3});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    GroupStatus& status = Has(GroupAt(slot), Role::kLeader, {1, 2, 3});
    status.members[1].match = raft::LogIndex(10);  // node 2 lags
  }
  dead_.insert(NodeId(3));
  EXPECT_TRUE(Plan().transfer.empty());
}

TEST_F(ConvergenceTest, NobodyIsGivenAnythingWhileItCatchesUpInAnotherGroup) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1, 2, 3});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) Has(GroupAt(slot), Role::kLeader, {1, 2, 3});
  groups_[GroupAt(kRingSize - 1)].members[1].state = raft::ProgressState::kSnapshot;
  const ConvergenceWork work = Plan();
  EXPECT_FALSE(work.transfer.empty());
  for (const auto& each : work.transfer) EXPECT_EQ(each.to, NodeId(3));
}

TEST_F(ConvergenceTest, NobodyIsGivenAnythingWhileItsDiskIsBlocked) {
  Map(3, true);
  Has(kMapGroup, Role::kLeader, {1, 2, 3});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    Has(GroupAt(slot), Role::kLeader, {1, 2, 3});
    for (auto& member : groups_[GroupAt(slot)].members) member.disk_blocked = true;
  }
  EXPECT_TRUE(Plan().transfer.empty());
}

TEST_F(ConvergenceTest, WhatIsAsItShouldBeIsSettledAndCounted) {
  Map(3, true);
  std::vector<GroupId> all{kMapGroup};
  Has(kMapGroup, Role::kFollower, {1, 2, 3});
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    all.push_back(GroupAt(slot));
    const bool first = Target(GroupAt(slot)).front() == 1;
    Has(GroupAt(slot), first ? Role::kLeader : Role::kFollower, {1, 2, 3});
  }
  const ConvergenceWork work = Plan();
  EXPECT_TRUE(work.settled);
  EXPECT_TRUE(work.create.empty() && work.set_voters.empty() && work.transfer.empty());
  ReplicaCounts counts = CountReplicas(Input(), all);
  EXPECT_EQ(counts.replicas, kRingSize + 1);
  EXPECT_GT(counts.leaders, 0U);
  EXPECT_EQ(counts.under_replicated, 0U);
  dead_.insert(NodeId(2));
  counts = CountReplicas(Input(), all);
  EXPECT_EQ(counts.under_replicated, counts.leaders);
  // The plan looked at the same, and counted on the way.
  const ReplicaCounts seen = Plan().counts;
  EXPECT_EQ(seen.replicas, counts.replicas);
  EXPECT_EQ(seen.leaders, counts.leaders);
  EXPECT_EQ(seen.under_replicated, counts.under_replicated);
}

TEST_F(ConvergenceTest, WhatIsLostIsWhereTheRingWantsNobodyElseAndNothingIsKnownOfIt) {
  Map(3, true);
  ClusterState state{view_->map(), {}};
  state.map.classes.push_back({1, WriteAck::kMajority, {NodeId(2)}, true, 2});
  view_ = std::make_unique<MapView>(std::move(state));
  std::vector<GroupId> own;
  for (uint32_t slot = 0; slot < kRingSize; ++slot) {
    const GroupId single =
        strong::GroupOf(ClassIdOf(1, WriteAck::kMajority), SlotId(static_cast<uint16_t>(slot)));
    for (const GroupId group : {single, GroupAt(slot)}) {
      GroupStatus& status = groups_[group];
      status.group = group;
      status.damaged = true;
    }
    if (Target(single) == std::vector{kSelf.value()}) own.push_back(single);
  }
  ASSERT_GE(own.size(), 3U);
  EXPECT_EQ(LostGroups(Input()), own);
  groups_[own[0]].leader = NodeId(2);                  // somebody has it
  groups_[own[1]].applied_index = raft::LogIndex(10);  // it is damaged, and not lost
  groups_[own[2]].damaged = false;
  EXPECT_EQ(LostGroups(Input()), std::vector(own.begin() + 3, own.end()));
}

}  // namespace
}  // namespace metaring::cluster
