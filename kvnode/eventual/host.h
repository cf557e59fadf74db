// SPDX-License-Identifier: Apache-2.0
//
// What the driver needs from the process that runs it, and the settings that it runs with. A node
// and the simulator each implement Host.
#ifndef METARING_KVNODE_EVENTUAL_HOST_H_
#define METARING_KVNODE_EVENTUAL_HOST_H_

#include <cstdint>
#include <string>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/log/log.h"
#include "kvnode/placement/keyspace.h"
#include "kvnode/store/file_copy.h"
#include "kvnode/store/store.h"

namespace metaring::eventual {

// No packet is larger. The driver splits larger messages itself, because a packet must cross a
// slow link before the peer counts as silent. Release 0.2.0 sends up to 4 MiB.
inline constexpr size_t kPacketBytesMax = (1 << 20) + (128 << 10);
// Driver::Poll must be called at least this often.
inline constexpr int64_t kPollIntervalMillis = 20;
// Larger clusters pace their background work differently.
inline constexpr size_t kFewNodesMax = 16;

// Called on the driver's thread. No method may block or call the driver.
class Host {
 public:
  virtual ~Host() = default;

  // Passes the packet to Driver::Receive on that node. Packets may be lost, delayed or
  // reordered, but not duplicated. Large values need a run of packets to arrive in order.
  virtual void Send(NodeId to, Bytes packet) = 0;
  // Whether the failure detector considers the node alive. It must be cheap, and true for a node
  // about which nothing is known yet.
  virtual bool IsReachable(NodeId node) const = 0;
  // Whether other nodes have stopped hearing it. A large cluster knows that sooner.
  virtual bool IsSuspect(NodeId /*node*/) const { return false; }
  // Asks for Log::Sync(end) on another thread, followed by a call of Driver::Poll.
  virtual void StartSync(log::Lsn end) = 0;
  // The error for a level that cannot be met: kUnknownOutcome if the write may have been applied,
  // else kUnavailable.
  virtual Error LevelUnmet(placement::Consistency level, uint32_t needed, uint32_t alive,
                           bool maybe_applied) const = 0;
};

struct Options {
  // A stamp that is further ahead of the local clock is refused.
  int64_t skew_max_ms = 5'000;
  // A request fails if its level is not met in this time, although enough replicas seem alive.
  int64_t request_timeout_ms = 5'000;
  // An unanswered message is sent again after this time, and then at doubling intervals.
  int64_t resend_ms = 250;
  // A retry is refused if its first attempt was longer ago.
  int64_t replay_age_max_ms = 60'000;
  // A tombstone is kept at least this long. Safety does not depend on it.
  int64_t tombstone_age_min_ms = 120'000;
  // Each replica compares each slot with each other replica this often.
  int64_t anti_entropy_interval_ms = 10'000;
  uint64_t hint_bytes_max = 256 << 20;  // for each peer; anti-entropy covers what does not fit
  uint32_t requests_max = 16'384;       // in flight; further ones get kBusy

  // The three repair paths. Moves and `kvctl repair` work without them.
  bool hinted_handoff = true;
  bool read_repair = true;
  bool anti_entropy = true;

  // A replica that too few intact ones can refill serves what is left, instead of failing reads.
  bool gives_up_lost_slots = false;

  // Each keyspace is scrubbed after the start, and then this often. 0: neither.
  int64_t scrub_interval_ms = 86'400'000;
  int64_t scrub_bytes_per_second = 16 << 20;
};

// The log and the store belong to the driver alone. Everything here outlives it.
struct Parts {
  NodeId self;
  Host& host;
  const Clock& clock;
  log::Log& log;  // just opened, with the default LogOptions::payload_bytes_max or more
  store::Store& store;
  uint64_t seed = 0;  // random, and different at each start
  // The log and the store are empty because earlier ones were lost. The first Poll after SetMap
  // commits that fact to the store.
  bool lost_data = false;
  // The store is a copy of a damaged one, and may lack these rows. It is committed likewise.
  std::vector<store::LostRange> lost_rows{};
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_HOST_H_
