// SPDX-License-Identifier: Apache-2.0
//
// Others: the sessions of other mounts of a volume, as one mount sees them.
//
// Who is still there is judged without comparing clocks: a session is over when its record has not
// changed for its lease by our monotonic clock. While we did not look (frozen, or without a node)
// the others may not have been able to renew it either, so that time does not count.
#ifndef METARING_FUSEFS_SESSION_OTHERS_H_
#define METARING_FUSEFS_SESSION_OTHERS_H_

#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// How often each has renewed its record.
using Renewals = std::map<SessionId, uint64_t>;

// One caller.
class Others {
 public:
  // `look_every`: how often Look is called when nothing is wrong.
  // The sessions of `dead_daemons` are deleted when they expire.
  Others(const Context& ctx, std::chrono::nanoseconds look_every, std::set<uint64_t> dead_daemons)
      : ctx_(ctx), look_every_(look_every), dead_daemons_(std::move(dead_daemons)) {}

  // Reads the sessions other than `own`. It expires those that were not renewed.
  Status Look(SessionId own);

  // As of the last look.
  bool empty() const { return sessions_.empty(); }
  size_t size() const { return sessions_.size(); }
  bool contains(SessionId session) const { return sessions_.contains(session); }
  Renewals renewals() const;
  // Takes those off `since` that are over, or have renewed twice: all that they did for the second
  // renewal began after the first, and so after `since` was made.
  void TakeOffPassed(Renewals& since) const;

 private:
  struct Session {
    uint64_t renewals = 0;
    uint64_t version = 0;    // of its record, which VolumeSession::KeepAlive also changes
    int64_t changed_at = 0;  // when we first saw that version; monotonic nanoseconds
  };
  // False: it has been renewed at this moment.
  Result<bool> Remove(SessionId session, const client::Record& record, const SessionRecord& said);

  const Context& ctx_;
  const std::chrono::nanoseconds look_every_;
  std::set<uint64_t> dead_daemons_;  // whose session may still exist
  int64_t looked_at_ = 0;
  std::map<SessionId, Session> sessions_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_SESSION_OTHERS_H_
