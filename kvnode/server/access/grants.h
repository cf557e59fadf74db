// SPDX-License-Identifier: Apache-2.0
//
// Grants: which client may do what in which keyspace, as the cluster's state says (cluster/
// cluster_state.h), for the threads that admit requests.
#ifndef METARING_KVNODE_SERVER_ACCESS_GRANTS_H_
#define METARING_KVNODE_SERVER_ACCESS_GRANTS_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/board.h"
#include "kvnode/client/cluster_info.h"
#include "kvnode/server/access/access.h"

namespace metaring::server {

using client::Grant;

// Thread-safe. Nobody has any before the first Publish.
class Grants {
 public:
  Grants() = default;
  Grants(const Grants&) = delete;
  Grants& operator=(const Grants&) = delete;
  ~Grants() = default;

  // These are all, from now on. One caller at a time.
  void Publish(const std::vector<Grant>& grants);

  // The higher one of that for the keyspace and that for all.
  std::optional<Access> Of(std::string_view client, std::string_view keyspace) const;
  // By client, then keyspace; those of one client if named.
  std::vector<Grant> List(const std::optional<std::string>& client) const;

 private:
  using OfClient = std::map<std::string, Access, std::less<>>;  // by keyspace
  using ByClient = std::map<std::string, OfClient, std::less<>>;

  Board<ByClient> by_client_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_ACCESS_GRANTS_H_
