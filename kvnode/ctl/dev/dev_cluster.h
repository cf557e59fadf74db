// SPDX-License-Identifier: Apache-2.0
//
// A cluster on one's own machine, for trying and developing: kvnode processes on loopback, their
// own CA, certificates for an admin and for a client, all in one directory.
//
//   DIR/metaring-dev          marks the directory as one of these; locked while somebody changes it
//   DIR/pki/                  ca, node-1, node-2, ..., admin, client: .crt and .key
//   DIR/node-N/kvnode.toml    what the node is started with; written last when a node is made
//   DIR/node-N/{data/,kvnode.log,pid}
//   DIR/kvctl.toml            all endpoints with the admin's certificate
//   DIR/client.toml           all endpoints with the client's
//
// A process is the node when the file pid names it and its command line is the one it was given.
#ifndef METARING_KVNODE_CTL_DEV_DEV_CLUSTER_H_
#define METARING_KVNODE_CTL_DEV_DEV_CLUSTER_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/ctl/dev/dev_files.h"

namespace metaring::ctl {

inline constexpr uint32_t kDevRingSize = 64;
inline constexpr unsigned kDevNodesMax = 256;

struct DevNode {
  unsigned number = 0;        // also its node id
  std::string name;           // node-1
  std::string rack;           // empty: none
  std::string endpoint;       // HOST:PORT for clients
  std::string peer_endpoint;  // HOST:PORT for nodes
  std::string http_endpoint;  // HOST:PORT of /metrics; empty: as kvnode has it by default
  std::string config_file;
  std::string log_file;
  std::optional<pid_t> pid;  // nothing: it is not running
};

struct DevWish {
  unsigned nodes = 0;  // 0: as many as there are, or one
  // So many racks, which the nodes that are made now take in turn. 0: as many as the nodes that are
  // there have, or none.
  unsigned racks = 0;
  uint32_t ring_size = kDevRingSize;  // of a cluster that is made now
};

// One caller. Nothing of it runs on its own: the nodes live on after this object.
class DevCluster {
 public:
  // Of an absolute path.
  explicit DevCluster(std::string directory) : directory_(std::move(directory)) {}

  std::string Path(const std::string& file) const { return directory_ + "/" + file; }
  std::string admin_config() const { return Path("kvctl.toml"); }
  std::string client_config() const { return Path("client.toml"); }

  // Makes the nodes that are missing, starts those that do not run, waits until they answer and
  // makes one cluster of them. kExists: the directory holds something else; kBusy: somebody else is
  // at it; kInvalidArgument: there are more nodes than are wished for. `say` as SetUpCluster's.
  Status Up(const DevWish& wish, const Say& say) const;
  // Asks the running nodes which nodes were removed from the cluster, and leaves those out from now
  // on. Their directories stay, so that their numbers are not used again.
  Status NoteRemoved() const;
  // From node-1 on, without removed nodes. kNotFound: there is no such cluster.
  Result<std::vector<DevNode>> Look() const;
  // Ends the nodes by SIGTERM, all at once, and waits for them.
  Status Down() const;

 private:
  Status RefuseForeign() const;
  Result<DevNode> LookAt(unsigned number) const;
  unsigned NumbersUsed() const;
  // Returns the ports of the new nodes, which the caller keeps until the nodes listen on them.
  Result<std::vector<ReservedPort>> MakeMissing(const DevWish& wish,
                                                const std::vector<DevNode>& there) const;
  Status MakeNode(unsigned number, unsigned racks, std::span<const ReservedPort> ports) const;
  Status WriteClientConfigs(const std::vector<DevNode>& nodes) const;
  Result<pid_t> Start(const DevNode& node) const;
  Status AwaitAnswer(const DevNode& node) const;
  Status Join(const std::vector<DevNode>& nodes, const DevWish& wish, const Say& say) const;

  const std::string directory_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DEV_DEV_CLUSTER_H_
