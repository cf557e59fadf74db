// SPDX-License-Identifier: Apache-2.0
//
// WatchReplayer: a client that keeps a copy of a keyspace by a scan and then a watch. It pauses,
// and it resumes from the text of its cursor, also in the middle of a commit. Each event names the
// version that it replaces, so a missed or repeated one shows at the next event of its key.
#ifndef METARING_TESTS_SIM_WATCH_REPLAYER_H_
#define METARING_TESTS_SIM_WATCH_REPLAYER_H_

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "kvnode/watch/events.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim_kv.h"

namespace metaring::sim {

using KeyspaceCopy = std::map<Bytes, std::pair<uint64_t, Bytes>>;  // version and value, by key

// One page of everything with the prefix, through `kv`.
Result<KeyspaceCopy> ScanCopy(SimKv& kv, const Bytes& prefix);

// One thread.
class WatchReplayer {
 public:
  // `may_be_trimmed`: the change lists are so short that a cursor may get too old.
  WatchReplayer(SimKeyspace& keyspace, Invariants& invariants, NodeId address, Bytes prefix,
                bool may_be_trimmed, uint64_t seed);

  // On a fiber, until Stop.
  void Run();
  // It no longer pauses or resumes, so that it catches up in a bounded time.
  void Hurry() { hurries_ = true; }
  void Stop() { stopped_ = true; }
  // How the copy differs from the part of `all` that it watches; empty: it does not.
  std::string DifferenceTo(const KeyspaceCopy& all) const;
  uint64_t events() const { return events_; }

 private:
  Status Open();
  Status Follow();
  void Apply(const watch::Change& event);
  bool IsFromBeforeRecovery() const;

  SimKeyspace& keyspace_;
  Invariants& invariants_;
  const NodeId address_;
  const Bytes prefix_;
  const bool may_be_trimmed_;
  Random random_;
  SimKv kv_;
  bool hurries_ = false;
  bool stopped_ = false;
  uint64_t events_ = 0;
  std::optional<watch::EventStream> stream_;
  std::string cursor_;  // empty: it has to scan
  KeyspaceCopy copy_;
  std::map<Bytes, watch::Change> last_events_;  // since the scan
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_WATCH_REPLAYER_H_
