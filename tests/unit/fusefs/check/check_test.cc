// SPDX-License-Identifier: Apache-2.0
//
// Each kind of damage, planted by hand, is found by name and mended to a clean volume.
#include "fusefs/check/check.h"

#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <set>
#include <utility>

#include "fusefs/check/printed_check.h"
#include "fusefs/check/quota_admin.h"
#include "fusefs/check/survey.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

// Counts what a check asks.
class CountingKv : public client::PassingKv {
 public:
  using PassingKv::PassingKv;
  size_t scans() const { return scans_; }

  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    ++scans_;
    return PassingKv::Scan(request);
  }

 private:
  std::atomic<size_t> scans_ = 0;
};

class CheckTest : public testing::Test {
 protected:
  // A bit of everything that a volume can hold.
  void SetUp() override {
    directory_ = fs_.MakeDirectory("dir");
    small_ = fs_.Write(fs_.MakeFile("small"), 0, "little content");
    big_ = fs_.Write(fs_.MakeFile("big", directory_.inode.ino), 0, Bytes(200'000, 'b'));
    sparse_ = fs_.Write(fs_.MakeFile("sparse"), 1'000'000, "far behind a hole");
    const Node linked = fs_.MakeFile("linked");
    auto link = Link(fs_.ctx(), {linked.ref(), directory_.inode.ino, "second"});
    EXPECT_TRUE(link);
    linked_ = *link;
    SetXattrRequest xattr;
    xattr.ref = small_.ref();
    xattr.name = "user.large";
    xattr.value = Bytes(10'000, 'x');
    EXPECT_TRUE(SetXattr(fs_.ctx(), xattr));
    MakeRequest symlink;
    symlink.parent = kRootIno;
    symlink.name = "symlink";
    symlink.mode = S_IFLNK | 0777;
    symlink.symlink_target = "small";
    EXPECT_TRUE(Make(fs_.ctx(), symlink));
    fs_.MakeDirectory("inner", directory_.inode.ino);
  }

  CheckReport Check(bool repair = false) {
    CheckOptions options;
    options.repair = repair;
    auto report = CheckVolume(fs_.ctx(), options);
    EXPECT_TRUE(report);
    return *report;
  }

  size_t ScansOfACheck() {
    CountingKv kv(fs_.kv());
    const Context ctx{kv, fs_.volume(), fs_.ctx().inos, fs_.ctx().usage, fs_.clock()};
    EXPECT_TRUE(CheckVolume(ctx, {}));
    return kv.scans();
  }

  // The planted damage is found with `words` in its description, and is gone after a repair.
  void ExpectFoundAndMended(const std::string& words) {
    const CheckReport found = Check();
    EXPECT_FALSE(found.clean());
    bool told = false;
    for (const Finding& finding : found.findings) {
      told = told || finding.what.find(words) != std::string::npos;
      EXPECT_FALSE(finding.repaired);
    }
    EXPECT_TRUE(told) << "no finding says: " << words;
    const CheckReport mended = Check(true);
    EXPECT_EQ(mended.repaired, mended.found);
    const CheckReport after = Check();
    for (const Finding& finding : after.findings) ADD_FAILURE() << "left: " << finding.what;
  }

  Bytes EntryKey(Ino parent, const std::string& name) {
    return keys::Entry(parent, keys::EntryHash(fs_.volume().hash_seed, name), name);
  }

  TestVolume fs_;
  Node directory_;
  Node small_;
  Node big_;
  Node sparse_;
  Node linked_;
};

// A block counts whole, or up to the file's end, however few bytes of it are stored.
TEST_F(CheckTest, BlocksThatEndInHolesAreClean) {
  const Node file = fs_.Write(fs_.MakeFile("grown"), 0, Bytes(5'000, 'g'));
  SetAttrRequest grow;
  grow.ref = file.ref();
  grow.size = 100'000;
  ASSERT_TRUE(SetAttr(fs_.ctx(), grow));
  FallocateRequest behind;
  behind.ref = file.ref();
  behind.offset = 300'000;
  behind.length = 100'000;
  behind.keep_size = true;
  ASSERT_TRUE(Fallocate(fs_.ctx(), behind));
  const CheckReport report = Check();
  for (const Finding& finding : report.findings) ADD_FAILURE() << finding.what;
}

TEST_F(CheckTest, HealthyVolumeIsClean) {
  const CheckReport report = Check();
  for (const Finding& finding : report.findings) ADD_FAILURE() << finding.what;
  EXPECT_EQ(report.directories, 3u);
  EXPECT_EQ(report.files, 5u);
  EXPECT_TRUE(Check(true).clean());
}

TEST_F(CheckTest, SeveralReadersSeeWhatOneSees) {
  ASSERT_TRUE(fs_.kv().Put("what is this", "?"));
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(kRootIno, "dir")));
  CheckOptions options;
  options.readers = 4;
  const auto report = CheckVolume(fs_.ctx(), options);
  ASSERT_TRUE(report);
  const CheckReport alone = Check();
  EXPECT_EQ(report->found, alone.found);
  EXPECT_EQ(report->records, alone.records);
  EXPECT_EQ(report->bytes, alone.bytes);
}

TEST_F(CheckTest, StaysCleanAfterRemovals) {
  for (const char* name : {"small", "sparse", "linked"}) {
    UnlinkRequest unlink;
    unlink.parent = kRootIno;
    unlink.name = name;
    ASSERT_TRUE(Unlink(fs_.ctx(), unlink));
  }
  SetAttrRequest shrink;
  shrink.ref = big_.ref();
  shrink.size = 70'000;
  ASSERT_TRUE(SetAttr(fs_.ctx(), shrink));
  const CheckReport report = Check();
  for (const Finding& finding : report.findings) ADD_FAILURE() << finding.what;
}

TEST_F(CheckTest, OrphanIsNoFindingAndIsSweptByRepair) {
  UnlinkRequest unlink;
  unlink.parent = kRootIno;
  unlink.name = "small";
  unlink.if_last = IfLast::kOrphan;
  ASSERT_TRUE(Unlink(fs_.ctx(), unlink));
  EXPECT_TRUE(Check().clean());
  const size_t keys_before = fs_.CountKeys();
  EXPECT_TRUE(Check(true).clean());
  EXPECT_LT(fs_.CountKeys(), keys_before);
}

TEST_F(CheckTest, LostEntryOfADirectory) {
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(kRootIno, "dir")));
  ExpectFoundAndMended("has no name");
  const auto found =
      Lookup(fs_.ctx(), kRootIno, "lost+found." + std::to_string(directory_.inode.ino.value()));
  ASSERT_TRUE(found);
  EXPECT_TRUE(Lookup(fs_.ctx(), found->inode.ino, "big"));
  EXPECT_EQ(found->inode.mode, S_IFDIR | 0700U);
}

TEST_F(CheckTest, LostEntriesOfALinkedFile) {
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(kRootIno, "linked")));
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(directory_.inode.ino, "second")));
  ExpectFoundAndMended("has no name but a link count above zero");
  EXPECT_TRUE(
      Lookup(fs_.ctx(), kRootIno, "lost+found." + std::to_string(linked_.inode.ino.value())));
}

TEST_F(CheckTest, LostEntryOfAFileLeavesContentThatIsKept) {
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(kRootIno, "small")));
  ASSERT_TRUE(fs_.kv().Delete(EntryKey(directory_.inode.ino, "big")));
  const CheckReport found = Check();
  std::string all;
  for (const Finding& finding : found.findings) all += finding.what + "\n";
  EXPECT_NE(all.find("small content belongs to no file"), std::string::npos) << all;
  EXPECT_NE(all.find("large xattrs belong to no file"), std::string::npos) << all;
  EXPECT_NE(all.find("blocks belong to no file"), std::string::npos) << all;
  ExpectFoundAndMended("but its counter says");
  EXPECT_EQ(Check().bytes,
            found.bytes + static_cast<uint64_t>(small_.inode.size + big_.inode.size));
}

TEST_F(CheckTest, ContentOfAnotherGenerationBecomesAFileOfItsOwn) {
  const CheckReport before = Check();
  ASSERT_TRUE(fs_.kv().Put(keys::Block(small_.inode.ino, 1, 0), "newer"));
  ASSERT_TRUE(fs_.kv().Put(keys::SmallContent(kRootIno, big_.inode.ino), "older"));
  ASSERT_TRUE(fs_.kv().Delete(keys::NextIno()));
  ExpectFoundAndMended("belong to no file");
  EXPECT_EQ(Check().files, before.files + 2);
  EXPECT_EQ(Check().bytes, before.bytes + 10);
}

TEST_F(CheckTest, BlocksOfAFileWhoseEntryWentBackAreReportedWithItsPath) {
  const Node file = fs_.MakeFile("grown");
  const Bytes empty = (*fs_.kv().Get(EntryKey(kRootIno, "grown")))->value;
  fs_.Write(file, 0, Bytes(200'000, 'g'));
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "grown"), empty));
  const Finding first = Check(true).findings.at(0);
  ASSERT_EQ(first.paths, "/grown");
  const auto fragment = Lookup(fs_.ctx(), kRootIno, first.what.substr(first.what.rfind('/') + 1));
  EXPECT_TRUE(fs_.Read(fragment.value()) == Bytes(200'000, 'g'));
}

TEST_F(CheckTest, AnOldEntryOfARenamedFileDoesNotShareItsBlocks) {
  const Bytes key = EntryKey(directory_.inode.ino, "big");
  const Bytes entry = (*fs_.kv().Get(key))->value;
  fs_.Tick();
  const Node moved = Rename(fs_.ctx(), MoveOf(big_.place, {kRootIno, "moved"})).value().moved;
  ASSERT_TRUE(fs_.kv().Put(key, entry));
  EXPECT_EQ(Check().findings.at(0).paths, "/dir/big, /moved");
  ExpectFoundAndMended("has 2 records");
  EXPECT_FALSE(Lookup(fs_.ctx(), directory_.inode.ino, "big"));
  EXPECT_TRUE(fs_.Read(moved) == Bytes(200'000, 'b'));
}

TEST_F(CheckTest, AnOldEntryOfALinkedFileBecomesALink) {
  const Bytes key = EntryKey(directory_.inode.ino, "big");
  const Bytes entry = (*fs_.kv().Get(key))->value;
  ASSERT_TRUE(Link(fs_.ctx(), {big_.ref(), kRootIno, "other"}));
  ASSERT_TRUE(fs_.kv().Put(key, entry));
  ExpectFoundAndMended("has 2 records");
  EXPECT_EQ(Lookup(fs_.ctx(), directory_.inode.ino, "big").value().inode.nlink, 2U);
}

TEST_F(CheckTest, DifferentFilesWithOneNumberBothStay) {
  Inode twin = fs_.MakeFile("twin", directory_.inode.ino).inode;
  twin.ino = small_.inode.ino;
  ASSERT_TRUE(fs_.kv().Put(EntryKey(directory_.inode.ino, "twin"), EncodeEntry(twin)));
  EXPECT_EQ(Check(true).repaired, 0U);
  EXPECT_EQ(Check().findings.at(0).paths, "/dir/twin, /small");
}

TEST_F(CheckTest, AnOrphanThatAlsoHasANameIsNotErased) {
  const Bytes key = EntryKey(directory_.inode.ino, "big");
  const Bytes entry = (*fs_.kv().Get(key))->value;
  ASSERT_TRUE(Unlink(fs_.ctx(), {directory_.inode.ino, "big", IfLast::kOrphan, {}}));
  ASSERT_TRUE(fs_.kv().Put(key, entry));
  ExpectFoundAndMended("has 2 records");
  EXPECT_TRUE(ReadAll(fs_.ctx(), big_).value_or("") == Bytes(200'000, 'b'));
}

TEST_F(CheckTest, LostLimitsOfAQuota) {
  ASSERT_TRUE(SetQuota(fs_.ctx(), directory_.inode.ino, {100, {}}, {}));
  ASSERT_TRUE(fs_.kv().Delete(keys::QuotaOf(directory_.inode.ino)));
  ExpectFoundAndMended("has lost the limits of its quota");
}

// Loses one run of adjacent keys. The parameters are its start and length.
class LostKeysTest : public CheckTest,
                     public testing::WithParamInterface<std::tuple<size_t, size_t>> {};

TEST_P(LostKeysTest, OneRepairLeavesOnlyIntactFilesUnderTheirNames) {
  const auto content_of = [&](const char* path) -> Result<Bytes> {
    ASSIGN_OR_RETURN(const Node node, Walk(fs_.ctx(), path, Follow::kAll));
    ASSIGN_OR_RETURN(const auto blocks, ReadBlocks(fs_.ctx(), node, 0, 100));
    Bytes content;
    for (const Block& block : blocks) content += block.data;
    return content;
  };
  fs_.Write(linked_, 0, "linked content");
  std::vector<std::pair<const char*, Bytes>> files;
  for (const char* path : {"small", "sparse", "linked", "dir/second", "dir/big"}) {
    files.emplace_back(path, content_of(path).value());
  }
  const auto items = fs_.kv().Scan({}).value().items;
  const auto [start, length] = GetParam();
  for (size_t i = start; i < start + length; ++i) {
    ASSERT_TRUE(fs_.kv().Delete(items[i % items.size()].key));
  }
  Check(true);
  for (const Finding& finding : Check().findings) ADD_FAILURE() << finding.what;
  EXPECT_TRUE(GetAttr(fs_.ctx(), {kRootIno, {}}));
  for (const auto& [path, content] : files) {
    const auto now = content_of(path);
    EXPECT_TRUE(now ? *now == content : now.error().code == ErrorCode::kNotFound) << path;
  }
}

INSTANTIATE_TEST_SUITE_P(Runs, LostKeysTest,
                         testing::Combine(testing::Range<size_t>(0, 36),
                                          testing::Values<size_t>(1, 4, 12)));

TEST_F(CheckTest, WrongCounts) {
  const Ino ino = directory_.inode.ino;
  for (const auto counter : {keys::Counter::kEntries, keys::Counter::kSubdirectories}) {
    ASSERT_TRUE(fs_.kv().Put(keys::DirectoryCounter(ino, counter), state::EncodeI64(77)));
  }
  ASSERT_TRUE(fs_.kv().Put(keys::UsedInVolume(keys::Used::kInodes), state::EncodeI64(-5)));
  ASSERT_TRUE(fs_.kv().Put(keys::UsedInVolume(keys::Used::kBytes), state::EncodeI64(1)));
  EXPECT_EQ(Check().found, 4u);
  ExpectFoundAndMended("but its counter says 77");
}

TEST_F(CheckTest, WrongLinkCount) {
  const auto record = fs_.kv().Get(keys::OwnInode(linked_.inode.ino));
  Inode inode = *DecodeInode(record.value()->value);
  inode.nlink = 9;
  ASSERT_TRUE(fs_.kv().Put(keys::OwnInode(linked_.inode.ino), EncodeInode(inode)));
  ExpectFoundAndMended("its link count is 9");
}

TEST_F(CheckTest, EntryThatLeadsNowhere) {
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "ghost"), EncodeReference(Ino(4242), S_IFREG)));
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "cave"), EncodeReference(Ino(4243), S_IFDIR)));
  ExpectFoundAndMended("names but no record");
}

TEST_F(CheckTest, WithoutARepairDamageCostsNoMoreScans) {
  const size_t healthy = ScansOfACheck();
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "ghost"), EncodeReference(Ino(4242), S_IFREG)));
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "cave"), EncodeReference(Ino(4243), S_IFDIR)));
  EXPECT_FALSE(Check().clean());
  EXPECT_EQ(ScansOfACheck(), healthy);
}

TEST_F(CheckTest, HeaderWithAnotherName) {
  const auto record = fs_.kv().Get(keys::Header(directory_.inode.ino));
  DirectoryHeader header = *DecodeDirectory(record.value()->value);
  header.name = "elsewhere";
  ASSERT_TRUE(fs_.kv().Put(keys::Header(directory_.inode.ino), EncodeDirectory(header)));
  ExpectFoundAndMended("does not match its directory entry");
}

TEST(NameHashTest, SimilarNamesInNeighbouringDirectoriesDiffer) {
  std::set<uint64_t> hashes;
  for (uint64_t parent = 1; parent <= 10; ++parent) {
    for (int name = 100; name < 110; ++name) {
      hashes.insert(NameHash(Ino(parent), std::to_string(name)));
    }
  }
  EXPECT_EQ(hashes.size(), 100U);
}

TEST_F(CheckTest, EntryThatDoesNotDecode) {
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "small"), "garbage"));
  ExpectFoundAndMended("cannot be decoded");
}

TEST_F(CheckTest, StrangersAmongTheKeys) {
  ASSERT_TRUE(fs_.kv().Put("what is this", "?"));
  ASSERT_TRUE(fs_.kv().Put("/1/0/q", "?"));
  ExpectFoundAndMended("not a filesystem record");
}

// --- volumes that others change meanwhile --------------------------------------------------------

// `change` comes before the first transaction.
class RacedKv : public client::PassingKv {
 public:
  RacedKv(client::Kv& kv, std::function<void()> change)
      : PassingKv(kv), change_(std::move(change)) {}

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (change_) std::exchange(change_, nullptr)();
    return PassingKv::Transact(transaction);
  }

 private:
  std::function<void()> change_;
};

class SharedCheckTest : public CheckTest {
 protected:
  CheckReport Repair(client::Kv& kv) {
    const Context& own = fs_.ctx();
    const Context ctx{kv, own.volume, own.inos, own.usage, own.clock, nullptr, /*shared=*/true};
    CheckOptions options;
    options.repair = true;
    options.freeze = [&]() -> Result<std::shared_ptr<client::Kv>> {
      ++looks_;
      return std::make_shared<client::PassingKv>(fs_.kv());
    };
    auto report = CheckVolume(ctx, options);
    EXPECT_TRUE(report);
    return *report;
  }

  int looks_ = 0;
};

TEST_F(SharedCheckTest, EachLookIsAtAnInstantOfItsOwn) {
  EXPECT_TRUE(Repair(fs_.kv()).clean());
  EXPECT_EQ(looks_, 1);
  ASSERT_TRUE(fs_.kv().Put(EntryKey(kRootIno, "small"), "garbage"));
  const CheckReport report = Repair(fs_.kv());
  EXPECT_EQ(report.repaired, report.found);
  EXPECT_GT(looks_, 2);
  EXPECT_TRUE(Check().clean());
}

TEST_F(SharedCheckTest, WhatHasChangedSinceItWasReadIsLeftAlone) {
  const Bytes key = EntryKey(kRootIno, "small");
  const Bytes whole = (*fs_.kv().Get(key))->value;
  ASSERT_TRUE(fs_.kv().Put(key, "garbage"));
  RacedKv kv(fs_.kv(), [&] { ASSERT_TRUE(fs_.kv().Put(key, whole)); });
  Repair(kv);
  EXPECT_TRUE(Lookup(fs_.ctx(), kRootIno, "small"));
}

TEST_F(SharedCheckTest, NothingIsRepairedWhileTheNodesMayRestoreARecord) {
  struct DamagedBlocks : client::PassingKv {
    using PassingKv::PassingKv;
    Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
      auto page = PassingKv::Scan(request);
      for (auto& item : page.value().items) item.damaged = keys::ParseBlock(item.key).has_value();
      return page;
    }
  } kv(fs_.kv());
  Context ctx = fs_.ctx().Over(kv);
  ctx.shared = true;
  CheckOptions options;
  options.repair = true;
  EXPECT_FALSE(CheckVolume(ctx, options).value().clean());
  EXPECT_TRUE(Lookup(fs_.ctx(), kRootIno, "sparse"));
  EXPECT_TRUE(Check().clean());

  ASSERT_TRUE(fs_.kv().Delete(keys::Volume()));
  const auto freeze = [&] { return std::make_shared<client::PassingKv>(fs_.kv()); };
  EXPECT_FALSE(CheckAndPrint({{}, &kv, "v", freeze}, {true, true, 65'536}, fs_.clock()));
  EXPECT_FALSE(*fs_.kv().Get(keys::Volume()));
}

TEST_F(SharedCheckTest, AnInterruptedRepairHasPrintedTheNamesThatItRemoved) {
  ASSERT_TRUE(fs_.kv().Delete(keys::Block(big_.inode.ino, big_.inode.generation, 0)));
  const auto freeze = [&]() -> Result<std::shared_ptr<client::Kv>> {
    RETURN_IF_ERROR(Lookup(fs_.ctx(), directory_.inode.ino, "big"));
    return std::make_shared<client::PassingKv>(fs_.kv());
  };
  testing::internal::CaptureStdout();
  const auto outcome = CheckAndPrint({{}, &fs_.kv(), "v", freeze}, {.repair = true}, fs_.clock());
  EXPECT_TRUE(testing::internal::GetCapturedStdout().starts_with("repairing /dir/big: "));
  EXPECT_FALSE(outcome);
}

TEST_F(SharedCheckTest, UsageThatACrashedClientLeftUnsettledIsReportedUntilARepair) {
  const auto printed = [&](bool repair) {
    testing::internal::CaptureStdout();
    EXPECT_EQ(CheckAndPrint({{}, &fs_.kv(), "v", nullptr}, {.repair = repair}, fs_.clock()),
              CheckOutcome::kClean);
    return testing::internal::GetCapturedStdout();
  };
  ASSERT_TRUE(fs_.ctx().usage.Settle(fs_.kv()));
  fs_.Write(fs_.MakeFile("late", directory_.inode.ino), 0, "12345");
  fs_.MakeFile("later");

  EXPECT_TRUE(printed(false).contains("do not count changes of +2 inodes and +5 bytes yet"));
  EXPECT_TRUE(printed(true).contains("now count changes of +2 inodes and +5 bytes"));
  EXPECT_FALSE(printed(false).contains("count changes"));
}

TEST_F(SharedCheckTest, ADamagedFileThatKeepsGrowingIsNotCalledRepaired) {
  ASSERT_TRUE(fs_.kv().Delete(keys::Block(big_.inode.ino, big_.inode.generation, 0)));
  struct AppendingKv : client::PassingKv {
    using PassingKv::PassingKv;
    Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
      append();
      return PassingKv::Transact(transaction);
    }
    std::function<void()> append;
  } kv(fs_.kv());
  kv.append = [&] { big_ = fs_.Write(big_, big_.inode.size, "more"); };
  EXPECT_FALSE(Repair(kv).findings.at(0).repaired);
}

TEST_F(SharedCheckTest, CountsThatGoOnAreCorrectedByWhatTheyAreOff) {
  const Ino ino = directory_.inode.ino;
  const Bytes counter = keys::DirectoryCounter(ino, keys::Counter::kEntries);
  ASSERT_TRUE(fs_.kv().Put(counter, state::EncodeI64(77)));
  RacedKv kv(fs_.kv(), [&] { fs_.MakeFile("meanwhile", ino); });
  EXPECT_EQ(Repair(kv).repaired, 1u);
  EXPECT_TRUE(Check().clean());
}

TEST_F(SharedCheckTest, WhatOthersMayHaveOpenIsNotSwept) {
  UnlinkRequest unlink;
  unlink.parent = kRootIno;
  unlink.name = "small";
  unlink.if_last = IfLast::kOrphan;
  ASSERT_TRUE(Unlink(fs_.ctx(), unlink));
  const CheckReport report = Repair(fs_.kv());
  EXPECT_TRUE(report.clean());
  EXPECT_EQ(report.removed, (Usage{1, small_.inode.bytes_allocated}));
  EXPECT_EQ(fs_.CountKeys(keys::LeftoverPrefix(kRootIno)), 1u);
}

}  // namespace
}  // namespace metaring::fusefs
