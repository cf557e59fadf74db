// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/keyspace_splits.h"

#include <atomic>
#include <utility>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/split_driver.h"
#include "kvnode/placement/dedicated_class.h"

namespace metaring::server {
namespace {

constexpr size_t kSplitQuestionsMax = 256;  // in flight, per class

}  // namespace

// Which groups of a class have answered a linearizable read. Answers arrive on any thread.
struct SplitWatch::Survey {
  explicit Survey(uint32_t slots) : served(slots) {}

  std::vector<std::atomic<bool>> served;
  std::atomic<size_t> in_flight{0};
};

void SplitWatch::Tend(ReplicatedParts& replicated, MapKeeper& keeper) {
  const auto view = replicated.map.Get();
  const placement::ClusterMap& map = view->map();
  std::erase_if(surveys_, [&](const auto& each) {
    const placement::ReplicaClass* const of = placement::FindClassById(map, each.first);
    return of == nullptr || !of->splitting;
  });
  if (!replicated.reads.Leads(cluster::kMapGroup)) return;
  for (const placement::ReplicaClass& each : map.classes) {
    if (!each.splitting) continue;
    std::shared_ptr<Survey>& survey = surveys_[each.id];
    if (survey == nullptr) survey = std::make_shared<Survey>(map.ring_size);
    if (survey->in_flight > 0) continue;
    size_t asked = 0;
    for (uint32_t slot = 0; slot < map.ring_size && asked < kSplitQuestionsMax; ++slot) {
      if (survey->served[slot]) continue;
      // Any read will do. This one asks about a transaction that never existed.
      cluster::SlotStep step;
      step.group = cluster::SplitOrderOf(each, SlotId(static_cast<uint16_t>(slot))).child;
      step.keyspace = each.keyspace;
      step.inquired = state::TxnId{1, 1};
      ++asked;
      ++survey->in_flight;
      replicated.steps.Do(std::move(step), [survey, slot](const Result<state::Applied>& answer) {
        survey->served[slot] = answer.has_value();
        --survey->in_flight;
      });
    }
    if (asked > 0) continue;
    const Status written = keeper.Write([&](cluster::ClusterState& state) -> Result<bool> {
      return placement::FinishSplit(state.map, each.id);
    });
    if (!written) {
      LogWarn("cluster", "cannot record the end of a keyspace split, will retry: {}",
              written.error().message);
    }
  }
}

}  // namespace metaring::server
