// SPDX-License-Identifier: Apache-2.0
//
// What the polls of one node share: the last position of each watched slot, and a way to wait for
// the next. A poll compares positions here and reads the store only for slots that differ. The
// engine's part is one call for each change list that grew in a round, whoever watches it.
#ifndef METARING_KVNODE_SERVER_REPLICATED_WATCHED_KEYSPACES_H_
#define METARING_KVNODE_SERVER_REPLICATED_WATCHED_KEYSPACES_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/state/layout.h"
#include "kvnode/watch/poll.h"

namespace metaring::server {

// A polled slot is read this often even if nothing changes, to learn that it is still led here.
inline constexpr std::chrono::milliseconds kWatchRecheck{500};

// Thread-safe. Its mutex is a leaf, but for those of fiber.
class WatchedKeyspace {
 public:
  explicit WatchedKeyspace(uint32_t ring_size) : heads_(ring_size) {}

  // One poll, from its arrival to its reply. It ends earlier polls of `watcher`, if that is not 0.
  class Waiter {
   public:
    Waiter(WatchedKeyspace& keyspace, uint64_t watcher, int64_t now_ns);
    ~Waiter();
    Waiter(const Waiter&) = delete;
    Waiter& operator=(const Waiter&) = delete;

    // Both by index in the poll's slots.
    struct Due {
      std::vector<size_t> to_read{};
      std::vector<std::pair<size_t, watch::ChainHash>> at_end{};  // the others, with their hashes
    };
    // Nothing: a later poll, or Close, has ended this one.
    std::optional<Due> FindDue(std::span<const watch::SlotPosition> slots, int64_t now_ns);
    // Returns when something has happened since FindDue, or after `timeout`.
    void Wait(std::chrono::nanoseconds timeout);

   private:
    friend class WatchedKeyspace;
    void Wake();

    WatchedKeyspace& keyspace_;
    // Guarded by the keyspace's mutex.
    std::multimap<uint64_t, Waiter*>::iterator place_;
    fiber::CondVar woken_;
    bool is_woken_ = false;
    bool ended_ = false;
  };

  // The slot is led here, and this was its list.
  void NoteRead(SlotId slot, const state::ChangeList& list, int64_t now_ns);
  void NoteElsewhere(SlotId slot);
  void NoteGrown(SlotId slot, uint64_t last);
  void Close();
  int64_t polled_at_ns() const;

 private:
  struct Head {
    uint64_t last = 0;
    uint64_t read_last = 0;  // `last` at the latest read
    watch::ChainHash read_hash = 0;
    int64_t current_until_ns = INT64_MIN;
    bool polled = false;  // a poll may wait for it
  };
  void WakeAll() REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::vector<Head> heads_ GUARDED_BY(mutex_);
  std::multimap<uint64_t, Waiter*> waiters_ GUARDED_BY(mutex_);  // by watcher
  int64_t polled_at_ns_ GUARDED_BY(mutex_) = INT64_MIN;
  bool closed_ GUARDED_BY(mutex_) = false;
};

// Thread-safe.
class WatchedKeyspaces {
 public:
  // Null after Close.
  std::shared_ptr<WatchedKeyspace> Open(KeyspaceId keyspace, uint32_t ring_size);
  // When a poll of the keyspace last ran here; INT64_MIN: not since ForgetBefore.
  int64_t PolledAtNanos(KeyspaceId keyspace) const;
  void NoteGrown(state::Scope scope, uint64_t last) const;
  // Frees the keyspaces that nobody has polled since then.
  void ForgetBefore(int64_t time_ns);
  // Ends all polls.
  void Close();
  bool closed() const;

 private:
  std::shared_ptr<WatchedKeyspace> Find(KeyspaceId keyspace) const;

  mutable Mutex mutex_;  // comes before that of a WatchedKeyspace
  std::map<KeyspaceId, std::shared_ptr<WatchedKeyspace>> keyspaces_ GUARDED_BY(mutex_);
  bool closed_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_WATCHED_KEYSPACES_H_
