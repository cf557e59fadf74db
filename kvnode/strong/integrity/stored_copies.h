// SPDX-License-Identifier: Apache-2.0
//
// Work on replicas in a store without an engine, or beside it while they are stopped: marking those
// that lost records with a damaged page, and writing a replica's records to a file.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_STORED_COPIES_H_
#define METARING_KVNODE_STRONG_INTEGRITY_STORED_COPIES_H_

#include <cstdint>
#include <vector>

#include "kvnode/base/disk.h"
#include "kvnode/base/ids.h"
#include "kvnode/store/file_copy.h"
#include "kvnode/store/store.h"

namespace metaring::strong {

// Durably marks as incomplete every replica that may have had keys in `lost`, and returns them. No
// engine runs on the store. kCorrupt: records that describe the replicas themselves may be lost.
Result<std::vector<GroupId>> MarkIncomplete(store::Store& store,
                                            const std::vector<store::LostRange>& lost);

// Writes the replica's records to `file`, syncs it, and returns their number. One line a record,
// separated by tabs: keyspace id, key in hex, version, codec ("none" or "zstd"), value in hex. A
// record that cannot be read has "damaged" in place of the last three.
Result<uint64_t> ExportReplica(const store::View& view, GroupId group, File& file);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_STORED_COPIES_H_
