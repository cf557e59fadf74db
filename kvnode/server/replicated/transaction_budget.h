// SPDX-License-Identifier: Apache-2.0
//
// TransactionBudget: limits the cross-slot transactions that a node coordinates at a time.
//
// A transaction costs one part for each of its slots until it is settled, because each part has a
// step in flight or due. A transaction that waits for a group without a leader stays for seconds
// but causes almost no work. Its parts therefore move to a second budget, so that it does not keep
// healthy transactions out. A group with many waiting parts admits no further transactions, so
// that one group cannot use up the second budget either.
#ifndef METARING_KVNODE_SERVER_REPLICATED_TRANSACTION_BUDGET_H_
#define METARING_KVNODE_SERVER_REPLICATED_TRANSACTION_BUDGET_H_

#include <cstddef>
#include <map>
#include <span>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"

namespace metaring::server {

// Thread-safe.
class TransactionBudget {
 public:
  static constexpr size_t kActivePartsMax = 2048;
  static constexpr size_t kStalledPartsMax = 8192;
  static constexpr size_t kStalledPartsOfGroupMax = 512;

  // What one transaction holds. Only the budget changes it.
  struct Share {
    size_t parts = 0;
    std::vector<GroupId> stalled_on{};  // empty: its parts are active
  };

  // For a transaction with one part in each of `groups`. kBusy: over a limit.
  Result<Share> Admit(std::span<const GroupId> groups);
  // A step of the transaction found no leader of `group`.
  void NoteStalled(Share& share, GroupId group);
  // Once, when the transaction is over.
  void Return(const Share& share);

 private:
  Mutex mutex_;
  size_t active_ GUARDED_BY(mutex_) = 0;
  size_t stalled_ GUARDED_BY(mutex_) = 0;
  // All parts of the transactions that wait for each group. No entry is zero.
  std::map<GroupId, size_t> stalled_on_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_TRANSACTION_BUDGET_H_
