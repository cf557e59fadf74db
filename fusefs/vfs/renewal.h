// SPDX-License-Identifier: Apache-2.0
//
// Renewal: the fibers that keep a mount's session, its place among the volume's writers
// (fusefs/session), and its view of the quota. They are apart from Background, whose writes may
// take long.
#ifndef METARING_FUSEFS_VFS_RENEWAL_H_
#define METARING_FUSEFS_VFS_RENEWAL_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <vector>

#include "fusefs/session/volume_session.h"
#include "fusefs/session/writer.h"
#include "fusefs/vfs/state/background.h"
#include "fusefs/vfs/state/losses.h"

namespace metaring::fusefs::vfs {

// One caller, except for RenewNow and AwaitSession. All that it refers to outlives it.
class Renewal final : private OpenInodes {
 public:
  struct Parts {
    const Context& context;  // its changes take no write leases
    const Options& options;
    client::Kv& raw_kv;
    Writer* writer;  // null on a read-only mount
    InodeTable& inodes;
    OpenCounts& opens;
    OpenFiles& files;
    Losses& losses;
    Background& background;
    Scheduler& scheduler;
    // As SessionOptions::renewed.
    std::function<void(SessionId id, int64_t sent_at)> renewed;
    // The mount will never have a session, for this reason.
    std::function<void(std::string_view why)> refused;
  };
  explicit Renewal(Parts parts);

  // Before the first request. A mount that may not write gets no session, so files that other
  // clients remove are gone for it.
  Status Start(const SavedSession& saved = {});
  // After Stop, instead of Finish.
  SavedSession Save() { return session_.Save(); }
  // The next renewal does not wait for its time.
  void RenewNow();
  // Returns when the mount is known to have had a session at or after that monotonic time. If it
  // was evicted, this starts a new one.
  Status AwaitSession(int64_t since_ns);
  // Cuts the last renewal short, and returns when it has ended.
  void Stop();
  // After Stop, when all files are closed and stored. False: the session may still exist.
  bool Finish();

 private:
  // The space of removed files returns this soon if no other mount can need them.
  static constexpr std::chrono::seconds kAloneDelay{1};
  // A renewal that is cancelled may still be applied, so the mount could not leave the volume
  // (Writer). It is waited for this long.
  static constexpr std::chrono::seconds kStopGrace{1};
  static constexpr std::chrono::seconds kReadQuotaEvery{3};

  std::vector<InodeRef> List() override;
  void Moved(const InodeRef& from, const Place& to) override;
  void Lost(const InodeRef& ref) override;

  SessionOptions SessionOptionsOfMount() const;
  // True if the error means that the mount will never have a session.
  bool NoteIfRefused(const Error& error);
  void RenewSession();
  // Returns at once if the last renewal is `behind`. False: the mount ends.
  bool AwaitTime(bool behind);
  // Runs `work` on a fiber of its own, again and again until Stop.
  void Repeat(std::chrono::nanoseconds period, const char* what, std::function<Status()> work);
  Status ReadQuota();
  // False: the mount ends.
  bool Pause(std::chrono::nanoseconds time);

  const Parts parts_;
  VolumeSession session_;
  TaskGroup tasks_;
  bool has_begun_ = false;  // a session; then of the renewing fiber
  // The record of the current epoch's session has existed at or after this monotonic time.
  std::atomic<int64_t> confirmed_ns_{INT64_MIN};
  uint64_t quota_reads_ = 0;  // since the first use of a directory quota; of the fiber that reads

  Mutex mutex_;
  fiber::CondVar changed_;
  bool left_ GUARDED_BY(mutex_) = false;  // something was removed since the last renewal
  bool urgent_ GUARDED_BY(mutex_) = false;
  bool stop_ GUARDED_BY(mutex_) = false;
  bool is_renewing_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_RENEWAL_H_
