// SPDX-License-Identifier: Apache-2.0
//
// BatchView: the state of a store as of now, for one read. Reads that a thread serves in one batch
// (wake_batch.h) share a View as long as nothing is committed: a new one would show the same, and
// taking it costs as much as finding a key.
//
// What is asked in a batch had arrived before the batch began (rpc/link.h), so that a commit that
// is just becoming visible need not be seen by it.
#ifndef METARING_KVNODE_SERVER_REPLICATED_BATCH_VIEW_H_
#define METARING_KVNODE_SERVER_REPLICATED_BATCH_VIEW_H_

#include <memory>
#include <utility>

#include "kvnode/store/store.h"

namespace metaring::server {

// One caller: the thread that took it, which does not keep it over the end of its batch.
class BatchView {
 public:
  // Shows all commits that store.applied() stood for when it was called. Errors are NewView's.
  static Result<BatchView> Take(const store::Store& store);

  const store::View& operator*() const { return *view_; }

 private:
  explicit BatchView(const store::View& shared) : view_(&shared) {}
  explicit BatchView(std::unique_ptr<store::View> own) : own_(std::move(own)), view_(own_.get()) {}

  std::unique_ptr<store::View> own_;  // null: it is the batch's
  const store::View* view_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_BATCH_VIEW_H_
