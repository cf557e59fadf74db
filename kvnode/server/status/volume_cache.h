// SPDX-License-Identifier: Apache-2.0
//
// VolumeCache holds the figures of volumes for the status page and the metrics. A request gets what
// is cached and starts a refresh in the background. There is no timer, so a node that nobody asks
// reads nothing.
//
// The map does not say which keyspaces are volumes. Every strong keyspace with placement by parent
// is a candidate, and its volume record decides.
#ifndef METARING_KVNODE_SERVER_STATUS_VOLUME_CACHE_H_
#define METARING_KVNODE_SERVER_STATUS_VOLUME_CACHE_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/server/api/read_pool.h"
#include "kvnode/server/member/member.h"
#include "kvnode/server/status/volume_figures.h"

namespace metaring::server {

bool MayBeVolume(const placement::KeyspaceInfo& keyspace);

// Start and Stop: one caller. Get is thread-safe.
class VolumeCache {
 public:
  static constexpr size_t kListedMax = 100;

  // Must not recall leases.
  using ReadUsage = std::function<Result<VolumeFigures::Usage>(const placement::KeyspaceInfo&)>;
  // kLedHere: this node leads the slot that the keyspace id selects, so a volume has one such node.
  enum class Which : uint8_t { kAll, kLedHere };
  struct Listing {
    std::vector<VolumeFigures> candidates;  // the first kListedMax by name
    size_t omitted = 0;
  };

  // `clock` outlives it.
  VolumeCache(const Clock& clock, ReadUsage read_usage);

  void Start() { threads_.Start(kThreads, "volume-stats"); }
  // Waits for the refreshes in progress.
  void Stop() { threads_.Stop(); }
  // Never waits. `member` lives until Stop has returned.
  Listing Get(Member& member, Which which);

 private:
  using Time = std::chrono::nanoseconds;  // monotonic

  static constexpr unsigned kThreads = 2;
  static constexpr std::chrono::seconds kRefreshEvery{3};
  static constexpr std::chrono::seconds kSurveyEvery{60};
  // A scrape gets what the previous one started, so this must exceed the scrape interval.
  static constexpr std::chrono::seconds kAgeMax{150};

  struct Entry {
    VolumeFigures figures;
    Time read_at = Time::min();      // when the refresh that read `figures` began
    Time surveyed_at = Time::min();  // the same for bytes_held
    bool refreshing = false;
  };

  Time Now() const { return Time(clock_.MonotonicNanos()); }
  VolumeFigures GetOne(Member& member, const placement::KeyspaceInfo& keyspace);
  void Put(KeyspaceId id, Entry entry);
  Entry Refreshed(Member& member, const placement::KeyspaceInfo& keyspace, const Entry& old) const;

  const Clock& clock_;
  const ReadUsage read_usage_;
  ReadPool threads_{2 * kListedMax};
  Mutex mutex_;
  std::map<KeyspaceId, Entry> entries_ GUARDED_BY(mutex_);  // Get drops those older than kAgeMax
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_VOLUME_CACHE_H_
