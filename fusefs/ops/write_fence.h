// SPDX-License-Identifier: Apache-2.0
//
// WriteFence: lets a mount make its changes of a file depend on a key, so that the cluster refuses
// them once the mount has lost its lock on that file. See fusefs/locks/README.md.
#ifndef METARING_FUSEFS_OPS_WRITE_FENCE_H_
#define METARING_FUSEFS_OPS_WRITE_FENCE_H_

#include "fusefs/meta/batch.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// Thread-safe.
class WriteFence {
 public:
  virtual ~WriteFence() = default;
  // The key that must exist when a change of `file` commits; empty: none. May wait. kIo: the file
  // must not be changed.
  virtual Result<Bytes> FenceKey(Ino file) = 0;
  // Called after that key was missing. Success: the caller may try again.
  virtual Status CheckFence() = 0;
};

// Commit (stored.h) for a change of the content or attributes of `file`, behind Context::fence.
Result<client::TransactReply> CommitFile(const Context& ctx, Batch& batch, Ino file);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_WRITE_FENCE_H_
