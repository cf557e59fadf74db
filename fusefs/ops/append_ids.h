// SPDX-License-Identifier: Apache-2.0
//
// Request ids for appends. An append is not idempotent, and the mount must store a buffered one
// even if the reply to its transaction is lost. With an id of its own, the mount can later ask the
// node what became of that transaction.
//
// A node forgets the older outcomes of a client id when the id is used again. So each client id has
// one append in flight, and is not used again after an unknown outcome.
#ifndef METARING_FUSEFS_OPS_APPEND_IDS_H_
#define METARING_FUSEFS_OPS_APPEND_IDS_H_

#include <cstdint>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/base/random.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Nodes keep an outcome for 15 minutes. The difference allows for clocks of different rates.
inline constexpr int64_t kAppendOutcomeKeptNanos = int64_t{10} * 60 * 1'000'000'000;

// Thread-safe.
class AppendIds {
 public:
  // `seed` must be random: no two mounts may make the same client ids.
  explicit AppendIds(uint64_t seed) : random_(seed) {}

  client::RequestId Take();
  // The outcome of `id` is known, so its client id can be used again.
  void Release(const client::RequestId& id);

 private:
  Mutex mutex_;
  Random random_ GUARDED_BY(mutex_);
  std::vector<client::RequestId> free_ GUARDED_BY(mutex_);  // at most the concurrent appends
};

// A transaction that reports the outcome of `sent` and changes no record. It succeeds only if
// `sent` was applied. Otherwise it uses up the request id, so that `sent` can no longer be applied.
// `sent` has a request id and at least one compare.
client::Transaction OutcomeQuery(const client::Transaction& sent);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_APPEND_IDS_H_
