// SPDX-License-Identifier: Apache-2.0
//
// SlotMultiGet: the records of keys that are in several slots.
#ifndef METARING_KVNODE_CLIENT_REMOTE_SLOT_MULTI_GET_H_
#define METARING_KVNODE_CLIENT_REMOTE_SLOT_MULTI_GET_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/client/kv.h"
#include "kvnode/client/remote/slot_reads.h"

namespace metaring::client {

using MaybeRecords = std::vector<std::optional<Record>>;

// One record for each of `keys`, in their order, is what is answered. kIo when it is not.
Result<MaybeRecords> RecordsOf(size_t keys, wire::MultiGetReply&& reply);

class SlotMultiGet final : public SlotReads {
 public:
  using Done = std::function<void(Result<MaybeRecords>)>;

  // `target` is that of all requests.
  SlotMultiGet(RemoteCluster& cluster, const KeyspaceInfo& keyspace, wire::Target target,
               std::vector<Bytes> keys, TimePoint deadline, Done done);

 protected:
  Slots SlotsIn(const Routes& routes) override;
  std::shared_ptr<RemoteCall> Ask(const std::optional<Slots>& slots, Route route,
                                  Ended ended) override;
  void Deliver(Status status) override;

 private:
  // The places in keys_ of those in `slots`.
  std::vector<size_t> IndexesIn(const std::optional<Slots>& slots);
  Status Keep(const std::vector<size_t>& indexes, MaybeRecords records);

  const wire::Target target_;
  const std::vector<Bytes> keys_;
  const Done done_;

  Mutex mutex_;
  std::map<SlotId, std::vector<size_t>> by_slot_ GUARDED_BY(mutex_);
  MaybeRecords records_ GUARDED_BY(mutex_);
  size_t value_bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_SLOT_MULTI_GET_H_
