// SPDX-License-Identifier: Apache-2.0
//
// Layers: what lies above LMDB at a moment, and the board from which readers take it.
#ifndef METARING_KVNODE_STORE_LAYERS_H_
#define METARING_KVNODE_STORE_LAYERS_H_

#include <cstdint>
#include <memory>

#include "kvnode/base/board.h"
#include "kvnode/store/lmdb_env.h"
#include "kvnode/store/overlay.h"
#include "kvnode/store/value_files.h"

namespace metaring::store {

// Immutable, but that `active` is written to.
struct Layers {
  std::shared_ptr<Overlay> active;
  std::shared_ptr<Overlay> frozen;  // being flushed; may be null
  // The last LMDB commit that was known when these were the layers. The next one may be there
  // already, which makes no difference to a reader: it holds the oldest of these overlays, or only
  // extends the key index.
  uint64_t base_commit = 0;
  std::shared_ptr<LmdbEnv> env;  // readers keep a file open that a compaction has replaced
  const ValueFiles* value_files = nullptr;
  std::shared_ptr<const void> pin;  // ValueReclaimer::pin as of base_commit
  bool is_indexed = false;          // base_commit has a key index

  uint64_t base_commit_max() const { return base_commit + 1; }
};

using LayerBoard = Board<Layers>;

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_LAYERS_H_
