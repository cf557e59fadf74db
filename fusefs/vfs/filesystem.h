// SPDX-License-Identifier: Apache-2.0
//
// Filesystem: the core of one mount. It puts the parts together, starts and stops them in order,
// and hands out the operations. It knows neither libfuse nor threads, so the simulator runs it too.
//
//   Filesystem filesystem(volume, options, {kernel, scheduler, rescue});
//   filesystem.Open();  filesystem.Start();
//   ... requests ...    filesystem.BeginEnd(time);  ... the last requests ...
//   filesystem.StopNotifying();  filesystem.Store(time);  filesystem.Leave();
#ifndef METARING_FUSEFS_VFS_FILESYSTEM_H_
#define METARING_FUSEFS_VFS_FILESYSTEM_H_

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "fusefs/vfs/operations/content.h"
#include "fusefs/vfs/operations/handles.h"
#include "fusefs/vfs/operations/metadata.h"
#include "fusefs/vfs/operations/names.h"
#include "fusefs/vfs/operations/removals.h"
#include "fusefs/vfs/renewal.h"
#include "fusefs/vfs/succession.h"
#include "fusefs/vfs/volume_stack.h"

namespace metaring::fusefs::vfs {

// All of it outlives the filesystem.
struct Environment {
  Kernel& kernel;
  Scheduler& scheduler;
  Rescue& rescue;
};

struct Statistics {
  uint64_t dirty_bytes = 0;  // of open files
  uint64_t late_flushes = 0;
  uint64_t files_lost = 0;
  Rescuer::Counts rescued = {};
  size_t open_files = 0;
  std::optional<writeback::BufferStats> buffer = {};
};

// The operations are thread-safe. The rest is for one caller, unless it says otherwise.
class Filesystem {
 public:
  Filesystem(VolumeAccess volume, Options options, const Environment& environment);
  // If it was started, call Store and Leave first.
  ~Filesystem();
  Filesystem(const Filesystem&) = delete;
  Filesystem& operator=(const Filesystem&) = delete;

  // Completes what an earlier mount has left, finds the root, and begins the session.
  Status Open();
  // Instead of Open, for a mount that another daemon has served. Until Start, it changes nothing
  // that would keep a third one from using the same state.
  Status Resume(SavedCore saved);
  // After the kernel has mounted it, and before the first request.
  void Start();
  // Makes the kernel send the dirty pages of all mappings. Call it while requests are still served,
  // if the mount ends with files open. A request that waits for the cluster can hold a page, so it
  // calls `cancel_requests` after `patience`. Thread-safe.
  Status CollectMappedPages(std::chrono::nanoseconds patience,
                            const std::function<void()>& cancel_requests);
  // No further request will come. Those that are running should end within `patience`.
  // Thread-safe.
  void BeginEnd(std::chrono::nanoseconds patience);
  // After the last request. `unblock` is called while a notification still waits for one.
  void StopNotifying(const std::function<void()>& unblock = nullptr);
  // Stores all changes, and rescues those that cannot be stored within `patience`. An error means
  // that changes are not stored and that no program has been told.
  Status Store(std::chrono::nanoseconds patience);
  // Gives up the locks, the session and the leases.
  void Leave();
  // Instead of those three, after Succession::TryFreeze. It keeps the locks and the session.
  SavedCore HandOver(std::chrono::nanoseconds patience);
  // After Leave: the session could not be ended.
  bool has_left_session_behind() const { return has_left_session_behind_; }

  Names& names() { return names_; }
  Removals& removals() { return removals_; }
  Metadata& metadata() { return metadata_; }
  Handles& handles() { return handles_; }
  Content& content() { return content_; }
  LockService& locks() { return locks_; }
  Succession& succession() { return succession_; }
  // Stores or rescues all acknowledged changes, those in shared mappings too. It waits `patience`
  // for the kernel to send their pages. Thread-safe.
  Status Sync(std::chrono::nanoseconds patience);
  // The losses so far. None while an open descriptor or the root has yet to report one, since the
  // counts do not say which. Thread-safe.
  Rescuer::Counts ReportedLosses() const;

  const Options& options() const { return options_; }
  const VolumeStack& volume() const { return stack_; }
  Ino root() const { return locator_.root(); }
  const InodeTable& inodes() const { return inodes_; }
  const NodeAliases& aliases() const { return inodes_.aliases(); }
  // Thread-safe.
  Statistics statistics();

 private:
  // For work in the background, whose changes take no write leases.
  struct BackgroundContext {
    explicit BackgroundContext(const VolumeStack& stack, client::Kv* instead = nullptr);
    const std::unique_ptr<client::Kv> kv;  // null without a buffer
    const Context context;
  };

  Status FindRoot();
  Renewal::Parts RenewalParts();
  Status AwaitSession(Ino directory);
  void StartBuffer();
  std::vector<Invalidator::Ticket> RequestMappedPages();
  bool AwaitMappedPages(std::span<const Invalidator::Ticket> drops,
                        std::chrono::nanoseconds timeout);

  const Options options_;
  const Environment environment_;
  VolumeStack stack_;
  Context context_;  // constant after the constructor
  const BackgroundContext background_context_;
  const BackgroundContext session_context_;

  InodeTable inodes_;
  MoveGate moves_;
  OpenCounts opens_;
  OpenDirectories directories_;
  StaleRetries retries_;
  PendingAtimes atimes_;
  const std::unique_ptr<KernelGrants> grants_;  // null without leases
  Losses losses_;
  Evictions evictions_;
  Invalidator invalidator_;
  Locator locator_;
  Rescuer rescuer_;
  Unflushed unflushed_;
  Attributes attributes_;
  KernelPages pages_;
  Revalidator revalidator_;
  LockService locks_;
  Coherence coherence_;
  Recalls recalls_;
  Background background_;
  Orphans orphans_;
  Doubts doubts_;
  std::optional<Renewal> renewal_;  // of a shared volume
  TaskGroup buffer_threads_;
  std::atomic<bool> is_storing_{false};
  bool keeps_session_ = false;  // for another daemon
  bool has_left_ = false;
  bool has_left_session_behind_ = false;

  const OperationParts parts_;
  Names names_{parts_};
  Removals removals_{parts_};
  Metadata metadata_{parts_};
  Handles handles_{parts_};
  Content content_{parts_};
  Succession succession_{parts_, rescuer_, grants_.get(), stack_.buffer()};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_FILESYSTEM_H_
