// SPDX-License-Identifier: Apache-2.0
//
// Saves files in a rescue directory and recovers them into a tree. The entry in format_1/ stands
// for those on users' disks, so it never changes.
#include <gtest/gtest.h>
#include <sys/fsuid.h>
#include <sys/xattr.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "fusefs/rescue/recovery.h"
#include "fusefs/rescue/rescue_directory.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/store/model.h"

namespace metaring::fusefs::rescue {
namespace {

namespace fs = std::filesystem;
using vfs::RescuedFile;
using Lines = std::vector<std::string>;

constexpr char kFormat1[] = METARING_SOURCE_DIR "/tests/unit/fusefs/rescue/format_1";

Bytes ContentOf(const fs::path& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

// A regular file that ends with `data`.
RescuedFile FileOf(std::string path, const Bytes& data, int64_t offset = 0) {
  RescuedFile file{std::move(path), {}, {{offset, data}}};
  file.inode.ino = Ino{std::hash<std::string>()(file.path) >> 1};
  file.inode.mode = S_IFREG | 0640;
  file.inode.size = offset + std::ssize(data);
  return file;
}

class RescueTest : public testing::Test {
 protected:
  RescueTest() { fs::create_directory(tree_); }

  std::string Save(const std::vector<RescuedFile>& files, const std::string& reason = "evicted") {
    return rescue_.Save(files, reason).value();
  }
  // Creates a file in the tree, and returns its inode number.
  Ino Existing(const std::string& path, const Bytes& content) {
    std::ofstream(tree_ / path) << content;
    struct stat found {};
    EXPECT_EQ(::stat((tree_ / path).c_str(), &found), 0);
    return Ino{found.st_ino};
  }
  // The outcome and the path of each item.
  Lines RecoverAll(const std::string& entry) {
    constexpr const char* kOutcomes[] = {"whole ", "copy ", "partial ", "skipped "};
    Lines lines;
    EXPECT_OK(Recover(entry, tree_, [&](const Item& item, const Result<Recovered>& done) {
      lines.push_back(done ? kOutcomes[static_cast<int>(done->outcome)] + done->path
                           : "failed " + item.path);
      if (done && done->may_lack_stored_bytes) lines.back() += ", with a warning";
    }));
    return lines;
  }

  const store::TemporaryDirectory scratch_;
  const fs::path root_ = scratch_.path();
  const fs::path tree_ = root_ / "tree";
  ManualClock clock_;
  RescueDirectory rescue_{{root_ / "rescue", 10'000, "node1/home", "/mnt"}, clock_};
};

TEST_F(RescueTest, AnEntryOfFormat1IsRecovered) {
  const fs::path entry = root_ / "entry";
  fs::copy(kFormat1, entry);
  Bytes manifest = ContentOf(entry / kManifestName);
  const auto renumber = [&](const std::string& field, Ino ino) {
    manifest.replace(manifest.find(field), field.size(),
                     "\"inode\":" + std::to_string(ino.value()) + ",");
  };
  renumber("\"inode\":11,", Existing("was 100%", "abcdef"));
  renumber("\"inode\":10,", Existing("log", "old old"));
  renumber("\"inode\":15,", Existing("punched", "abcd"));
  std::ofstream(entry / kManifestName) << manifest;
  EXPECT_EQ(RecoverAll(entry),
            (Lines{"whole d", "whole d/caf\xc3\xa9 100%", "whole d/link", "skipped gone",
                   "copy log.rescued", "copy moved", "whole db-journal.rescued", "whole twice",
                   "whole twice, with a warning", "whole first", "copy punched.rescued",
                   "whole first, with a warning"}));
  const fs::path file = tree_ / "d/caf\xc3\xa9 100%";
  EXPECT_EQ(ContentOf(file), "hello");
  struct stat found {};
  ASSERT_EQ(::stat(file.c_str(), &found), 0);
  EXPECT_EQ(found.st_mode, S_IFREG | 0640U);
  EXPECT_EQ(found.st_mtime, 1798279999);
  EXPECT_EQ(fs::read_symlink(tree_ / "d/link"), "log");
  EXPECT_EQ(ContentOf(tree_ / "log.rescued"), "old new+tail\n");
  EXPECT_EQ(ContentOf(tree_ / "moved"), Bytes("ab\0\0z", 5));             // old_path and base_bytes
  EXPECT_EQ(ContentOf(tree_ / "db-journal.rescued"), "pages");            // under_locks
  EXPECT_EQ(ContentOf(tree_ / "twice"), "one two");                       // changed
  EXPECT_TRUE(fs::equivalent(tree_ / "first", tree_ / "d/second 100%"));  // links
  EXPECT_EQ(ContentOf(tree_ / "punched.rescued"), Bytes("a\0\0d", 4));    // zeroed
}

TEST_F(RescueTest, EveryByteSurvivesInNamesAndValues) {
  Bytes odd = "%41";
  for (int byte = 1; byte < 256; ++byte) {
    if (byte != '/' && (byte < 'a' || byte > 'z')) odd += static_cast<char>(byte);
  }
  RescuedFile file = FileOf(odd + "/" + odd, odd + '\0');
  file.inode.xattrs["user." + odd] = '\0' + odd;
  const std::string entry = Save({file}, odd);
  const Manifest manifest = ReadManifest(entry).value();
  EXPECT_EQ(manifest.header.reason, odd);
  EXPECT_EQ(manifest.items.at(0).inode.xattrs, file.inode.xattrs);
  EXPECT_EQ(RecoverAll(entry), Lines{"whole " + file.path});
  EXPECT_EQ(ContentOf(tree_ / file.path), odd + '\0');
}

TEST_F(RescueTest, LostHardLinksAreCreatedAndReplaceNothing) {
  Existing("taken", "theirs");
  RescuedFile file = FileOf("f", "mine");
  file.notes.links = {"d/100%", "taken"};
  EXPECT_EQ(RecoverAll(Save({file})), Lines{"whole f"});
  EXPECT_TRUE(fs::equivalent(tree_ / "f", tree_ / "d/100%"));
  EXPECT_TRUE(fs::equivalent(tree_ / "f", tree_ / "taken.rescued"));
  EXPECT_EQ(ContentOf(tree_ / "taken"), "theirs");
  file.notes.links = {"../outside"};
  EXPECT_FALSE(ReadManifest(Save({file})).has_value());
}

TEST_F(RescueTest, ZerosThatStandForBytesOfAShortenedFileAreReported) {
  for (const Bytes existing : {"B\n", "two\n"}) {
    RescuedFile file = FileOf(std::to_string(existing.size()), "ONE");
    file.inode.size = 4;
    file.inode.ino = Existing(file.path, existing);
    bool has_gap = false;
    EXPECT_OK(Recover(
        Save({file}, existing), tree_,
        [&](const Item&, const Result<Recovered>& done) { has_gap = done.value().has_gap; }));
    EXPECT_EQ(has_gap, existing.size() < 4);
  }
}

TEST_F(RescueTest, OnlyTheOwnerCanReadAnEntry) {
  Save({FileOf("f", "secret")});
  for (const auto& each : fs::recursive_directory_iterator(root_ / "rescue")) {
    EXPECT_EQ(each.status().permissions() & ~fs::perms::owner_all, fs::perms::none) << each;
  }
}

TEST_F(RescueTest, LossesShareAnEntryUntilTheReasonChangesTimePassesOrItIsDeleted) {
  const std::string first = Save({FileOf("f", "one ")});
  EXPECT_EQ(Save({FileOf("g", "")}), first);
  EXPECT_EQ(Save({FileOf("f", "two", 4)}, "the same file"), first);
  RecoverAll(first);
  EXPECT_EQ(ContentOf(tree_ / "f"), "one two");
  const std::string second = Save({FileOf("other", "")}, "conflict");
  EXPECT_NE(second, first);
  clock_.Advance(60'000'000'000);
  const std::string third = Save({FileOf("f", "")}, "conflict");
  EXPECT_NE(third, second);
  fs::remove_all(third);
  EXPECT_OK(ReadManifest(Save({FileOf("f", "")}, "conflict")));
}

TEST_F(RescueTest, TheLimitCountsAllEntriesAndWhatFitsIsSaved) {
  const std::string first = Save({FileOf("first", Bytes(6000, 'x'))});
  const std::vector files{FileOf("large", Bytes(6000, 'y')), FileOf("small", "fits")};
  EXPECT_CODE(rescue_.Save(files, "conflict"), ErrorCode::kNoSpace);
  EXPECT_EQ(RecoverAll(first), Lines{"whole first"});
  fs::remove_all(first);
  EXPECT_EQ(RecoverAll(fs::directory_iterator(root_ / "rescue")->path()), Lines{"whole small"});
  EXPECT_EQ(ContentOf(tree_ / "small"), "fits");
}

TEST_F(RescueTest, RecoveryNeverChangesOrRemovesAFile) {
  const std::string name(kNameBytesMax, 'n');
  std::ofstream(tree_ / name) << "theirs";
  RescuedFile removal = FileOf(name, "");
  removal.is_removal = true;
  const std::string entry = Save({removal, FileOf(name, "ours")});
  for (const std::string suffix : {".rescued", ".rescued2"}) {
    const std::string copy = name.substr(suffix.size()) + suffix;
    EXPECT_EQ(RecoverAll(entry), (Lines{"skipped " + name, "whole " + copy}));
    EXPECT_EQ(ContentOf(tree_ / copy), "ours");
  }
  EXPECT_EQ(ContentOf(tree_ / name), "theirs");
}

TEST_F(RescueTest, RecoveryFollowsNoSymlink) {
  const fs::path outside = root_ / "outside";
  fs::create_directory(outside);
  std::ofstream(outside / "file") << "outside";
  fs::create_symlink(outside, tree_ / "d");
  fs::create_symlink(outside / "file", tree_ / "f");
  fs::create_symlink(outside / "missing", tree_ / "g");
  EXPECT_EQ(RecoverAll(Save({FileOf("d/new", "x"), FileOf("f", "x", 2), FileOf("g", "x")})),
            (Lines{"whole d.rescued/new", "partial f.rescued", "whole g.rescued"}));
  EXPECT_EQ(ContentOf(tree_ / "f.rescued"), Bytes("\0\0x", 3));
  EXPECT_EQ(ContentOf(outside / "file"), "outside");
  EXPECT_EQ(std::distance(fs::directory_iterator(outside), {}), 1);
}

TEST_F(RescueTest, ADirectoryWhoseNameAFileHasTakenIsRecoveredBesideIt) {
  Existing("d", "theirs");
  EXPECT_EQ(RecoverAll(Save({FileOf("d/e/one", "1"), FileOf("d/two", "2")})),
            (Lines{"whole d.rescued/e/one", "whole d.rescued/two"}));
  EXPECT_EQ(ContentOf(tree_ / "d.rescued/e/one"), "1");
  EXPECT_EQ(ContentOf(tree_ / "d"), "theirs");
}

TEST_F(RescueTest, AFileWhoseRenameWasLostIsCopiedFromItsOldName) {
  RescuedFile file = FileOf("new", "def", 3);
  file.inode.ino = Existing("old", "abc");
  file.notes.old_path = "old";
  Existing("new", "theirs");
  EXPECT_EQ(RecoverAll(Save({file})), Lines{"copy new.rescued"});
  EXPECT_EQ(ContentOf(tree_ / "new.rescued"), "abcdef");
}

TEST_F(RescueTest, WhatALostTruncationRemovedDoesNotComeBack) {
  RescuedFile file = FileOf("f", "z", 4);
  file.inode.ino = Existing("f", "abcdef");
  file.notes.base_bytes = 2;
  EXPECT_EQ(RecoverAll(Save({file})), Lines{"copy f.rescued"});
  EXPECT_EQ(ContentOf(tree_ / "f.rescued"), Bytes("ab\0\0z", 5));
}

TEST_F(RescueTest, AnotherFileAtThePathIsNoBase) {
  Existing("replaced", "theirs");
  EXPECT_EQ(RecoverAll(Save(
                {FileOf("replaced", "x", 2), FileOf("gone", "x", 2), FileOf("d/renamed", "", 2)})),
            (Lines{"partial replaced.rescued", "partial gone.rescued", "skipped d/renamed"}));
  EXPECT_EQ(ContentOf(tree_ / "replaced.rescued"), Bytes("\0\0x", 3));
  EXPECT_FALSE(fs::exists(tree_ / "d"));
}

TEST_F(RescueTest, AFileThatWasWrittenUnderLocksNeverGetsItsOwnName) {
  RescuedFile journal = FileOf("db-journal", "old pages");
  journal.notes.was_under_locks = true;
  EXPECT_EQ(RecoverAll(Save({journal})), Lines{"whole db-journal.rescued"});
}

TEST_F(RescueTest, AFileThatWasRenamedBetweenTwoLossesEndsUnderItsLastName) {
  const RescuedFile first = FileOf("tmp", "one ");
  RescuedFile second = FileOf("final", "two", 4);
  second.inode.ino = first.inode.ino;
  EXPECT_EQ(RecoverAll(Save({first, second})), (Lines{"whole tmp", "whole final, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "final"), "one two");
  EXPECT_FALSE(fs::exists(tree_ / "tmp"));
}

TEST_F(RescueTest, OlderChangesThatWereSavedLaterAreRecoveredFirst) {
  RescuedFile older = FileOf("log", "one ");
  RescuedFile newer = FileOf("log", "two", 4);
  older.inode.ctime = {100, 1};
  newer.inode.ctime = {100, 2};
  EXPECT_EQ(RecoverAll(Save({newer, older})), (Lines{"whole log", "whole log, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "log"), "one two");
}

TEST_F(RescueTest, ALaterLossOfTheSameFileNeverDestroysAnEarlierOne) {
  RescuedFile first = FileOf("f", "FIRST", 4);
  RescuedFile same_bytes = FileOf("f", "old FIRST+");
  RescuedFile second = FileOf("f", "SECOND", 4);
  RescuedFile cut = FileOf("f", "", 2);
  first.inode.ino = same_bytes.inode.ino = second.inode.ino = cut.inode.ino = Existing("f", "old ");
  EXPECT_EQ(RecoverAll(Save({first, same_bytes, second, cut})),
            (Lines{"copy f.rescued", "copy f.rescued", "copy f.rescued2, with a warning",
                   "copy f.rescued3, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "f.rescued"), "old FIRST+");
  EXPECT_EQ(ContentOf(tree_ / "f.rescued2"), "old SECOND");
  EXPECT_EQ(ContentOf(tree_ / "f.rescued3"), "ol");
}

TEST_F(RescueTest, BytesThatWereStoredBetweenTwoLossesAreNotLeftOutSilently) {
  RescuedFile first = FileOf("f", "AAAA");
  RescuedFile second = FileOf("f", "CC", 8);
  first.inode.ino = second.inode.ino = Existing("f", "aaaabbbb");
  EXPECT_EQ(RecoverAll(Save({first, second})),
            (Lines{"whole f.rescued", "whole f.rescued, with a warning"}));
}

TEST_F(RescueTest, AnOverwriteBetweenTwoLossesIsNotLeftOutSilently) {
  RescuedFile first = FileOf("f", "AAAA");
  RescuedFile second = FileOf("f", "B", 3);
  first.inode.ino = second.inode.ino = Existing("f", "new.");
  first.inode.ctime = {100, 0};
  second.inode.ctime = {200, 0};
  EXPECT_EQ(RecoverAll(Save({first, second})).back(), "whole f.rescued2, with a warning");
  fs::rename(tree_ / "f", tree_ / "moved");
  EXPECT_TRUE(RecoverAll(Save({first, second})).back().ends_with("with a warning"));
}

TEST_F(RescueTest, AnXattrThatCannotBeSetIsReported) {
  RescuedFile file = FileOf("f", "content");
  file.inode.uid = ::geteuid();
  file.inode.gid = ::getegid();
  for (const bool has_xattr : {false, true}) {
    if (has_xattr) file.inode.xattrs["unknown.namespace"] = "value";
    bool lacks = !has_xattr;
    EXPECT_OK(Recover(Save({file}), tree_, [&](const Item& /*item*/, const auto& done) {
      lacks = done.value().lacks_attributes;
    }));
    EXPECT_EQ(lacks, has_xattr);
  }
}

TEST_F(RescueTest, LatePagesChangeNeitherSizeNorModeNorName) {
  const RescuedFile first = FileOf("f", "page, tail");
  RescuedFile pages = FileOf("link", "PAGE");
  pages.inode.ino = first.inode.ino;
  pages.inode.mode = S_IFREG | 0666;
  pages.notes.is_pages_only = true;
  EXPECT_EQ(RecoverAll(Save({first, pages})),
            (Lines{"whole f", "whole f.rescued, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "f.rescued"), "PAGE, tail");
  EXPECT_EQ(fs::status(tree_ / "f.rescued").permissions(), static_cast<fs::perms>(0640));
}

TEST_F(RescueTest, ALossThroughAnotherHardLinkIsNoRename) {
  RescuedFile first = FileOf("new", "one ");
  RescuedFile second = FileOf("link", "two", 4);
  first.inode.ino = second.inode.ino = Existing("old", "");
  fs::create_hard_link(tree_ / "old", tree_ / "link");
  EXPECT_EQ(RecoverAll(Save({first, second})), (Lines{"whole new", "whole new, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "new"), "one two");
}

TEST_F(RescueTest, LargeXattrsComeFromTheStoredFile) {
  RescuedFile file = FileOf("f", "new");
  file.inode.ino = Existing("f", "old");
  file.inode.has_large_xattrs = true;
  const Bytes value(500, 'x');
  if (::setxattr((tree_ / "f").c_str(), "user.large", value.data(), value.size(), 0) != 0)
    GTEST_SKIP() << "the temporary directory has no xattrs";
  EXPECT_EQ(RecoverAll(Save({file})), Lines{"whole f.rescued"});
  EXPECT_EQ(::getxattr((tree_ / "f.rescued").c_str(), "user.large", nullptr, 0), 500);
}

TEST_F(RescueTest, ZeroedBytesDoNotDestroyAnEarlierLoss) {
  RescuedFile punched = FileOf("f", "", 4);
  punched.notes.zeroed = {{1, 3}};
  EXPECT_EQ(RecoverAll(Save({FileOf("f", "data"), punched})),
            (Lines{"whole f", "whole f.rescued, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "f"), "data");
  EXPECT_EQ(ContentOf(tree_ / "f.rescued"), Bytes("d\0\0a", 4));
}

TEST_F(RescueTest, AUserRecoversAllItemsOfAReadOnlyFile) {
  constexpr uid_t kNobody = 65534;
  RescuedFile first = FileOf("f", "one ");
  RescuedFile second = FileOf("f", "two", 4);
  first.inode.mode = second.inode.mode = S_IFREG | 0444;
  const std::string entry = Save({first, second});
  fs::permissions(root_, fs::perms::all);
  for (const auto& each : fs::recursive_directory_iterator(root_))
    fs::permissions(each, fs::perms::all);
  ::setfsuid(kNobody);  // has an effect only on root
  const Lines lines = RecoverAll(entry);
  ::setfsuid(::geteuid());
  EXPECT_EQ(lines, (Lines{"whole f", "whole f, with a warning"}));
  EXPECT_EQ(ContentOf(tree_ / "f"), "one two");
  EXPECT_EQ(fs::status(tree_ / "f").permissions(), static_cast<fs::perms>(0444));
}

TEST_F(RescueTest, DataThatIsCutFailsOnlyItsItem) {
  const std::string entry = Save({FileOf("a", "first"), FileOf("b", "second")});
  fs::resize_file(fs::path(entry) / kDataName, 7);
  EXPECT_EQ(RecoverAll(entry), (Lines{"whole a", "failed b"}));
}

TEST(RescueManifest, ACutAnywhereKeepsTheWholeLines) {
  const Bytes text = ContentOf(fs::path(kFormat1) / kManifestName);
  size_t lines = 0;
  for (size_t size = 1; size <= text.size(); ++size) {
    lines += text[size - 1] == '\n' ? 1 : 0;
    const auto manifest = ParseManifest(text.substr(0, size));
    ASSERT_EQ(manifest ? 1 + manifest->items.size() : 0, lines) << size;
  }
  EXPECT_EQ(lines, 13U);
}

TEST(RescueManifest, Format1IsWrittenAsItIsRead) {
  const Bytes text = ContentOf(fs::path(kFormat1) / kManifestName);
  const Manifest manifest = ParseManifest(text).value();
  Bytes written = FormatHeader(manifest.header);
  for (const Item& item : manifest.items) written += FormatItem(item);
  EXPECT_EQ(written, text);
}

TEST(RescueManifest, APathThatLeavesTheTreeIsDamage) {
  const auto parse = [](const std::string& path) {
    return ParseManifest(FormatHeader({}) + FormatItem({path}));
  };
  for (const Bytes& path : Lines{"", "/a", "..", "../a", "a/../../b", Bytes("a\0b", 3)}) {
    EXPECT_CODE(parse(path), ErrorCode::kCorrupt) << path;
  }
  EXPECT_OK(parse("..a/b.."));
}

TEST(RescueManifest, ANewerFormatIsNotTakenForDamage) {
  EXPECT_CODE(ParseManifest("{\"format\":2}\n"), ErrorCode::kFormatMismatch);
  EXPECT_CODE(ParseManifest("{\"format\":1}\n"), ErrorCode::kCorrupt);
}

}  // namespace
}  // namespace metaring::fusefs::rescue
