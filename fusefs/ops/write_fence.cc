// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/write_fence.h"

#include <utility>

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

Result<client::TransactReply> CommitFile(const Context& ctx, Batch& batch, Ino file) {
  if (ctx.fence == nullptr) return Commit(ctx, batch);
  ASSIGN_OR_RETURN(Bytes key, ctx.fence->FenceKey(file));
  if (key.empty()) return Commit(ctx, batch);
  // Last, because the first compare selects the slot that remembers the outcome.
  const size_t fence_compare = batch.RequireExists(std::move(key));
  ASSIGN_OR_RETURN(client::TransactReply reply, Commit(ctx, batch));
  if (!reply.succeeded && reply.failed_compare == fence_compare) {
    RETURN_IF_ERROR(ctx.fence->CheckFence());
  }
  return reply;
}

}  // namespace metaring::fusefs
