// SPDX-License-Identifier: Apache-2.0
//
// Searcher: a whole find or du, for kvctl and libmetaring. The nodes do the work if they can. For
// an embedded volume, and at cluster version 1, the same walk runs in the calling thread.
#ifndef METARING_FUSEFS_SEARCH_SEARCHER_H_
#define METARING_FUSEFS_SEARCH_SEARCHER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/search/search.h"
#include "kvnode/state/checkpoint.h"

namespace metaring::client {
class RemoteCluster;
}  // namespace metaring::client

namespace metaring::fusefs::search {

// Thread-safe. `take` gets each page, also an empty one, and returns false to stop. Errors are
// those of LoadVolume and SearchPage.
class Searcher {
 public:
  // `kv` is the keyspace `volume` of `cluster`, which is null if it is embedded. All outlive it.
  // `snapshot` is the one that `kv` reads.
  Searcher(client::Kv& kv, client::RemoteCluster* cluster, std::string volume, const Clock& clock,
           std::optional<state::CheckpointId> snapshot = std::nullopt)
      : kv_(kv),
        cluster_(cluster),
        volume_(std::move(volume)),
        clock_(clock),
        snapshot_(snapshot) {}

  Status Find(std::string path, Criteria criteria, bool attributes,
              const std::function<bool(std::vector<Match>& matches)>& take) const;
  // Here the sums include files with several names, at the first name that the walk meets.
  Status DiskUsage(std::string path, std::optional<uint32_t> depth_max,
                   const std::function<bool(std::vector<DirectoryUsage>& directories)>& take) const;
  // For Criteria::newer. A final symbolic link is not followed.
  Result<Time> MtimeOf(std::string_view path) const;

 private:
  Status ForEachPage(Request request, const std::function<bool(Page& page)>& take) const;

  client::Kv& kv_;
  client::RemoteCluster* const cluster_;
  const std::string volume_;
  const Clock& clock_;
  const std::optional<state::CheckpointId> snapshot_;
};

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_SEARCHER_H_
