// SPDX-License-Identifier: Apache-2.0
//
// The messages between a Holder and a Table, as plain values. thrift/lease.thrift has the same
// fields.
#ifndef METARING_KVNODE_LEASE_PROTOCOL_H_
#define METARING_KVNODE_LEASE_PROTOCOL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/lease/lease.h"

namespace metaring::lease {

inline constexpr int64_t kTermMsMin = 500;
inline constexpr int64_t kTermMsMax = 3'600'000;
inline constexpr int64_t kReaderTermMsMax = 20'000;  // a reader cannot block writers for longer
inline constexpr int64_t kWaitMsMax = 60'000;
inline constexpr size_t kFencesMax = 4096;              // per transaction
inline constexpr size_t kLeasesPerSessionMax = 65'536;  // per slot; the longest list on the wire
inline constexpr int64_t kNanosPerMs = 1'000'000;

constexpr int64_t TermMsWithinLimits(int64_t term_ms, bool may_write) {
  return std::clamp(term_ms, kTermMsMin, may_write ? kTermMsMax : kReaderTermMsMax);
}

// How long a lease may be used before it is logged. A new leader holds back all writes of a slot
// for this long if one of its sessions does not report.
constexpr int64_t ProvisionalMs(int64_t term_ms) {
  return std::clamp<int64_t>(term_ms / 2, kTermMsMin / 2, 1'000);
}

// Who sends a request.
struct Caller {
  uint64_t session = 0;  // 0: a client without a session
  uint64_t owner = 0;    // set by the node, from the client's certificate
  friend bool operator==(const Caller&, const Caller&) = default;
};

// One lease, as it is asked for or reclaimed.
struct Terms {
  uint64_t id = 0;
  Want want = {};
  // The session's epoch when it first asked. Its writes of earlier epochs recall this lease.
  uint64_t epoch = 0;
};

struct Fence {
  SlotId slot = {};
  uint64_t id = 0;
};

// What a read or write says about leases.
struct Claim {
  Caller caller = {};
  uint64_t epoch = 0;            // grows with each write of the session whose outcome stays unknown
  uint64_t raft_term = 0;        // only the leader of this term may grant
  std::vector<Terms> asks = {};  // alternatives, in the slot of the first key
  std::vector<Fence> fences = {};
  uint64_t granted = 0;  // set by the node: the id of one of `asks`, or 0
};

struct Report {
  enum class Action : uint8_t { kRenew = 1, kJoin, kReclaim, kLeave };
  SlotId slot = {};
  Action action = Action::kRenew;
  uint64_t serial = 0;
  uint64_t token = 0;
  uint64_t raft_term = 0;
  std::vector<Terms> reclaimed = {};
  std::vector<uint64_t> released = {};
  std::vector<uint64_t> provisional = {};
};

struct Answer {
  enum class Outcome : uint8_t { kRenewed = 1, kReclaim, kGone, kElsewhere, kRetry, kRefused };
  Outcome outcome = Outcome::kRetry;
  uint64_t token = 0;
  uint64_t raft_term = 0;
  int64_t valid_ms = 0;
  std::vector<uint64_t> recalled = {};
  std::string ask = {};
  std::vector<uint64_t> confirmed = {};
  std::optional<int64_t> granted_bytes = std::nullopt;  // space_grants.h
};

// The sender of reports.
struct Applicant {
  Caller caller = {};
  int64_t term_ms = 0;
  bool may_write = false;
  bool buffers = false;  // it wants a grant of space
};

struct Notice {
  SlotId slot = {};
  std::vector<uint64_t> recalled = {};  // empty: renew the slot now
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_PROTOCOL_H_
