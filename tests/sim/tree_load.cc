// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/check/check.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/check.h"
#include "tests/sim/load.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/true_time.h"

namespace metaring::sim {
namespace {

constexpr NodeId kFirstMount{101};
constexpr size_t kMounts = 2;
constexpr std::chrono::milliseconds kPause{100};

class TreeLoad : public Load {
 public:
  TreeLoad(LoadParts parts, Random& random)
      : parts_(std::move(parts)),
        random_(random.Next()),
        time_(parts_.cluster.time),
        fibers_({.time = &time_}),
        keyspace_({parts_.cluster, static_cast<uint32_t>(parts_.groups.size()), parts_.options,
                   parts_.lease_ns, nullptr, parts_.map},
                  random_.Next()),
        world_{.invariants = parts_.invariants, .keyspace = keyspace_} {
    time_.Attach(fibers_);
  }
  ~TreeLoad() override {
    for (const auto& mount : mounts_) mount->GiveUp();
    keyspace_.End();
    while (fibers_.live() > 0 || !keyspace_.AllOver()) parts_.cluster.time.RunOne();
  }
  TreeLoad(const TreeLoad&) = delete;
  TreeLoad& operator=(const TreeLoad&) = delete;

  // The volume is there before anything goes wrong.
  void Start() override {
    fibers_.Spawn([this] { Found(); });
    while (fibers_.live() > 0) parts_.cluster.time.RunOne();
    for (const auto& mount : mounts_) {
      fibers_.Spawn([&mount = *mount] { mount.Run(); });
      fibers_.Spawn([&mount = *mount] { mount.KeepSession(); });
      fibers_.Spawn([&mount = *mount] { mount.KeepPlace(); });
    }
  }
  void Stop() override {
    for (const auto& mount : mounts_) mount->Stop();
  }
  void Heal() override {
    healed_at_ns_ = parts_.cluster.time.now_ns();
    for (const auto& mount : mounts_) mount->Hurry();
  }
  bool GoesOn() const override {
    return std::ranges::all_of(
        mounts_, [this](const auto& mount) { return mount->last_change_ns() > healed_at_ns_; });
  }
  bool IsOver() override {
    if (fibers_.live() > 0 || !keyspace_.idle()) return false;
    if (!knows_) fibers_.Spawn([this] { knows_ = Look().has_value(); });
    return knows_;
  }
  void Judge() override {
    const std::string contradiction = ContradictionIn(world_.seen);
    if (!contradiction.empty()) parts_.invariants.Fail(contradiction);
  }
  uint64_t operations() const override { return world_.seen.size(); }

 private:
  void Found();
  bool HasHomes() const;
  Status Look();
  Status AddNames(const fusefs::Context& ctx, Listing& listing, const fusefs::Node& directory);

  const LoadParts parts_;
  Random random_;
  TrueTime time_;
  fiber::Pool fibers_;
  SimKeyspace keyspace_;
  TreeWorld world_;
  std::vector<std::unique_ptr<SimMount>> mounts_;
  int64_t healed_at_ns_ = 0;
  bool knows_ = false;
};

// In each slot is a directory that nobody takes away.
bool TreeLoad::HasHomes() const {
  return std::ranges::all_of(parts_.groups, [this](GroupId group) {
    return std::ranges::any_of(world_.directories, [&](const fusefs::Node& node) {
      return keyspace_.GroupOf(fusefs::keys::Header(node.inode.ino)) == group;
    });
  });
}

void TreeLoad::Found() {
  const SimClock clock(parts_.cluster.time, 0, 0);
  SimVolumeKv kv(keyspace_, parts_.invariants, kFirstMount, random_.Next());
  const uint64_t hash_seed = random_.Next();
  for (;;) {
    auto volume = FormatSimVolume(kv, {}, clock, hash_seed);
    if (volume) {
      world_.volume = *std::move(volume);
      break;
    }
    fiber::SleepFor(kPause);
  }
  for (size_t i = 0; i < kMounts; ++i) {
    const NodeId address(kFirstMount.value() + i);
    mounts_.push_back(std::make_unique<SimMount>(world_, address, random_.Next()));
  }
  for (int i = 0; !HasHomes();) {
    if (mounts_.front()->MakeHome(fmt::format("home-{}", i))) {
      ++i;
    } else {
      fiber::SleepFor(kPause);
    }
  }
}

Status TreeLoad::AddNames(const fusefs::Context& ctx, Listing& listing,
                          const fusefs::Node& directory) {
  fusefs::ReadDirRequest request;
  request.directory = directory.inode.ino;
  request.attributes = true;
  request.limit = 1 + random_.Below(8);
  for (bool end = false; !end;) {
    ASSIGN_OR_RETURN(const fusefs::ReadDirReply page, fusefs::ReadDir(ctx, request));
    for (const fusefs::DirectoryEntry& entry : page.entries) {
      listing[NameOf(directory.inode)][entry.name] = NameOf(entry.node.value().inode);
      request.after = entry.cookie;
      if (!entry.node->inode.IsDirectory()) continue;
      listing[NameOf(entry.node->inode)];
      RETURN_IF_ERROR(AddNames(ctx, listing, *entry.node));
    }
    end = page.end;
  }
  return {};
}

// What is there at last, and whether all records of it fit together.
Status TreeLoad::Look() {
  const fusefs::Context& ctx = mounts_.front()->ctx();
  RETURN_IF_ERROR(fusefs::SweepVolume(ctx, true));
  ASSIGN_OR_RETURN(const fusefs::Node root, fusefs::GetAttr(ctx, {fusefs::kRootIno, {}, true}));
  TreeOperation list{.kind = TreeOperation::Kind::kList, .call_ns = parts_.cluster.time.now_ns()};
  list.listing[fusefs::kRootIno];
  RETURN_IF_ERROR(AddNames(ctx, list.listing, root));
  list.return_ns = parts_.cluster.time.now_ns();
  ASSIGN_OR_RETURN(const fusefs::CheckReport report, fusefs::CheckVolume(ctx, {}));
  for (const fusefs::Finding& finding : report.findings) parts_.invariants.Fail(finding.what);
  world_.seen.push_back(std::move(list));
  return {};
}

}  // namespace

std::unique_ptr<Load> NewTreeLoad(LoadParts parts, Random& random) {
  return std::make_unique<TreeLoad>(std::move(parts), random);
}

}  // namespace metaring::sim
