// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/batch_view.h"

#include "kvnode/base/wake_batch.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::server {
namespace {

// Of a thread's batch.
struct SharedView {
  const store::Store* store = nullptr;
  uint64_t applied = 0;  // the store's, before the View was taken
  std::unique_ptr<store::View> view;
};
thread_local SharedView shared_view;

}  // namespace

Result<BatchView> BatchView::Take(const store::Store& store) {
  // What a fiber works for may have arrived after its thread's batch began.
  if (!WakeBatch::IsOpen() || fiber::CurrentTask() != nullptr) {
    ASSIGN_OR_RETURN(auto own, store.NewView());
    return BatchView(std::move(own));
  }
  const uint64_t applied = store.applied();
  const bool holds = shared_view.store == &store && shared_view.applied == applied;
  if (!holds) {
    // Not held while others are woken, who may have to wait for the pages that it pins.
    if (shared_view.store == nullptr) WakeBatch::AtEnd([] { shared_view = {}; });
    shared_view = {&store, applied, nullptr};
  }
  if (shared_view.view == nullptr) {
    ASSIGN_OR_RETURN(shared_view.view, store.NewView());
  }
  return BatchView(*shared_view.view);
}

}  // namespace metaring::server
