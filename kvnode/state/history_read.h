// SPDX-License-Identifier: Apache-2.0
//
// Reads of the history in a View, and what a scope's timers ask for. Nothing here writes.
#ifndef METARING_KVNODE_STATE_HISTORY_READ_H_
#define METARING_KVNODE_STATE_HISTORY_READ_H_

#include <cstdint>
#include <optional>

#include "kvnode/state/machine.h"

namespace metaring::state {

// The reader's `terms` hide the versions that are not retained and have not been trimmed yet.
// `applied` is a log index that the View has reached. Errors: kTrimmed, kCorrupt,
// and VersionInFuture.
Result<HistoryPage> ReadHistory(const store::View& view, Scope scope, const HistoryRequest& request,
                                const WriteTerms& terms, uint64_t applied);

// At a checkpoint, each key has the value that it had then, and those of its earlier versions that
// are still retained now.
Result<ExportPage> ExportVersions(const store::View& view, Scope scope,
                                  const ExportRequest& request, const WriteTerms& terms,
                                  std::optional<CheckpointId> at = std::nullopt);

// Whether an expiry timer belongs to no record, as after the loss of records with a damaged page.
Result<bool> IsOrphan(const store::View& view, Scope scope, const Timer& timer);

// The commands that the scope needs now. After applying them, look again.
struct DueWork {
  std::optional<Expire> expire = std::nullopt;
  std::optional<Trim> trim = std::nullopt;
  int64_t next_ms = 0;  // when it will need more; 0: it has no further timers
};
Result<DueWork> FindDueWork(const store::View& view, Scope scope, const WriteTerms& terms);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_HISTORY_READ_H_
