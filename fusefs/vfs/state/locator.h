// SPDX-License-Identifier: Apache-2.0
//
// Locator: finds the record of an inode that the kernel names by number, also while it moves.
#ifndef METARING_FUSEFS_VFS_STATE_LOCATOR_H_
#define METARING_FUSEFS_VFS_STATE_LOCATOR_H_

#include <chrono>
#include <functional>
#include <string>

#include "fusefs/cache/inode_table.h"
#include "fusefs/cache/move_gate.h"
#include "fusefs/cache/open_counts.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it.
class Locator {
 public:
  struct Parts {
    const Context& context;
    InodeTable& inodes;
    MoveGate& moves;
    OpenCounts& opens;
    bool has_leases = false;
    std::chrono::nanoseconds wait_max = {};
    std::function<bool(Ino)> has_changes = {};  // that are not stored yet
  };
  explicit Locator(Parts parts) : parts_(std::move(parts)) {}

  // Runs `operation(const InodeRef&)`. If the record is not where the table says because a move is
  // in progress, it waits for the move and tries again. kStale: the record is gone.
  // `opening`: handles that are counted already, but not open yet.
  template <typename Operation>
  auto WithRef(Ino ino, Operation operation, uint32_t opening = 0)
      -> decltype(operation(InodeRef{})) {
    for (int attempt = 1;; ++attempt) {
      const uint64_t moves_before = parts_.moves.ended();
      auto result = operation(RefOf(ino, opening));
      if (result || result.error().code != ErrorCode::kStale) return result;
      if (attempt == kAttemptsMax) return result;
      ASSIGN_OR_RETURN(const bool may_have_moved, MayHaveMoved(ino, moves_before));
      if (!may_have_moved && !parts_.inodes.TryLastSeen(ino)) return result;
    }
  }

  // The record, without unflushed changes.
  Result<Node> Load(Ino ino, uint32_t opening = 0);

  // The last attributes of an inode that this mount has removed. Nothing while a handle is open:
  // the file is still in use then, and only its record is current.
  std::optional<Inode> FindDiscarded(Ino ino) const;

  // The directory that the mount shows as its root. Set it before the first request.
  void SetRoot(const Node& root);
  Ino root() const { return root_; }

 private:
  static constexpr int kAttemptsMax = 16;

  InodeRef RefOf(Ino ino, uint32_t opening) const;
  Result<bool> MayHaveMoved(Ino ino, uint64_t moves_before);

  const Parts parts_;
  Ino root_ = kRootIno;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_LOCATOR_H_
