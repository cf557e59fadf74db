// SPDX-License-Identifier: Apache-2.0
//
// Hinted handoff. A hint says that a peer may lack the local record of a key. It holds no value:
// the coordinator is a replica, and delivery sends whatever its record is by then. A hint therefore
// cannot bring deleted data back, and many writes of one key need one hint.
#ifndef METARING_KVNODE_EVENTUAL_HINTS_H_
#define METARING_KVNODE_EVENTUAL_HINTS_H_

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class Hints {
 public:
  explicit Hints(Context& context) : context_(context) {}

  // `recounts`: the store has lost rows, so the stored totals may be wrong.
  void Open(bool recounts);
  // Does nothing beyond Options::hint_bytes_max.
  void Add(NodeId peer, Scope scope, ByteView key);
  bool Has(NodeId peer, Scope scope, ByteView key);
  // Sends the next batch to each peer that is ready for one. Returns whether more can be done now.
  bool Deliver();
  // Hints for former replicas and dropped keyspaces are removed even if their peer is down.
  void OnLayout();

  void AddTo(DriverStatus& status) const;

 private:
  struct Backlog {
    uint64_t hints = 0;
    uint64_t bytes = 0;
  };
  struct Peer {
    std::map<KeyspaceId, Backlog> backlogs{};
    uint64_t bytes = 0;  // of all backlogs
    Bytes cursor{};      // the row at which the running sweep goes on; empty: none runs
    size_t calls = 0;
    int64_t next_sweep_ms = 0;
    bool has_obsolete = true;  // perhaps
  };
  struct Hint {
    Scope scope{};
    Bytes key{};
  };

  void Recount();
  std::vector<Hint> NextHints(NodeId id, Peer& peer);
  void SendBatch(NodeId id, Peer& peer);
  void Send(NodeId id, Scope scope, std::vector<KeyedRecord> records,
            std::vector<KeyedDigest> digests);
  void Remove(NodeId peer, Scope scope, ByteView key);
  void Account(NodeId id, KeyspaceId keyspace, int64_t hints, int64_t bytes);

  Context& context_;
  std::map<NodeId, Peer> peers_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_HINTS_H_
