// SPDX-License-Identifier: Apache-2.0
//
// The key index: no alarm in a healthy store, and no key that vanishes from a damaged one.
#include "kvnode/store/key_index.h"

#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <fstream>
#include <thread>
#include <unordered_map>

#include "kvnode/store/file_copy.h"
#include "tests/unit/store/model.h"

namespace metaring::store {
namespace {

constexpr size_t kPage = 4096;

Bytes Numbered(uint64_t number) {
  return fmt::format("key-{:06}", number);
}

std::string Hex(ByteView raw) {
  std::string hex;
  for (const char each : raw) hex += fmt::format("{:02x}", static_cast<uint8_t>(each));
  return hex;
}

class KeyIndex : public testing::Test {
 protected:
  KeyIndex() {
    options.reserve_bytes = 0;
    options.map_bytes = 256 << 20;
    options.on_damage = [this](const Error&) { ++reports; };
  }

  void Open(bool indexes = true) {
    store.reset();
    store = indexes ? OpenIndexed(directory.path(), options) : OpenAt(directory.path(), options);
  }
  void Write(const std::vector<Bytes>& puts, const std::vector<Bytes>& deletes = {}) {
    const auto txn = BeginOf(*store);
    for (const Bytes& key : puts) txn->Put(key, model[key] = AnyValue(random, 20));
    for (const Bytes& key : deletes) {
      txn->Delete(key);
      model.erase(key);
    }
    txn->Commit(store->applied() + 1);
    ASSERT_TRUE(store->Flush());
  }
  static std::vector<Bytes> Keys(uint64_t first, uint64_t count, uint64_t step = 1) {
    std::vector<Bytes> keys;
    for (uint64_t i = 0; i < count; ++i) keys.push_back(Numbered(first + i * step));
    return keys;
  }
  bool Compact() const {
    store->StartCompaction();
    while (store->compaction().running) std::this_thread::yield();
    return !store->compaction().error;
  }
  void ExpectHealthy(const std::vector<Bytes>& probes) {
    const auto view = ViewOf(*store);
    ASSERT_TRUE(Scan(*view) == model);
    const auto cursor = view->NewCursor();
    for (const Bytes& key : probes) {
      ASSERT_EQ(view->Contains(key), model.contains(key));
      cursor->Seek(key, {});
      ASSERT_EQ(cursor->Valid(), model.lower_bound(key) != model.end());
    }
    ASSERT_EQ(store->usage().keys_flushed, model.size());
    ASSERT_EQ(reports, 0);
  }

  // Closes the store, and works on its entries directly.
  void Edit(const std::function<void(LmdbCursor&)>& edit) {
    store.reset();
    const auto env = LmdbEnv::Open(directory.path(), options.map_bytes).value();
    WriteTxn txn = env->BeginWrite().value();
    {
      LmdbCursor cursor = LmdbCursor::Open(txn).value();
      edit(cursor);
    }
    ASSERT_TRUE(txn.Commit());
  }
  void RemoveRows(ByteView from, int count = 1) {
    Edit([&](LmdbCursor& cursor) {
      for (int i = 0; i < count; ++i) ASSERT_TRUE(cursor.SeekAtLeast(from) && cursor.Erase());
    });
  }
  Bytes Row(ByteView key) {
    Bytes value;
    Edit([&](LmdbCursor& cursor) { value = cursor.SeekExact(key).value() ? cursor.value() : ""; });
    return value;
  }
  std::string File() const { return directory.path() + "/data.mdb"; }
  Bytes Image() {
    store.reset();
    std::ifstream file(File(), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  void SetImage(const Bytes& image) {
    store.reset();
    std::ofstream(File(), std::ios::binary) << image;
  }

  void ExpectReported(const Error& error) const {
    EXPECT_EQ(error.code, ErrorCode::kCorrupt) << error.message;
    EXPECT_GT(reports, 0);
  }
  void ExpectScanSkipsNothing(const Bytes& begin, size_t count) const {
    const auto view = ViewOf(*store);
    const auto cursor = view->NewCursor();
    auto expected = model.lower_bound(begin);
    for (cursor->Seek(begin, {}); cursor->Valid(); cursor->Next(), ++expected) {
      ASSERT_TRUE(expected != model.end() && cursor->key() == expected->first);
      if (--count == 0) return;
    }
    if (!cursor->status()) return ExpectReported(cursor->status().error());
    ASSERT_TRUE(expected == model.end());
  }
  void ExpectNothingVanishes() const {
    ExpectScanSkipsNothing({}, SIZE_MAX);
    for (const auto& [key, value] : model) {
      const Result<bool> found = ViewOf(*store)->Contains(key);
      ASSERT_TRUE(found.value_or(true)) << Escaped(key);
      if (!found) ExpectReported(found.error());
      ExpectScanSkipsNothing(key, 2);
    }
  }
  // How many keys are in the ranges reported as lost; nothing if the file is beyond repair.
  std::optional<size_t> Salvage() {
    store.reset();
    const std::string copy = directory.path() + "/copy";
    const auto lost = SalvageFile(directory.path(), copy, options.map_bytes);
    if (!lost) return std::nullopt;
    Model left = Scan(*ViewOf(*OpenAt(copy, options)));
    size_t reported = 0;
    for (const auto& each : model) {
      const bool is_reported = std::ranges::any_of(*lost, [&](const LostRange& range) {
        return range.after < each.first && (range.before.empty() || each.first < range.before);
      });
      EXPECT_TRUE(left.erase(each.first) == 1 || is_reported) << Escaped(each.first);
      reported += is_reported ? 1 : 0;
    }
    EXPECT_TRUE(left.empty());
    return reported;
  }

  // LMDB follows damaged offsets and flags unchecked, and a flush that meets damage ends the
  // process. Neither gives a wrong answer. False if `check` has ended that way.
  static bool RunInChild(const std::function<void()>& check) {
    constexpr int kStopped = 70;  // as FatalExit
    const pid_t child = ::fork();
    if (child == 0) {
      for (const int signal : {SIGSEGV, SIGBUS}) {
        std::signal(signal, [](int) { ::_exit(HasFailure() ? 1 : kStopped); });
      }
      check();
      ::_exit(HasFailure() ? 1 : 0);
    }
    int status = 0;
    EXPECT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_TRUE(status == 0 || WEXITSTATUS(status) == kStopped) << status;
    return status == 0;
  }

  TemporaryDirectory directory;
  StoreOptions options;
  std::atomic<int> reports = 0;
  std::unique_ptr<Store> store;
  Model model;
  Random random{static_cast<uint64_t>(GTEST_FLAG_GET(random_seed))};
};

TEST_F(KeyIndex, TheBytesOfVersion3AreFixed) {
  Open(/*indexes=*/false);
  Write({"a", "b"});
  ASSERT_TRUE(Compact());
  EXPECT_EQ(Row(kMetaKey)[0], 1);
  EXPECT_EQ(Row("\x05"), "");
  Open();
  EXPECT_EQ(Hex(Row("\x05")), "010101449a0443d4eb80ff79c55b6b35ffce52");
  EXPECT_EQ(Hex(Row(kMetaKey)),
            "030000000100000000000000000000000000000000000000000000000000000000000000"
            "0000000000000000000000000000000001000000000000001886854201000000876e96bdf6cf328c");
  EXPECT_EQ(FingerprintOf(Bytes(kLmdbKeyBytesMax, '\1'), "branch"), 0x68d62375u);
}

TEST_F(KeyIndex, RangesSplitAndMergeWithoutAnAlarm) {
  Open();
  const auto any_keys = [&] {
    auto keys = Keys(random.Below(2'000), random.Below(500), 1 + random.Below(3));
    const Bytes prefix(random.OneIn(3) ? 499 + random.Below(12) : 0, 'p');
    for (Bytes& key : keys) key = random.OneIn(30) ? HardKey(random) : prefix + key;
    return keys;
  };
  for (int round = 1; round <= 90; ++round) {
    const auto puts = any_keys();
    Write(puts, any_keys());
    ASSERT_NO_FATAL_FAILURE(ExpectHealthy(any_keys()));
    if (round % 20 == 0) {
      ASSERT_TRUE(Compact());
    }
  }
  while (!model.empty()) {
    std::vector<Bytes> deletes;
    for (const auto& [key, value] : model) {
      if (!random.OneIn(3)) deletes.push_back(key);
    }
    Write({}, deletes);
    ASSERT_NO_FATAL_FAILURE(ExpectHealthy(deletes));
  }
  EXPECT_EQ(DecodeMeta(Row(kMetaKey))->ranges, 1u);
  EXPECT_EQ(Salvage(), 0u);
}

TEST_F(KeyIndex, KeysWithEqualFingerprintsAreToldApart) {
  std::unordered_map<uint32_t, Bytes> seen;
  std::vector<Bytes> keys{"a", "z"};
  for (uint64_t i = 0; keys.size() < 10; ++i) {
    const Bytes key = Numbered(i);
    const auto [other, is_new] = seen.emplace(FingerprintOf(kRootTag + key, {}), key);
    if (!is_new) keys.insert(keys.end(), {key, key + "+", other->second, other->second + "+"});
  }
  Open();
  for (int round = 0; round < 100; ++round) {
    const Bytes& put = keys[random.Below(keys.size())];
    Write({put}, {keys[random.Below(keys.size())]});
    ASSERT_NO_FATAL_FAILURE(ExpectHealthy(keys));
  }
  EXPECT_TRUE(Compact());
}

TEST_F(KeyIndex, AnOlderStoreIsIndexedInStepsBetweenWritesAndRestarts) {
  Open(/*indexes=*/false);
  Write(Keys(0, 40'000, 2));
  do {
    Open();
    Open(/*indexes=*/false);  // what has been indexed is kept up all the same
    const uint64_t first = random.Below(100);
    Write(Keys(first, 800, 101), Keys(first * 700, 3'000));
    ASSERT_NO_FATAL_FAILURE(ExpectHealthy(Keys(0, 800, 103)));
    ASSERT_EQ(Salvage(), 0u);
  } while (Row("\x05")[0] == 0);
  RemoveRows(kRootTag + model.rbegin()->first);
  Open();
  EXPECT_FALSE(ViewOf(*store)->Get(model.rbegin()->first));
}

TEST_F(KeyIndex, RemovedRowsAreErrorsAndExactlyTheyAreLost) {
  Open();
  Write(Keys(0, 500));
  const Bytes intact = Image();
  for (const auto& [first, count] :
       {std::pair{0, 1}, {63, 1}, {64, 1}, {64, 64}, {100, 200}, {499, 1}, {0, 500}}) {
    SCOPED_TRACE(first);
    SetImage(intact);
    RemoveRows(kRootTag + Numbered(first), count);
    Open();
    ExpectNothingVanishes();
    EXPECT_FALSE(Compact());
    EXPECT_EQ(Salvage(), static_cast<size_t>(count));
  }
}

TEST_F(KeyIndex, ALostRowOfTheIndexCostsKeysOnlyIfEntriesAreLostToo) {
  Open();
  Write(Keys(0, 500));
  const Bytes intact = Image();
  for (const int number : {0, 200, 499}) {
    SetImage(intact);
    RemoveRows(IndexRowKey(kRootTag + Numbered(number)));
    EXPECT_EQ(Salvage(), 0u);
    RemoveRows(kRootTag + Numbered(number));
    Open();
    ExpectNothingVanishes();
    EXPECT_GT(Salvage(), 0u);
  }
}

TEST_F(KeyIndex, AChangedKeyCostsOnlyItself) {
  Open();
  Write(Keys(0, 500));
  ASSERT_TRUE(Compact());
  const Bytes intact = Image();
  const size_t at = intact.find(kRootTag + Numbered(210));
  for (size_t bit = 0; bit < 8 * (1 + Numbered(0).size()); ++bit) {
    Bytes image = intact;
    image[at + bit / 8] ^= static_cast<char>(1 << bit % 8);
    SetImage(image);
    EXPECT_EQ(Salvage(), 1u) << bit;
  }
}

TEST_F(KeyIndex, ALostPartOfALongKeyCostsOnlyTheSpanOfLongKeys) {
  Open();
  Write({"a", Bytes(600, 'l'), "ll~", Bytes(600, 'm'), "z"});
  Bytes second_branch(1, kBranchTag);
  AppendBigU64(second_branch, 2);
  RemoveRows(second_branch);
  Open();
  ExpectNothingVanishes();
  EXPECT_EQ(Salvage(), 3u);
}

TEST_F(KeyIndex, WritesDoNotHideALostRow) {
  Open();
  Write(Keys(0, 300, 100));
  RemoveRows(kRootTag + Numbered(10'000));
  const Bytes damaged = Image();
  const auto survives = [&](const std::vector<Bytes>& puts, const std::vector<Bytes>& deletes) {
    SetImage(damaged);
    return RunInChild([&] {
      Open();
      Write(puts, deletes);
      ExpectNothingVanishes();
      EXPECT_EQ(Salvage(), 1u);
    });
  };
  EXPECT_FALSE(survives({Numbered(10'000)}, {}));
  EXPECT_FALSE(survives({}, {Numbered(10'000)}));
  EXPECT_FALSE(survives(Keys(11'000, 200), {}));  // the split reads the row
  EXPECT_TRUE(survives(Keys(7'000, 200), {}));
  EXPECT_TRUE(survives({}, Keys(0, 100, 100)));
}

// A byte of a tree page: in its header, in its table of nodes, or in a node up to its value.
size_t AnyStructuralByte(const Bytes& image, Random& random) {
  constexpr size_t kHeaderBytes = 16;
  constexpr size_t kNodeHeaderBytes = 8;
  const auto u16 = [&](size_t at) { return LoadLittleU32(&image[at - 2]) >> 16; };
  const uint32_t flags = random.OneIn(4) ? 1 : 2;  // branch or leaf
  size_t page = 0;
  while (u16(page + 10) != flags) page = random.Below(image.size() / kPage) * kPage;
  if (random.OneIn(8)) return page + random.Below(kHeaderBytes);
  const size_t slot = page + kHeaderBytes + random.Below((u16(page + 12) - kHeaderBytes) / 2) * 2;
  if (random.OneIn(8)) return slot + random.Below(2);
  const size_t node = page + u16(slot);
  const size_t key_bytes = u16(node + 6);
  if (flags == 2 && key_bytes == kLmdbKeyBytesMax && random.OneIn(2)) {
    return node + kNodeHeaderBytes + key_bytes + 7;  // the id of a branch of long keys
  }
  return node + random.Below(kNodeHeaderBytes + key_bytes);
}

TEST_F(KeyIndex, NoFlippedBitMakesAKeyVanish) {
  constexpr int kRounds = 300;
  Open();
  std::vector<Bytes> keys = Keys(0, 1'000);
  for (int i = 0; i < 12; ++i) keys.push_back(Numbered(i % 4 * 99) + Bytes(500, 'l') + Numbered(i));
  Write(keys);
  ASSERT_TRUE(Compact());
  const Bytes intact = Image();
  int finished = 0;
  for (int round = 0; round < kRounds && !HasFailure(); ++round) {
    Bytes image = intact;
    const size_t at = AnyStructuralByte(image, random);
    const uint64_t bit = random.Below(8);
    SCOPED_TRACE(fmt::format("bit {} of byte {} of page {}", bit, at % kPage, at / kPage));
    image[at] ^= static_cast<char>(1 << bit);
    SetImage(image);
    finished += static_cast<int>(RunInChild([&] {
      auto opened = OpenLmdbStore(directory.path(), options);
      if (opened) {
        store = std::move(*opened);
        ExpectNothingVanishes();
        if (Compact()) ExpectNothingVanishes();
      }
      Salvage();
    }));
  }
  RecordProperty("finished", finished);
  EXPECT_GT(finished, kRounds * 8 / 10);
}

}  // namespace
}  // namespace metaring::store
