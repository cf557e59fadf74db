// SPDX-License-Identifier: Apache-2.0
//
// Replaces a lost volume record. It held the block size, which the files usually reveal, and the
// seed of the entries' hashes, which nothing does: every entry gets a new key.
#ifndef METARING_FUSEFS_CHECK_VOLUME_REBUILD_H_
#define METARING_FUSEFS_CHECK_VOLUME_REBUILD_H_

#include <cstdint>

#include "fusefs/meta/volume.h"

namespace metaring::fusefs {

// Whether an error of LoadVolume calls for a rebuild.
inline bool IsVolumeRecordLost(const Error& error) {
  return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kCorrupt;
}

// Call it first on a cluster. The nodes restore a damaged entry, but under the key of the old seed.
Status CheckNoRecordIsDamaged(client::Kv& kv);

// No client may use the volume. The record is written last, so an interrupted call can be repeated.
// `block_bytes` is 0 if unknown. Nothing is changed after kNotFound (the keyspace has no files or
// directories) and kInvalidArgument (the block size is needed, or contradicts the files).
Result<Volume> RebuildVolume(client::Kv& kv, uint32_t block_bytes, const Clock& clock);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_VOLUME_REBUILD_H_
