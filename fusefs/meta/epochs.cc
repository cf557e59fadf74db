// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/epochs.h"

#include <utility>

namespace metaring::fusefs {

bool Epoch::NeedsNote(Ino home) const {
  const MutexLock lock(mutex_);
  const auto known = homes_.find(home);
  return known == homes_.end() || known->second != Certainty::kSurely;
}

void Epoch::Left(Ino home, const Usage& erasable, Certainty certainty) {
  const MutexLock lock(mutex_);
  Certainty& known = homes_.try_emplace(home, certainty).first->second;
  if (certainty == Certainty::kSurely) known = certainty;
  erasable_ += erasable;
}

void Epoch::DoubtNotes() {
  const MutexLock lock(mutex_);
  for (auto& [home, certainty] : homes_) certainty = Certainty::kMaybe;
}

std::vector<Ino> Epoch::homes() const {
  const MutexLock lock(mutex_);
  std::vector<Ino> homes;
  homes.reserve(homes_.size());
  for (const auto& [home, certainty] : homes_) homes.push_back(home);
  return homes;
}

Usage Epoch::TakeErasable() {
  const MutexLock lock(mutex_);
  return std::exchange(erasable_, {});
}

std::shared_ptr<Epoch> Epochs::current() const {
  const MutexLock lock(mutex_);
  return current_;
}

std::shared_ptr<Epoch> Epochs::Begin(SessionId session, uint64_t number) {
  auto next = std::make_shared<Epoch>(session, number);
  const MutexLock lock(mutex_);
  any_left_ = false;
  return std::exchange(current_, std::move(next));
}

void Epochs::Left(Epoch& epoch, Ino home, const Usage& erasable, Epoch::Certainty certainty) {
  epoch.Left(home, erasable, certainty);
  {
    const MutexLock lock(mutex_);
    erasable_ += erasable;
    if (std::exchange(any_left_, true)) return;
  }
  if (left_) left_();
}

void Epochs::Swept(Epoch& epoch) {
  const Usage swept = epoch.TakeErasable();
  const MutexLock lock(mutex_);
  erasable_ += {-swept.inodes, -swept.bytes};
}

Usage Epochs::erasable() const {
  const MutexLock lock(mutex_);
  return erasable_;
}

}  // namespace metaring::fusefs
