// SPDX-License-Identifier: Apache-2.0
//
// VersionSink writes the versions of a backup into a keyspace that is being restored, strong or
// lww. They keep their numbers, times and deadlines. Order and repetition do not matter, so a
// resumed restore simply writes everything again.
//
// As in RecordSink, a volume's own record is written last, and its clients are left out.
#ifndef METARING_KVNODE_CTL_COPY_VERSION_SINK_H_
#define METARING_KVNODE_CTL_COPY_VERSION_SINK_H_

#include <atomic>
#include <cstdint>
#include <vector>

#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/ctl/copy/record_sink.h"

namespace metaring::ctl {

// Whether an eventual keyspace can import records that have no versions of their own.
Result<bool> ImportsRecords(client::RemoteCluster& cluster, const client::KeyspaceInfo& target);
// They get the lowest stamp, so every put or delete of a client wins, in whatever order they
// arrive.
std::vector<client::KeyVersion> AsOldestVersions(std::vector<client::ScanItem> items);

// Thread-safe.
class VersionSink {
 public:
  // `target` outlives it. `ring_size`: Store::RingSize of its store.
  VersionSink(const client::OpenedKeyspace& target, uint32_t ring_size)
      : target_(target), ring_size_(ring_size) {}

  Status Add(std::vector<client::KeyVersion> versions);
  // After all others.
  Status End();
  // Instead of End, if increments follow. It leaves a volume's own record to their sink.
  Status EndBefore(RecordSink& increments);
  Copied copied() const { return {records_, bytes_}; }

 private:
  Status Import(std::vector<client::KeyVersion> versions) const;

  const client::OpenedKeyspace& target_;
  const uint32_t ring_size_;
  std::atomic<uint64_t> records_{0};
  std::atomic<uint64_t> bytes_{0};
  Mutex mutex_;
  std::vector<client::KeyVersion> volume_ GUARDED_BY(mutex_);
  std::vector<client::KeyVersion> clients_ GUARDED_BY(mutex_);
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_VERSION_SINK_H_
