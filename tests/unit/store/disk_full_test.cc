// SPDX-License-Identifier: Apache-2.0
//
// A disk that really is full: a small filesystem in memory, mounted for the test.
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <thread>

#include "kvnode/store/format.h"
#include "kvnode/store/lmdb_env.h"
#include "tests/unit/store/model.h"

namespace metaring::store {
namespace {

constexpr uint64_t kDiskBytes = 24 << 20;
constexpr uint64_t kReserveBytes = 4 << 20;

class DiskFull : public testing::Test {
 protected:
  void SetUp() override {
    if (::geteuid() != 0) GTEST_SKIP() << "mounting needs root";
    const std::string options = "size=" + std::to_string(kDiskBytes);
    ASSERT_EQ(::mount("store_test", mount_point_.path().c_str(), "tmpfs", 0, options.c_str()), 0);
    mounted_ = true;
    options_.overlay_bytes_max = 512 << 10;
    options_.reserve_bytes = kReserveBytes;
    options_.map_bytes = uint64_t{1} << 30;
    store_ = OpenIndexed(mount_point_.path(), options_);
  }
  void TearDown() override {
    store_.reset();
    if (mounted_) ::umount2(mount_point_.path().c_str(), MNT_DETACH);
  }

  uint64_t FreeBytes() const {
    struct statvfs fs {};
    ::statvfs(mount_point_.path().c_str(), &fs);
    return fs.f_bfree * fs.f_frsize;
  }
  // Somebody else takes what is left.
  void TakeTheRest() {
    const int fd = ::open(other_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    ASSERT_GE(fd, 0);
    const Bytes page(4096, 'x');
    // A failing fallocate of the flusher holds pages of a tmpfs for a moment, and then frees them.
    bool is_full = false;
    for (int attempt = 0; attempt < 1000 && !is_full; ++attempt) {
      while (::write(fd, page.data(), page.size()) > 0) {
      }
      is_full = FreeBytes() == 0;
    }
    ::close(fd);
    ASSERT_TRUE(is_full);
  }
  void Put(uint64_t number) {
    const Bytes key = "key" + std::to_string(number);
    model_[key] = Bytes(3000, static_cast<char>('a' + number % 26));
    PutOne(*store_, key, model_[key]);
  }
  void DeleteAll() {
    for (const auto& [key, value] : model_) {
      auto txn = BeginOf(*store_);
      txn->Delete(key);
      txn->Commit(store_->applied() + 1);
    }
    model_.clear();
  }

  TemporaryDirectory mount_point_;
  const std::string other_ = mount_point_.path() + "/other";
  bool mounted_ = false;
  StoreOptions options_;
  std::unique_ptr<Store> store_;
  Model model_;
};

TEST_F(DiskFull, IsTrueWhileTheReserveIsStillThereAndDeletesGoOn) {
  for (uint64_t i = 0; !store_->usage().Full(); ++i) {
    ASSERT_LT(i, 20'000u);
    Put(i);
  }
  EXPECT_TRUE(store_->usage().disk_full);
  TakeTheRest();
  // What was accepted before it was known finds its place in the reserve.
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_EQ(Scan(*ViewOf(*store_)), model_);
  DeleteAll();
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_EQ(store_->usage().keys_flushed, 0u);
}

// The parameter: how many large values were stored before, which makes the overlays grow.
class SuddenlyFullDisk : public DiskFull, public testing::WithParamInterface<int> {
 protected:
  static constexpr uint64_t kValueBytes = 128 << 10;
  void PutLarge() {
    const Bytes key = "large" + std::to_string(model_.size());
    PutOne(*store_, key, model_[key] = Bytes(kValueBytes, 'l'));
  }
};

INSTANTIATE_TEST_SUITE_P(AfterWrites, SuddenlyFullDisk, testing::Values(0, 10, 50));

TEST_P(SuddenlyFullDisk, LeavesHalfOfTheReserveForGrantedWritesAndMoreForDeletes) {
  store_.reset();
  options_.overlay_bytes_max = kDiskBytes;
  store_ = OpenIndexed(mount_point_.path(), options_);
  for (int i = 0; i < GetParam(); ++i) PutLarge();
  ASSERT_TRUE(store_->Flush().has_value());
  TakeTheRest();
  while (!store_->usage().Full()) {
    ASSERT_LT(model_.size() * kValueBytes, kDiskBytes);
    PutLarge();
  }
  for (uint64_t granted = 0; granted < kReserveBytes / 2; granted += kValueBytes) {
    PutLarge();
    ASSERT_TRUE(store_->Flush().has_value()) << granted;
  }
  DeleteAll();
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_EQ(store_->usage().keys_flushed, 0u);
}

// Every second page is free, and the disk has just refused the reserve.
class ScatteredFreePages : public DiskFull {
 protected:
  void SetUp() override {
    DiskFull::SetUp();
    if (IsSkipped()) return;
    for (uint64_t i = 0; i < 2000; ++i) Put(i);
    ASSERT_TRUE(store_->Flush().has_value());
    auto txn = BeginOf(*store_);
    for (auto each = model_.begin(); each != model_.end(); std::advance(each, 1)) {
      txn->Delete(each->first);
      each = model_.erase(each);
    }
    txn->Commit(store_->applied() + 1);
    txn.reset();
    ASSERT_TRUE(store_->Flush().has_value());
    ASSERT_GT(store_->usage().bytes_free, kReserveBytes / 2);
    TakeTheRest();
  }
};

TEST_F(ScatteredFreePages, DoNotLetLargeValuesUseUpTheReserve) {
  const Bytes large(128 << 10, 'l');
  const auto put_large = [&] {
    const Bytes key = "large" + std::to_string(model_.size());
    PutOne(*store_, key, model_[key] = large);
    return store_->Flush().has_value();
  };
  while (!store_->usage().Full()) ASSERT_TRUE(put_large());
  for (uint64_t granted = 0; granted < kReserveBytes / 2; granted += large.size())
    ASSERT_TRUE(put_large()) << granted;
  DeleteAll();
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_FALSE(store_->usage().Full());
}

TEST_F(ScatteredFreePages, AreRoomForSmallValues) {
  for (uint64_t i = 0; i < 400; ++i) {
    ASSERT_FALSE(store_->usage().Full()) << i;
    Put(10'000 + i);
  }
  ASSERT_TRUE(store_->Flush().has_value());
}

// The parameter: the page size of data.mdb, as on an arm64 machine with 16 or 64 KiB pages.
class LargePages : public DiskFull, public testing::WithParamInterface<uint32_t> {
 protected:
  // LMDB has no option for the page size, so this rewrites the two header pages of an empty file.
  void ReplaceDataFile() {
    constexpr size_t kPageSizeOffset = 40;
    const std::string path = mount_point_.path() + "/data.mdb";
    std::filesystem::remove(path);
    ASSERT_TRUE(LmdbEnv::Open(mount_point_.path(), options_.map_bytes).has_value());
    Bytes header(GetParam(), '\0');
    std::ifstream(path).read(header.data(), 4096);
    std::memcpy(header.data() + kPageSizeOffset, &GetParam(), sizeof(uint32_t));
    std::ofstream(path) << header << header;

    const auto env = LmdbEnv::Open(mount_point_.path(), options_.map_bytes).value();
    WriteTxn txn = env->BeginWrite().value();
    ASSERT_EQ(LmdbCursor::Open(txn)->page_bytes(), GetParam());
    ASSERT_TRUE(LmdbCursor::Open(txn)->Put(kMetaKey, EncodeMeta(Meta{})).has_value());
    ASSERT_TRUE(txn.Commit().has_value());
  }
};

INSTANTIATE_TEST_SUITE_P(Bytes, LargePages, testing::Values(16 << 10, 32 << 10));

TEST_P(LargePages, ScatteredDeletesFitIntoTheReserve) {
  constexpr uint64_t kKeys = 3000;
  store_.reset();
  ASSERT_NO_FATAL_FAILURE(ReplaceDataFile());
  store_ = OpenIndexed(mount_point_.path(), options_);
  for (uint64_t i = 0; i < kKeys; ++i) Put(10'000 + i);
  ASSERT_TRUE(store_->Flush().has_value());
  TakeTheRest();
  for (uint64_t i = 0; i < kKeys; i += 10) {
    const Bytes key = "key" + std::to_string(10'000 + i);
    auto txn = BeginOf(*store_);
    txn->Delete(key);
    txn->Commit(store_->applied() + 1);
    model_.erase(key);
  }
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_EQ(Scan(*ViewOf(*store_)), model_);
}

TEST_F(DiskFull, ABusyStoreLeavesASmallDisksSpaceToOthers) {
  store_.reset();
  options_.overlay_bytes_max = kDiskBytes;
  store_ = OpenIndexed(mount_point_.path(), options_);
  PutOne(*store_, "large", Bytes(kReserveBytes, 'l'));
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_GT(FreeBytes(), kDiskBytes - 3 * kReserveBytes);
}

TEST_F(DiskFull, HealsWithoutARestart) {
  Put(1);
  TakeTheRest();
  for (uint64_t i = 0; !store_->usage().Full(); ++i) {
    ASSERT_LT(i, 20'000u);
    Put(i);
  }
  ::unlink(other_.c_str());
  // The flusher looks again by itself.
  while (store_->usage().Full()) std::this_thread::yield();
  Put(30'000);
  ASSERT_TRUE(store_->Flush().has_value());
  EXPECT_EQ(Scan(*ViewOf(*store_)), model_);
}

TEST_F(DiskFull, KeepsAnOverlayThatFindsNoRoomAndWritesItLater) {
  TakeTheRest();
  // More than the reserve, although usage() says no long since.
  const Bytes large(kReserveBytes * 2, 'l');
  PutOne(*store_, "large", large);
  for (int i = 0; i < 3; ++i) {
    const Status flushed = store_->Flush();
    ASSERT_FALSE(flushed.has_value());
    EXPECT_EQ(flushed.error().code, ErrorCode::kNoSpace);
    EXPECT_EQ(store_->flushed(), 0u);
    EXPECT_TRUE(store_->usage().Full());
    EXPECT_EQ(GetOr(*ViewOf(*store_), "large", "-"), large);
  }
  ::unlink(other_.c_str());
  ASSERT_TRUE(store_->Flush().has_value());
  store_.reset();
  store_ = OpenIndexed(mount_point_.path(), options_);
  EXPECT_EQ(GetOr(*ViewOf(*store_), "large", "-"), large);
}

TEST_F(DiskFull, AStoreThatWasFlushedIsOpenedAndRead) {
  Put(1);
  store_.reset();
  TakeTheRest();
  store_ = OpenIndexed(mount_point_.path(), options_);
  EXPECT_EQ(Scan(*ViewOf(*store_)), model_);
}

}  // namespace
}  // namespace metaring::store
