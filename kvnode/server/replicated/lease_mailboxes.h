// SPDX-License-Identifier: Apache-2.0
//
// LeaseMailboxes: delivers recalls to the long polls of lease sessions. A poll holds no thread and
// no fiber. Notices may be dropped, because each renewal repeats the recalls.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEASE_MAILBOXES_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEASE_MAILBOXES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/lease/protocol.h"

namespace metaring::server {

// Thread-safe.
class LeaseMailboxes {
 public:
  // Called once, on any thread, with no lock held.
  using Done = std::function<void(Result<std::vector<lease::Notice>>)>;

  explicit LeaseMailboxes(const Clock& clock) : clock_(clock) {}

  void Post(KeyspaceId keyspace, const lease::Caller& to, lease::Notice notice);
  // Ends with the next notices, or with none after `wait_ns` or when the session polls again.
  void Wait(KeyspaceId keyspace, const lease::Caller& caller, int64_t wait_ns, Done done);
  // Ends polls that are due, and drops notices that nobody has fetched.
  void Tend();
  // Ends all polls, and later ones, with kUnavailable.
  void Close();

 private:
  static constexpr size_t kNoticesMax = 1024;  // per session

  using Key = std::tuple<KeyspaceId, uint64_t, uint64_t>;
  // It has either notices or a poll.
  struct Mailbox {
    std::vector<lease::Notice> notices = {};
    Done poll = nullptr;
    int64_t ends_ns = 0;
  };

  const Clock& clock_;
  Mutex mutex_;
  bool closed_ GUARDED_BY(mutex_) = false;
  std::map<Key, Mailbox> mailboxes_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEASE_MAILBOXES_H_
