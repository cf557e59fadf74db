// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/search.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/stored.h"
#include "fusefs/search/frontier.h"
#include "fusefs/search/search_wire.h"
#include "fusefs/search/searcher.h"
#include "kvnode/base/random.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs::search {
namespace {

// Counts the records that scans return, and refuses one scan in `busy_one_in`.
class BusyKv final : public client::PassingKv {
 public:
  explicit BusyKv(client::Kv& kv) : PassingKv(kv) {}
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
    if (busy_one_in > 0 && random_.Below(busy_one_in) == 0) return Fail(ErrorCode::kBusy, "busy");
    Result<client::ScanPage> page = PassingKv::Scan(request);
    if (page) records += page->items.size();
    return page;
  }

  uint64_t busy_one_in = 0;
  size_t records = 0;

 private:
  Random random_{1};
};

// As a cluster: steps go through the wire structs and are repeated after a refusal.
class WireSteps final : public StepRunner {
 public:
  explicit WireSteps(const Context& ctx) : ctx_(ctx) {}
  size_t NodeOf(Ino directory) override { return directory.value() % nodes; }
  Result<std::vector<StepResult>> RunAll(const std::vector<Step>& steps) override {
    std::vector<StepResult> results;
    for (const Step& step : steps) {
      ASSIGN_OR_RETURN(const Step received, FromWire(ToWire(step)));
      Result<StepResult> result = RunStep(ctx_, received);
      while (!result && result.error().code == ErrorCode::kBusy) result = RunStep(ctx_, received);
      if (!result) return Fail(result.error());
      for (const auto& of_range : *result) items += of_range.size();
      ASSIGN_OR_RETURN(results.emplace_back(), FromWire(ToWire(*std::move(result)), step));
    }
    return results;
  }

  size_t nodes = 100;
  size_t items = 0;

 private:
  const Context& ctx_;
};

class SearchWalk : public testing::Test {
 protected:
  using Sizes = std::map<std::string, int64_t>;

  // Only what a search by name reads, which is much quicker than Make.
  void PutEntries(Ino directory, const std::vector<std::pair<std::string, Ino>>& subdirectories) {
    client::Transaction transaction;
    for (const auto& [name, ino] : subdirectories) {
      client::Op& op = transaction.then_ops.emplace_back();
      op.key = EntryKey(volume_.ctx(), directory, name);
      op.value = EncodeReference(ino, S_IFDIR);
    }
    ASSERT_OK(volume_.kv().Transact(transaction));
  }

  // Fills `files_` and `directories_`.
  void MakeRandomTree(uint64_t seed, size_t count) {
    Random random(seed);
    std::vector<std::pair<std::string, Ino>> parents{{"/t", volume_.MakeDirectory("t").inode.ino}};
    directories_["/t"] = 0;
    for (size_t i = 0; i < count; ++i) {
      const auto [parent_path, parent] = parents[random.Below(2) * random.Below(parents.size())];
      const std::string name = "n" + std::to_string(i);
      std::string path = parent_path;
      AppendName(path, name);
      ++directories_[parent_path];
      if (random.Below(3) == 0) {
        parents.emplace_back(path, volume_.MakeDirectory(name, parent).inode.ino);
        directories_[path] = 0;
      } else {
        const Bytes content(1 + random.Below(20), 'x');
        files_[path] = volume_.Write(volume_.MakeFile(name, parent), 0, content).inode.size;
      }
    }
  }

  // All pages as one.
  Page Walk(Request request) {
    Page all;
    do {
      Page page = SearchPage(volume_.ctx(), steps_, request).value();
      EXPECT_LE(page.matches.size() + page.directories.size() + page.links.size(), request.limit);
      for (Match& match : page.matches) all.matches.push_back(std::move(match));
      for (const DirectoryUsage& usage : page.directories) all.directories.push_back(usage);
      cursor_bytes_max_ = std::max(cursor_bytes_max_, page.cursor.size());
      request.cursor = page.cursor;
    } while (!request.cursor.empty());
    return all;
  }

  std::multiset<std::string> Paths(const Request& request) {
    std::multiset<std::string> paths;
    for (const Match& match : Walk(request).matches) paths.insert(match.path);
    return paths;
  }

  TestVolume volume_;
  BusyKv kv_{volume_.kv()};
  const Context step_context_ = volume_.ctx().Over(kv_);
  WireSteps steps_{step_context_};
  Sizes files_;
  Sizes directories_;  // their numbers of entries
  size_t cursor_bytes_max_ = 0;
};

TEST_F(SearchWalk, FindReturnsEachObjectOnceAndAfterItsDirectory) {
  MakeRandomTree(1, 600);
  Sizes expected = files_;
  expected.insert(directories_.begin(), directories_.end());
  kv_.busy_one_in = 5;
  for (const auto& [limit, nodes] : {std::pair<size_t, size_t>{3, 1}, {50, 3}, {4096, 100}}) {
    steps_.nodes = nodes;
    Sizes found;
    const Page all = Walk({.path = "/t", .output = Output::kAttributes, .limit = limit});
    for (const Match& match : all.matches) {
      EXPECT_TRUE(match.path == "/t" ||
                  found.contains(match.path.substr(0, match.path.rfind('/'))));
      EXPECT_TRUE(found.emplace(match.path, match.attributes->inode.size).second) << match.path;
    }
    EXPECT_EQ(found, expected);
  }
}

TEST_F(SearchWalk, DuAddsUpEachSubtreeAndReportsItAfterItsContents) {
  MakeRandomTree(2, 600);
  Sizes expected;
  for (const Sizes* sizes : {&files_, &directories_}) {
    for (const auto& [object, size] : *sizes) {
      for (std::string path = object; !path.empty(); path.resize(path.rfind('/'))) {
        if (directories_.contains(path)) expected[path] += size;
      }
    }
  }
  kv_.busy_one_in = 5;
  for (const size_t limit : {1, 4096}) {
    Sizes found;
    const Page all = Walk({.path = "/t", .output = Output::kSizes, .limit = limit});
    for (const DirectoryUsage& usage : all.directories) {
      EXPECT_FALSE(found.contains(usage.path.substr(0, usage.path.rfind('/'))));
      EXPECT_TRUE(found.emplace(usage.path, usage.bytes).second) << usage.path;
    }
    EXPECT_EQ(found, expected);
  }
  const Page top = Walk({.path = "/t", .output = Output::kSizes, .depth_max = 0});
  ASSERT_EQ(top.directories.size(), 1U);
  EXPECT_EQ(top.directories[0].bytes, expected["/t"]);
}

TEST_F(SearchWalk, OnlyTheSubtreeIsReadAndOnlyMatchesTravel) {
  MakeRandomTree(3, 300);
  const Ino small = volume_.MakeDirectory("small").inode.ino;
  for (int i = 0; i < 20; ++i) volume_.MakeFile("f" + std::to_string(i), small);
  EXPECT_EQ(Paths({.path = "small/", .criteria = {.names = {"f7"}}}),
            std::multiset<std::string>{"small/f7"});
  EXPECT_EQ(kv_.records, 20U);
  EXPECT_EQ(steps_.items, 2U);  // the match and the end
}

TEST_F(SearchWalk, TheCursorStaysSmallInAWideAndDeepTree) {
  // Each level has 600 subdirectories, of which the walk meets the deep one early.
  constexpr size_t kLevels = 30;
  constexpr size_t kWidth = 600;
  uint64_t next = 1'000'000;
  Ino parent = kRootIno;
  for (size_t level = 0; level < kLevels; ++level) {
    std::map<Bytes, std::pair<std::string, Ino>> by_key;
    for (size_t i = 0; i < kWidth; ++i) {
      const std::string name = std::to_string(1000 + i);
      by_key[EntryKey(volume_.ctx(), parent, name)] = {name, Ino(next++)};
    }
    std::vector<std::pair<std::string, Ino>> entries;
    entries.reserve(by_key.size());
    for (const auto& [key, entry] : by_key) entries.push_back(entry);
    PutEntries(parent, entries);
    parent = entries[kWidth / 2].second;
  }
  const auto paths = Paths({.limit = 1000});
  EXPECT_EQ(std::set<std::string>(paths.begin(), paths.end()).size(), kLevels * kWidth + 1);
  EXPECT_EQ(paths.size(), kLevels * kWidth + 1);
  EXPECT_LT(cursor_bytes_max_, kFrontierWidthMax * 16);
}

TEST_F(SearchWalk, PathsMayExceedPathMaxUpToALimit) {
  const std::string name(kNameBytesMax, 'd');
  const size_t levels = kRelativePathBytesMax / (kNameBytesMax + 1);
  for (uint64_t level = 1; level <= levels; ++level)
    PutEntries(Ino(level), {{name, Ino(level + 1)}});
  EXPECT_EQ(Paths({}).rbegin()->size(), kRelativePathBytesMax);
  PutEntries(Ino(levels + 1), {{name, Ino(levels + 2)}});
  EXPECT_CODE(SearchPage(volume_.ctx(), steps_, {.criteria = {.types = {"f"}}}),
              ErrorCode::kNameTooLong);
}

TEST_F(SearchWalk, ChangesBetweenPagesDoNotAffectOtherFiles) {
  const Ino directory = volume_.MakeDirectory("d").inode.ino;
  std::multiset<std::string> expected;
  for (int i = 0; i < 40; ++i) {
    volume_.MakeFile("stays" + std::to_string(i), directory);
    expected.insert("d/stays" + std::to_string(i));
  }
  std::multiset<std::string> found;
  Request request{.path = "d", .criteria = {.types = {"f"}}, .limit = 2};
  int made = 0;
  do {
    const Page page = SearchPage(volume_.ctx(), steps_, request).value();
    for (const Match& match : page.matches) {
      if (match.path.starts_with("d/stays")) found.insert(match.path);
      // The cursor names this entry.
      ASSERT_OK(volume_.kv().Delete(EntryKey(volume_.ctx(), directory, match.path.substr(2))));
    }
    volume_.MakeFile("new" + std::to_string(made++), directory);
    request.cursor = page.cursor;
  } while (!request.cursor.empty());
  EXPECT_EQ(found, expected);
}

TEST_F(SearchWalk, ADamagedEntryIsAnErrorAndNotAnOmission) {
  ASSERT_OK(volume_.kv().Put(EntryKey(volume_.ctx(), kRootIno, "bad"), "\xff\xff"));
  EXPECT_CODE(SearchPage(volume_.ctx(), steps_, {}), ErrorCode::kCorrupt);
}

TEST_F(SearchWalk, ForeignAndDamagedCursorsAreRefused) {
  MakeRandomTree(4, 30);
  const Bytes cursor = SearchPage(volume_.ctx(), steps_, {.limit = 6}).value().cursor;
  ASSERT_FALSE(cursor.empty());
  for (const Bytes& wrong : {Bytes("x"), cursor.substr(0, cursor.size() - 1), cursor + '\0'}) {
    EXPECT_CODE(SearchPage(volume_.ctx(), steps_, {.cursor = wrong}), ErrorCode::kInvalidArgument);
  }
  EXPECT_CODE(SearchPage(volume_.ctx(), steps_, {.output = Output::kSizes, .cursor = cursor}),
              ErrorCode::kInvalidArgument);
  const TestVolume other;
  EXPECT_CODE(SearchPage(other.ctx(), steps_, {.cursor = cursor}), ErrorCode::kInvalidArgument);
}

TEST_F(SearchWalk, ASearcherReadsNothingAfterItIsToldToStop) {
  std::vector<std::pair<std::string, Ino>> entries;
  entries.reserve(kPageResultsMax);
  for (uint64_t i = 0; i < kPageResultsMax; ++i)
    entries.emplace_back(std::to_string(i), Ino(i + 2));
  PutEntries(kRootIno, entries);
  std::vector<size_t> records;
  EXPECT_OK(Searcher(kv_, nullptr, "", volume_.clock()).Find("/", {}, false, [&](auto& matches) {
    EXPECT_LE(matches.size(), kPageResultsMax);
    records.push_back(kv_.records);
    return false;
  }));
  EXPECT_EQ(records, std::vector<size_t>{kv_.records});
}

}  // namespace
}  // namespace metaring::fusefs::search
