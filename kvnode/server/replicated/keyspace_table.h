// SPDX-License-Identifier: Apache-2.0
//
// KeyspaceTable: the keyspaces of the cluster's map, by name, for the threads that admit requests.
#ifndef METARING_KVNODE_SERVER_REPLICATED_KEYSPACE_TABLE_H_
#define METARING_KVNODE_SERVER_REPLICATED_KEYSPACE_TABLE_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/board.h"
#include "kvnode/server/replicated/replicated_kv.h"

namespace metaring::server {

// Thread-safe.
class KeyspaceTable {
 public:
  KeyspaceTable() = default;
  KeyspaceTable(const KeyspaceTable&) = delete;
  KeyspaceTable& operator=(const KeyspaceTable&) = delete;
  ~KeyspaceTable() = default;

  // These are all, from now on; with Clear, one caller at a time. `parts` outlives the table and
  // whoever still has a keyspace.
  void Publish(const std::vector<placement::KeyspaceInfo>& keyspaces, ReplicatedParts& parts);
  // Nobody finds any more.
  void Clear();

  // kUnavailable before the first Publish; kNotFound; kStale when the name means another keyspace
  // than `id`. It stays usable while the caller has it.
  Result<std::shared_ptr<const ReplicatedKv>> Find(std::string_view name,
                                                   std::optional<KeyspaceId> id) const;
  std::vector<client::KeyspaceInfo> List() const;  // by name

 private:
  using ByName = std::map<std::string, ReplicatedKv, std::less<>>;

  Board<ByName> by_name_;  // null before the first Publish
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_KEYSPACE_TABLE_H_
