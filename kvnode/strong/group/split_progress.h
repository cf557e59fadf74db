// SPDX-License-Identifier: Apache-2.0
//
// What an engine remembers about splits that are in progress (strong/group/split.h). None of it is
// durable.
#ifndef METARING_KVNODE_STRONG_GROUP_SPLIT_PROGRESS_H_
#define METARING_KVNODE_STRONG_GROUP_SPLIT_PROGRESS_H_

#include <cstdint>
#include <map>

#include "kvnode/strong/group/group_record.h"
#include "kvnode/strong/group/options.h"

namespace metaring::strong {

struct SplitProgress {
  struct Proposal {
    GroupId parent;
    raft::Term term;
  };
  struct Child {
    GroupRecord record;
    raft::Configuration configuration;
    uint64_t txn = 0;        // the store transaction that wrote the record
    bool campaigns = false;  // this node led the parent
  };
  // A replica had recovered from that damage by that term, so it lost nothing of later terms.
  struct Recovery {
    raft::RepairId from;
    raft::Term by;
  };

  std::map<GroupId, Recovery> recovered;   // only replicas that were once damaged
  std::map<GroupId, SplitOrder> deferred;  // by child; ordered while the parent was being forced
  std::map<GroupId, Proposal> proposed;    // by child; proposed here and not applied yet
  std::map<GroupId, Child> children;       // applied, and waiting for the flush
  uint64_t marker_txn = 0;                 // the last store transaction that wrote a marker
  uint64_t flush_asked = 0;                // marker_txn when a flush was last requested
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_SPLIT_PROGRESS_H_
