// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/lease_mailboxes.h"

namespace metaring::server {
namespace {

using Notices = std::vector<lease::Notice>;

constexpr int64_t kNoticesKeptNs = 5'000'000'000;  // the longest time between two heartbeats

tl::unexpected<Error> PollsAreClosed() {
  return Fail(ErrorCode::kUnavailable, "the node is shutting down");
}

}  // namespace

void LeaseMailboxes::Post(KeyspaceId keyspace, const lease::Caller& to, lease::Notice notice) {
  Done poll;
  {
    const MutexLock lock(mutex_);
    const auto [at, is_new] = mailboxes_.try_emplace({keyspace, to.session, to.owner});
    Mailbox& mailbox = at->second;
    if (is_new) mailbox.ends_ns = clock_.MonotonicNanos() + kNoticesKeptNs;
    if (!mailbox.poll) {
      if (mailbox.notices.size() < kNoticesMax) mailbox.notices.push_back(std::move(notice));
      return;
    }
    poll = std::move(mailbox.poll);
    mailboxes_.erase(at);
  }
  poll(Notices{std::move(notice)});
}

void LeaseMailboxes::Wait(KeyspaceId keyspace, const lease::Caller& caller, int64_t wait_ns,
                          Done done) {
  Result<Notices> answer = PollsAreClosed();
  {
    const MutexLock lock(mutex_);
    if (!closed_) {
      const auto at = mailboxes_.try_emplace({keyspace, caller.session, caller.owner}).first;
      answer = std::exchange(at->second.notices, {});
      if (answer->empty()) {
        std::swap(at->second.poll, done);  // an earlier poll ends now
        at->second.ends_ns = clock_.MonotonicNanos() + wait_ns;
      } else {
        mailboxes_.erase(at);
      }
    }
  }
  if (done) done(std::move(answer));
}

void LeaseMailboxes::Tend() {
  std::vector<Done> due;
  {
    const MutexLock lock(mutex_);
    const int64_t now_ns = clock_.MonotonicNanos();
    for (auto at = mailboxes_.begin(); at != mailboxes_.end();) {
      if (now_ns < at->second.ends_ns) {
        ++at;
        continue;
      }
      if (at->second.poll) due.push_back(std::move(at->second.poll));
      at = mailboxes_.erase(at);
    }
  }
  for (const Done& poll : due) poll(Notices());
}

void LeaseMailboxes::Close() {
  std::map<Key, Mailbox> all;
  {
    const MutexLock lock(mutex_);
    closed_ = true;
    all.swap(mailboxes_);
  }
  for (const auto& [key, mailbox] : all) {
    if (mailbox.poll) mailbox.poll(PollsAreClosed());
  }
}

}  // namespace metaring::server
