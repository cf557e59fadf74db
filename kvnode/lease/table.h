// SPDX-License-Identifier: Apache-2.0
//
// Table: the leases of one slot of one keyspace, as its leader knows them during one Raft term.
// Requests and the time go in; recalls and commands for the log come out.
//
// A session ends only when its removal is committed. So a session that a later leader still finds
// in the log has had none of its leases broken, and may reclaim them.
#ifndef METARING_KVNODE_LEASE_TABLE_H_
#define METARING_KVNODE_LEASE_TABLE_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/lease/contention.h"
#include "kvnode/state/lease_session.h"

namespace metaring::lease {

// Shared by all tables of a node. Thread-safe.
struct Usage {
  int64_t bytes_max = int64_t{256} << 20;  // beyond it, nothing is granted and nobody joins
  std::atomic<int64_t> bytes{0};
  std::atomic<int64_t> leases{0};
  std::atomic<int64_t> sessions{0};  // counted once per slot
  std::atomic<uint64_t> recalls{0};
  std::atomic<uint64_t> expiries{0};
  std::atomic<uint64_t> waits{0};  // requests that had to wait
};

// One caller.
class Table {
 public:
  enum class Verdict : uint8_t {
    kGo,
    kWait,      // for a release, a reclaim or a session's end; ask again after any change
    kFenced,    // a fence names a lease that has ended
    kConflict,  // a fenced write met another session's write lease
  };
  struct Output {
    std::vector<state::LeaseSession> commands = {};  // each is answered by Logged
    std::vector<std::pair<Caller, Notice>> notices = {};
  };

  // `logged`: the sessions in the state at the start of the term. `usage` outlives the table.
  Table(SlotId slot, uint64_t raft_term, const std::vector<state::LeaseSession>& logged,
        int64_t now_ns, Usage& usage);
  ~Table();
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // --- Reads and writes ---

  // Starts the recalls that the request needs.
  Verdict Check(const Access& access, int64_t now_ns);
  // No conflicting lease is granted between these two calls. A write stays entered from before
  // Check until it is applied, and a read while it waits.
  void Enter(const Access& access) { entered_.push_back(&access); }
  void Exit(const Access& access);
  // The request stops waiting, and its client will retry.
  void GiveUp(const Access& access, int64_t now_ns) { contention_.Reserve(access, now_ns); }
  // After kGo: grants the first possible ask and returns its id, or 0. `is_locked` says whether a
  // prepared transaction writes under a prefix.
  uint64_t Grant(const Claim& claim, int64_t now_ns,
                 const std::function<bool(ByteView prefix)>& is_locked);
  bool FencesHold(const Claim& claim) const;

  // --- Sessions ---

  // The caller has confirmed its leadership after the report arrived. After kRetry, ask again once
  // IsChanging is false.
  Answer Renew(const Applicant& applicant, const Report& report, int64_t now_ns);
  // Begins to end the session, whatever its deadline. False: it is not registered.
  bool Evict(uint64_t session);
  bool IsChanging(uint64_t session) const;
  bool IsEnding(uint64_t session) const;
  // The result of a command: its version, or nothing if it was refused.
  void Logged(uint64_t session, std::optional<uint64_t> version);
  // Begins to end the sessions that have expired.
  void Tick(int64_t now_ns);
  // The term is over: tells every session to look for the new leader.
  void Resign();

  Output Take() { return std::exchange(output_, {}); }
  bool has_sessions() const { return !sessions_.empty(); }

 private:
  static constexpr size_t kSessionsMax = 16'384;

  struct Session;
  struct Granted {
    Session* session = nullptr;
    uint64_t id = 0;
    uint64_t epoch = 0;
    Mode mode = Mode::kRead;
  };
  using Index = std::multimap<Bytes, Granted, std::less<>>;
  enum class Phase : uint8_t { kJoining, kLive, kEnding };
  struct Session {
    state::LeaseSession record = {};
    Phase phase = Phase::kLive;
    bool logging = false;    // a command for it is in flight
    bool reclaimed = false;  // `leases` is complete
    int64_t expires_ns = 0;  // never moves back
    std::map<uint64_t, Index::iterator> leases = {};
    std::map<uint64_t, int64_t> recalled_at_ns = {};  // a subset of `leases`

    Caller caller() const { return {record.id, record.owner}; }
    int64_t term_ns() const { return record.term_ms * kNanosPerMs; }
  };

  Index& IndexOf(Mode mode) { return indexes_.at(mode == Mode::kWrite ? 1 : 0); }
  // Null unless it is live and has reclaimed.
  const Session* FindServed(const Caller& caller) const;
  bool AwaitsReclaims(const Access& access) const;
  // Recalls the leases of that mode which overlap `span` and bind the request. Returns whether
  // there are any.
  bool RecallOverlapping(Mode mode, const Span& span, const Claim& claim, int64_t now_ns);
  void Recall(const Granted& granted, int64_t now_ns);
  bool MayAsk(const Claim& claim, const Terms& ask, int64_t now_ns) const;
  bool Conflicts(const Caller& caller, const Terms& ask);
  void Insert(Session& session, const Terms& terms);
  void Erase(Session& session, uint64_t id);

  Session& Register(const state::LeaseSession& record, int64_t now_ns);
  void Unregister(uint64_t session);
  Answer Join(const Applicant& applicant, uint64_t serial, int64_t now_ns);
  void Reclaim(Session& session, const std::vector<Terms>& leases, int64_t now_ns);
  void MarkReclaimed(Session& session);
  Answer Extend(Session& session, int64_t now_ns) const;
  void End(Session& session);

  const SlotId slot_;
  const uint64_t raft_term_;
  Usage& usage_;
  std::map<uint64_t, Session> sessions_;
  std::array<Index, 2> indexes_;  // read leases, write leases
  size_t unreclaimed_ = 0;
  size_t unreclaimed_writers_ = 0;
  int64_t tick_at_ns_ = 0;  // no session expires before
  std::vector<const Access*> entered_;
  Contention contention_;
  Output output_;
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_TABLE_H_
