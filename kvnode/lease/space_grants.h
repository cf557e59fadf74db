// SPDX-License-Identifier: Apache-2.0
//
// SpaceGrants: how many bytes each session may acknowledge before they are stored.
//
// A store can fill up between the moment a write-back mount acknowledges a change and the moment it
// sends it. Such changes may then use the store's reserve. The node therefore divides half of its
// reserve among the sessions that buffer, and grants nothing while it is full. The other half
// stays for deletes.
#ifndef METARING_KVNODE_LEASE_SPACE_GRANTS_H_
#define METARING_KVNODE_LEASE_SPACE_GRANTS_H_

#include <cstdint>
#include <map>

#include "kvnode/base/mutex.h"
#include "kvnode/lease/protocol.h"

namespace metaring::lease {

// Thread-safe. One for a node.
class SpaceGrants {
 public:
  // Counts the applicant for one term, and returns its share of `reserve_bytes`. Sessions that
  // were counted earlier learn their smaller share at their next renewal.
  int64_t Grant(const Applicant& applicant, uint64_t reserve_bytes, int64_t now_ns);

 private:
  static constexpr size_t kSessionsMax = 65'536;

  Mutex mutex_;
  std::map<uint64_t, int64_t> counted_until_ns_ GUARDED_BY(mutex_);  // by session
  int64_t prune_at_ns_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_SPACE_GRANTS_H_
