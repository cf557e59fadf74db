// SPDX-License-Identifier: Apache-2.0
//
// What the handles of the public headers hold. For the sources of the library; not installed.
#ifndef METARING_KVNODE_CLIENT_METARING_CORES_H_
#define METARING_KVNODE_CLIENT_METARING_CORES_H_

#include <unistd.h>

#include <atomic>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "kvnode/client/config/client_config.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/metaring/client.h"
#include "kvnode/client/metaring/keyspace.h"
#include "kvnode/client/metaring/transaction.h"
#include "kvnode/client/remote/eventual_kv.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/remote_kv.h"

namespace metaring {

// A shared object that a forked child does not destroy: its destructor would wait for threads that
// only the parent has, and end the parent's sessions.
template <typename T>
std::shared_ptr<T> OwnedByThisProcess(std::unique_ptr<T> object) {
  return {object.release(), [owner = ::getpid()](T* owned) {
            if (::getpid() == owner) delete owned;
          }};
}

class ClientCore {
 public:
  explicit ClientCore(std::unique_ptr<client::RemoteCluster> cluster)
      : cluster_(std::move(cluster)) {}
  client::RemoteCluster& cluster() { return *cluster_; }
  // Every operation begins with this. A forked child has the parent's connections and request ids,
  // and none of its threads.
  Status CheckProcess() const {
    if (::getpid() == process_) return {};
    return Fail(ErrorCode::kUnsupported,
                "this client was opened before fork() and cannot be used in the child process; "
                "call Client::Open in the child");
  }
  // For operations that choose the cluster: also compares the seeds, once (seed_check.h).
  Status CheckProcessAndSeeds();
  // The handles of a keyspace share its read cache, so that each sees the writes of the others.
  std::shared_ptr<client::RemoteKv> OpenKv(const client::KeyspaceInfo& info,
                                           std::optional<state::CheckpointId> snapshot);

 private:
  const pid_t process_ = ::getpid();
  const std::unique_ptr<client::RemoteCluster> cluster_;
  std::atomic<bool> seeds_agree_{false};
  Mutex mutex_;
  std::map<KeyspaceId, std::weak_ptr<client::RemoteKv>> caching_ GUARDED_BY(mutex_);
};

class Session::Core : public client::ReadSession {};

// Constant once a handle has it. Copies share the connection and the cache.
class KeyspaceCore {
 public:
  KeyspaceCore(std::shared_ptr<ClientCore> owner, const client::KeyspaceInfo& info,
               std::optional<state::CheckpointId> snapshot = std::nullopt)
      : owner_(std::move(owner)), info_(info), kv_(owner_->OpenKv(info, snapshot)) {}

  Status CheckProcess() const { return usable ? owner_->CheckProcess() : usable; }
  // The same, and that the keyspace is eventual, as `what` requires.
  Status CheckEventual(std::string_view what) const;
  // A copy to set the option `what` in.
  std::shared_ptr<KeyspaceCore> CopyFor(std::string_view what) const;
  client::RemoteKv& kv() { return *kv_; }
  client::EventualKv* eventual() const { return kv_->eventual().get(); }
  const client::KeyspaceInfo& info() const { return info_; }
  const client::KeyspaceOptions& options() const { return info_.options; }
  client::RemoteKv::TimePoint DeadlineOf(const CallOptions& options) const {
    if (options.deadline.count() <= 0) return owner_->cluster().DefaultDeadline();
    return std::chrono::steady_clock::now() + options.deadline;
  }

  client::EventualOptions eventual_options;
  std::shared_ptr<const MergeFunction> merge;
  Status usable;  // an error if an option does not apply to the keyspace

 private:
  const std::shared_ptr<ClientCore> owner_;
  const client::KeyspaceInfo info_;
  const std::shared_ptr<client::RemoteKv> kv_;
};

// The one value of a record with siblings. kConflict if they differ and `merge` is null.
Result<Record> MergedRecord(const client::Record& record, const MergeFunction* merge);

class Operation::Core {
 public:
  explicit Core(client::RemoteKv::Handle handle) : handle_(std::move(handle)) {}
  void Cancel() {
    if (handle_ != nullptr && ::getpid() == process_) handle_->Cancel();
  }

 private:
  const pid_t process_ = ::getpid();
  const client::RemoteKv::Handle handle_;
};

class Transaction::Core {
 public:
  client::Transaction transaction;
};

}  // namespace metaring

#endif  // METARING_KVNODE_CLIENT_METARING_CORES_H_
