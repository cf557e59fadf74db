// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/usage.h"

#include <algorithm>
#include <span>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/counter_moves.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kDirectoriesAtOnce = kBatchPlacesMax - 1;  // one place is the volume's

Status MoveAll(client::Kv& kv, std::span<const Ino> directories) {
  std::vector<CounterMove> moves;
  for (const Ino directory : directories) {
    for (const keys::Used what : {keys::Used::kInodes, keys::Used::kBytes}) {
      moves.push_back({keys::UsedInDirectory(directory, what), keys::UsedInVolume(what)});
    }
  }
  RETURN_IF_ERROR(MoveCounters(kv, std::move(moves)));
  return {};
}

}  // namespace

void UsageLedger::Note(Ino directory, Usage change) {
  bool first = false;
  {
    const MutexLock lock(mutex_);
    first = changes_.empty();
    changes_[directory] += change;
    sum_ += change;
  }
  if (first && noted_) noted_();
}

Usage UsageLedger::unsettled() const {
  const MutexLock lock(mutex_);
  return sum_;
}

bool UsageLedger::HasCounted(Ino directory) const {
  const MutexLock lock(mutex_);
  return changes_.contains(directory);
}

bool UsageLedger::empty() const {
  const MutexLock lock(mutex_);
  return changes_.empty();
}

Status UsageLedger::Settle(client::Kv& kv) {
  RETURN_IF_ERROR(directories_.Settle(kv));
  Changes changes;
  {
    const MutexLock lock(mutex_);
    changes.swap(changes_);
  }
  std::vector<Ino> directories;
  directories.reserve(changes.size());
  for (const auto& [directory, change] : changes) directories.push_back(directory);
  for (size_t begin = 0; begin < directories.size(); begin += kDirectoriesAtOnce) {
    const size_t count = std::min(kDirectoriesAtOnce, directories.size() - begin);
    const std::span<const Ino> some(&directories[begin], count);
    Status moved = MoveAll(kv, some);
    const MutexLock lock(mutex_);
    if (!moved) {
      for (size_t i = begin; i < directories.size(); ++i) {
        changes_[directories[i]] += changes.at(directories[i]);
      }
      return moved;
    }
    for (const Ino directory : some) {
      const Usage& settled = changes.at(directory);
      sum_ += {-settled.inodes, -settled.bytes};
    }
  }
  return {};
}

}  // namespace metaring::fusefs
