// SPDX-License-Identifier: Apache-2.0
//
// Digest: reads one replica from one View, as a snapshot would, verifies every checksum and hashes
// the users' records. It waits for the disk, so it runs on the SpoolWorker.
//
// The hash covers keys, versions and values in the keyspaces of `scope`. Each node erases a dropped
// keyspace in its own time, so two hashes are comparable only if their scopes are equal.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_DIGEST_H_
#define METARING_KVNODE_STRONG_INTEGRITY_DIGEST_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/strong/group/peer_message.h"
#include "kvnode/strong/snapshot/snapshot_format.h"

namespace metaring::strong {

// One caller at a time.
class Digest {
 public:
  // `scope` is ascending; absent: every keyspace.
  Digest(GroupId group, std::unique_ptr<SnapshotSource> source,
         std::optional<std::vector<KeyspaceId>> scope);

  // Reads the next piece and returns its size. kCorrupt: the replica is damaged.
  Result<uint64_t> ReadSome();
  bool done() const { return source_ == nullptr; }
  // Of kind kDigest; complete when done().
  const ReplicaReport& report() const { return report_; }

 private:
  void Add(ByteView key, ByteView value);

  std::unique_ptr<SnapshotSource> source_;
  const std::optional<std::vector<KeyspaceId>> scope_;
  PairParser parser_;
  ReplicaReport report_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_DIGEST_H_
