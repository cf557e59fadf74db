// SPDX-License-Identifier: Apache-2.0
//
// Instant: a keyspace as it was at one moment, for who reads all of it while others write: a
// checkpoint of a cluster, or a directory, which nobody else has open. An eventual keyspace has no
// checkpoints, so its Instant reads each key as it is when its turn comes.
#ifndef METARING_KVNODE_CTL_INSTANT_H_
#define METARING_KVNODE_CTL_INSTANT_H_

#include <chrono>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/client/embedded/embedded.h"
#include "kvnode/client/remote/remote_admin.h"

namespace metaring::ctl {

// Thread-safe.
class Instant {
 public:
  virtual ~Instant() = default;

  const client::KeyspaceInfo& info() const { return info_; }
  // What can be read at the same time: each key is in one of them.
  virtual size_t parts() const = 0;
  // One page of a part, values as they are stored. Behind key K it goes on with the cursor K '\0'.
  // Siblings may be withheld (withheld.h); Export has them. kNotFound: the instant is over.
  virtual Result<client::ScanPage> Scan(size_t part, const client::ScanRequest& request) = 0;
  // The keys are in one part. Only a strong keyspace of a cluster has this.
  virtual Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> /*keys*/) {
    return Fail(ErrorCode::kUnsupported, "this keyspace can only be scanned");
  }
  // One page of the versions in a part, with their times and deadlines.
  virtual Result<state::ExportPage> Export(size_t part, state::VersionCursor start) = 0;
  // Whether Scan would lose something that Export has: history or a TTL.
  virtual Result<bool> NeedsExport() = 0;

  // What another process can have the same instant by, while it lasts; nothing: it cannot.
  virtual std::optional<client::CheckpointId> id() const = 0;
  // Says that it is used, which is to be done several times in its idle time. kNotFound: it is
  // over.
  virtual Status Renew() = 0;
  // It is not used any more, by anybody.
  virtual Status End() = 0;

 protected:
  explicit Instant(client::KeyspaceInfo info) : info_(std::move(info)) {}

 private:
  const client::KeyspaceInfo info_;
};

struct InstantOptions {
  std::optional<client::CheckpointId> id;  // one that is there; nothing: now
  std::chrono::seconds idle{600};          // of a new one
};

// `keyspace` of a directory that is open here alone. kUnsupported with an id.
Result<std::unique_ptr<Instant>> InstantOfDirectory(client::Embedded& store,
                                                    const std::string& keyspace,
                                                    const InstantOptions& options);
// Errors of RemoteAdmin::CreateCheckpoint; with an id kNotFound: it is over.
Result<std::unique_ptr<Instant>> InstantOfCluster(client::RemoteCluster& cluster,
                                                  const client::KeyspaceInfo& keyspace,
                                                  uint32_t ring_size,
                                                  const InstantOptions& options);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_INSTANT_H_
