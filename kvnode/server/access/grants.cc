// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/access/grants.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/cluster/map_edit.h"

namespace metaring::server {

void Grants::Publish(const std::vector<Grant>& grants) {
  ByClient by_client;
  for (const Grant& grant : grants) {
    if (grant.access) by_client[grant.client][grant.keyspace] = *grant.access;
  }
  by_client_.Post(std::make_shared<const ByClient>(std::move(by_client)));
}

std::optional<Access> Grants::Of(std::string_view client, std::string_view keyspace) const {
  const auto by_client = by_client_.Get();
  if (by_client == nullptr) return std::nullopt;
  const auto granted = by_client->find(client);
  if (granted == by_client->end()) return std::nullopt;
  std::optional<Access> access;
  for (const std::string_view name : {keyspace, cluster::kEveryKeyspace}) {
    const auto found = granted->second.find(name);
    if (found != granted->second.end()) access = std::max(access, std::optional(found->second));
  }
  return access;
}

std::vector<Grant> Grants::List(const std::optional<std::string>& client) const {
  std::vector<Grant> list;
  const auto by_client = by_client_.Get();
  if (by_client == nullptr) return list;
  for (const auto& [name, of_client] : *by_client) {
    if (client && name != *client) continue;
    for (const auto& [keyspace, access] : of_client) list.push_back({name, keyspace, access});
  }
  return list;
}

}  // namespace metaring::server
