// SPDX-License-Identifier: Apache-2.0
//
// The volume's usage after a client has crashed during a removal, or has raced with a sweep.
#include <gtest/gtest.h>

#include <atomic>
#include <climits>
#include <functional>
#include <string>
#include <vector>

#include "fusefs/path/files.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

class CrashingKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    before_transaction();
    if (--transactions_left < 0) return Fail(ErrorCode::kInternal, "the client has crashed");
    return PassingKv::Transact(transaction);
  }

  std::atomic<int> transactions_left = INT_MAX;
  std::function<void()> before_transaction = [] {};
};

// Fills the directories, the first of which is "d", and removes that with so many transactions.
// False if those were enough.
bool CrashInRemoval(TestVolume& volume, const std::vector<std::string>& directories,
                    int transactions) {
  const SystemClock clock;
  for (const std::string& directory : directories) {
    const auto files = Files::Open(volume.kv(), clock).value();
    EXPECT_OK(files->Make(directory, S_IFDIR | 0755, {}));
    EXPECT_OK(files->Make(directory + "/f", S_IFREG | 0644, {}));
    EXPECT_OK(files->Write(directory + "/f", WriteMode::kAppend, 0, "content"));
  }
  CrashingKv kv(volume.kv());
  kv.transactions_left = transactions;
  const Status removed = Files::Open(kv, clock).value()->RemoveAll("d");
  EXPECT_TRUE(removed || kv.transactions_left < 0);
  return kv.transactions_left < 0;
}

TEST(CrashedRemoval, TheNextRemovalBesideItCorrectsTheUsage) {
  const SystemClock clock;
  for (const auto& directories : {std::vector<std::string>{"d"}, {"d", "d/a", "d/b"}}) {
    for (int transactions = 0;; ++transactions) {
      TestVolume volume;
      if (!CrashInRemoval(volume, directories, transactions)) break;
      {
        const auto files = Files::Open(volume.kv(), clock).value();
        if (!files->Stat("d", Follow::kAll)) {
          ASSERT_OK(files->Make("d", S_IFREG | 0644, {}));
        }
        ASSERT_OK(files->RemoveAll("d"));
      }
      const VolumeUsage usage = StatVolume(volume.ctx()).value();
      EXPECT_EQ(usage.inodes_used, 1U) << transactions;
      EXPECT_EQ(usage.bytes_used, 0U) << transactions;
    }
  }
}

TEST(CrashedRemoval, AnUpdateThatMeetsTheQuotaFreesTheRemovedFiles) {
  const SystemClock clock;
  VolumeOptions options;
  options.inodes_max = 3;
  for (int transactions = 0;; ++transactions) {
    TestVolume volume(options);
    if (!CrashInRemoval(volume, {"d"}, transactions)) break;
    const auto files = Files::Open(volume.kv(), clock).value();
    if (files->Stat("d/f", Follow::kAll) || files->Make("new", S_IFREG | 0644, {})) continue;
    EXPECT_TRUE(files->Make("new", S_IFREG | 0644, {}).has_value()) << transactions;
  }
}

TEST(RacingLedgers, AQuietDirectoryIsMovedOnceBesideABusyOne) {
  TestVolume volume;
  const Ino quiet = volume.MakeDirectory("quiet").inode.ino;
  volume.MakeFile("f", quiet);
  // The first attempt loses against a create in the root, and `then` runs within the second.
  const auto settle = [&](const std::string& name, const std::function<void()>& then) {
    CrashingKv kv(volume.kv());
    int attempt = 0;
    kv.before_transaction = [&] {
      if (++attempt == 1) volume.MakeFile(name);
      if (attempt == 2) then();
    };
    UsageLedger ledger;
    ledger.Note(kRootIno, {});
    ledger.Note(quiet, {});
    EXPECT_OK(ledger.Settle(kv));
  };
  settle("a", [&] { settle("b", [] {}); });
  UsageLedger writer;
  writer.Note(kRootIno, {});
  ASSERT_OK(writer.Settle(volume.kv()));
  const Context& ctx = volume.ctx();
  EXPECT_EQ(StatVolume({ctx.kv, ctx.volume, ctx.inos, writer, ctx.clock})->inodes_used, 5U);
}

}  // namespace
}  // namespace metaring::fusefs
