// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/doubts.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::fusefs::vfs {

void Doubts::Start() {
  thread_.StartThread("doubts", [this] { Run(); });
}

void Doubts::Add(Doubt doubt) {
  const MutexLock lock(mutex_);
  ++unsettled_;
  doubts_.push_back(std::move(doubt));
  changed_.NotifyAll();
}

void Doubts::Stop() {
  ending_ = true;
  {
    const MutexLock lock(mutex_);
    stop_ = true;
    changed_.NotifyAll();
  }
  thread_.Join();
}

void Doubts::Run() {
  for (;;) {
    std::vector<Doubt> taken;
    {
      const MutexLock lock(mutex_);
      while (doubts_.empty() && !stop_) changed_.Wait(mutex_);
      if (doubts_.empty()) return;
      taken = std::exchange(doubts_, {});
    }
    unsettled_ -= std::erase_if(taken, [this](Doubt& doubt) { return Settle(doubt); });
    if (taken.empty()) continue;
    const MutexLock lock(mutex_);
    if (!stop_) changed_.WaitFor(mutex_, kLookAgain);
    std::move(taken.begin(), taken.end(), std::back_inserter(doubts_));
  }
}

// False: it must be looked at again.
bool Doubts::Settle(Doubt& doubt) {
  const bool last_look = ending_ || ++doubt.looks >= kLooks;
  Result<bool> done = false;
  if (doubt.new_place) {
    done = FollowMove(doubt.old_place, *doubt.new_place);
    if (done && doubt.exchange) done = FollowMove(*doubt.new_place, doubt.old_place);
  }
  Result<bool> orphaned = false;
  if (done && doubt.losing) {
    orphaned = FollowRemoval(*doubt.losing, doubt.new_place.value_or(doubt.old_place));
  }
  if (!done || !orphaned) {
    LogDebug("mount", "the outcome of a rename or unlink is still unknown: {}",
             (done ? orphaned : done).error().message);
    // A look without an answer does not count.
    --doubt.looks;
    if (!ending_) return false;
  } else if (!*done && !*orphaned && !last_look) {
    return false;
  }
  doubt.moving.reset();
  if (!doubt.losing) return true;
  Removed removed;
  removed.inode.ino = *doubt.losing;
  removed.orphaned = orphaned && *orphaned;
  orphans_.EndRemoval(*doubt.losing, &removed);
  return true;
}

Result<bool> Doubts::FollowMove(const Place& from, const Place& to) {
  const Result<Node> node = Lookup(context_, to.parent, to.name);
  if (!node) {
    if (node.error().code == ErrorCode::kNotFound) return false;
    return Fail(node.error());
  }
  const auto known = inodes_.Find(node->inode.ino);
  if (!known || known->place != from) return false;
  inodes_.Move(node->inode.ino, node->place);
  return true;
}

// True for an inode that is an orphan now. One that had more names lies at a place of its own
// whatever has happened, and one that is gone needs nothing.
Result<bool> Doubts::FollowRemoval(Ino ino, const Place& name) {
  const Result<Node> node = GetAttr(context_, {ino, name});
  if (!node) {
    if (node.error().code == ErrorCode::kStale) return false;
    return Fail(node.error());
  }
  inodes_.Move(ino, node->place);
  return node->inode.nlink == 0;
}

}  // namespace metaring::fusefs::vfs
