// SPDX-License-Identifier: Apache-2.0
//
// Turns merged records into what clients receive.
#ifndef METARING_KVNODE_EVENTUAL_ANSWERS_H_
#define METARING_KVNODE_EVENTUAL_ANSWERS_H_

#include <vector>

#include "kvnode/eventual/reads.h"

namespace metaring::eventual {

// Siblings beyond the size of one reply are left out, newest first, and the context spares them.
// They appear once the others are resolved.
state::Record ToClientRecord(KeyspaceId keyspace, ByteView key, ReadResult result);
// kTooBig above state::kReadBytesMax.
Result<std::vector<state::Record>> ToClientRecords(KeyspaceId keyspace,
                                                   const std::vector<Bytes>& keys,
                                                   std::vector<ReadResult> results);
state::ScanPage ToClientPage(KeyspaceId keyspace, size_t limit, ScanResult result);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_ANSWERS_H_
