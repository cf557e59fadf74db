// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/lock_rules.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

namespace metaring::fusefs {
namespace {

bool Overlap(const FileLock& a, const FileLock& b) {
  return a.first <= b.last && b.first <= a.last;
}

// Overlapping or adjacent. Offsets are not negative, so nothing overflows.
bool Touch(const FileLock& a, const FileLock& b) {
  return a.first - 1 <= b.last && b.first - 1 <= a.last;
}

bool Conflict(const FileLock& a, const FileLock& b) {
  return a.owner.family == b.owner.family && a.owner != b.owner && Overlap(a, b) &&
         (a.mode == LockMode::kExclusive || b.mode == LockMode::kExclusive);
}

bool SortsBefore(const FileLock& a, const FileLock& b) {
  return std::tie(a.owner, a.first) < std::tie(b.owner, b.first);
}

}  // namespace

const FileLock* FindConflict(std::span<const FileLock> locks, const FileLock& wanted) {
  for (const FileLock& lock : locks) {
    if (Conflict(lock, wanted)) return &lock;
  }
  return nullptr;
}

bool RemoveLock(std::vector<FileLock>& held, const FileLock& range) {
  std::vector<FileLock> rest;
  rest.reserve(held.size() + 1);
  bool removed = false;
  for (const FileLock& lock : held) {
    if (lock.owner != range.owner || !Overlap(lock, range)) {
      rest.push_back(lock);
      continue;
    }
    removed = true;
    if (lock.first < range.first) rest.emplace_back(lock).last = range.first - 1;
    if (lock.last > range.last) rest.emplace_back(lock).first = range.last + 1;
  }
  held = std::move(rest);
  return removed;
}

void AddLock(std::vector<FileLock>& held, FileLock lock) {
  lock.ticket = 0;
  for (const FileLock& other : held) {
    if (other.owner != lock.owner || other.mode != lock.mode || !Touch(other, lock)) continue;
    lock.first = std::min(lock.first, other.first);
    lock.last = std::max(lock.last, other.last);
  }
  RemoveLock(held, lock);
  held.insert(std::upper_bound(held.begin(), held.end(), lock, SortsBefore), lock);
}

void SortLocks(std::vector<FileLock>& held) {
  std::sort(held.begin(), held.end(), SortsBefore);
}

bool IsHeld(std::span<const FileLock> held, const FileLock& wanted) {
  return std::any_of(held.begin(), held.end(), [&](const FileLock& lock) {
    return lock.owner == wanted.owner && lock.mode == wanted.mode && lock.first <= wanted.first &&
           lock.last >= wanted.last;
  });
}

std::vector<FileLock> DowngradedParts(std::span<const FileLock> held, const FileLock& wanted) {
  std::vector<FileLock> parts;
  if (wanted.mode != LockMode::kShared) return parts;
  for (const FileLock& lock : held) {
    if (lock.owner != wanted.owner || lock.mode == wanted.mode || !Overlap(lock, wanted)) continue;
    FileLock& part = parts.emplace_back(wanted);
    part.first = std::max(lock.first, wanted.first);
    part.last = std::min(lock.last, wanted.last);
  }
  return parts;
}

const FileLock* FindBlocker(const LocksRecord& record, const FileLock& wanted, Yield yield) {
  if (const FileLock* const holder = FindConflict(record.held, wanted)) return holder;
  for (const FileLock& waiter : record.waiting) {
    if (waiter.owner == wanted.owner && waiter.ticket == wanted.ticket) break;
    if (!Conflict(waiter, wanted)) continue;
    if (yield == Yield::kToAll || FindConflict(record.held, waiter) == nullptr) return &waiter;
  }
  return nullptr;
}

bool WouldDeadlock(const LocksRecord& record, const FileLock& wanted) {
  if (wanted.owner.family != LockFamily::kFcntl) return false;
  std::set<LockOwner> seen;
  std::vector<const FileLock*> requests{&wanted};
  while (!requests.empty()) {
    const FileLock* const request = requests.back();
    requests.pop_back();
    for (const FileLock& holder : record.held) {
      if (!Conflict(holder, *request)) continue;
      if (holder.owner == wanted.owner) return true;
      if (!seen.insert(holder.owner).second) continue;
      for (const FileLock& waiter : record.waiting) {
        if (waiter.owner == holder.owner) requests.push_back(&waiter);
      }
    }
  }
  return false;
}

}  // namespace metaring::fusefs
