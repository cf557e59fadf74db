// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/status/keyspace_list.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "kvnode/client/volume_key.h"

namespace metaring::server {

nlohmann::json KeyspaceList::ToJson(Member& member, int64_t now_ns) {
  constexpr size_t kListedMax = 100;
  constexpr int64_t kAskEveryNs = 10'000'000'000;
  std::vector<placement::KeyspaceInfo> keyspaces = member.keyspaces().List();
  keyspaces.resize(std::min(keyspaces.size(), kListedMax));
  nlohmann::json list = nlohmann::json::array();
  std::vector<const placement::KeyspaceInfo*> due;
  {
    const MutexLock lock(mutex_);
    std::map<KeyspaceId, Probe> probes;
    for (const placement::KeyspaceInfo& keyspace : keyspaces) {
      Probe& probe = probes[keyspace.id] = probes_[keyspace.id];
      if (keyspace.options.placement != placement::Placement::kParent ||
          keyspace.options.IsEventual()) {
        probe.is_volume = false;
      } else if (probe.is_volume != true && now_ns >= probe.again_at_ns) {
        probe.again_at_ns = now_ns + kAskEveryNs;
        due.push_back(&keyspace);
      }
      const bool all = keyspace.options.write_ack == placement::WriteAck::kAllInSync;
      list.push_back(
          {{"name", keyspace.name},
           {"replicas", keyspace.options.replicas},
           {"write_ack", all ? "all_in_sync" : "majority"},
           {"volume", probe.is_volume ? nlohmann::json(*probe.is_volume) : nlohmann::json()}});
      if (keyspace.options.IsEventual()) {
        list.back().update({{"mode", "eventual"},
                            {"conflict", ConflictName(keyspace.options.conflict)},
                            {"consistency", ConsistencyName(keyspace.options.consistency)}});
      }
    }
    probes_ = std::move(probes);
  }
  for (const placement::KeyspaceInfo* keyspace : due) Ask(member, *keyspace);
  return list;
}

void KeyspaceList::Ask(Member& member, const placement::KeyspaceInfo& keyspace) {
  const auto kv = member.keyspaces().Find(keyspace.name, keyspace.id);
  const Result<SlotId> slot = kv ? (*kv)->SlotOf(client::kVolumeRecordKey) : Fail(kv.error());
  if (!slot) return;
  cluster::SlotStep step;
  step.group = (*kv)->GroupOf(*slot);
  step.keyspace = keyspace.id;
  step.keys = {client::kVolumeRecordKey};
  member.steps().Do(std::move(step), [self = shared_from_this(),
                                      id = keyspace.id](const Result<state::Applied>& answer) {
    if (!answer || answer->reads.size() != 1) return;
    const MutexLock lock(self->mutex_);
    self->probes_[id].is_volume = answer->reads.front().has_value();
  });
}

}  // namespace metaring::server
