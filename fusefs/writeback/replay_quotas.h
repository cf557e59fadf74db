// SPDX-License-Identifier: Apache-2.0
//
// A directory quota can be set or removed while a mount has lost its leases. The changes that the
// mount replays then have outdated tags (meta/directory_quota.h). That is no conflict: they get the
// new ones.
#ifndef METARING_FUSEFS_WRITEBACK_REPLAY_QUOTAS_H_
#define METARING_FUSEFS_WRITEBACK_REPLAY_QUOTAS_H_

#include <optional>

#include "kvnode/client/kv.h"

namespace metaring::fusefs::writeback {

// The record without its tags and a file's access time. Nothing if it has no inode.
std::optional<Bytes> WithoutIncidentals(ByteView key, ByteView value);

// Gives the inodes that `replay` writes the tags of their directories, and recomputes its charges.
// It deletes the quotas of the directories that it removes. The transaction can grow.
Status RetagReplay(client::Transaction& replay, client::Kv& kv);

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_REPLAY_QUOTAS_H_
