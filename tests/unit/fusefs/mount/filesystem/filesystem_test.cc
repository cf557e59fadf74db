// SPDX-License-Identifier: Apache-2.0
//
// A flush that ends between the read of a record and the overlay of pending changes.
#include "fusefs/mount/filesystem/filesystem.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs::mount {
namespace {

// Runs `after_get` once, when a read has its answer but has not returned it.
class SlowReplyKv : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    auto record = PassingKv::Get(key);
    if (const auto action = std::exchange(after_get, nullptr)) action();
    return record;
  }

  std::function<void()> after_get;
};

// The parameter: the writer also closes the file, so that nothing of it stays in memory.
class OvertakenRead : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    filesystem_.inodes.Remember(node_.ref());
    const auto file = filesystem_.files.Acquire(node_);
    ASSERT_TRUE(file->Write(0, "line", false));
    kv_.after_get = [this, file] {
      ASSERT_TRUE(file->WriteBack());
      if (GetParam()) filesystem_.files.Release(node_.inode.ino);
    };
  }

  TestVolume volume_;
  SlowReplyKv kv_{volume_.kv()};
  const Node node_ = volume_.MakeFile("f");
  Filesystem filesystem_{volume_.ctx().Over(kv_), {}};
};

INSTANTIATE_TEST_SUITE_P(Closing, OvertakenRead, ::testing::Bool());

TEST_P(OvertakenRead, AttributesHaveTheFlushedSize) {
  EXPECT_EQ(filesystem_.Attributes(node_.inode.ino).value().size, 4);
}

TEST_P(OvertakenRead, AnEntryHasTheFlushedSize) {
  const FlushMark mark = filesystem_.Mark();
  const Node found = Lookup(filesystem_.context, kRootIno, "f").value();
  ASSERT_EQ(found.inode.size, 0);
  EXPECT_EQ(filesystem_.GiveEntry(found, mark).value().attr.st_size, 4);
}

}  // namespace
}  // namespace metaring::fusefs::mount
