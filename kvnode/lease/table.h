// SPDX-License-Identifier: Apache-2.0
//
// Table: the leases of one slot of one keyspace, as its leader knows them during one Raft term.
// Requests and the time go in; recalls and commands for the log come out.
//
// A session ends only when its removal is committed. So a session that a later leader still finds
// in the log has had none of its logged leases broken, and may reclaim them.
#ifndef METARING_KVNODE_LEASE_TABLE_H_
#define METARING_KVNODE_LEASE_TABLE_H_

#include <algorithm>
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
#include "kvnode/lease/footprint.h"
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
  struct Command {
    uint64_t number = 0;
    state::LeaseSession record = {};
  };
  struct Output {
    bool has_commands = false;  // for TakeCommands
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

  // Only a read lease that comes with a read may be reported to its client before it is logged.
  // For any other grant, call Log and wait for kLogged. After kMissing, call Withdraw.
  void Log(const Caller& caller, uint64_t id, Reach reach, int64_t now_ns);
  LogState LogStateOf(const Caller& caller, uint64_t id) const;
  void Withdraw(const Caller& caller, uint64_t id, int64_t now_ns);

  // --- Sessions ---

  // The caller has confirmed its leadership after the report arrived. After kRetry, ask again once
  // IsChanging is false.
  Answer Renew(const Applicant& applicant, const Report& report, int64_t now_ns);
  // Begins to end the session, whatever its deadline. False: it is not registered.
  bool Evict(uint64_t session);
  bool IsChanging(uint64_t session) const;
  bool IsEnding(uint64_t session) const;
  // The result of a command: its version, or nothing if it is not known to be committed.
  void Logged(const Command& command, std::optional<uint64_t> version);
  // Begins to end the sessions that have expired, logs countdowns, and prunes marks. Call it
  // several times per second while it has sessions: a longer gap counts as a stall of the node.
  void Tick(int64_t now_ns);
  // The term is over: tells every session to look for the new leader.
  void Resign();

  Output Take() { return std::exchange(output_, {}); }
  // They must be proposed in this order. Each is answered by Logged.
  std::vector<Command> TakeCommands() { return std::exchange(commands_, {}); }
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
    state::LeaseSession record = {};  // without marks and countdown
    Phase phase = Phase::kLive;
    bool logging = false;         // its registration or removal is in flight
    bool reclaimed = false;       // `leases` is complete
    int64_t expires_ns = 0;       // never moves back
    int64_t spared_until_ns = 0;  // after a stall of this node; never promised to the holder
    std::map<uint64_t, Index::iterator> leases = {};
    std::map<uint64_t, int64_t> recalled_at_ns = {};  // a subset of `leases`

    uint64_t registered_after = 0;  // commands up to this number are of an earlier registration
    Footprint footprint = {};
    int64_t prune_at_ns = 0;
    int64_t grace_ends_ns = 0;  // an earlier leader's provisional leases have ended by then

    // Since when a request waits for its reclaim, or for its oldest recalled lease.
    std::optional<int64_t> awaited_since_ns = std::nullopt;
    bool counts_down = false;  // updates state the time that it has left
    int64_t counted_ns = 0;    // when the countdown was last advanced or reset
    // The last command with a countdown, until a later one is committed; else 0. Meanwhile
    // `expires_ns` does not move.
    uint64_t countdown_command = 0;
    uint64_t reset_command = 0;  // such a later one, while it is in flight

    Caller caller() const { return {record.id, record.owner}; }
    int64_t term_ns() const { return record.term_ms * kNanosPerMs; }
    int64_t provisional_ns() const { return ProvisionalMs(record.term_ms) * kNanosPerMs; }
  };

  Index& IndexOf(Mode mode) { return indexes_.at(mode == Mode::kWrite ? 1 : 0); }
  // Null unless it is live and has reclaimed.
  const Session* FindServed(const Caller& caller) const;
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
  Answer Extend(Session& session, int64_t now_ns);
  void End(Session& session);
  void SpareSessionsAfterStall(int64_t now_ns);
  // Returns the command's number.
  uint64_t Submit(state::LeaseSession record);
  void TickBy(int64_t at_ns) { tick_at_ns_ = std::min(tick_at_ns_, at_ns); }

  // In table_failover.cc.
  static bool MayHoldReadLease(const Session& session, const Span& span, int64_t now_ns);
  bool IsUnderOwnWriteLease(const Caller& caller, const Span& span);
  bool MustReclaimBefore(const Session& session, const Access& access, int64_t now_ns);
  bool AwaitsReclaims(const Access& access, int64_t now_ns);
  bool MayConflictWithUnreclaimed(const Want& want, int64_t now_ns) const;
  const Index::value_type* FindLease(const Caller& caller, uint64_t id) const;
  // Adds the leases that are logged to the answer, and begins to log the others.
  void Confirm(Session& session, const std::vector<uint64_t>& ids, int64_t now_ns, Answer& answer);
  void LogChanges(Session& session, int64_t now_ns);
  void LogUpdate(Session& session, int64_t now_ns);
  void UpdateLogged(Session& session, const Command& command, bool committed);
  void NoteAwaited(Session& session, int64_t now_ns);
  static int64_t CountdownDueNs(const Session& session);
  // True if the log has no countdown for the session. Otherwise it begins to remove it.
  bool ResetCountdown(Session& session, int64_t now_ns);
  void PrepareForFailover(Session& session, int64_t now_ns);

  const SlotId slot_;
  const uint64_t raft_term_;
  Usage& usage_;
  std::map<uint64_t, Session> sessions_;
  std::array<Index, 2> indexes_;  // read leases, write leases
  std::map<uint64_t, Session*> unreclaimed_;
  int64_t tick_at_ns_ = 0;  // Tick has nothing to do before
  int64_t ticked_ns_;       // the last call of Tick, or the last time that it had no sessions
  std::vector<const Access*> entered_;
  Contention contention_;
  Output output_;
  std::vector<Command> commands_;
  uint64_t last_command_ = 1;  // 1 stands for the commands of earlier leaders
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_TABLE_H_
