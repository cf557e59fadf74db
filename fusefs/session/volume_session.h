// SPDX-License-Identifier: Apache-2.0
//
// VolumeSession: a mount's membership among the mounts of one volume. It makes files that are open
// here live on when others unlink, replace or rename them, and sees to it that what this mount, or
// one that died, has removed goes when nobody needs it any more. README.md has the reasoning.
#ifndef METARING_FUSEFS_SESSION_VOLUME_SESSION_H_
#define METARING_FUSEFS_SESSION_VOLUME_SESSION_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_set>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/stored.h"
#include "fusefs/session/others.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// What a mount has open. Called by the session's caller only.
class OpenInodes {
 public:
  virtual ~OpenInodes() = default;
  // Files that are open or have changes to store, where they were last seen.
  virtual std::vector<InodeRef> List() = 0;
  // Another mount has moved it there, or taken its last name.
  virtual void Moved(const InodeRef& from, const Place& to) = 0;
  // It is gone, or nobody knows where: this mount was silent for longer than its lease.
  virtual void Lost(const InodeRef& ref) = 0;
};

struct SessionOptions {
  std::string host;
  std::string mountpoint;
  std::chrono::milliseconds lease{20'000};  // 1 to kLeaseMsMax ms
  uint64_t daemon = 1;                      // as in SessionRecord
  // Called after each write of the session's record, with the monotonic time at which it was sent.
  // A new id means that the previous session has ended. Calls are serialized and must not wait.
  std::function<void(SessionId id, int64_t sent_at)> renewed = [](SessionId, int64_t) {};
  // Called with true before a renewal deletes leftovers, and with false afterwards.
  std::function<void(bool is_sweeping)> sweeping = [](bool) {};
  uint64_t lease_session = 0;  // as in SessionRecord
  // Set for a read-only mount, which follows and claims its open files but sweeps nothing. It does
  // not touch the volume's counter of numbers either, and takes its ids from this random seed.
  std::optional<uint64_t> reader_seed = std::nullopt;
  std::set<uint64_t> dead_daemons = {};  // as for Others
  // How often the session is renewed.
  std::chrono::nanoseconds period() const { return std::chrono::nanoseconds(lease) / 4; }
};

// What a daemon's successor needs to continue its session.
struct SavedSession {
  SessionId id;  // zero: none has begun
  std::vector<SessionId> former;
  uint64_t renewals = 0;
  Time since;
  int64_t renewed_ns = 0;  // monotonic
  uint64_t last_epoch = 0;
  std::vector<std::pair<Ino, Ino>> claims;
  bool follows_all = false;
};

// One caller, but for Context::epochs, which `ctx` must have. After an error nothing is lost: the
// next Renew goes on.
class VolumeSession {
 public:
  VolumeSession(const Context& ctx, OpenInodes& open, SessionOptions options);

  // Before the first file is opened.
  Status Begin();
  // Instead of End, and instead of Begin.
  SavedSession Save();
  Status Resume(const SavedSession& saved);
  // To be called each period(). Earlier, when alone(), gives back sooner what was removed. Gives
  // how many files were erased: content of theirs may wait for SweepVolume.
  Result<uint64_t> Renew();
  // Thread-safe; call it twice per period(). Renew can wait for another mount's lease for longer
  // than this session lasts. If Renew is late, this rewrites the record unchanged, which shows that
  // the mount is alive and does not count as a renewal.
  Status KeepAlive();
  // After the last file was closed.
  Status End();

  // The last renewal has left things to sweep, in order not to come too late for the next one.
  bool behind() const { return behind_; }
  // As of the last renewal, nobody else has the volume mounted.
  bool alone() const { return others_.empty(); }
  size_t mounts() const { return others_.size() + 1; }
  const SessionOptions& options() const { return options_; }

 private:
  // Leftovers that go when the other sessions have passed them.
  struct Waiting {
    std::shared_ptr<Epoch> epoch;  // null: of sessions that are over
    std::vector<keys::Note> notes;
    bool settled = false;  // no transaction adds anything any more; `notes` are all
    std::optional<Renewals> awaited;
  };

  struct Written {
    SessionId id = {};
    int64_t sent_at = 0;  // monotonic
  };

  void NoteWritten(Written written);
  Result<SessionId> NextId();
  SessionRecord RecordOf(uint64_t renewals) const;
  Status DeleteFormerSessions();
  Status BeginSession();
  Status BeginEpoch();
  // Of epochs that have ended: collects their notes once nothing is under way in them.
  Status SettleEpochs();
  // False: others have removed the record.
  Result<bool> RenewRecord();
  // Finds again what is open here and has moved, and claims what has lost its last name.
  Status FollowOpen(const std::vector<keys::Note>& notes);
  Status DropClaims(const std::unordered_set<Ino>& open);
  Result<std::vector<InodeRef>> Concerned(const std::vector<InodeRef>& open,
                                          const std::vector<keys::Note>& notes) const;
  Status Follow(const InodeRef& ref);
  Status Claim(const InodeRef& ref, const Stored& orphan);
  void Lose(const InodeRef& ref);
  // Takes over the leftovers of sessions that have ended or expired.
  void Inherit(const std::vector<keys::Note>& notes);
  Result<uint64_t> SweepWaiting();
  // Until `deadline` of the monotonic clock. What must stay for now is in `later`.
  Result<uint64_t> Sweep(std::vector<keys::Note>& notes, int64_t deadline,
                         std::vector<keys::Note>& later);

  const Context& ctx_;
  OpenInodes& open_;
  const SessionOptions options_;
  SessionId id_;                   // zero: none has begun
  std::vector<SessionId> former_;  // earlier sessions, whose expired record may still exist
  uint64_t last_reader_id_ = 0;
  uint64_t last_inherited_epoch_ = 0;  // of the daemons that had this session before
  uint64_t renewals_ = 0;
  Time since_;
  Others others_;
  std::vector<Waiting> waiting_;
  std::map<Ino, Ino> claims_;  // orphans that are open here, and the homes of their claims
  std::set<Ino> lost_;         // of what is open
  bool behind_ = false;
  bool follow_all_ = false;  // this session has begun while files were open
  Mutex mutex_;
  Written written_ GUARDED_BY(mutex_);  // the last acknowledged write of the record
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_SESSION_VOLUME_SESSION_H_
