// SPDX-License-Identifier: Apache-2.0
//
// EventualSink writes the records of a backup into an eventual keyspace, which has no transactions.
// It keeps many puts in flight instead. Siblings are written without a context, oldest first, so
// they become siblings again. Nodes raise the limits on siblings until the restore has finished.
#ifndef METARING_KVNODE_CTL_COPY_EVENTUAL_SINK_H_
#define METARING_KVNODE_CTL_COPY_EVENTUAL_SINK_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "kvnode/client/remote/eventual_kv.h"
#include "kvnode/ctl/copy/record_sink.h"

namespace metaring::ctl {

// Thread-safe. The cluster outlives it.
class EventualSink {
 public:
  EventualSink(client::RemoteCluster& cluster, const client::KeyspaceInfo& target, Sink sink);

  // They are stored when it returns.
  Status Add(std::vector<client::ScanItem> items);
  Copied copied() const { return {records_, bytes_}; }

 private:
  struct Pending {
    Bytes key;
    std::vector<client::Record> values;  // still to be written, the next one last
  };
  Status DropStored(Pending& pending);
  // Writes the next value of each.
  Status PutNext(std::vector<Pending>& batch);

  client::RemoteCluster& cluster_;
  const std::shared_ptr<client::EventualKv> kv_;
  const client::EventualOptions options_;
  const Sink sink_;
  std::atomic<uint64_t> records_{0};
  std::atomic<uint64_t> bytes_{0};
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_EVENTUAL_SINK_H_
