// SPDX-License-Identifier: Apache-2.0
//
// Large values in value files: what is read, what is written, and when space returns.
#include <sys/resource.h>
#include <sys/stat.h>

#include <chrono>
#include <fstream>
#include <functional>
#include <thread>

#include "kvnode/store/file_copy.h"
#include "kvnode/store/format.h"
#include "kvnode/store/value_format.h"
#include "tests/unit/store/logged_store.h"

namespace metaring::store {
namespace {

namespace fs = std::filesystem;

constexpr size_t kValueBytes = 64 << 10;

bool Eventually(const std::function<bool()>& holds) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
  while (!holds()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  return true;
}

class ValueFilesTest : public testing::Test {
 protected:
  ValueFilesTest() {
    options_.overlay_bytes_max = 64 << 20;
    Reopen();
  }

  void Reopen() {
    store_.reset();
    store_ = OpenAt(directory_.path(), options_);
    store_->EnableValueFiles();
  }
  static Bytes KeyOf(int number) { return "key" + std::to_string(1000 + number); }
  void Put(int count) {
    for (int i = 0; i < count; ++i) {
      PutOne(*store_, KeyOf(i), model_[KeyOf(i)] = RandomBytes(random_, kValueBytes));
    }
    ASSERT_TRUE(store_->Flush());
  }
  void Delete(int first, int last, int step = 1) {
    auto txn = BeginOf(*store_);
    for (int i = first; i < last; i += step) {
      txn->Delete(KeyOf(i));
      model_.erase(KeyOf(i));
    }
    txn->Commit(store_->applied() + 1);
    ASSERT_TRUE(store_->Flush());
  }
  fs::path Values() const { return fs::path(directory_.path()) / kValueDirectory; }
  uint64_t AllocatedBytes() const {
    uint64_t bytes = 0;
    for (const auto& entry : fs::directory_iterator(Values())) {
      struct stat found {};
      if (::stat(entry.path().c_str(), &found) == 0) {
        bytes += static_cast<uint64_t>(found.st_blocks) * 512;
      }
    }
    return bytes;
  }
  // A file that stands in for a segment of the log.
  FilePlace WriteSegment(ByteView content) {
    fs::create_directory(options_.value_files.log_directory);
    std::ofstream(options_.value_files.log_directory + "/segment", std::ios::binary) << content;
    return {"segment", 0};
  }
  void PutLogged(ByteView key, const Bytes& head, const Bytes& body, const FilePlace& place) {
    auto txn = BeginOf(*store_);
    txn->NoteLogged(body, place);
    txn->Put(key, model_[Bytes(key)] = head + body);
    txn->Commit(store_->applied() + 1);
    ASSERT_TRUE(store_->Flush());
  }
  void ExpectModel() { EXPECT_TRUE(CompareWithModel(*ViewOf(*store_), model_)); }

  TemporaryDirectory directory_;
  StoreOptions options_ = SmallValueOptions(directory_.path());
  std::unique_ptr<Store> store_;
  Random random_{33};
  Model model_;
};

Bytes FromHex(ByteView hex) {
  Bytes bytes;
  for (; !hex.empty(); hex.remove_prefix(2)) {
    bytes.push_back(static_cast<char>(std::stoi(Bytes(hex.substr(0, 2)), nullptr, 16)));
  }
  return bytes;
}

TEST(ValueFormat, TheBytesOfVersion2AreFixed) {
  EXPECT_EQ(EncodeReference({7, 4096, 65536, "h", "t"}),
            FromHex("ffff76616c7265660780208080040168017453eca496e0b795d4"));
  EXPECT_EQ(EncodeExtents(7, {{4096, {65536, 1}}, {69642, {20, 2}}}),
            FromHex("8020808004010a1402852acb73d1a7e81c"));
  EXPECT_EQ(EncodeMeta({1, 2, 3, 7, 4, 5}),
            FromHex("02000000010000000000000002000000000000000300000000000000"
                    "070000000000000004000000000000000500000000000000583c34d0dca984e2"));
  EXPECT_EQ(ValueFileName(26), "000000000000001a");
}

TEST(ValueWorkload, AgreesWithTheModel) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    const TemporaryDirectory directory;
    const Status ran = RunValueWorkload(directory.path(), seed, 400);
    EXPECT_TRUE(ran) << "seed " << seed << ": " << ran.error().message;
  }
}

TEST_F(ValueFilesTest, StayUnusedUntilTheyAreEnabled) {
  store_.reset();
  store_ = OpenAt(directory_.path(), options_);
  Put(8);
  EXPECT_FALSE(fs::exists(Values()));
  Reopen();
  ExpectModel();
  Put(4);
  EXPECT_NEAR(static_cast<double>(store_->usage().value_bytes), 4 * kValueBytes, 100);
  EXPECT_EQ(store_->usage().keys_flushed, 8u);
  Reopen();
  ExpectModel();
}

TEST_F(ValueFilesTest, CountTowardsTheQuota) {
  options_.quota_bytes = 20 * kValueBytes;
  Reopen();
  Put(21);
  EXPECT_TRUE(store_->usage().Full());
  EXPECT_LT(fs::file_size(directory_.path() + "/data.mdb"), 2 * kValueBytes);
  Delete(0, 5);
  EXPECT_FALSE(store_->usage().Full());
}

TEST_F(ValueFilesTest, SpaceReturnsForEachDeletedValue) {
  Put(40);
  Delete(0, 40, 2);
  EXPECT_TRUE(Eventually([&] { return AllocatedBytes() < 22 * kValueBytes; }));
  ExpectModel();
  Delete(0, 40);
  EXPECT_TRUE(Eventually([&] { return fs::is_empty(Values()); }));
  EXPECT_EQ(store_->usage().value_bytes, 0u);
  Put(1);
  Reopen();
  EXPECT_EQ(store_->usage().keys_flushed, 1u);
}

TEST_F(ValueFilesTest, ACopyTakesNoSpaceAndOutlivesItsSource) {
  Put(10);
  auto txn = BeginOf(*store_);
  for (int i = 0; i < 10; ++i)
    txn->PutCopy(KeyOf(10 + i), model_[KeyOf(10 + i)] = model_[KeyOf(i)], KeyOf(i));
  txn->Commit(store_->applied() + 1);
  txn.reset();
  EXPECT_LT(store_->usage().overlay_bytes, kValueBytes);
  ExpectModel();
  Delete(0, 5);
  store_->StartCompaction();
  ASSERT_TRUE(Eventually([&] { return !store_->compaction().running; }));
  EXPECT_LE(store_->usage().value_bytes, 10 * kValueBytes);
  Delete(5, 12);
  EXPECT_TRUE(Eventually([&] { return AllocatedBytes() < 9 * kValueBytes; }));
  ExpectModel();
  Delete(12, 20);
  EXPECT_TRUE(Eventually([&] { return fs::is_empty(Values()); }));
}

TEST_F(ValueFilesTest, ReadsLeaveDescriptorsToOthers) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &before), 0);
  const rlimit low{48, before.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &low), 0);
  Reopen();
  for (int i = 0; i < 60; ++i) {
    PutOne(*store_, KeyOf(i), model_[KeyOf(i)] = RandomBytes(random_, kTestLargeBytes));
    EXPECT_TRUE(store_->Flush());
  }
  ExpectModel();
  EXPECT_TRUE(std::ifstream("/dev/null"));
  ::setrlimit(RLIMIT_NOFILE, &before);
}

TEST_F(ValueFilesTest, SpaceThatAViewHeldReturnsWhenItEnds) {
  Put(10);
  const Model before = model_;
  auto view = ViewOf(*store_);
  Delete(0, 10);
  PutOne(*store_, "small", "value");
  ASSERT_TRUE(store_->Flush());
  EXPECT_TRUE(CompareWithModel(*view, before));
  view.reset();
  EXPECT_TRUE(Eventually([&] { return fs::is_empty(Values()); }));
}

TEST_F(ValueFilesTest, ALoggedValueIsLinkedAndGetsHolesOnlyAfterTheLogHasReleasedIt) {
  const Bytes body = RandomBytes(random_, kValueBytes);
  FilePlace place = WriteSegment(RandomBytes(random_, 10 * kValueBytes + 7) + body);
  place.offset = 10 * kValueBytes + 7;
  PutLogged("key", "head", body, place);
  const fs::path segment = options_.value_files.log_directory + "/segment";
  EXPECT_EQ(fs::hard_link_count(segment), 2u);
  Reopen();
  EXPECT_GE(AllocatedBytes(), 11 * kValueBytes);
  store_.reset();
  fs::remove(segment);
  Reopen();
  EXPECT_TRUE(Eventually([&] { return AllocatedBytes() < 2 * kValueBytes; }));
  ExpectModel();
}

TEST_F(ValueFilesTest, WrongHintsDoNoHarm) {
  const Bytes body = RandomBytes(random_, kValueBytes);
  const FilePlace place = WriteSegment(body);
  Bytes other = body;
  other[100] ^= 1;
  PutLogged("differs", "", other, place);
  PutLogged("shifted", "", body, {place.file, 1});
  PutLogged("missing", "", body, {"none", 0});
  PutLogged("first", "", body, place);
  PutLogged("second", "", body, place);
  fs::remove(options_.value_files.log_directory + "/segment");
  auto txn = BeginOf(*store_);
  txn->Delete("first");
  model_.erase("first");
  txn->Commit(store_->applied() + 1);
  txn.reset();
  ASSERT_TRUE(store_->Flush());
  EXPECT_TRUE(Eventually([&] { return AllocatedBytes() < 5 * kValueBytes; }));
  ExpectModel();
}

TEST_F(ValueFilesTest, AValueThatLooksLikeAReferenceStaysAValue) {
  Put(1);
  PutOne(*store_, "fake", model_["fake"] = EncodeReference({1, 0, 100, "a", "b"}));
  ASSERT_TRUE(store_->Flush());
  ExpectModel();
  PutOne(*store_, "fake", model_["fake"] = "other");
  Reopen();
  EXPECT_GT(store_->usage().value_bytes, kValueBytes - 50);
  ExpectModel();
}

TEST_F(ValueFilesTest, AReadScopeFreesWhatWasReadInIt) {
  Put(3);
  const auto view = ViewOf(*store_);
  const auto kept = view->Get(KeyOf(0));
  {
    const ReadScope reading(*view);
    ASSERT_TRUE(view->Get(KeyOf(1)));
    EXPECT_EQ(view->Contains(KeyOf(2)), true);
    EXPECT_EQ(view->Contains(KeyOf(3)), false);
    EXPECT_EQ(view->loaded_values()->size(), 2u);
  }
  EXPECT_EQ(view->loaded_values()->size(), 1u);
  EXPECT_EQ(**kept, model_[KeyOf(0)]);
}

TEST_F(ValueFilesTest, ALostFileChangesOnlyTheMiddleOfItsValues) {
  Put(1);
  store_.reset();
  fs::remove(Values() / ValueFileName(1));
  Reopen();
  const Bytes& whole = model_[KeyOf(0)];
  EXPECT_EQ(GetOr(*ViewOf(*store_), KeyOf(0), ""),
            Bytes(kValueBytes - 8, '\0') + whole.substr(kValueBytes - 8));
  Put(1);
  ExpectModel();
}

TEST_F(ValueFilesTest, AStoreWithoutItsValueDirectoryDoesNotOpen) {
  Put(1);
  store_.reset();
  fs::remove_all(Values());
  const auto opened = OpenLmdbStore(directory_.path(), options_);
  ASSERT_FALSE(opened);
  EXPECT_NE(opened.error().message.find("/values is missing"), std::string::npos);
}

// Each page in turn is zeroed. Whatever the salvaged store still has must stay readable after its
// reclaimer has run, and the rest must be freed.
TEST_F(ValueFilesTest, SalvageKeepsEveryValueThatStillHasAReference) {
  options_.overlay_bytes_max = 256 << 10;
  Reopen();
  for (int i = 0; i < 200; ++i) {
    PutOne(*store_, KeyOf(i), model_[KeyOf(i)] = RandomBytes(random_, 2 * kTestLargeBytes));
  }
  store_->StartCompaction();
  ASSERT_TRUE(Eventually([&] { return !store_->compaction().running; }));
  ASSERT_FALSE(store_->compaction().error);
  ExpectModel();
  store_.reset();
  const TemporaryDirectory intact;
  fs::copy(directory_.path(), intact.path(), fs::copy_options::recursive);
  int partly_lost = 0;
  for (uint64_t at = 8192; at < fs::file_size(intact.path() + "/data.mdb"); at += 4096) {
    SCOPED_TRACE(at);
    store_.reset();
    fs::remove_all(directory_.path());
    fs::copy(intact.path(), directory_.path(), fs::copy_options::recursive);
    const std::string file = directory_.path() + "/data.mdb";
    std::fstream(file, std::ios::in | std::ios::out).seekp(static_cast<std::streamoff>(at))
        << Bytes(4096, '\0');
    const auto lost =
        SalvageFile(directory_.path(), directory_.path() + "/new", options_.map_bytes);
    if (!lost) continue;
    fs::rename(directory_.path() + "/new/data.mdb", file);
    Reopen();
    const uint64_t keys = store_->usage().keys_flushed;
    EXPECT_EQ(lost->empty(), keys == model_.size());
    if (keys != 0 && keys < model_.size()) ++partly_lost;
    EXPECT_TRUE(
        Eventually([&] { return AllocatedBytes() <= keys * 2 * kTestLargeBytes + 200'000; }));
    for (const auto& [key, value] : Scan(*ViewOf(*store_))) ASSERT_TRUE(value == model_[key]);
  }
  EXPECT_GT(partly_lost, 0);
}

}  // namespace
}  // namespace metaring::store
