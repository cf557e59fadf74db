// SPDX-License-Identifier: Apache-2.0
//
// Renewal: the fibers that keep a mount's session, and its place among those who change its volume
// (fusefs/session), apart from the background, whose writes may take long.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_RENEWAL_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_RENEWAL_H_

#include <chrono>
#include <optional>
#include <vector>

#include "fusefs/session/volume_session.h"
#include "fusefs/session/writer.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {

class Filesystem;

// One caller.
class Renewal : private OpenInodes {
 public:
  // All outlive it.
  Renewal(Filesystem& filesystem, Writer& writer, SessionOptions options);
  ~Renewal() override {
    Stop();
    Finish();
  }
  Renewal(const Renewal&) = delete;
  Renewal& operator=(const Renewal&) = delete;

  // Before the first request is served. Who may not write has no session: files that others remove
  // are gone for it.
  Status Start();
  // The next renewal does not wait for its time. Thread-safe.
  void RenewNow();
  // Returns when the last renewal has ended, which is cut short.
  void Stop();
  // After Stop, when all that was open is closed and stored.
  void Finish();

 private:
  class Work : public fiber::Task {
   public:
    Work(Renewal& renewal, void (Renewal::*run)()) : renewal_(renewal), run_(run) {}
    void Run() override { (renewal_.*run_)(); }
    std::chrono::steady_clock::time_point deadline() const override {
      return request_time_max ? std::chrono::steady_clock::now() + *request_time_max
                              : std::chrono::steady_clock::time_point::max();
    }

    std::optional<std::chrono::nanoseconds> request_time_max;  // used only by its own fiber

   private:
    Renewal& renewal_;
    void (Renewal::*const run_)();
  };

  // What was removed is given back so soon when no other mount can need it.
  static constexpr std::chrono::seconds kAloneDelay{1};
  // A renewal that is cancelled may yet be made, so the mount could not leave the volume (Writer).
  // It is waited for so long.
  static constexpr std::chrono::seconds kStopGrace{1};

  std::vector<InodeRef> List() override;
  void Moved(const InodeRef& from, const Place& to) override;
  void Lost(const InodeRef& ref) override;

  SessionOptions WithSweepLimit(SessionOptions options);
  void RenewSession();
  // At once when the last renewal is `behind`. False: the mount ends.
  bool AwaitTime(bool behind);
  void KeepPlace();
  void KeepAlive();
  // False: the mount ends.
  bool Pause(std::chrono::nanoseconds time);

  Filesystem& filesystem_;
  Writer& writer_;
  VolumeSession session_;
  // Fibers, as what they wait for can be cancelled there.
  fiber::Pool pool_;
  Work sessions_{*this, &Renewal::RenewSession};
  Work looks_{*this, &Renewal::KeepPlace};
  Work heartbeats_{*this, &Renewal::KeepAlive};
  bool started_ = false;  // the owner's
  Mutex mutex_;
  fiber::CondVar changed_;
  bool left_ GUARDED_BY(mutex_) = false;  // something was removed since the last renewal
  bool urgent_ GUARDED_BY(mutex_) = false;
  bool stop_ GUARDED_BY(mutex_) = false;
  bool renewals_ended_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_RENEWAL_H_
