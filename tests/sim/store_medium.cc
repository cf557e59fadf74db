// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/store_medium.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/store/value_format.h"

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

// Empty if the file is missing.
Bytes ContentOf(const std::filesystem::path& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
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
    image_ = ContentOf(DataFile());
  }
  void Crash() override {
    // Before the store is closed, because that flushes and reclaims once more.
    const auto values = std::filesystem::path(directory_) / store::kValueDirectory;
    std::map<std::filesystem::path, Bytes> value_files;
    std::error_code missing;
    for (const auto& entry : std::filesystem::directory_iterator(values, missing)) {
      value_files.emplace(entry, ContentOf(entry));
    }
    store_.reset();
    for (const auto& entry : std::filesystem::directory_iterator(directory_)) {
      std::filesystem::remove_all(entry);
    }
    if (!image_.empty()) std::ofstream(DataFile(), std::ios::binary) << image_;
    std::filesystem::create_directory(values);
    for (const auto& [path, content] : value_files)
      std::ofstream(path, std::ios::binary) << content;
    Open();
  }

 private:
  std::string DataFile() const { return directory_ + "/data.mdb"; }
  // It flushes only on request. Reclaiming follows in real time, which no read may notice.
  void Open() {
    store::StoreOptions options;
    options.overlay_age_max_nanos = std::numeric_limits<int64_t>::max() / 4;
    options.map_bytes = 64 << 20;
    options.reserve_bytes = 0;
    // Simulated values are small.
    options.value_files.value_bytes_min = 16;
    options.value_files.file_bytes_min = 0;
    auto store = store::OpenLmdbStore(directory_, options);
    CHECK(store);
    store_ = std::move(*store);
    store_->EnableValueFiles();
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
