// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/volume_rebuild.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <functional>
#include <map>
#include <random>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kRehashedBytesAtOnce = 32 << 10;

Status ForEachRecord(
    client::Kv& kv,
    const std::function<Status(const keys::Under&, const client::ScanItem&)>& take) {
  client::ScanRequest scan;
  scan.keep_damaged = true;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      const auto under = keys::ParseUnder(item.key);
      if (under && !item.damaged) RETURN_IF_ERROR(take(*under, item));
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return {};
}

// What the records reveal of the volume's options. A wrong block size would put bytes at wrong
// offsets, so it is never guessed.
class Evidence {
 public:
  void Take(const keys::Under& under, const client::ScanItem& item) {
    const Bytes& value = item.record.value;
    if (keys::ParseEntry(under.ino, item.key)) {
      const auto entry = DecodeEntry(value);
      is_volume_ |= entry.has_value();
      if (entry && entry->inode) TakeInode(*entry->inode);
    } else if (item.key == keys::Header(under.ino)) {
      is_volume_ |= DecodeDirectory(value).has_value();
    } else if (item.key == keys::OwnInode(under.ino)) {
      if (const auto inode = DecodeInode(value)) TakeInode(*inode);
    } else if (under.rest.starts_with('d')) {
      small_bytes_ = std::max<uint64_t>(small_bytes_, value.size());
    } else if (const auto index = keys::ParseBlock(item.key)) {
      longest_block_ = std::max<uint64_t>(longest_block_, value.size());
      File& file = files_[{under.ino, under.generation}];
      file.last_index = std::max(file.last_index, *index);
    }
  }

  Result<VolumeOptions> Options(uint32_t block_bytes) const {
    if (!is_volume_) return Fail(ErrorCode::kNotFound, "the keyspace has no files or directories");
    const uint64_t least = std::bit_ceil(std::max(longest_block_, small_bytes_));
    uint64_t most = kBlockBytesMax;
    bool matters = false;
    for (const auto& [content, file] : files_) {
      matters |= file.last_index > 0 || file.size > least || file.is_preallocated;
      if (file.last_index == 0 || file.size == 0 || file.is_preallocated) continue;
      most = std::min(most, std::bit_floor((file.size - 1) / file.last_index));
    }
    VolumeOptions options;
    uint64_t chosen = block_bytes;
    if (chosen == 0 && least == most) chosen = least;
    if (chosen == 0 && !matters) chosen = std::max<uint64_t>(least, options.block_bytes);
    if (most < least) most = kBlockBytesMax;  // an inode is older than its blocks
    if (!std::has_single_bit(chosen) || chosen < least || chosen > most) {
      return Fail(
          ErrorCode::kInvalidArgument,
          fmt::format("the volume record is lost, and its block size was a power of two from {} to "
                      "{}; give it with `fusefs check --repair --rebuild --block-size BYTES`",
                      least, most));
    }
    options.block_bytes = static_cast<uint32_t>(chosen);
    options.small_bytes_max = std::min(static_cast<uint32_t>(small_bytes_), kSmallBytesLimit);
    options.catalog = is_catalog_;
    return options;
  }

 private:
  struct File {
    uint64_t size = 0;
    uint64_t last_index = 0;
    bool is_preallocated = false;
  };

  void TakeInode(const Inode& inode) {
    const auto size = static_cast<uint64_t>(inode.size);
    if (inode.content_absent) {
      is_catalog_ = true;
    } else if (inode.small_content) {
      small_bytes_ = std::max(small_bytes_, size);
    } else {
      File& file = files_[{inode.ino, inode.generation}];
      file.size = size;
      file.is_preallocated = inode.preallocated_blocks_end != 0;
    }
  }

  bool is_volume_ = false;
  bool is_catalog_ = false;
  uint64_t small_bytes_ = kBlockBytesMin;
  uint64_t longest_block_ = 0;
  std::map<std::pair<Ino, uint64_t>, File> files_;  // by ino and generation
};

Status RehashEntries(client::Kv& kv, uint64_t seed) {
  Batch batch;
  Ino directory;
  const auto commit = [&]() -> Status {
    if (batch.items() == 0) return {};
    batch.FreesSpace();
    ASSIGN_OR_RETURN(const auto reply, std::exchange(batch, {}).Commit(kv));
    if (reply.succeeded) return {};
    return Fail(ErrorCode::kBusy, "the volume changed during the rebuild; stop all its clients");
  };
  const auto rehash = [&](const keys::Under& under, const client::ScanItem& item) -> Status {
    const auto entry = keys::ParseEntry(under.ino, item.key);
    if (!entry) return {};
    const uint64_t hash = keys::EntryHash(seed, entry->name);
    if (hash == entry->hash) return {};
    if (under.ino != directory || batch.bytes() > kRehashedBytesAtOnce) RETURN_IF_ERROR(commit());
    directory = under.ino;
    batch.RequireVersion(item.key, item.record.version);
    batch.Delete(item.key);
    batch.Put(keys::Entry(directory, hash, entry->name), item.record.value);
    return {};
  };
  RETURN_IF_ERROR(ForEachRecord(kv, rehash));
  return commit();
}

}  // namespace

Status CheckNoRecordIsDamaged(client::Kv& kv) {
  client::ScanRequest scan;
  scan.keep_damaged = true;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    if (std::ranges::any_of(page.items, &client::ScanItem::damaged)) {
      return Fail(
          ErrorCode::kCorrupt,
          "a record has a wrong checksum; rebuild the volume after the nodes have repaired it");
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return {};
}

Result<Volume> RebuildVolume(client::Kv& kv, uint32_t block_bytes, const Clock& clock) {
  Evidence evidence;
  RETURN_IF_ERROR(ForEachRecord(kv, [&](const keys::Under& under, const client::ScanItem& item) {
    evidence.Take(under, item);
    return Status{};
  }));
  Volume volume;
  ASSIGN_OR_RETURN(volume.options, evidence.Options(block_bytes));
  std::random_device device;
  std::uniform_int_distribution<uint64_t> random;
  volume.id = fmt::format("{:016x}{:016x}", random(device), random(device));
  volume.hash_seed = random(device);
  volume.created = TimeFromNanos(clock.WallNanos());
  volume.names_writers = true;
  RETURN_IF_ERROR(RehashEntries(kv, volume.hash_seed));
  RETURN_IF_ERROR(kv.Put(keys::Volume(), EncodeVolume(volume)));
  return volume;
}

}  // namespace metaring::fusefs
