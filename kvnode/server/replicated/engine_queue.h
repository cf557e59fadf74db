// SPDX-License-Identifier: Apache-2.0
//
// EngineQueue: the engine, for whoever is not on its loop: what a node's EngineLoop is to them, and
// in the simulator a node without threads.
#ifndef METARING_KVNODE_SERVER_REPLICATED_ENGINE_QUEUE_H_
#define METARING_KVNODE_SERVER_REPLICATED_ENGINE_QUEUE_H_

#include <functional>

#include "kvnode/strong/engine.h"

namespace metaring::server {

// Thread-safe.
class EngineQueue {
 public:
  // It may call the engine, and is not to wait.
  using Task = std::function<void(strong::Engine&)>;

  virtual ~EngineQueue() = default;
  // Runs it on the engine's loop, behind all that were posted before. False, and it is not run: the
  // engine is not there yet, or about to end.
  virtual bool Post(Task task) = 0;
  virtual const strong::ReadTable& reads() const = 0;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_ENGINE_QUEUE_H_
