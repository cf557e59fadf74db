// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/leader_map.h"

#include <utility>

#include "kvnode/base/mutex.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::server {

struct LeaderMap::Rounds {
  Mutex mutex;
  fiber::CondVar round_ended;
  uint64_t begun GUARDED_BY(mutex) = 0;
  uint64_t ended GUARDED_BY(mutex) = 0;  // begun - 1 while a read is in flight
  Result<Record> outcome GUARDED_BY(mutex);
};

LeaderMap::LeaderMap(const SlotSteps& steps) : steps_(steps), rounds_(std::make_shared<Rounds>()) {}

void LeaderMap::BeginRound() const {
  cluster::SlotStep step;
  step.group = cluster::kMapGroup;
  step.keys.emplace_back(kKey);
  steps_.Do(std::move(step), [rounds = rounds_](Result<state::Applied> read) {
    Result<Record> outcome = Record();
    if (!read) {
      outcome = Fail(ErrorCode::kUnavailable, read.error().message);
    } else if (!read->reads.empty() && read->reads.front()) {
      outcome = std::make_shared<const state::Record>(*std::move(read->reads.front()));
    }
    const MutexLock lock(rounds->mutex);
    rounds->outcome = std::move(outcome);
    ++rounds->ended;
    rounds->round_ended.NotifyAll();
  });
}

Result<LeaderMap::Record> LeaderMap::Read(TimePoint deadline) const {
  Rounds& rounds = *rounds_;
  for (uint64_t wanted = 0;; BeginRound()) {
    const MutexLock lock(rounds.mutex);
    if (wanted == 0) wanted = rounds.begun + 1;
    while (rounds.ended < wanted && rounds.ended < rounds.begun) {
      const auto left = deadline - std::chrono::steady_clock::now();
      if (left <= left.zero() || fiber::Cancelled()) {
        return Fail(ErrorCode::kUnavailable,
                    "the leader of the cluster map did not answer in time");
      }
      rounds.round_ended.WaitFor(rounds.mutex, left);
    }
    if (rounds.ended >= wanted) return rounds.outcome;
    ++rounds.begun;
  }
}

}  // namespace metaring::server
