// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/node_image.h"

#include <vector>

#include "kvnode/base/check.h"

namespace metaring::sim {

NodeImage ImageOf(SimNode& node) {
  NodeImage image;
  const std::vector<std::string> names = *node.disk().List();
  for (const std::string& name : names) {
    const auto file = node.disk().Open(name);
    image.files[name] = *(*file)->ReadAt(0, *(*file)->Size());
  }
  const auto view = node.store().NewView();
  const auto cursor = (*view)->NewCursor();
  for (cursor->Seek({}, {}); cursor->Valid(); cursor->Next()) {
    image.pairs.emplace(cursor->key(), cursor->value());
  }
  return image;
}

void RestoreImage(SimNode& node, const NodeImage& image) {
  const NodeImage now = ImageOf(node);
  for (const auto& [name, bytes] : now.files) CHECK(node.disk().Remove(name));
  for (const auto& [name, bytes] : image.files) {
    const auto file = node.disk().Create(name);
    CHECK((*file)->WriteAt(0, bytes) && (*file)->Sync());
  }
  CHECK(node.disk().SyncDirectory());
  {
    const auto txn = node.store().Begin();
    for (const auto& [key, value] : now.pairs) (*txn)->Delete(key);
    for (const auto& [key, value] : image.pairs) (*txn)->Put(key, value);
    (*txn)->Commit(node.store().applied() + 1);
  }
  CHECK(node.store().Flush());
}

}  // namespace metaring::sim
