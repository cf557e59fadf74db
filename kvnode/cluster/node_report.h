// SPDX-License-Identifier: Apache-2.0
//
// NodeReport is what a node tells the control nodes about its replicas, with its heartbeats. Its
// size does not depend on the number of groups.
//
// Only the leader of a group reports on it. The leader of the map adds up the counts and the
// digests of all nodes. If both sums match those of the map's groups, every group was reported
// exactly once.
#ifndef METARING_KVNODE_CLUSTER_NODE_REPORT_H_
#define METARING_KVNODE_CLUSTER_NODE_REPORT_H_

#include <cstdint>

#include "kvnode/base/ids.h"
#include "kvnode/placement/by_keyspace.h"

namespace metaring::cluster {

// A node's part in the eventual keyspaces.
struct EventualReport {
  int64_t map_epoch = 0;  // of the map that the rest refers to; 0: there is no report
  uint64_t moving = 0;    // slots that it is refilling, copying or erasing
  bool copied = false;    // its moving slots are filled, and copied to their next replicas
  bool stray = false;     // it holds slots that it is no replica of
  // Empty while it makes progress. Otherwise the slots that keep `copied` false or `stray` true.
  placement::ByKeyspace<placement::SlotSet> stuck{};
  friend bool operator==(const EventualReport&, const EventualReport&) = default;
};

struct NodeReport {
  int64_t map_epoch = 0;  // of the map that the counts refer to; 0: there is no report
  uint64_t replicas = 0;
  uint64_t incoming = 0;  // replicas that the ring assigns to the node and that do not vote yet
  // Of the groups that it leads.
  uint64_t moving = 0;          // the members differ from the ring's
  uint64_t placed = 0;          // the committed configuration matches the ring
  uint64_t drained = 0;         // the committed configuration has no leaving node
  uint64_t drained_digest = 0;  // sum of GroupDigest over the drained groups
  bool nearly_full = false;
  EventualReport eventual{};
  uint64_t damaged = 0;  // of `replicas`, those that wait for their repair
  friend bool operator==(const NodeReport&, const NodeReport&) = default;
};

// Part of the peer protocol: it must not change.
uint64_t GroupDigest(GroupId group);

struct DiskUse {
  uint64_t quota_bytes = 0;  // 0: there is no quota
  uint64_t quota_bytes_used = 0;
  uint64_t disk_bytes = 0;  // of the filesystem; 0: not known
  uint64_t disk_bytes_free = 0;
};

// Whether a node should get no new replicas: it has used 90 % of its quota, or its filesystem has
// less than 10 % and less than 2 GiB free. A node that `was_full` needs half as much room again.
bool IsNearlyFull(const DiskUse& use, bool was_full);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_NODE_REPORT_H_
