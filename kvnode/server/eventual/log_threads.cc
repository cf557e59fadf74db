// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/log_threads.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::server {

LogThreads::LogThreads(log::Log& log, std::function<void()> on_synced)
    : log_(log),
      on_synced_(std::move(on_synced)),
      syncer_([this] { SyncLog(); }),
      allocator_([this] { AllocateSegments(); }) {
  ::pthread_setname_np(syncer_.native_handle(), "eventual-log");
  ::pthread_setname_np(allocator_.native_handle(), "eventual-files");
}

LogThreads::~LogThreads() {
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    sync_wanted_.NotifyOne();
    segments_wanted_.NotifyOne();
  }
  syncer_.join();
  allocator_.join();
}

void LogThreads::StartSync(log::Lsn end) {
  {
    const MutexLock lock(mutex_);
    sync_ = std::max(end, sync_.value_or(end));
  }
  sync_wanted_.NotifyOne();
}

void LogThreads::SyncLog() {
  log::LogStats before;
  for (;;) {
    log::Lsn end;
    {
      const MutexLock lock(mutex_);
      while (!sync_ && !stopping_) sync_wanted_.Wait(mutex_);
      if (!sync_) return;
      end = *sync_;
      sync_.reset();
    }
    if (const Status synced = log_.Sync(end); !synced)
      FatalExit("eventual", synced.error().message);
    on_synced_();
    const log::LogStats stats = log_.stats();
    if (stats.lacks_spares && (!before.lacks_spares || stats.segments > before.segments)) {
      const MutexLock lock(mutex_);
      replenish_ = true;
      segments_wanted_.NotifyOne();
    }
    before = stats;
  }
}

void LogThreads::AllocateSegments() {
  for (;;) {
    {
      const MutexLock lock(mutex_);
      while (!replenish_ && !stopping_) segments_wanted_.Wait(mutex_);
      if (stopping_) return;
      replenish_ = false;
    }
    log_.Replenish();
  }
}

}  // namespace metaring::server
