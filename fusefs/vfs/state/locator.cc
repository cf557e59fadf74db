// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/locator.h"

namespace metaring::fusefs::vfs {

// A caller that has the file closed wants whatever has its name now, and looks the name up again
// after kStale. Under leases the kernel's names are current, so only an open asks for that.
InodeRef Locator::RefOf(Ino ino, uint32_t opening) const {
  InodeRef ref = parts_.inodes.Find(ino).value_or(InodeRef{ino, Place{}});
  const bool wants_name = parts_.context.shared && (opening > 0 || !parts_.has_leases);
  ref.closed = wants_name && parts_.opens.handles(ino) <= opening && !parts_.has_changes(ino);
  return ref;
}

std::optional<Inode> Locator::FindDiscarded(Ino ino) const {
  std::optional<Inode> last = parts_.inodes.FindErased(ino);
  if (last && last->IsRegular() && parts_.opens.handles(ino) > 0) last.reset();
  return last;
}

Result<bool> Locator::MayHaveMoved(Ino ino, uint64_t moves_before) {
  if (parts_.inodes.FindErased(ino)) return false;
  if (parts_.moves.ended() != moves_before) return true;
  RETURN_IF_ERROR(parts_.moves.AwaitMoves(parts_.wait_max));
  return parts_.moves.ended() != moves_before;
}

Result<Node> Locator::Load(Ino ino, uint32_t opening) {
  const auto get = [this](const InodeRef& ref) {
    Result<Node> node = GetAttr(parts_.context, ref);
    // Another mount has moved it.
    if (parts_.context.shared && node && node->place != ref.place && !ref.directory) {
      parts_.inodes.MoveFrom(ref.ino, ref.place, node->place);
    }
    return node;
  };
  return WithRef(ino, get, opening);
}

void Locator::SetRoot(const Node& root) {
  // A reference that the kernel never gives back.
  parts_.inodes.Remember(root.ref());
  root_ = root.inode.ino;
}

}  // namespace metaring::fusefs::vfs
