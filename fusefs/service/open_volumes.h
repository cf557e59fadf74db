// SPDX-License-Identifier: Apache-2.0
//
// OpenVolumes: the volumes that a node has open for the file service.
//
// A volume is opened once for each Use. The one for updates registers the node as a writer
// (session/writer.h), which keeps older mounts from caching, so it is closed soon after the last
// update. All are replaced at a fixed age, which is how a changed quota takes effect.
#ifndef METARING_FUSEFS_SERVICE_OPEN_VOLUMES_H_
#define METARING_FUSEFS_SERVICE_OPEN_VOLUMES_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <tuple>
#include <vector>

#include "fusefs/path/files.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::service {

// Thread-safe. Waits as a fiber or a thread does.
class OpenVolumes {
 public:
  static constexpr std::chrono::seconds kAgeMax{10};
  static constexpr std::chrono::seconds kUpdatesIdleMax{2};
  // Beyond this, a volume is opened and closed for each request.
  static constexpr size_t kVolumesMax = 256;

  enum class Use : uint8_t { kReads, kStaleReads, kUpdates };
  using OpenKv = std::function<Result<std::unique_ptr<client::Kv>>()>;

  explicit OpenVolumes(const Clock& clock) : clock_(clock) {}

  // Errors of `open_kv` and Files::Open. `snapshot`: the id of the one that `open_kv` opens.
  Result<std::shared_ptr<Files>> Get(KeyspaceId keyspace, Use use, const OpenKv& open_kv,
                                     uint64_t snapshot = 0);

  // Closes the volumes that are due and cleans up after updates. One caller, as for the next two.
  void Maintain();
  // Calls Maintain regularly while any volume is open, until the calling task is cancelled.
  void MaintainUntilCancelled();
  // Closes all volumes. One that a request is using closes when that request ends.
  void CloseAll();

 private:
  struct Opened {
    std::unique_ptr<client::Kv> kv;
    std::unique_ptr<Files> files;
  };
  struct Entry {
    std::shared_ptr<Opened> opened;
    int64_t opened_at_ns = 0;
    int64_t used_at_ns = 0;
  };
  using Key = std::tuple<KeyspaceId, Use, uint64_t>;

  std::shared_ptr<Opened> Find(const Key& key) REQUIRES(mutex_);

  const Clock& clock_;
  Mutex mutex_;
  fiber::CondVar added_;
  std::map<Key, Entry> entries_ GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<Opened>> closing_ GUARDED_BY(mutex_);  // when their requests end
};

}  // namespace metaring::fusefs::service

#endif  // METARING_FUSEFS_SERVICE_OPEN_VOLUMES_H_
