// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/append_ids.h"

#include <limits>

namespace metaring::fusefs {

client::RequestId AppendIds::Take() {
  MutexLock lock(mutex_);
  if (free_.empty()) return {random_.Next() | 1, 1, 1};  // 0 is not a client id
  const client::RequestId id = free_.back();
  free_.pop_back();
  return id;
}

void AppendIds::Release(const client::RequestId& id) {
  MutexLock lock(mutex_);
  free_.push_back({id.client, id.sequence + 1, id.sequence + 1});
}

client::Transaction OutcomeQuery(const client::Transaction& sent) {
  // The first key selects the slot that keeps the outcome. No record reaches this version.
  client::Compare never;
  never.kind = client::Compare::Kind::kVersion;
  never.key = sent.compares.front().key;
  never.version = std::numeric_limits<int64_t>::max();
  client::Transaction query;
  // The reply may name any compare of `sent` as the one that failed.
  query.compares.assign(sent.compares.size(), never);
  query.request_id = sent.request_id;
  return query;
}

}  // namespace metaring::fusefs
