// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_file.h"

#include <memory>
#include <string>
#include <utility>

#include "kvnode/cluster/map_record.h"

namespace metaring::cluster {
namespace {

const std::string kNewName = std::string(kMapFileName) + ".new";

Status WriteNew(Disk& disk, const Bytes& record) {
  // This frees the reserved space, or what a crash has left.
  if (Status removed = disk.Remove(kNewName);
      !removed && removed.error().code != ErrorCode::kNotFound) {
    return removed;
  }
  ASSIGN_OR_RETURN(const std::unique_ptr<File> file, disk.Create(kNewName));
  Status written = file->WriteAt(0, record);
  // ext4 reuses freed blocks only after its journal has committed.
  if (!written && written.error().code == ErrorCode::kNoSpace && disk.SyncDirectory()) {
    written = file->WriteAt(0, record);
  }
  RETURN_IF_ERROR(written);
  return file->Sync();
}

// On a full disk it takes back as much as the last save has left.
void Reserve(Disk& disk, uint64_t map_bytes) {
  constexpr uint64_t kGrowthBytes = 64 << 10;
  auto file = disk.Open(kNewName);
  if (!file) file = disk.Create(kNewName);
  if (!file) return;
  for (uint64_t bytes = 2 * map_bytes + kGrowthBytes; bytes > map_bytes; bytes -= bytes / 4 + 1) {
    const Status allocated = (*file)->AllocateUnwritten(bytes);
    if (allocated || allocated.error().code != ErrorCode::kNoSpace) return;
  }
}

}  // namespace

Result<std::optional<ClusterState>> LoadMap(Disk& disk) {
  const auto file = disk.Open(kMapFileName);
  if (!file && file.error().code == ErrorCode::kNotFound) {
    return std::optional<ClusterState>();
  }
  if (!file) return Fail(file.error());
  ASSIGN_OR_RETURN(const uint64_t size, (*file)->Size());
  // A map travels between nodes in one frame, so a real one is far smaller.
  constexpr uint64_t kMapFileBytesMax = 256 << 20;
  if (size > kMapFileBytesMax) {
    return Fail(ErrorCode::kCorrupt, "the cluster map file is larger than the limit of 256 MiB");
  }
  ASSIGN_OR_RETURN(const Bytes record, (*file)->ReadAt(0, size));
  ASSIGN_OR_RETURN(ClusterState state, DecodeMap(record));
  return std::optional<ClusterState>(std::move(state));
}

Status SaveMap(Disk& disk, const ClusterState& state) {
  const Bytes record = EncodeMap(state);
  RETURN_IF_ERROR(WriteNew(disk, record));
  RETURN_IF_ERROR(disk.Rename(kNewName, kMapFileName));
  RETURN_IF_ERROR(disk.SyncDirectory());
  Reserve(disk, record.size());
  return {};
}

void ReserveMapSpace(Disk& disk, const ClusterState& state) {
  Reserve(disk, EncodeMap(state).size());
}

}  // namespace metaring::cluster
