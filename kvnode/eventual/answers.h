// SPDX-License-Identifier: Apache-2.0
//
// Turns merged records into what clients receive.
#ifndef METARING_KVNODE_EVENTUAL_ANSWERS_H_
#define METARING_KVNODE_EVENTUAL_ANSWERS_H_

#include <vector>

#include "kvnode/eventual/reads.h"
#include "kvnode/state/key_history.h"

namespace metaring::eventual {

// If the siblings exceed one reply, the newest are withheld. Each of those is an empty entry of
// Versions::others with version 0, so that no client takes the rest for all. The context spares
// them. It could not spare older values, because a context covers a prefix of an actor's writes.
state::Record ToClientRecord(KeyspaceId keyspace, ByteView key, ReadResult result);
// kTooBig above state::kReadBytesMax.
Result<std::vector<state::Record>> ToClientRecords(KeyspaceId keyspace,
                                                   const std::vector<Bytes>& keys,
                                                   std::vector<ReadResult> results);
// With `range.keys_only` the records have no context, because the client sees no values.
state::ScanPage ToClientPage(KeyspaceId keyspace, const ReadRequest& range, ScanResult result);
// The siblings of a key from `start.version` upwards, as many as fit into a page. The oldest come
// first, so that a write that replaces some of them between two pages is in a later page.
state::ExportPage ToSiblingPage(const state::VersionCursor& start, quorum::Record record);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_ANSWERS_H_
