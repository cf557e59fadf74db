// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/batch_view.h"

#include <gtest/gtest.h>

#include "kvnode/base/wake_batch.h"

namespace metaring::server {
namespace {

// A store in memory that knows which Views are open.
class CountingStore : public store::Store {
 public:
  class CountedView : public store::View {
   public:
    CountedView(const CountingStore& store, std::unique_ptr<store::View> view)
        : store_(store), view_(std::move(view)) {
      ++store_.taken;
      ++store_.open;
    }
    ~CountedView() override { --store_.open; }
    CountedView(const CountedView&) = delete;
    CountedView& operator=(const CountedView&) = delete;
    Result<std::optional<ByteView>> Get(ByteView key) const override { return view_->Get(key); }
    std::unique_ptr<store::Cursor> NewCursor() const override { return view_->NewCursor(); }

   private:
    const CountingStore& store_;
    const std::unique_ptr<store::View> view_;
  };

  Result<std::unique_ptr<store::View>> NewView() const override {
    ASSIGN_OR_RETURN(auto view, store_->NewView());
    return std::make_unique<CountedView>(*this, std::move(view));
  }
  Result<std::unique_ptr<store::Txn>> Begin() override { return store_->Begin(); }
  uint64_t applied() const override { return store_->applied(); }
  uint64_t flushed() const override { return store_->flushed(); }
  Status Flush() override { return store_->Flush(); }
  store::Usage usage() const override { return store_->usage(); }

  void Put(ByteView key, ByteView value) {
    const auto txn = *Begin();
    txn->Put(key, value);
    txn->Commit(applied() + 1);
  }

  mutable int taken = 0;
  mutable int open = 0;

 private:
  const std::unique_ptr<store::Store> store_ = store::NewMemoryStore();
};

std::optional<Bytes> ValueOf(const store::Store& store, ByteView key) {
  const Result<BatchView> view = BatchView::Take(store);
  const auto value = (**view).Get(key);
  if (!*value) return std::nullopt;
  return Bytes(**value);
}

TEST(BatchView, IsSharedInABatchAndEndsWithIt) {
  CountingStore store;
  store.Put("k", "v");
  {
    const WakeBatch batch;
    WakeBatch::Wake([&] { EXPECT_EQ(store.open, 0) << "whoever is woken may wait for its pages"; });
    for (int i = 0; i < 3; ++i) EXPECT_EQ(ValueOf(store, "k"), "v");
    EXPECT_EQ(store.taken, 1);
    EXPECT_EQ(store.open, 1);
  }
  EXPECT_EQ(store.open, 0);
}

TEST(BatchView, ShowsWhatIsCommittedMeanwhile) {
  CountingStore store;
  const WakeBatch batch;
  EXPECT_EQ(ValueOf(store, "k"), std::nullopt);
  store.Put("k", "v");
  EXPECT_EQ(ValueOf(store, "k"), "v");
  EXPECT_EQ(store.open, 1);
}

TEST(BatchView, IsOfTheStoreThatWasNamed) {
  CountingStore store;
  CountingStore other;
  store.Put("k", "v");
  other.Put("k", "of the other");
  const WakeBatch batch;
  EXPECT_EQ(ValueOf(store, "k"), "v");
  EXPECT_EQ(ValueOf(other, "k"), "of the other");
  EXPECT_EQ(ValueOf(store, "k"), "v");
}

TEST(BatchView, WithoutABatchIsItsTakersOwn) {
  CountingStore store;
  ValueOf(store, "k");
  ValueOf(store, "k");
  EXPECT_EQ(store.taken, 2);
  EXPECT_EQ(store.open, 0);
}

}  // namespace
}  // namespace metaring::server
