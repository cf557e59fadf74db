// SPDX-License-Identifier: Apache-2.0
//
// Source: the SOURCE argument, opened: embedded:DIR, the whole store in this process on one
// directory; or HOST:PORT[,HOST:PORT...]/VOLUME, a volume of a cluster, whose nodes may also be in
// a list: file:LIST/VOLUME; or /VOLUME, with the nodes that the config file has. The form with
// hosts may go on with a directory of the volume: HOST:PORT/VOLUME/sub/dir.
#ifndef METARING_FUSEFS_MOUNT_SETUP_SOURCE_H_
#define METARING_FUSEFS_MOUNT_SETUP_SOURCE_H_

#include <memory>
#include <string>

#include "fusefs/meta/volume.h"
#include "fusefs/mount/setup/options.h"
#include "kvnode/client/discovery/node_list.h"
#include "kvnode/client/embedded/embedded.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::fusefs::mount {

struct Source {
  std::string directory;       // embedded: absolute; empty: a cluster
  client::NodeList endpoints;  // of a cluster; empty: those of the config file
  std::string volume;          // of a cluster
  std::string subdirectory;    // of that volume; empty: its root
  // What an earlier daemon of the mount knew. These nodes are tried besides `endpoints`.
  std::string cluster_id{};
  std::vector<client::Endpoint> known_nodes{};

  bool embedded() const { return !directory.empty(); }
  std::string ToString() const;
};
// kInvalidArgument says what a SOURCE looks like.
Result<Source> ParseSource(const std::string& text);
// The name of the volume.
std::string VolumeOf(const Source& source, const MountOptions& options);
// How long an operation of a file in a cluster may take, or with `hard` one attempt at it.
std::chrono::milliseconds OpTimeoutOf(const MountOptions& options);

// Opens the store in a directory. While another process is letting go of it (its mount is gone, but
// it has not ended) this waits, for at most kBusyWaitMax; then it is kBusy.
Result<std::unique_ptr<client::Embedded>> OpenStore(const std::string& directory,
                                                    store::IfMissing if_missing,
                                                    const Clock& clock);

// Before an upgrade closes a store: its path must still lead to it, or nobody could open it again.
Status CheckStoreIsInUse(const std::string& directory);

// One caller. Members end in the reverse order: the volume's Kv before what it is of.
struct OpenedVolume {
  std::unique_ptr<client::Embedded> store;         // or
  std::unique_ptr<client::RemoteCluster> cluster;  // this
  std::unique_ptr<client::Kv> kv;
  Volume volume;
  bool created = false;  // it did not exist before
};

// Opens the volume, or makes store, keyspace and volume as `options` say (never when read-only). An
// option that was fixed at creation and differs is kInvalidArgument; limits that differ are
// changed.
Result<OpenedVolume> OpenVolume(const Source& source, const MountOptions& options,
                                const Clock& clock);
// Opens only the keyspace, and leaves OpenedVolume::volume empty.
Result<OpenedVolume> OpenSource(const Source& source, const MountOptions& options,
                                const Clock& clock);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_SOURCE_H_
