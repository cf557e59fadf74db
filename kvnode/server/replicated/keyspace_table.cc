// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/keyspace_table.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/server/replicated/dropped_keyspace.h"

namespace metaring::server {

void KeyspaceTable::Publish(const std::vector<placement::KeyspaceInfo>& keyspaces,
                            ReplicatedParts& parts) {
  ByName by_name;
  for (const placement::KeyspaceInfo& info : keyspaces) {
    by_name.try_emplace(info.name, parts, info);
  }
  by_name_.Post(std::make_shared<const ByName>(std::move(by_name)));
}

void KeyspaceTable::Clear() {
  by_name_.Post(nullptr);
}

Result<std::shared_ptr<const ReplicatedKv>> KeyspaceTable::Find(
    std::string_view name, std::optional<KeyspaceId> id) const {
  auto by_name = by_name_.Get();
  if (by_name == nullptr) {
    return Fail(ErrorCode::kUnavailable,
                "this node is in no cluster yet; run `kvctl cluster init` or `kvctl cluster add`");
  }
  const auto found = by_name->find(name);
  if (found == by_name->end()) {
    return Fail(ErrorCode::kNotFound, fmt::format("keyspace \"{}\" does not exist", Escaped(name)));
  }
  const client::KeyspaceInfo& info = found->second.info();
  if (id && *id != info.id) return Fail(KeyspaceRecreated(name, info.id, *id));
  const ReplicatedKv* const keyspace = &found->second;
  return std::shared_ptr<const ReplicatedKv>(std::move(by_name), keyspace);
}

std::vector<client::KeyspaceInfo> KeyspaceTable::List() const {
  std::vector<client::KeyspaceInfo> list;
  const auto by_name = by_name_.Get();
  if (by_name == nullptr) return list;
  list.reserve(by_name->size());
  for (const auto& [name, keyspace] : *by_name) list.push_back(keyspace.info());
  return list;
}

}  // namespace metaring::server
