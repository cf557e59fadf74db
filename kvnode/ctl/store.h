// SPDX-License-Identifier: Apache-2.0
//
// Store: the keyspaces that a command works on, in a directory (client::Embedded) or of a cluster
// (client::RemoteCluster), so that commands are written once.
#ifndef METARING_KVNODE_CTL_STORE_H_
#define METARING_KVNODE_CTL_STORE_H_

#include <memory>
#include <string>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/embedded/embedded.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/ctl/instant.h"

namespace metaring::ctl {

// One caller. The operations, and their errors, are those of client::Embedded.
class Store {
 public:
  virtual ~Store() = default;

  // The Kv must not outlive this object.
  virtual Result<std::unique_ptr<client::Kv>> Open(const std::string& keyspace) = 0;
  // With its values as they are stored.
  virtual Result<client::OpenedKeyspace> OpenEncoded(const std::string& keyspace) = 0;
  virtual Result<std::unique_ptr<Instant>> OpenInstant(const std::string& keyspace,
                                                       const InstantOptions& options) = 0;
  // Slots over which keys are spread (placement::SlotOf); 1 of a directory.
  virtual Result<uint32_t> RingSize() = 0;
  virtual Result<client::KeyspaceInfo> Find(const std::string& keyspace) = 0;
  // Unlike Find, it does not use a cluster map that may be behind, unless the read mode is stale.
  virtual Result<client::KeyspaceInfo> FindCurrent(const std::string& keyspace) {
    return Find(keyspace);
  }
  virtual Result<client::KeyspaceInfo> Create(const std::string& keyspace,
                                              const client::KeyspaceOptions& options) = 0;
  virtual Result<std::vector<client::KeyspaceInfo>> List() = 0;
  virtual Status Finish(const std::string& keyspace) = 0;
  virtual Status Alter(const std::string& keyspace, const placement::HistoryChange& change) = 0;
  virtual Status Drop(const std::string& keyspace) = 0;
  // Null for a directory, which has no eventual keyspaces.
  virtual client::RemoteCluster* cluster() { return nullptr; }
  // Open and OpenEncoded read this snapshot of their keyspace from now on.
  virtual Status UseSnapshot(const std::string& name) = 0;
  // The snapshot that was opened last.
  virtual std::optional<client::CheckpointId> snapshot() const { return std::nullopt; }
};

// kBusy: another process has it open.
Result<std::unique_ptr<Store>> OpenEmbeddedStore(const std::string& directory,
                                                 store::IfMissing if_missing, const Clock& clock);

// Connected: a node has answered, so that what is wrong with addresses and certificates is told
// here, and soon.
Result<std::unique_ptr<client::RemoteCluster>> ConnectCluster(const client::RemoteOptions& options);
// The keyspaces of a cluster.
std::unique_ptr<Store> MakeRemoteStore(std::unique_ptr<client::RemoteCluster> cluster);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_STORE_H_
