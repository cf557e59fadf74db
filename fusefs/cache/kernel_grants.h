// SPDX-License-Identifier: Apache-2.0
//
// KernelGrants: the attributes and directory entries that the kernel may still cache, grouped by
// the lease that covers them. A recall takes its group and invalidates exactly those.
//
// A lease is named by its home: the inode number in its place, "/HOME/0/" (meta/keys.h).
//
// A grant and a recall cannot miss each other. Both hold the shard's mutex, a grant asks for the
// lease while it holds it, and a recalled lease is gone before Take is called.
#ifndef METARING_FUSEFS_CACHE_KERNEL_GRANTS_H_
#define METARING_FUSEFS_CACHE_KERNEL_GRANTS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <unordered_map>

#include "fusefs/meta/coverage.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Times are monotonic nanoseconds. `coverage` and `clock` outlive it.
class KernelGrants {
 public:
  // Beyond this many unexpired grants, the kernel caches nothing new.
  static constexpr size_t kGrantsMax = 256 << 10;
  // The kernel starts a timeout when it processes the reply, and rounds it up to its tick.
  static constexpr int64_t kSlackNanos = 20'000'000;
  // A recall may have to wait for entries to expire. After a recall, entries of that directory
  // are therefore cached for at most this fraction of the time that has passed since.
  static constexpr int64_t kQuietTimePerTimeout = 8;

  KernelGrants(const Coverage& coverage, const Clock& clock) : coverage_(coverage), clock_(clock) {}

  struct Wanted {
    int64_t read_ns = 0;     // no later than the start of the read that the reply is made of
    int64_t timeout_ns = 0;  // upper limit
  };
  // Both return how long the kernel may cache the item: 0 unless a lease has covered it since the
  // read, and never beyond that lease.
  int64_t GrantAttributes(Ino home, Ino ino, const Wanted& wanted);
  int64_t GrantEntry(const Place& name, const Wanted& wanted);

  // Whether the kernel may still cache this entry.
  bool HasEntry(const Place& name);
  // A reply without a timeout is about to replace this entry's. Other threads get none for a short
  // time either, so that the caller's rename moves an entry that is not cached.
  void WithdrawEntry(const Place& name);

  struct Period {
    int64_t granted_ns = 0;  // of the latest grant
    int64_t until_ns = 0;
    int64_t withdrawn_ns = 0;  // a recall still expires it, because replies can be reordered

    bool is_withdrawn() const { return withdrawn_ns != 0; }
  };
  // How a lease protects an entry under its new name.
  enum class Cover : uint8_t {
    kWhole,    // until the entry times out, or the kernel has no entry
    kShorter,  // until the lease ends, before which the entry must be expired
    kNone,     // another client can change the name unnoticed, or may have done so
  };
  struct MovedEntry {
    Cover cover = Cover::kWhole;
    Period period;
  };
  // The kernel moves a cached entry to its new name with its timeout. The rename began no earlier
  // than `read_ns`.
  MovedEntry MoveEntry(const Place& from, const Place& to, int64_t read_ns);
  // For an entry that a read which began no earlier than `read_ns` has confirmed.
  Cover CoverOf(const Place& name, const Period& period, int64_t read_ns) const;

  struct Group {
    std::unordered_map<Ino, Period> attributes;
    std::unordered_map<std::string, Period> entries;
  };
  // Returns the unexpired grants of a lease that has ended, and removes those of attributes.
  // Entries stay until NoteExpired, because a rename can move them before the kernel is told.
  Group Take(Ino home);
  // The kernel has expired this entry. Does nothing if it was granted again after `period`.
  void NoteExpired(const Place& name, const Period& period);
  // Records that another client needed this lease.
  void NoteRecall(Ino home);
  // May be true because of another home.
  bool WasRecalled(Ino home) const { return recalled_ns_[SlotOf(home)] != 0; }
  // Nothing is granted until Resume. Returns when the existing grants will have expired.
  int64_t Suspend();
  void Resume() { is_suspended_ = false; }

  size_t size() const { return size_; }

 private:
  static constexpr size_t kShards = 16;
  static constexpr size_t kPruneSizeMin = 256;
  static constexpr int64_t kPruneFullEveryNanos = 1'000'000'000;
  static constexpr int64_t kWithdrawnNanos = 100'000'000;
  static constexpr int kSlotBits = 13;

  struct Shard {
    mutable Mutex mutex;
    std::unordered_map<Ino, Group> groups GUARDED_BY(mutex);
    size_t size GUARDED_BY(mutex) = 0;       // grants in `groups`, expired ones included
    int64_t until_ns GUARDED_BY(mutex) = 0;  // of the grant that lasts longest
    size_t prune_size GUARDED_BY(mutex) = kPruneSizeMin;
  };

  static size_t SlotOf(Ino home) { return (home.value() * 0x9E3779B97F4A7C15) >> (64 - kSlotBits); }
  Shard& ShardOf(Ino home) { return shards_[SlotOf(home) % kShards]; }
  // The timeout that the lease and the size limit allow.
  int64_t Admit(Shard& shard, Ino home, const Wanted& wanted, int64_t now) REQUIRES(shard.mutex);
  static Period* FindEntry(Shard& shard, const Place& name) REQUIRES(shard.mutex);
  void Count(Shard& shard, size_t added) REQUIRES(shard.mutex);
  void Prune(Shard& shard, int64_t now) REQUIRES(shard.mutex);
  void PruneIfFull();

  const Coverage& coverage_;
  const Clock& clock_;
  std::atomic<size_t> size_{0};  // of all shards
  std::atomic<bool> is_suspended_{false};
  std::atomic<int64_t> pruned_ns_{0};
  std::array<std::atomic<int64_t>, size_t{1} << kSlotBits> recalled_ns_{};
  std::array<Shard, kShards> shards_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_KERNEL_GRANTS_H_
