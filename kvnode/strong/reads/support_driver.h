// SPDX-License-Identifier: Apache-2.0
//
// SupportDriver keeps the promises of raft/support.h current. A node sends three heartbeats per
// lease to each node that follows one of its groups.
//
// While none of their groups is busy, such a pair sleeps and exchanges one heartbeat in half a
// minute. Requests still work: a write needs no lease, and a read asks a majority. Either side ends
// the sleep with one heartbeat when it has a reason to doubt the other (Doubt). If a leader does
// not answer that, its followers elect another one.
#ifndef METARING_KVNODE_STRONG_READS_SUPPORT_DRIVER_H_
#define METARING_KVNODE_STRONG_READS_SUPPORT_DRIVER_H_

#include <deque>
#include <map>
#include <optional>
#include <set>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/reads/congestion.h"

namespace metaring::strong {

// One caller.
class SupportDriver {
 public:
  explicit SupportDriver(Shared& shared) : shared_(shared) {}
  ~SupportDriver();
  SupportDriver(const SupportDriver&) = delete;
  SupportDriver& operator=(const SupportDriver&) = delete;

  // Once: makes this life of the node, and its first epoch, durable.
  void Start();
  // Starts over as after a restart, with an incarnation and epochs above `floor`.
  void StartAbove(uint64_t floor);

  void Receive(NodeId from, const Heartbeat& heartbeat);
  void Receive(NodeId from, const HeartbeatReply& reply);
  // In each round: sends new followers their first heartbeat, and leaders news of the disk.
  void Refresh();

  // Counts client requests to a group, and wakes its followers if it is busy.
  void NoteRequests(const Group& group, uint32_t count);
  // Sends a sleeping follower a heartbeat now.
  void Renew(NodeId follower);
  // The same for those that have slept for `leases` or longer: all, or those of a group.
  void RenewAll(int64_t leases);
  void RenewFollowers(const Group& group);
  // The peer may be gone. If it sleeps, as a leader or as a follower, it has to answer soon. This
  // costs at most one exchange per lease.
  void Doubt(NodeId peer);
  // The same on hearsay, which an overloaded cluster has about every node. After a burst, such
  // peers are checked one per lease.
  void Suspect(NodeId peer);
  void SuspectAll();

  // Zero unless pairs may sleep.
  int64_t CongestionNanos() const;

 private:
  // Heartbeats whose answer may still come.
  static constexpr size_t kUnansweredMax = 16;

  struct Sent {
    uint64_t sequence = 0;
    int64_t at_ns = 0;
    bool offers_sleep = false;
    bool is_refused = false;  // the follower could make no promise just then
  };
  struct Follower {
    std::deque<Sent> unanswered;
    int64_t awake_until_ns = 0;
    std::optional<int64_t> asleep_since_ns;
  };
  struct Question {
    int64_t next_at_ns = 0;
    std::optional<int64_t> asked_at_ns{};  // for the first time
  };

  void Advance();
  void ReportDisk();
  void RaiseEpoch(raft::SupportEpoch epoch);
  void BeatAll();
  void Beat(NodeId peer, Follower& follower);
  void EndSleep(NodeId peer, Follower& follower);
  int64_t RenewalOf(const Follower& follower) const;
  void WakeFollowers(const Group& group);
  void RenewIfStale(NodeId peer);
  int64_t Stretched(int64_t nanos) const;
  bool Sleeps(NodeId peer) const;
  bool IsDue(const Follower& follower) const;
  void CheckSuspects();
  void AskLeaders();
  int64_t lease_ns() const { return shared_.options.lease.lease_ns; }
  void Arm();
  // The promises have changed: for all groups at once, whatever their number.
  void TellGroups();

  Shared& shared_;
  bool started_ = false;                  // the incarnation is durable
  bool restarting_ = false;               // as SupportGiven was last seen
  bool may_sleep_ = false;                // as of the last heartbeats
  std::map<NodeId, Follower> followers_;  // the nodes that have replicas of what is led here
  std::map<GroupId, uint32_t> requests_;  // since requests_since_ns_, for at most a lease
  int64_t requests_since_ns_ = 0;
  std::set<NodeId> sleeping_leaders_;
  std::map<NodeId, Question> doubted_leaders_;
  std::deque<NodeId> suspects_;
  int64_t next_suspect_ns_ = INT64_MIN / 2;
  Congestion congestion_{lease_ns()};
  DiskState told_disk_ = DiskState::kWell;  // as the leaders know it
  uint64_t sequence_ = 0;
  int64_t next_beat_ns_ = 0;
  std::optional<TimerId> timer_;
  int64_t timer_at_ns_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_READS_SUPPORT_DRIVER_H_
