// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/files.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/path/tree_restore.h"
#include "fusefs/service/open_volumes.h"
#include "kvnode/base/random.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

// Counts calls, and lets a test act just before a transaction or lose its reply.
class WatchedKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    NoteRead();
    return PassingKv::Get(key);
  }
  Result<std::vector<std::optional<client::Record>>> MultiGet(
      std::span<const Bytes> keys) override {
    NoteRead();
    return PassingKv::MultiGet(keys);
  }
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    NoteRead();
    return PassingKv::Scan(request);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    ++transactions;
    if (const auto act = std::exchange(before_transaction, nullptr)) act();
    auto reply = PassingKv::Transact(transaction);
    if (transactions == lost_reply) return Fail(ErrorCode::kUnknownOutcome, "the reply was lost");
    return reply;
  }

  void NoteRead() {
    ++reads;
    if (before_each_read) before_each_read();
  }

  std::function<void()> before_each_read;
  int reads = 0;
  int transactions = 0;
  int lost_reply = 0;
  std::function<void()> before_transaction;
};

class FilesTest : public ::testing::Test {
 protected:
  // Both have made a change, so their later transactions are only those of updates.
  FilesTest() {
    EXPECT_OK(files_->Make("f", S_IFREG | 0644, {}));
    EXPECT_OK(other_->Make("g", S_IFREG | 0644, {}));
  }
  std::unique_ptr<Files> Open(client::Kv& kv) {
    return *Files::Open(kv, clock_, Cleanup::kByCaller);
  }
  static UpdateOptions Under(uint64_t sequence) {
    return {.request_id = client::RequestId{7, sequence, 0}};
  }
  Bytes Content(std::string_view path) { return other_->Read(path, 0, kReadBytesMax)->data; }
  void AppendOther(ByteView data) { EXPECT_OK(other_->Write("f", WriteMode::kAppend, 0, data)); }

  const SystemClock clock_{};
  TestVolume volume_;
  WatchedKv kv_{volume_.kv()};
  const std::unique_ptr<Files> files_ = Open(kv_);
  const std::unique_ptr<Files> other_ = Open(volume_.kv());
};

TEST_F(FilesTest, AnUpdateBuildsOnNoStaleRead) {
  struct StaleKv : client::PassingKv {
    using PassingKv::PassingKv;
    client::KeySlots slots() override { return {.leaders = leaders}; }
    client::Kv* leaders = nullptr;
  } stale(kv_);
  stale.leaders = &volume_.kv();
  const std::unique_ptr<Files> files = Open(stale);
  kv_.reads = 0;
  EXPECT_FALSE(files->Write("f", WriteMode::kAppend, 0, "refused"));
  EXPECT_OK(files->ForUpdates().Write("f", WriteMode::kAppend, 0, "line"));
  EXPECT_EQ(kv_.reads, 0);
  EXPECT_EQ(Content("f"), "line");
}

TEST_F(FilesTest, ARemovalSparesADirectoryThatHasLeftTheTree) {
  for (const char* path : {"t/a/x", "t/b/x"}) ASSERT_OK(files_->MakeDirectories(path, 0755, {}));
  const std::string last = "t/" + files_->List("t")->back().name;
  kv_.before_transaction = [&] { EXPECT_OK(other_->Rename(last, "saved", false)); };
  ASSERT_OK(files_->RemoveAll("t"));
  EXPECT_OK(other_->Stat("saved/x", Follow::kAll));
}

class TreeRestoreTest : public FilesTest {
 protected:
  TreeRestoreTest() {
    for (Files* each : {snapshot_.get(), files_.get()}) {
      EXPECT_OK(each->MakeDirectories("d", 0755, {}));
      EXPECT_OK(each->Symlink("link", "d", {}));
    }
    for (const char* path : {"d/db", "d/wal"}) EXPECT_OK(snapshot_->Make(path, S_IFREG | 0644, {}));
  }

  TestVolume earlier_;
  const std::unique_ptr<Files> snapshot_ = Open(earlier_.kv());
};

TEST_F(TreeRestoreTest, AFinalSlashFollowsALinkOnBothSides) {
  ASSERT_OK(RestoreTree(*snapshot_, *files_, {"link/", "link/", /*overwrites=*/true}));
  EXPECT_OK(files_->Stat("d/db", Follow::kAll));
  EXPECT_OK(files_->ReadLink("link"));
  EXPECT_FALSE(RestoreTree(*snapshot_, *files_, {"d", "f/", /*overwrites=*/true}));
}

TEST_F(TreeRestoreTest, ALinkThatHasReplacedTheDirectoryIsNotFollowed) {
  ASSERT_OK(files_->Rename("d", "other", false));
  ASSERT_OK(files_->Symlink("d", "other", {}));
  ASSERT_OK(RestoreTree(*snapshot_, *files_, {"d/", "d/", /*overwrites=*/true}));
  EXPECT_TRUE(files_->List("other")->empty());
}

TEST_F(TreeRestoreTest, NothingIsRestoredBesideAFileThatAppearsDuringTheCopy) {
  kv_.before_transaction = [&] { EXPECT_OK(other_->Make("d/db", S_IFREG | 0644, {})); };
  EXPECT_FALSE(RestoreTree(*snapshot_, *files_, {"d", "d"}));
  EXPECT_EQ(files_->List("d")->size(), 1U);
}

TEST_F(TreeRestoreTest, NothingIsRestoredIntoADirectoryThatIsMovedDuringTheCopy) {
  kv_.before_transaction = [&] { EXPECT_OK(other_->Rename("d", "saved", false)); };
  EXPECT_FALSE(RestoreTree(*snapshot_, *files_, {"d", "d", /*overwrites=*/true}));
  EXPECT_TRUE(files_->List("saved")->empty());
}

TEST_F(FilesTest, NewSmallContentIsNotCutToAnOlderSize) {
  Bytes content = "end";
  kv_.before_each_read = [&] {
    EXPECT_OK(other_->Write("f", WriteMode::kReplace, 0, content.insert(0, "x")));
  };
  EXPECT_TRUE(files_->Read("f", 0, 1000).value().data.ends_with("end"));
  Bytes whole;
  EXPECT_OK(files_->Read("f", [&](ByteView piece) {
    whole += piece;
    return Status();
  }));
  EXPECT_TRUE(whole.ends_with("end"));
  kv_.before_each_read = nullptr;
}

TEST_F(FilesTest, NewContentDoesNotKeepTheCapabilitiesOfTheOld) {
  SetXattrRequest capability;
  capability.name = "security.capability";
  for (const WriteMode mode : {WriteMode::kReplace, WriteMode::kAtOffset, WriteMode::kAppend}) {
    ASSERT_OK(files_->SetXattr("f", capability, Follow::kAll));
    ASSERT_OK(files_->Write("f", mode, 0, "new"));
    EXPECT_TRUE(files_->ListXattr("f", Follow::kAll)->empty());
  }
}

TEST_F(FilesTest, AWholeReadFollowsATruncationButNotAReplacement) {
  constexpr int64_t kMebibyte = 1 << 20;
  const auto read_while_cut_to = [&](int64_t size) -> Result<int64_t> {
    EXPECT_OK(other_->Write("f", WriteMode::kAtOffset, 6 * kMebibyte, "end"));
    int64_t read = 0;
    RETURN_IF_ERROR(files_->Read("f", [&](ByteView piece) -> Status {
      read += std::ssize(piece);
      SetAttrRequest cut;
      cut.size = size;
      EXPECT_OK(other_->SetAttr("f", cut, Follow::kAll));
      return {};
    }));
    return read;
  };
  EXPECT_EQ(read_while_cut_to(5 * kMebibyte).value_or(-1), 5 * kMebibyte);
  EXPECT_CODE(read_while_cut_to(0), ErrorCode::kStale);
}

TEST_F(FilesTest, AKnownDeepPathTakesOneRead) {
  std::string path;
  for (int level = 0; level < 7; ++level) ASSERT_OK(other_->Make(path += "/d", S_IFDIR | 0755, {}));
  const std::vector<std::string> paths{path + "/a", path + "/b", path + "/missing"};
  ASSERT_OK(other_->Make(paths[0], S_IFREG | 0644, {}));
  ASSERT_OK(other_->Make(paths[1], S_IFREG | 0644, {}));
  ASSERT_OK(files_->Stat(paths[0], Follow::kAll));
  kv_.reads = 0;
  ASSERT_OK(files_->Stat(paths[1], Follow::kAll));
  ASSERT_OK(files_->StatMany(paths, Follow::kAll));
  EXPECT_EQ(kv_.reads, 2);
}

TEST_F(FilesTest, PathsResolveAsWalkDoesWhileAnotherClientChangesTheTree) {
  Random random(5);
  const auto any_path = [&] {
    static constexpr const char* kNames[] = {"a", "a", "a", "b", "b", "c", "..", ""};
    std::string path;
    for (uint64_t i = random.Below(4); i < 4; ++i)
      path += std::string("/") + kNames[random.Below(8)];
    return path;
  };
  int found = 0;
  for (int step = 0; step < 400; ++step) {
    const std::string first = any_path();
    const std::string second = any_path();
    const uint64_t kind = random.Below(12);
    if (kind < 5) (void)other_->Make(first, S_IFDIR | 0755, {});
    if (kind == 5) (void)other_->Symlink(first, second, {});
    if (kind == 6) (void)other_->Link("g", first);
    if (kind == 7 || kind == 8) (void)other_->Remove(first);
    if (kind > 8) (void)other_->Rename(first, second, false);
    const std::vector<std::string> paths{first, second, any_path(), any_path()};
    const Follow follow = random.OneIn(2) ? Follow::kAll : Follow::kNotLast;
    const auto nodes = files_->StatMany(paths, follow);
    ASSERT_OK(nodes);
    for (size_t i = 0; i < paths.size(); ++i) {
      const Result<Node> walked = Walk(volume_.ctx(), paths[i], follow);
      ASSERT_EQ(CodeOf((*nodes)[i]), CodeOf(walked)) << step << paths[i];
      if (!walked) continue;
      ++found;
      ASSERT_EQ(FileVersion(*(*nodes)[i]), FileVersion(*walked)) << step << paths[i];
    }
  }
  EXPECT_GT(found, 200);
}

TEST_F(FilesTest, AConditionHoldsUntilTheCommit) {
  const std::vector<std::function<std::string(const UpdateOptions&)>> updates{
      [&](const auto& when) {
        return CodeOf(files_->Write("f", WriteMode::kReplace, 0, "", when));
      },
      [&](const auto& when) { return CodeOf(files_->Link("f", "h", when)); },
      [&](const auto& when) { return CodeOf(files_->Rename("f", "h", false, when)); },
      [&](const auto& when) { return CodeOf(files_->Remove("f", Removable::kAny, when)); }};
  for (const auto& update : updates) {
    const uint64_t version = FileVersion(*files_->Stat("f", Follow::kAll));
    kv_.before_transaction = [this] { AppendOther("x"); };
    EXPECT_EQ(update({.if_version = version}), "stale");
  }
  EXPECT_EQ(Content("f"), "xxxx");
  EXPECT_CODE(files_->Stat("h", Follow::kAll), ErrorCode::kNotFound);
}

TEST_F(FilesTest, ARequestThatLostARaceAndThenAnyReplyIsAppliedOnce) {
  Bytes expected;
  // The transactions are the lost attempt, its probe, a probe for the turn and the second attempt.
  for (const int lost : {1, 2, 4}) {
    kv_.before_transaction = [this] { AppendOther("-"); };
    kv_.lost_reply = kv_.transactions + lost;
    const auto first = files_->Write("f", WriteMode::kAppend, 0, "x", Under(lost));
    ASSERT_EQ(CodeOf(first), "unknown_outcome");
    EXPECT_TRUE(first.error().retry_settles);
    EXPECT_OK(other_->Write("f", WriteMode::kAppend, 0, "x", Under(lost)));
    const auto repeat = files_->Write("f", WriteMode::kAppend, 0, "x", Under(lost));
    ASSERT_OK(repeat);
    EXPECT_EQ(FileVersion(*repeat), 0U);
    EXPECT_EQ(Content("f"), expected += "-x");
  }
}

TEST_F(FilesTest, AfterALostRaceUpdatesWaitForTheirTurnUntilTheyKeepWinning) {
  uint64_t sequence = 0;
  const auto transactions_of_append = [&] {
    const int before = kv_.transactions;
    EXPECT_OK(files_->Write("f", WriteMode::kAppend, 0, "x", Under(++sequence)));
    return kv_.transactions - before;
  };
  kv_.before_transaction = [this] { AppendOther("-"); };
  transactions_of_append();
  // No attempt follows a probe that has lost. One follows a probe without a reply.
  kv_.before_transaction = [this] { AppendOther("-"); };
  kv_.lost_reply = kv_.transactions + 2;
  EXPECT_EQ(transactions_of_append(), 3);
  EXPECT_EQ(Content("f"), "-x-x");
  for (int i = 1; i < ContendedKeys::kWinsToForget; ++i) EXPECT_EQ(transactions_of_append(), 2);
  int transactions = 0;
  for (int i = 0; i < 16; ++i) transactions += transactions_of_append();
  EXPECT_LE(transactions, 20);
}

TEST_F(FilesTest, ASlowExecutionIsNotAppliedAfterItsRepeatWasRefused) {
  kv_.before_transaction = [this] {
    ASSERT_OK(other_->Make("new", S_IFREG | 0644, {}));
    EXPECT_CODE(other_->Make("new", S_IFREG | 0644, {}, Under(1)), ErrorCode::kExists);
    ASSERT_OK(other_->Remove("new"));
  };
  EXPECT_CODE(files_->Make("new", S_IFREG | 0644, {}, Under(1)), ErrorCode::kConflict);
  EXPECT_CODE(files_->Stat("new", Follow::kAll), ErrorCode::kNotFound);
}

TEST_F(FilesTest, RepeatsOfAppliedUpdatesSucceed) {
  ASSERT_OK(files_->Make("d", S_IFDIR | 0755, {}));
  ASSERT_OK(files_->Make("d/old", S_IFDIR | 0755, {}));
  for (Files* const files : {files_.get(), other_.get()}) {
    EXPECT_OK(files->Make("new", S_IFDIR | 0755, {}, Under(1)));
    EXPECT_OK(files->Rename("new", "d/old", false, Under(2)));
    EXPECT_OK(files->Remove("f", Removable::kAny, Under(3)));
  }
  EXPECT_EQ(files_->List("/")->size(), 2U);
}

TEST_F(FilesTest, AnInterruptedLongTruncationIsNotReportedAsDone) {
  VolumeOptions small_blocks;
  small_blocks.block_bytes = kBlockBytesMin;
  TestVolume volume(small_blocks);
  WatchedKv kv(volume.kv());
  const auto files = Open(kv);
  ASSERT_OK(files->Make("f", S_IFREG | 0644, {}));
  ASSERT_OK(files->Write("f", WriteMode::kAtOffset, int64_t{1} << 30, "end"));
  SetAttrRequest cut;
  cut.size = 5;
  kv.lost_reply = kv.transactions + 2;  // the first step, which follows its announcement
  EXPECT_CODE(files->SetAttr("f", cut, Follow::kAll, Under(1)), ErrorCode::kUnknownOutcome);
  EXPECT_CODE(files->SetAttr("f", cut, Follow::kAll, Under(1)), ErrorCode::kUnknownOutcome);
  ASSERT_OK(files->Write("f", WriteMode::kAtOffset, int64_t{1} << 30, "end"));
  ASSERT_OK(files->SetAttr("f", cut, Follow::kAll, Under(2)));
  EXPECT_EQ(files->Stat("f", Follow::kAll)->inode.size, 5);

  ASSERT_OK(files->Write("f", WriteMode::kAtOffset, int64_t{1} << 30, "end"));
  cut.size = kBlockBytesMin;
  cut.mode = 0600;
  kv.lost_reply = kv.transactions + 2;  // the first step, which follows its announcement
  EXPECT_CODE(files->SetAttr("f", cut, Follow::kAll, Under(3)), ErrorCode::kUnknownOutcome);
  EXPECT_CODE(files->SetAttr("f", cut, Follow::kAll, Under(3)), ErrorCode::kUnknownOutcome);
}

TEST_F(FilesTest, ARepeatedLongTruncationSucceedsOnlyIfItsFileWasCut) {
  VolumeOptions small_blocks;
  small_blocks.block_bytes = kBlockBytesMin;
  TestVolume volume(small_blocks);
  WatchedKv kv(volume.kv());
  const auto files = Open(kv);
  SetAttrRequest cut;
  cut.size = 5;
  uint64_t sequence = 0;
  for (const bool is_replaced : {false, true}) {
    for (int lost = 1; lost <= 4; ++lost) {
      const std::string name = std::to_string(++sequence);
      SCOPED_TRACE(name);
      ASSERT_OK(files->Make(name, S_IFREG | 0644, {}));
      ASSERT_OK(files->Write(name, WriteMode::kAtOffset, int64_t{1} << 30, "end"));
      kv.lost_reply = kv.transactions + lost;
      static_cast<void>(files->SetAttr(name, cut, Follow::kAll, Under(sequence)));
      kv.lost_reply = 0;
      ASSERT_OK(files->Rename(name, "moved", false));
      if (is_replaced) {
        ASSERT_OK(files->Make(name, S_IFREG | 0644, {}));
      }
      const bool succeeded = files->SetAttr(name, cut, Follow::kAll, Under(sequence)).has_value();
      const auto is_cut = [&](std::string_view path) {
        const Result<Node> node = files->Stat(path, Follow::kAll);
        return node && node->inode.size == 5;
      };
      EXPECT_EQ(succeeded, is_cut("moved") || is_cut(name));
      EXPECT_FALSE(is_cut("moved") && is_cut(name));
    }
  }
}

TEST_F(FilesTest, ALongTruncationThatIsOvertakenCanBeRepeated) {
  ASSERT_OK(files_->Write("f", WriteMode::kAtOffset, int64_t{1} << 40, "end"));
  SetAttrRequest cut;
  cut.size = 5;
  kv_.before_transaction = [&] { EXPECT_OK(other_->SetAttr("f", cut, Follow::kAll, Under(2))); };
  EXPECT_OK(files_->SetAttr("f", cut, Follow::kAll, Under(1)));
  EXPECT_OK(files_->SetAttr("f", cut, Follow::kAll, Under(1)));
}

TEST_F(FilesTest, ARepeatDoesNotStopALongTruncation) {
  ASSERT_OK(files_->Write("f", WriteMode::kAtOffset, int64_t{1} << 40, "end"));
  SetAttrRequest cut;
  cut.size = 5;
  bool was_repeated = false;
  kv_.before_each_read = [&] {
    const bool is_begun = other_->Stat("f", Follow::kAll)->inode.size < int64_t{1} << 40;
    if (!is_begun || std::exchange(was_repeated, true)) return;
    EXPECT_CODE(other_->SetAttr("f", cut, Follow::kAll, Under(1)), ErrorCode::kUnknownOutcome);
  };
  EXPECT_OK(files_->SetAttr("f", cut, Follow::kAll, Under(1)));
  kv_.before_each_read = nullptr;
  EXPECT_TRUE(was_repeated);
  EXPECT_EQ(Content("f").size(), 5U);
}

TEST_F(FilesTest, TheLargestWriteIsOneTransactionAtEveryBlockSize) {
  for (const uint32_t block_bytes : {kBlockBytesMin, uint32_t{64} << 10, kBlockBytesMax}) {
    VolumeOptions options;
    options.block_bytes = block_bytes;
    TestVolume volume(options);
    WatchedKv kv(volume.kv());
    const auto files = Open(kv);
    ASSERT_OK(files->Make("f", S_IFREG | 0644, {}));
    kv.transactions = 0;
    const Bytes data(kWriteBytesMax, 'x');
    ASSERT_OK(files->Write("f", WriteMode::kAtOffset, block_bytes - 1, data));
    ASSERT_OK(files->Write("f", WriteMode::kAppend, 0, data));
    ASSERT_OK(files->Write("f", WriteMode::kReplace, 0, data.substr(1)));
    EXPECT_EQ(kv.transactions, 3);
    EXPECT_TRUE(files->Read("f", 0, kReadBytesMax)->data == data.substr(1));
  }
}

TEST(OpenVolumesTest, ANodeIsAWriterWhileItUpdatesAndBrieflyAfterwards) {
  using service::OpenVolumes;
  TestVolume volume;
  OpenVolumes volumes(volume.clock());
  const auto open_kv = [&]() -> Result<std::unique_ptr<client::Kv>> {
    return std::unique_ptr<client::Kv>(std::make_unique<client::PassingKv>(volume.kv()));
  };
  const auto is_writer = [&] { return volume.kv().Get(keys::Writers())->has_value(); };
  const auto reads = *volumes.Get(KeyspaceId(1), OpenVolumes::Use::kReads, open_kv);
  auto updates = *volumes.Get(KeyspaceId(1), OpenVolumes::Use::kUpdates, open_kv);
  ASSERT_OK(updates->Make("f", S_IFREG | 0644, {}));
  for (int second = 0; second < 3; ++second) volume.Tick();
  volumes.Maintain();
  EXPECT_TRUE(is_writer());
  updates.reset();
  volumes.Maintain();
  EXPECT_FALSE(is_writer());
  EXPECT_OK(reads->Stat("f", Follow::kAll));
}

}  // namespace
}  // namespace metaring::fusefs
