// SPDX-License-Identifier: Apache-2.0
//
// Footprint: the marks of one session in one slot, and which of them are in the log. A mark is a
// key prefix that covers leases of one mode. A new leader that has not heard from the session makes
// only those requests wait that overlap its marks.
//
// A lease is logged under its own prefix. A write lease that comes with a transaction is logged
// under its directory, so that the next files there cost no log entry. Once no new lease has needed
// that mark for a while, the marks of the leases that are still held replace it.
#ifndef METARING_KVNODE_LEASE_FOOTPRINT_H_
#define METARING_KVNODE_LEASE_FOOTPRINT_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "kvnode/lease/access.h"
#include "kvnode/state/lease_session.h"

namespace metaring::lease {

enum class LogState : uint8_t { kMissing, kPending, kLogged };
// What the mark of a write lease covers.
enum class Reach : uint8_t { kLease, kDirectory };

// One caller.
class Footprint {
 public:
  // Takes over what an earlier leader has logged. A session without marks gets the empty prefix.
  void Restore(const state::LeaseSession& logged);
  bool Overlaps(Mode mode, const Span& span) const;

  // Called once each for every lease of the session.
  void Hold(Mode mode, ByteView prefix);
  void Release(Mode mode, ByteView prefix);
  // Queues a mark for a held lease, unless it is logged or under way.
  void Log(Mode mode, ByteView prefix, Reach reach, int64_t now_ns);
  LogState StateOf(Mode mode, ByteView prefix) const;

  // Queues the removal of marks that no lease needs and that Log has not used since then.
  void Prune(int64_t used_before_ns);
  bool may_prune() const { return !sides_.front().unheld.empty() || !sides_.back().unheld.empty(); }

  bool has_changes() const { return !added_.empty() || !dropped_.empty(); }
  // Moves queued changes into an update, as many as one command may have.
  void TakeChanges(state::LeaseSession& update);
  // An update that is not known to be committed may still be in the log.
  void Logged(const state::LeaseSession& update, bool committed);

 private:
  static constexpr size_t kChangesPerUpdateMax = 2048;

  enum class Stored : uint8_t { kNo, kMaybe, kSoon, kYes };
  struct Mark {
    uint32_t leases = 0;  // with this prefix; not those with a longer one
    Stored stored = Stored::kNo;
    int64_t used_ns = 0;
  };
  using Marks = std::map<Bytes, Mark, std::less<>>;
  struct Side {
    Marks marks = {};
    std::set<Bytes, std::less<>> unheld = {};  // the marks without leases
  };

  Side& SideOf(Mode mode) { return sides_.at(mode == Mode::kWrite ? 1 : 0); }
  const Side& SideOf(Mode mode) const { return sides_.at(mode == Mode::kWrite ? 1 : 0); }
  // Creates it if necessary.
  Marks::value_type& MarkAt(Mode mode, ByteView prefix);
  void Add(Mode mode, Marks::value_type& mark);
  // Queues the marks of the leases under `prefix`. True if all of them are logged already.
  bool Narrow(Mode mode, ByteView prefix);

  std::array<Side, 2> sides_;  // read marks, write marks
  std::vector<state::LeaseMark> added_;
  std::vector<state::LeaseMark> dropped_;
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_FOOTPRINT_H_
