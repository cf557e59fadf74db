// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/map_fetcher.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_admin.h"

namespace metaring::client {
namespace {

// Of one fetch, retries included.
constexpr std::chrono::milliseconds kFetchDeadline{1'000};
// Between fetches: doubling while they bring nothing new.
constexpr std::chrono::milliseconds kHoldMin{50};
constexpr std::chrono::milliseconds kHoldMax{10'000};

}  // namespace

void MapFetcher::Serve(NodeSet& nodes, Router& router) {
  nodes_ = &nodes;
  router_ = &router;
}

void MapFetcher::Want() {
  const TimePoint now = std::chrono::steady_clock::now();
  std::chrono::nanoseconds wait{0};
  {
    const MutexLock lock(mutex_);
    if (under_way_ || put_off_) return;
    wait = std::max<std::chrono::nanoseconds>(not_before_ - now, wait);
    (wait.count() > 0 ? put_off_ : under_way_) = true;
  }
  if (wait.count() == 0) return Begin();
  nodes_->StartDelay(wait, [this] { BeginPutOff(); });
}

void MapFetcher::BeginPutOff() {
  {
    const MutexLock lock(mutex_);
    put_off_ = false;
    if (std::exchange(under_way_, true)) return;
  }
  Begin();
}

void MapFetcher::WhenKnown(std::function<void()> done) {
  bool begins = false;
  {
    const MutexLock lock(mutex_);
    if (!router_->epoch() && (under_way_ || std::chrono::steady_clock::now() >= not_before_)) {
      begins = !std::exchange(under_way_, true);
      waiting_.push_back(std::exchange(done, nullptr));
    }
  }
  if (done) return done();
  if (begins) Begin();
}

void MapFetcher::Begin() {
  BeginCall(
      *nodes_, kClusterMap, wire::ClusterMapRequest(), Repeatable::kAlways,
      std::chrono::steady_clock::now() + kFetchDeadline,
      [](wire::ClusterMapReply&& reply) { return FromWire(std::move(reply)); },
      [this](Result<ClusterMap> map) {
        const std::optional<int64_t> before = router_->epoch();
        Status taken = map ? router_->Take(std::move(*map)) : Fail(std::move(map).error());
        if (!taken) LogDebug("client", "cannot fetch the cluster map: {}", taken.error().message);
        Ended(router_->epoch() != before);
      });
}

void MapFetcher::Ended(bool brought_news) {
  std::vector<std::function<void()>> waiting;
  {
    const MutexLock lock(mutex_);
    under_way_ = false;
    hold_ = brought_news ? kHoldMin : std::clamp(hold_ * 2, kHoldMin, kHoldMax);
    not_before_ = std::chrono::steady_clock::now() + hold_;
    waiting.swap(waiting_);
  }
  for (const auto& done : waiting) done();
}

}  // namespace metaring::client
