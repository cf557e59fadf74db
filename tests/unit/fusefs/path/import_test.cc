// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/import.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <set>
#include <string>
#include <vector>

#include "fusefs/check/check.h"
#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/path/files.h"
#include "fusefs/path/hard_links.h"
#include "fusefs/path/tree_import.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/spread_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/store/model.h"

namespace metaring::fusefs {
namespace {

// Counts transactions and checks that each would fit into a cluster.
class ImportKv final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;
  client::KeySlots slots() override { return SlotsOfVolume(1024, few_nodes); }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (before_commit) std::exchange(before_commit, {})();
    const client::KeySlots ring = slots();
    std::set<SlotId> used;
    for (const auto& compare : transaction.compares) used.insert(ring.Of(compare.key));
    for (const auto& op : transaction.then_ops) used.insert(ring.Of(op.key));
    EXPECT_LE(used.size(), kBatchPlacesMax);
    ++transactions;
    return PassingKv::Transact(transaction);
  }

  bool few_nodes = true;
  int transactions = 0;
  std::function<void()> before_commit;
};

ImportEntry DirectoryAt(std::string path) {
  return {.path = std::move(path), .mode = S_IFDIR | 0750, .mtime = {100, 1}};
}
ImportEntry DataAt(std::string path, const Bytes& data) {
  return {.path = std::move(path),
          .mode = S_IFREG | 0640,
          .size = std::ssize(data),
          .mtime = {200, 2},
          .content = ImportContent::kData,
          .data = data};
}
ImportEntry CataloguedAt(std::string path, int64_t size) {
  return {.path = std::move(path),
          .mode = S_IFREG | 0640,
          .size = size,
          .mtime = {200, 2},
          .content = ImportContent::kOmit};
}

class ImportTest : public testing::Test {
 protected:
  explicit ImportTest(const VolumeOptions& options = {.catalog = true}) : volume_(options) {}
  void TearDown() override {
    files_.reset();
    const CheckReport report = CheckVolume(volume_.ctx(), {}).value();
    EXPECT_TRUE(report.clean()) << report.findings.front().what;
  }

  // One letter for each outcome, or the error's code in brackets.
  std::string Run(const std::vector<ImportEntry>& entries) {
    volume_.Tick();
    results_ = files_->Import("/", entries).value();
    std::string text;
    for (const ImportResult& result : results_) {
      text += "FCU=N"[static_cast<int>(result.outcome)];
      if (result.error) text += fmt::format("({})", ErrorCodeName(result.error->code));
    }
    return text;
  }
  Inode Stat(std::string_view path) { return files_->Stat(path, Follow::kNotLast).value().inode; }
  Bytes Content(std::string_view path) { return files_->Read(path, 0, 1 << 20).value().data; }

  TestVolume volume_;
  ImportKv kv_{volume_.kv()};
  std::unique_ptr<Files> files_ = Files::Open(kv_, volume_.clock()).value();
  std::vector<ImportResult> results_;
};

TEST_F(ImportTest, ManyDirectoriesShareATransactionAndARepeatWritesNothing) {
  std::vector<ImportEntry> entries = {DirectoryAt("top")};
  for (int i = 0; i < 90; ++i) {
    entries.push_back(DirectoryAt(fmt::format("top/{}", i)));
    for (int k = 0; k < 10; ++k) entries.push_back(CataloguedAt(fmt::format("top/{}/{}", i, k), 9));
  }
  EXPECT_EQ(Run(entries), std::string(entries.size(), 'C'));
  EXPECT_LT(kv_.transactions, 12);
  EXPECT_EQ(Stat("top/7").mtime, (Time{100, 1}));
  EXPECT_EQ(Stat("top").nlink, 92U);
  kv_.transactions = 0;
  EXPECT_EQ(Run(entries), std::string(entries.size(), '='));
  EXPECT_EQ(kv_.transactions, 0);
}

TEST_F(ImportTest, TransactionsStayWithinTheSlotLimit) {
  kv_.few_nodes = false;
  std::vector<ImportEntry> entries;
  for (int i = 0; i < 300; ++i) {
    entries.push_back(DirectoryAt(std::to_string(i)));
    entries.push_back(DataAt(fmt::format("{}/f", i), Bytes(5000, 'x')));
  }
  EXPECT_EQ(Run(entries), std::string(entries.size(), 'C'));
}

TEST_F(ImportTest, EntriesOfOneRequestApplyInOrder) {
  EXPECT_EQ(Run({DataAt("f", "one"),
                 DataAt("f", "three"),
                 {.path = "g", .link_to = "f"},
                 {.path = "h", .link_to = "g"},
                 DirectoryAt("d"),
                 DataAt("d/x", "x"),
                 DataAt("d", "file"),
                 DirectoryAt("e"),
                 DataAt("e", "file"),
                 DataAt("e/x", "x"),
                 DirectoryAt("h"),
                 DataAt("h/x", "x")}),
            "CUCCCCF(not_empty)CUF(not_directory)UC");
  EXPECT_EQ(Content("g"), "three");
  EXPECT_EQ(Stat("f").nlink, 2U);
}

TEST_F(ImportTest, BadEntriesFailAlone) {
  ImportEntry link{.path = "s", .mode = S_IFLNK, .symlink_target = "."};
  link.xattrs = {{"user.a", "not on a link"}};
  ImportEntry short_data = DataAt("short", "abc");
  short_data.size = 4;
  EXPECT_EQ(Run({DataAt("../f", ""),
                 DataAt("/f", ""),
                 DataAt("a//b", ""),
                 DataAt("none/f", ""),
                 DataAt("", ""),
                 {.path = "typeless"},
                 short_data,
                 link,
                 DataAt("s/f", ""),
                 {.path = "l", .link_to = "none"},
                 DataAt("good", "x")}),
            "F(invalid_argument)F(invalid_argument)F(invalid_argument)F(not_found)"
            "F(invalid_argument)F(invalid_argument)F(invalid_argument)C(not_permitted)"
            "F(not_directory)F(not_found)C");
  EXPECT_CODE(files_->Import("/", std::vector<ImportEntry>(kImportEntriesMax + 1)),
              ErrorCode::kInvalidArgument);
}

TEST_F(ImportTest, AConcurrentCreateIsUpdatedAndNotCountedTwice) {
  Run({DataAt("first", "")});
  kv_.before_commit = [&] { volume_.MakeFile("b"); };
  EXPECT_EQ(Run({DataAt("a", "1"), DataAt("b", "2"), DataAt("c", "3")}), "CUC");
  EXPECT_EQ(Stat("/").size, 4);
}

TEST_F(ImportTest, AStagedFileAppearsWholeAndOnlyFromItsOwnImport) {
  Run({DataAt("f", "old")});
  ASSERT_OK(files_->SetXattr("f", {{}, "user.tag", Bytes(500, 't')}, Follow::kAll));
  ImportEntry entry{.path = "f", .mode = S_IFREG | 0644, .size = 300'000, .mtime = {7, 0}};
  EXPECT_EQ(Run({entry}), "N");
  entry.content = ImportContent::kStage;
  Run({entry});
  const InodeRef abandoned = results_.front().object;
  ASSERT_OK(files_->WriteStaged(abandoned, 0, Bytes(100'000, 'a')));
  Run({entry});
  const InodeRef staged = results_.front().object;
  EXPECT_CODE(files_->WriteStaged(abandoned, 0, "a"), ErrorCode::kStale);
  ASSERT_OK(files_->WriteStaged(staged, 0, "new"));
  entry.content = ImportContent::kPublish;
  entry.staged = abandoned.ino;
  EXPECT_EQ(Run({entry}), "F(stale)");
  EXPECT_EQ(Content("f"), "old");
  entry.staged = staged.ino;
  EXPECT_EQ(Run({entry, entry}), "U=");
  EXPECT_EQ(Content("f"), "new" + Bytes(299'997, '\0'));
  EXPECT_EQ(files_->GetXattr("f", "user.tag", Follow::kAll).value(), Bytes(500, 't'));
  EXPECT_EQ(Stat("/").size, 1);
}

TEST_F(ImportTest, ACataloguedFileHasNoContentUntilItIsReplaced) {
  for (const int64_t size : {int64_t{10}, int64_t{1} << 40}) {
    Run({CataloguedAt("f", size)});
    const Node node = files_->Stat("f", Follow::kAll).value();
    EXPECT_EQ(node.inode.size, size);
    EXPECT_CODE(files_->Read("f", 3, 4), ErrorCode::kNoData);
    EXPECT_CODE(SeekContent(volume_.ctx(), node, 0, Seek::kData), ErrorCode::kIo);
    EXPECT_CODE(files_->Write("f", WriteMode::kAtOffset, 0, "x"), ErrorCode::kNoData);
    EXPECT_CODE(files_->Write("f", WriteMode::kAppend, 0, "x"), ErrorCode::kNoData);
    EXPECT_CODE(Fallocate(volume_.ctx(), {node.ref(), 0, 1}), ErrorCode::kNoData);
    for (const int64_t other : {size - 1, size + 1}) {
      SetAttrRequest resize;
      resize.size = other;
      EXPECT_CODE(files_->SetAttr("f", resize, Follow::kAll), ErrorCode::kNoData);
    }
    ASSERT_OK(files_->Write("f", WriteMode::kReplace, 0, "real"));
    EXPECT_EQ(Content("f"), "real");
    ASSERT_OK(files_->Write("f", WriteMode::kReplace, 0, ""));
  }
}

TEST_F(ImportTest, AReaderOfContentThatWasJustCataloguedGetsNoZeros) {
  Run({DataAt("f", "old")});
  const Node before = files_->Stat("f", Follow::kAll).value();
  EXPECT_EQ(Run({CataloguedAt("f", 3)}), "=");
  ASSERT_OK(files_->Write("f", WriteMode::kReplace, 0, ""));
  EXPECT_EQ(Run({CataloguedAt("f", 4)}), "U");
  EXPECT_CODE(ReadBlocks(volume_.ctx(), before, 0, 1), ErrorCode::kStale);
}

TEST_F(ImportTest, AnEntryWithoutContentNeverReplacesContent) {
  Run({DataAt("f", "only copy"), CataloguedAt("other", 5)});
  ImportEntry directory = DirectoryAt("f");
  directory.content = ImportContent::kOmit;
  EXPECT_EQ(Run({CataloguedAt("f", 4),
                 CataloguedAt("f", 0),
                 directory,
                 {.path = "f", .content = ImportContent::kOmit, .link_to = "other"}}),
            "F(exists)F(exists)F(exists)F(exists)");
  EXPECT_EQ(Content("f"), "only copy");
}

TEST_F(ImportTest, ALinkToACataloguedFileNeverReplacesContent) {
  Run({DataAt("f", "only copy"), CataloguedAt("other", 9)});
  EXPECT_EQ(Run({{.path = "f", .link_to = "other"}}), "F(exists)");
}

TEST_F(ImportTest, ASourceThatIsMovedMeanwhileIsAnError) {
  const store::TemporaryDirectory scratch;
  const std::string source = scratch.path() + "/source";
  std::filesystem::create_directory(source);
  std::ofstream(source + "/file") << "content";
  kv_.before_commit = [&] { std::filesystem::rename(source, source + ".1"); };
  EXPECT_FALSE(ImportTree(*files_, source, "/", {}));
}

TEST_F(ImportTest, ACatalogRunDeletesNoContentThatIsWrittenMeanwhile) {
  const store::TemporaryDirectory empty;
  Run({CataloguedAt("f", 4)});
  kv_.before_commit = [&] { Run({DataAt("f", "only copy")}); };
  TreeImportOptions options;
  options.metadata_only = options.deletes = true;
  ASSERT_EQ(ImportTree(*files_, empty.path(), "/", options).value().errors, 1U);
  EXPECT_EQ(Content("f"), "only copy");
}

TEST_F(ImportTest, NewContentDoesNotReachNamesThatAreNoLongerLinked) {
  Run({DataAt("a", "old"), {.path = "b", .link_to = "a"}, {.path = "gone", .link_to = "a"}});
  std::vector<ImportEntry> entries = {DataAt("a", "new a"), DataAt("b", "newer b")};
  for (ImportEntry& entry : entries) entry.nlink = 3;  // with names outside the imported tree
  EXPECT_EQ(Run(entries), "UU");
  EXPECT_EQ(Content("a"), "new a");
  EXPECT_EQ(Content("b"), "newer b");
  EXPECT_EQ(Content("gone"), "old");
}

TEST(CatalogFormat, HasFixedBytes) {
  Inode inode;
  inode.ino = Ino{2};
  inode.mode = S_IFREG;
  inode.size = 1;
  inode.content_absent = true;
  // Field 230 is `true`.
  EXPECT_EQ(EncodeInode(inode), Bytes("\x16\x04\x15\x80\x80\x04\x56\x02\x01\xcc\x03\x00", 12));
  Volume volume;
  volume.id = "x";
  volume.options.catalog = true;
  // Field 11, features_incompat, is 1.
  EXPECT_TRUE(EncodeVolume(volume).ends_with(Bytes("\x46\x02\x00", 3)));
  EXPECT_TRUE(DecodeVolume(EncodeVolume(volume)).value().options.catalog);
}

class ImportQuotaTest : public ImportTest {
 protected:
  ImportQuotaTest() : ImportTest({.bytes_max = 25, .inodes_max = 6}) {}
};

TEST_F(ImportQuotaTest, FillsTheVolumeExactly) {
  const Bytes ten(10, 'x');
  EXPECT_EQ(Run({DataAt("a", ten), DataAt("b", ten), DataAt("c", ten)}), "CCF(no_space)");
  EXPECT_EQ(Run({DirectoryAt("1"), DirectoryAt("2"), DirectoryAt("3"), DirectoryAt("4")}),
            "CCCF(no_space)");
  EXPECT_EQ(Run({DataAt("a", "less"), CataloguedAt("b", 1)}), "UF(unsupported)");
  EXPECT_EQ(StatVolume(volume_.ctx()).value().bytes_used, 14U);
}

TEST(HardLinks, ANewFileWithTheInodeNumberOfADeletedOneIsNoLinkToIt) {
  HardLinks links;
  const auto link_of = [&links](const char* path, int64_t mtime) {
    LocalEntry local{{.path = path, .mode = S_IFREG, .nlink = 3, .mtime = {mtime, 0}}, {1, 7}};
    links.Note(local);
    return local.entry.link_to;
  };
  EXPECT_EQ(link_of("deleted", 1), "");
  EXPECT_EQ(link_of("new", 2), "");
  EXPECT_EQ(link_of("link", 2), "new");
}

}  // namespace
}  // namespace metaring::fusefs
