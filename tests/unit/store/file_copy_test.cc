// SPDX-License-Identifier: Apache-2.0
//
// Compaction, and what is left of a file in which a page was zeroed.
#include "kvnode/store/file_copy.h"

#include <algorithm>
#include <atomic>
#include <fstream>
#include <thread>

#include "tests/unit/store/model.h"

namespace metaring::store {
namespace {

constexpr uint64_t kPage = 4096;

// The parameter: whether the file has a key index.
class StoreFile : public testing::TestWithParam<bool> {
 protected:
  StoreFile() {
    options.reserve_bytes = 0;
    options.on_damage = [this](const Error&) { ++damage_reports; };
    if (GetParam()) OpenIndexed(directory.path(), options);
  }

  std::string File() const { return directory.path() + "/data.mdb"; }

  void Write(Store& store, int first, int last, size_t value_bytes) {
    auto txn = BeginOf(store);
    for (int i = first; i < last; ++i) {
      const Bytes key = "key-" + std::to_string(10'000 + i);
      if (value_bytes == 0) {
        txn->Delete(key);
        model.erase(key);
      } else {
        txn->Put(key, model[key] = Bytes(value_bytes, static_cast<char>('a' + i % 26)));
      }
    }
    txn->Commit(store.applied() + 1);
  }

  static Compaction Compact(Store& store) {
    store.StartCompaction();
    while (store.compaction().running) std::this_thread::yield();
    return store.compaction();
  }

  void Zero(uint64_t offset, uint64_t bytes) const {
    std::fstream file(File(), std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(offset));
    file << Bytes(bytes, '\0');
  }

  // How many keys the salvaged file lacks; each of them must be within a reported range.
  size_t ExpectLossesReported(const std::string& salvaged, const std::vector<LostRange>& lost) {
    const Model left = Scan(*ViewOf(*OpenAt(salvaged, options)));
    for (const auto& pair : model) {
      const Bytes& key = pair.first;
      const bool reported = std::any_of(lost.begin(), lost.end(), [&](const LostRange& range) {
        return range.after < key && (range.before.empty() || key < range.before);
      });
      EXPECT_TRUE(reported || left.contains(key)) << key;
    }
    return model.size() - left.size();
  }

  TemporaryDirectory directory;
  StoreOptions options;
  std::atomic<int> damage_reports = 0;
  Model model;
};

INSTANTIATE_TEST_SUITE_P(KeyIndex, StoreFile, testing::Bool());

TEST_P(StoreFile, CompactionShrinksItAndKeepsEverything) {
  auto store = OpenAt(directory.path(), options);
  Random random(1);
  {
    auto txn = BeginOf(*store);
    for (int i = 0; i < 50; ++i) {
      const Bytes key = HardKey(random);
      txn->Put(key, model[key] = AnyValue(random, 100));
    }
    txn->Commit(1);
  }
  Write(*store, 0, 2'000, 3'000);
  ASSERT_TRUE(store->Flush());
  const uint64_t before = std::filesystem::file_size(File());
  const Model earlier = model;
  auto old_view = ViewOf(*store);
  Write(*store, 50, 2'000, 0);  // not flushed

  EXPECT_FALSE(Compact(*store).error);
  EXPECT_LT(std::filesystem::file_size(File()), before / 10);
  EXPECT_EQ(store->usage().keys_flushed, model.size());
  EXPECT_EQ(Scan(*old_view), earlier);
  old_view.reset();

  Write(*store, 3'000, 3'010, 10);
  const uint64_t applied = store->applied();
  store.reset();
  store = OpenAt(directory.path(), options);
  EXPECT_EQ(store->applied(), applied);
  EXPECT_EQ(Scan(*ViewOf(*store)), model);
  EXPECT_EQ(damage_reports, 0);
}

TEST_P(StoreFile, WritesDuringCompactionsAreKept) {
  auto store = OpenAt(directory.path(), options);
  for (int i = 0; store->compaction().finished < 5; ++i) {
    store->StartCompaction();
    Write(*store, i % 300, i % 300 + 3, static_cast<size_t>(i % 7) * 100);
    ASSERT_EQ(Scan(*ViewOf(*store)), model);
  }
  store.reset();
  EXPECT_EQ(Scan(*ViewOf(*OpenAt(directory.path(), options))), model);
}

TEST_P(StoreFile, ADamagedOneIsNotCompacted) {
  const auto store = OpenAt(directory.path(), options);
  Write(*store, 0, 500, 200);
  ASSERT_FALSE(Compact(*store).error);
  const uint64_t size = std::filesystem::file_size(File());
  Zero(size / kPage / 2 * kPage, kPage);
  const Compaction compaction = Compact(*store);
  ASSERT_TRUE(compaction.error);
  EXPECT_EQ(compaction.error->code, ErrorCode::kCorrupt);
  EXPECT_GT(damage_reports, 0);
  EXPECT_EQ(std::filesystem::file_size(File()), size);
  EXPECT_FALSE(std::filesystem::exists(directory.path() + "/data.new"));
}

TEST_P(StoreFile, SalvageReportsEveryKeyThatAZeroedPageOrSectorTook) {
  Write(*OpenAt(directory.path(), options), 0, 300, 200);
  const std::string whole = directory.path() + "/whole";
  const std::string salvaged = directory.path() + "/salvaged";
  std::filesystem::copy_file(File(), whole);
  int small_losses = 0;
  for (uint64_t page = 0; page < std::filesystem::file_size(whole) / kPage; ++page) {
    for (const uint64_t from : {uint64_t{0}, kPage - 512}) {
      SCOPED_TRACE(page * kPage + from);
      std::filesystem::copy_file(whole, File(), std::filesystem::copy_options::overwrite_existing);
      Zero(page * kPage + from, kPage - from);
      const auto lost = SalvageFile(directory.path(), salvaged, options.map_bytes);
      if (page < 2 && from == 0) {
        EXPECT_FALSE(lost);
      }
      if (!lost) continue;
      const size_t missing = ExpectLossesReported(salvaged, *lost);
      small_losses += static_cast<int>(missing > 0 && missing <= kPage / 200);
    }
  }
  // A leaf costs its own keys and no others.
  EXPECT_GE(small_losses, 2 * 300 * 200 / static_cast<int>(kPage));
}

}  // namespace
}  // namespace metaring::store
