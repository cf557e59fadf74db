// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/kernel_grants.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

using GrantPeriod = KernelGrants::Period;

size_t GrantsIn(const KernelGrants::Group& group) {
  return group.attributes.size() + group.entries.size();
}

void EraseExpiredGrants(KernelGrants::Group& group, int64_t now) {
  const auto expired = [now](const auto& item) { return item.second.until_ns <= now; };
  std::erase_if(group.attributes, expired);
  std::erase_if(group.entries, expired);
}

// Returns the number of new items. Replies can overtake each other, so a period never shrinks.
template <typename Key>
size_t ExtendGrant(std::unordered_map<Key, GrantPeriod>& grants, const Key& key,
                   const GrantPeriod& period) {
  const auto [item, is_new] = grants.try_emplace(key, period);
  item->second = {period.granted_ns, std::max(item->second.until_ns, period.until_ns)};
  return is_new ? 1 : 0;
}

}  // namespace

int64_t KernelGrants::Admit(Shard& shard, Ino home, const Wanted& wanted, int64_t now) {
  if (wanted.timeout_ns <= 0 || is_suspended_) return 0;
  const auto covered = coverage_.Of(keys::PlaceOf(home));
  if (!covered || covered->since_ns > wanted.read_ns) return 0;
  if (shard.size >= shard.prune_size) Prune(shard, now);
  if (size_ >= kGrantsMax) return 0;
  const int64_t timeout_ns =
      std::clamp<int64_t>(covered->until_ns - kSlackNanos - now, 0, wanted.timeout_ns);
  shard.until_ns = std::max(shard.until_ns, now + timeout_ns + kSlackNanos);
  return timeout_ns;
}

int64_t KernelGrants::Suspend() {
  is_suspended_ = true;
  int64_t until_ns = 0;
  for (const Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    until_ns = std::max(until_ns, shard.until_ns);
  }
  return until_ns;
}

void KernelGrants::Count(Shard& shard, size_t added) {
  shard.size += added;
  size_ += added;
}

void KernelGrants::PruneIfFull() {
  if (size_ < kGrantsMax) return;
  const int64_t now = clock_.MonotonicNanos();
  if (now - pruned_ns_ < kPruneFullEveryNanos) return;
  pruned_ns_ = now;
  for (Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    Prune(shard, now);
  }
}

void KernelGrants::Prune(Shard& shard, int64_t now) {
  const size_t before = std::exchange(shard.size, 0);
  for (auto item = shard.groups.begin(); item != shard.groups.end();) {
    EraseExpiredGrants(item->second, now);
    const size_t left = GrantsIn(item->second);
    shard.size += left;
    item = left == 0 ? shard.groups.erase(item) : std::next(item);
  }
  shard.prune_size = std::max(kPruneSizeMin, 2 * shard.size);
  size_ -= before - shard.size;
}

int64_t KernelGrants::GrantAttributes(Ino home, Ino ino, const Wanted& wanted) {
  PruneIfFull();
  Shard& shard = ShardOf(home);
  const MutexLock lock(shard.mutex);
  const int64_t now = clock_.MonotonicNanos();
  const int64_t timeout = Admit(shard, home, wanted, now);
  if (timeout == 0) return 0;
  Count(shard, ExtendGrant(shard.groups[home].attributes, ino, {now, now + timeout + kSlackNanos}));
  return timeout;
}

int64_t KernelGrants::GrantEntry(const Place& name, const Wanted& wanted) {
  PruneIfFull();
  Shard& shard = ShardOf(name.parent);
  const MutexLock lock(shard.mutex);
  const int64_t now = clock_.MonotonicNanos();
  const Period* const last = FindEntry(shard, name);
  if (last != nullptr && last->is_withdrawn() && now - last->withdrawn_ns < kWithdrawnNanos)
    return 0;
  int64_t timeout = Admit(shard, name.parent, wanted, now);
  if (const int64_t recalled = recalled_ns_[SlotOf(name.parent)]; recalled != 0) {
    timeout = std::min(timeout, (now - recalled) / kQuietTimePerTimeout);
    if (timeout < kSlackNanos) return 0;
  }
  if (timeout == 0) return 0;
  Count(shard, ExtendGrant(shard.groups[name.parent].entries, name.name,
                           {now, now + timeout + kSlackNanos}));
  return timeout;
}

KernelGrants::Period* KernelGrants::FindEntry(Shard& shard, const Place& name) {
  const auto group = shard.groups.find(name.parent);
  if (group == shard.groups.end()) return nullptr;
  const auto entry = group->second.entries.find(name.name);
  return entry == group->second.entries.end() ? nullptr : &entry->second;
}

bool KernelGrants::HasEntry(const Place& name) {
  Shard& shard = ShardOf(name.parent);
  const MutexLock lock(shard.mutex);
  const Period* const period = FindEntry(shard, name);
  return period != nullptr && period->until_ns > clock_.MonotonicNanos();
}

void KernelGrants::WithdrawEntry(const Place& name) {
  Shard& shard = ShardOf(name.parent);
  const MutexLock lock(shard.mutex);
  Period* const period = FindEntry(shard, name);
  if (period != nullptr) period->withdrawn_ns = std::max<int64_t>(clock_.MonotonicNanos(), 1);
}

// The old name stays registered: an exchange needs it, and one invalidation too many is harmless.
KernelGrants::MovedEntry KernelGrants::MoveEntry(const Place& from, const Place& to,
                                                 int64_t read_ns) {
  Period period;
  {
    Shard& source = ShardOf(from.parent);
    const MutexLock lock(source.mutex);
    if (const Period* const granted = FindEntry(source, from)) period = *granted;
  }
  Shard& target = ShardOf(to.parent);
  const MutexLock lock(target.mutex);
  const int64_t now = clock_.MonotonicNanos();
  if (period.until_ns <= now) return {};
  period.granted_ns = now;
  // An exchange goes on to move the entry that had this name, so that must not seem withdrawn.
  const Period* const other = FindEntry(target, to);
  const bool is_other_cached = other != nullptr && other->until_ns > now && !other->is_withdrawn();
  Count(target, ExtendGrant(target.groups[to.parent].entries, to.name, period));
  if (!is_other_cached) FindEntry(target, to)->withdrawn_ns = period.withdrawn_ns;
  return {CoverOf(to, period, read_ns), period};
}

KernelGrants::Cover KernelGrants::CoverOf(const Place& name, const Period& period,
                                          int64_t read_ns) const {
  const auto covered = coverage_.Of(keys::PlaceOf(name.parent));
  if (!covered || covered->since_ns > read_ns) return Cover::kNone;
  if (covered->until_ns >= period.until_ns) return Cover::kWhole;
  // The caller needs some time to expire the entry.
  const bool has_time = covered->until_ns > clock_.MonotonicNanos() + 2 * kSlackNanos;
  return has_time ? Cover::kShorter : Cover::kNone;
}

KernelGrants::Group KernelGrants::Take(Ino home) {
  Shard& shard = ShardOf(home);
  const MutexLock lock(shard.mutex);
  const auto group = shard.groups.find(home);
  if (group == shard.groups.end()) return {};
  const size_t before = GrantsIn(group->second);
  EraseExpiredGrants(group->second, clock_.MonotonicNanos());
  Group taken{std::exchange(group->second.attributes, {}), group->second.entries};
  shard.size -= before - taken.entries.size();
  size_ -= before - taken.entries.size();
  if (taken.entries.empty()) shard.groups.erase(group);
  return taken;
}

void KernelGrants::NoteExpired(const Place& name, const Period& period) {
  Shard& shard = ShardOf(name.parent);
  const MutexLock lock(shard.mutex);
  const Period* const latest = FindEntry(shard, name);
  if (latest == nullptr || latest->granted_ns != period.granted_ns) return;
  const auto group = shard.groups.find(name.parent);
  group->second.entries.erase(name.name);
  if (GrantsIn(group->second) == 0) shard.groups.erase(group);
  --shard.size;
  --size_;
}

void KernelGrants::NoteRecall(Ino home) {
  recalled_ns_[SlotOf(home)] = std::max<int64_t>(clock_.MonotonicNanos(), 1);
}

}  // namespace metaring::fusefs
