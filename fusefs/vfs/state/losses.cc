// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/losses.h"

#include "kvnode/base/plant.h"

namespace metaring::fusefs::vfs {

void Losses::FenceHandles(Ino ino, const Error& why) {
  if (IsPlanted(Plant::kLossNotReported)) return;
  const MutexLock lock(mutex_);
  fences_[ino] = {HandleId{next_handle_}, why};
  has_fences_ = true;
}

Status Losses::CheckHandle(Ino ino, HandleId handle) const {
  if (!has_fences_) return {};
  const MutexLock lock(mutex_);
  const auto fence = fences_.find(ino);
  if (fence == fences_.end() || handle >= fence->second.first_valid) return {};
  return Fail(fence->second.why);
}

bool Losses::NoteClosed(Ino ino, HandleId opened_later) {
  const MutexLock lock(mutex_);
  const auto fence = fences_.find(ino);
  if (fence == fences_.end() || fence->second.first_valid > opened_later) return false;
  fences_.erase(fence);
  has_fences_ = !fences_.empty();
  return true;
}

void Losses::Mark(const std::unordered_set<Ino>& inodes, Ino root, const Error& why) {
  if (IsPlanted(Plant::kLossNotReported)) return;
  const MutexLock lock(mutex_);
  marks_.insert(inodes.begin(), inodes.end());
  marks_.insert(root);
  last_loss_ = why;
  has_marks_ = true;
}

Status Losses::Peek(Ino ino) const {
  if (!has_marks_) return {};
  const MutexLock lock(mutex_);
  if (marks_.contains(ino)) return Fail(last_loss_);
  return {};
}

Status Losses::Consume(Ino ino) {
  if (!has_marks_) return {};
  const MutexLock lock(mutex_);
  if (marks_.erase(ino) == 0) return {};
  has_marks_ = !marks_.empty();
  return Fail(last_loss_);
}

Losses::Saved Losses::Save() const {
  const MutexLock lock(mutex_);
  return {
      next_handle_, {fences_.begin(), fences_.end()}, {marks_.begin(), marks_.end()}, last_loss_};
}

void Losses::Restore(const Saved& saved) {
  const MutexLock lock(mutex_);
  next_handle_ = saved.next_handle;
  fences_.insert(saved.fences.begin(), saved.fences.end());
  marks_.insert(saved.marks.begin(), saved.marks.end());
  last_loss_ = saved.last_loss;
  has_fences_ = !fences_.empty();
  has_marks_ = !marks_.empty();
}

}  // namespace metaring::fusefs::vfs
