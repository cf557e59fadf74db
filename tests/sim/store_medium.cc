// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/store_medium.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <limits>
#include <optional>
#include <string>
#include <utility>

#include "kvnode/base/check.h"

namespace metaring::sim {
namespace {

class MemoryMedium : public StoreMedium {
 public:
  store::Store& store() override { return *store_; }
  const store::Store& store() const override { return *store_; }
  uint64_t flushed() const override { return flushed_.applied; }
  void BeginFlush() override {
    auto view = store_->NewView();
    CHECK(view);
    flushing_ = Image{std::move(*view), store_->applied()};
  }
  void EndFlush() override {
    flushed_ = std::move(*flushing_);
    flushing_.reset();
  }
  void Crash() override {
    flushing_.reset();
    store_ = store::NewMemoryStore();
    if (flushed_.applied == 0) return;
    const auto txn = store_->Begin();
    CHECK(txn);
    const auto cursor = flushed_.state->NewCursor();
    for (cursor->Seek("", {}); cursor->Valid(); cursor->Next()) {
      (*txn)->Put(cursor->key(), cursor->value());
    }
    (*txn)->Commit(flushed_.applied);
  }

 private:
  struct Image {
    std::unique_ptr<store::View> state;  // null: empty
    uint64_t applied = 0;
  };

  std::unique_ptr<store::Store> store_ = store::NewMemoryStore();
  Image flushed_;
  std::optional<Image> flushing_;
};

std::string MakeDirectory() {
  const std::filesystem::path shared = "/dev/shm";
  const bool has_shared = std::filesystem::is_directory(shared);
  std::string name =
      (has_shared ? shared : std::filesystem::temp_directory_path()) / "metaring-sim-XXXXXX";
  CHECK(::mkdtemp(name.data()) != nullptr);
  return name;
}

class LmdbMedium : public StoreMedium {
 public:
  LmdbMedium() : directory_(MakeDirectory()) { Open(); }
  LmdbMedium(const LmdbMedium&) = delete;
  LmdbMedium& operator=(const LmdbMedium&) = delete;
  ~LmdbMedium() override {
    store_.reset();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  store::Store& store() override { return *store_; }
  const store::Store& store() const override { return *store_; }
  uint64_t flushed() const override { return store_->flushed(); }
  void BeginFlush() override {}
  void EndFlush() override {
    CHECK(store_->Flush());
    std::ifstream file(DataFile(), std::ios::binary);
    image_.assign(std::istreambuf_iterator<char>(file), {});
  }
  void Crash() override {
    store_.reset();
    for (const auto& entry : std::filesystem::directory_iterator(directory_)) {
      std::filesystem::remove_all(entry);
    }
    if (!image_.empty()) std::ofstream(DataFile(), std::ios::binary) << image_;
    Open();
  }

 private:
  std::string DataFile() const { return directory_ + "/data.mdb"; }
  // Nothing in it happens by itself, as real time would decide when.
  void Open() {
    store::StoreOptions options;
    options.overlay_age_max_nanos = std::numeric_limits<int64_t>::max() / 4;
    options.map_bytes = 64 << 20;
    options.reserve_bytes = 0;
    auto store = store::OpenLmdbStore(directory_, options);
    CHECK(store);
    store_ = std::move(*store);
  }

  const std::string directory_;
  std::unique_ptr<store::Store> store_;
  Bytes image_;  // of data.mdb, as of the last flush; empty: there was none
};

}  // namespace

std::unique_ptr<StoreMedium> NewMemoryMedium() {
  return std::make_unique<MemoryMedium>();
}

std::unique_ptr<StoreMedium> NewLmdbMedium() {
  return std::make_unique<LmdbMedium>();
}

}  // namespace metaring::sim
