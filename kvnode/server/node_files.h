// SPDX-License-Identifier: Apache-2.0
//
// NodeFiles: the file service (thrift/files.thrift) of a node. With node.cc it is the composition
// root, and the only place where the server meets fusefs.
#ifndef METARING_KVNODE_SERVER_NODE_FILES_H_
#define METARING_KVNODE_SERVER_NODE_FILES_H_

#include <functional>
#include <memory>
#include <optional>

#include "kvnode/base/clock.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/handler.h"
#include "kvnode/state/checkpoint.h"

namespace metaring::server {

class Front;
class WatchService;

// kUnsupported for a checkpoint that is no snapshot: its expiry would look like a missing file.
Status CheckIsNowOrSnapshot(std::optional<state::CheckpointId> at);

// One caller. Requests run on `fibers()`, of which Front bounds the number.
class NodeFiles {
 public:
  // A keyspace with all its slots. It checks no grants. `stale`: any replica serves its reads.
  using OpenKv = std::function<Result<std::unique_ptr<client::Kv>>(
      const client::KeyspaceInfo&, bool stale, std::optional<state::CheckpointId> at)>;

  // `clock` outlives it.
  NodeFiles(const Clock& clock, OpenKv open_kv);
  ~NodeFiles();  // after Stop, or without a Start
  NodeFiles(const NodeFiles&) = delete;
  NodeFiles& operator=(const NodeFiles&) = delete;

  fiber::Pool& fibers();
  // file_watch runs on `watches`, which must be stopped first.
  void AddMethods(Front& front, rpc::Dispatcher& dispatcher, WatchService& watches);

  void Start();
  // Closes the open volumes, which takes at most about a second. Call it while the node can
  // still reach their slots. Later requests open their volume again, so it may be repeated.
  void CloseVolumes();
  // After CloseVolumes, when no request arrives any more and every call of a Kv fails at once.
  void Stop();

 private:
  class Core;
  const std::unique_ptr<Core> core_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_NODE_FILES_H_
