// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/file_version.h"

#include <algorithm>

namespace metaring::fusefs {

uint64_t FileVersion(const Node& node) {
  if (node.version == 0) return 0;
  // Record versions are per slot, and start again in a restored volume.
  uint64_t mixed = MixBits(node.inode.ino.value(), node.place.parent.value());
  mixed = MixBits(mixed, node.version);
  // A directory's change time also moves with its entries.
  if (!node.inode.IsDirectory()) {
    mixed = MixBits(mixed, static_cast<uint64_t>(NanosFromTime(node.inode.ctime)));
  }
  return std::max<uint64_t>(mixed >> 11, 1);
}

}  // namespace metaring::fusefs
