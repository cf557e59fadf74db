// SPDX-License-Identifier: Apache-2.0
//
// LogThreads waits for the disk on behalf of the eventual driver. One thread syncs the log: all
// records that were appended by then share the sync. Another one allocates spare segments.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_LOG_THREADS_H_
#define METARING_KVNODE_SERVER_EVENTUAL_LOG_THREADS_H_

#include <functional>
#include <optional>
#include <thread>

#include "kvnode/base/mutex.h"
#include "kvnode/log/log.h"

namespace metaring::server {

// Thread-safe. A failed sync ends the process.
class LogThreads {
 public:
  // `on_synced` is called after each sync. Both arguments outlive the object.
  LogThreads(log::Log& log, std::function<void()> on_synced);
  ~LogThreads();
  LogThreads(const LogThreads&) = delete;
  LogThreads& operator=(const LogThreads&) = delete;

  void StartSync(log::Lsn end) EXCLUDES(mutex_);

 private:
  void SyncLog() EXCLUDES(mutex_);
  void AllocateSegments() EXCLUDES(mutex_);

  log::Log& log_;
  const std::function<void()> on_synced_;

  Mutex mutex_;
  CondVar sync_wanted_;
  CondVar segments_wanted_;
  std::optional<log::Lsn> sync_ GUARDED_BY(mutex_);
  bool replenish_ GUARDED_BY(mutex_) = false;
  bool stopping_ GUARDED_BY(mutex_) = false;

  std::thread syncer_;
  std::thread allocator_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_LOG_THREADS_H_
