// SPDX-License-Identifier: Apache-2.0
//
// The keyspaces and volumes on the status page. The map does not say which keyspaces are volumes,
// so the node reads each candidate's volume record in the background and remembers the answer. A
// request for the page never waits for that.
#ifndef METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_
#define METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_

#include <cstdint>
#include <map>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>

#include "kvnode/base/mutex.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {

// Thread-safe.
class KeyspaceList : public std::enable_shared_from_this<KeyspaceList> {
 public:
  // Name, replicas, write_ack and volume (null: not known yet) of the first keyspaces by name.
  nlohmann::json ToJson(Member& member, int64_t now_ns);

 private:
  struct Probe {
    std::optional<bool> is_volume;
    int64_t again_at_ns = INT64_MIN;  // an empty keyspace may become a volume
  };

  void Ask(Member& member, const placement::KeyspaceInfo& keyspace);

  Mutex mutex_;
  std::map<KeyspaceId, Probe> probes_ GUARDED_BY(mutex_);  // of the listed keyspaces only
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_
