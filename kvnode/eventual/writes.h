// SPDX-License-Identifier: Apache-2.0
//
// Coordinates puts and deletes on a replica of their slot. The coordinator stamps the write,
// applies it to its own record and sends that record to all other replicas. It answers when enough
// of them have it on disk, and stores a hint for each replica that has not confirmed it soon
// afterwards.
//
// A stamp is always above that of the key's record. If a wrong clock has left a future stamp there,
// the key's stamps count up from it, and the node's clock is not affected. Such stamps say nothing
// about the order of lww writes, so every copy of the slot must confirm that the write wins. The
// same holds if the level is met only with replicas that answer Verdict::kUnordered.
#ifndef METARING_KVNODE_EVENTUAL_WRITES_H_
#define METARING_KVNODE_EVENTUAL_WRITES_H_

#include <cstdint>
#include <map>
#include <vector>

#include "kvnode/eventual/clock_witness.h"
#include "kvnode/eventual/hints.h"
#include "kvnode/eventual/peer_clocks.h"
#include "kvnode/eventual/recent_puts.h"
#include "kvnode/eventual/votes.h"

namespace metaring::eventual {

// An import replays an old write to give it its stamp. Unlike a client's retry, it allows no other
// stamp, except when a node of 0.2.0 has forwarded it.
bool IsImport(const Layout& layout, KeyspaceId keyspace, const state::WriteOrder& order);

// One caller.
class Writes {
 public:
  Writes(Context& context, Hints& hints, PeerClocks& clocks, const ClockWitness& witness,
         RecentPuts& recent)
      : context_(context), hints_(hints), clocks_(clocks), witness_(witness), recent_(recent) {}

  // The request is valid and names its level, and this node is a replica of `scope`. A retried
  // sibling put has passed LocatePut.
  void Start(Scope scope, WriteRequest write, Done<state::Written> done);
  // Completes a sibling put that the local replica has under `dot`. It changes no record.
  void Repeat(Scope scope, WriteRequest write, state::Dot dot, Done<state::Written> done);
  bool HasSpaceFor(const WriteRequest& write);
  void Tick();
  // Acknowledgements that were given under another epoch no longer count.
  void OnLayout(bool epoch_changed);
  // The requests that are not answered yet.
  size_t size() const { return unanswered_; }

 private:
  struct Request {
    Scope scope{};
    Bytes key{};
    placement::Consistency level = placement::Consistency::kOne;
    state::Written written{};
    Done<state::Written> done{};  // null once it is answered
    Votes votes{};
    Timer timer{};
    std::vector<CallId> calls{};
    // Of a retried lww write: the time until which another replica can apply the first attempt.
    quorum::Stamp first_attempt_until = 0;
  };

  Status CheckLevel(Scope scope, placement::Consistency level) const;
  bool AwaitsFirstAttempt(const Request& request) const;
  // Whether the votes show that no earlier write with a future stamp can replace this one.
  quorum::Tally::Outcome JudgeOrder(const Request& request, const Votes& votes) const;
  // Refuses a write for which they cannot show that, before it is stored.
  Status CheckOrder(const Request& request) const;
  Error Unordered(const Request& request, bool maybe_applied) const;
  Result<quorum::Stamp> StampFor(const Replica& replica, const state::WriteOrder& order,
                                 quorum::Stamp above, bool has_siblings);
  // Changes `record`.
  Result<state::Written> Apply(const Replica& replica, WriteRequest& write, quorum::Record& record);
  // Sends `record`, which the local replica has, to all replicas.
  void Replicate(Request request, const quorum::Record& record);
  void Send(uint64_t id, Request& request, NodeId node, std::vector<KeyedRecord> records,
            bool wait_for_disk);
  void Resend(uint64_t id, Request& request);
  void Decide(uint64_t id);
  void Answer(Request& request, Result<state::Written> result);
  void Finish(uint64_t id);

  Context& context_;
  Hints& hints_;
  PeerClocks& clocks_;
  const ClockWitness& witness_;
  RecentPuts& recent_;
  uint64_t next_id_ = 0;
  size_t unanswered_ = 0;
  std::map<uint64_t, Request> requests_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_WRITES_H_
