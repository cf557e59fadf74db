// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fusefs/ops/test_volume.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "kvnode/base/check.h"
#include "tests/unit/fusefs/ops/spread_kv.h"

namespace metaring::fusefs {
namespace {

constexpr char kKeyspace[] = "default";

template <typename T>
T Must(Result<T> result) {
  if (!result) fprintf(stderr, "%s\n", result.error().message.c_str());
  CHECK(result.has_value());
  return std::move(*result);
}

std::string MakeTemporaryDirectory() {
  std::string path = std::filesystem::temp_directory_path() / "metaring-ops-XXXXXX";
  CHECK(mkdtemp(path.data()) != nullptr);
  return path;
}

}  // namespace

TestVolume::TestVolume(const VolumeOptions& options, TestStore store) {
  if (store != TestStore::kLmdb) {
    embedded_ = Must(client::OpenEmbeddedOn(store::NewMemoryStore(), disk_, {}, clock_));
  } else {
    directory_ = MakeTemporaryDirectory();
    client::EmbeddedOptions on_disk;
    on_disk.store.overlay_bytes_max = 1 << 20;  // so that reads meet flushed state too
    embedded_ = Must(client::OpenEmbedded(directory_ + "/store", on_disk, clock_));
  }
  CHECK(embedded_->Create(kKeyspace, {}).has_value());
  kv_ = Must(embedded_->Open(kKeyspace));
  volume_ = Must(FormatVolume(*kv_, options, clock_));
  inos_ = std::make_unique<InoAllocator>(*kv_);
  ctx_ = std::make_unique<Context>(Context{*kv_, volume_, *inos_, usage_, clock_});
  if (store == TestStore::kDelegated) Delegate();
}

void TestVolume::Spread(const client::KeySlots& slots) {
  spread_ = std::make_unique<SpreadKv>(*kv_, slots);
  Remember();
}

void TestVolume::Remember() {
  recent_ = std::make_unique<RecentRecords>(spread_ ? *spread_ : *kv_, clock_, &delegation_);
  ctx_ =
      std::make_unique<Context>(Context{*recent_, volume_, *inos_, usage_, clock_, recent_.get()});
}

void TestVolume::Use(client::Kv& kv) {
  ctx_ = std::make_unique<Context>(Context{kv, volume_, *inos_, usage_, clock_});
}

void TestVolume::Delegate() {
  Remember();
  delegation_.Hold(clock_.MonotonicNanos(), INT64_MAX);
}

TestVolume::~TestVolume() {
  kv_.reset();
  embedded_.reset();
  std::error_code ignored;
  if (!directory_.empty()) std::filesystem::remove_all(directory_, ignored);
}

Time TestVolume::Tick() {
  clock_.Advance(1'000'000'000);
  return TimeFromNanos(clock_.WallNanos());
}

size_t TestVolume::CountKeys(const Bytes& prefix) {
  size_t count = 0;
  client::ScanRequest scan;
  scan.begin = prefix;
  scan.keys_only = true;
  do {
    client::ScanPage page = Must(kv_->Scan(scan));
    count += page.items.size();
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return count;
}

Node TestVolume::MakeFile(std::string name, Ino parent, uint32_t mode) {
  MakeRequest request;
  request.parent = parent;
  request.name = std::move(name);
  request.mode = S_IFREG | mode;
  return Must(Make(*ctx_, request));
}

Node TestVolume::MakeDirectory(std::string name, Ino parent, uint32_t mode) {
  MakeRequest request;
  request.parent = parent;
  request.name = std::move(name);
  request.mode = S_IFDIR | mode;
  return Must(Make(*ctx_, request));
}

Bytes TestVolume::Read(const Node& node) {
  return Must(ReadAll(*ctx_, node));
}

Node TestVolume::Write(const Node& node, int64_t offset, const Bytes& data) {
  return Must(WriteAt(*ctx_, node, offset, data));
}

Result<Bytes> ReadAll(const Context& ctx, const Node& node) {
  Bytes content(static_cast<size_t>(node.inode.size), '\0');
  ASSIGN_OR_RETURN(const auto blocks, ReadBlocks(ctx, node, 0, UINT64_MAX));
  for (const Block& block : blocks) {
    const size_t start = block.index * ctx.volume.options.block_bytes;
    CHECK(start + block.data.size() <= content.size());
    content.replace(start, block.data.size(), block.data);
  }
  return content;
}

RenameRequest MoveOf(const Place& from, const Place& to) {
  RenameRequest request;
  request.old_parent = from.parent;
  request.old_name = from.name;
  request.new_parent = to.parent;
  request.new_name = to.name;
  return request;
}

Result<Node> WriteAt(const Context& ctx, const Node& node, int64_t offset, const Bytes& data) {
  WriteBackRequest request;
  request.ref = node.ref();
  request.size = std::max(node.inode.size, offset + static_cast<int64_t>(data.size()));
  request.ranges = RangesOf(offset, data, ctx.volume.options.block_bytes);
  return WriteBack(ctx, request);
}

}  // namespace metaring::fusefs
