// SPDX-License-Identifier: Apache-2.0
//
// History in lww keyspaces: what a coordinator adds to a write, and how a merged record becomes a
// page of versions. quorum/record.h has the stored form and the merge.
//
// A record is trimmed when its key is written, and by the scrubber. Until then, reads hide what the
// policy does not retain.
#ifndef METARING_KVNODE_EVENTUAL_LWW_HISTORY_H_
#define METARING_KVNODE_EVENTUAL_LWW_HISTORY_H_

#include "kvnode/eventual/reads.h"
#include "kvnode/state/key_history.h"

namespace metaring::eventual {

// The record to merge into `stored` for a new version. It trims what is too old at `wall`.
quorum::Record UpdateOf(const quorum::Record& stored, quorum::Version version,
                        const HistoryPolicy& policy, quorum::Stamp wall);

// Whether merging UpdateOf the record's own newest version would drop an older one.
bool HasExcessHistory(const quorum::Record& record, const HistoryPolicy& policy,
                      quorum::Stamp wall);

// What to send to the other replicas after a write with this stamp. They have the older versions.
quorum::Record ToReplicate(const quorum::Record& record, quorum::Stamp stamp);

// Errors as state::SelectHistory.
Result<state::HistoryPage> ToHistoryPage(quorum::Record record,
                                         const state::HistoryRequest& request,
                                         const state::WriteTerms& terms);
Result<state::ExportPage> ToExportPage(ScanResult scan, const state::VersionCursor& start,
                                       const state::WriteTerms& terms);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_LWW_HISTORY_H_
