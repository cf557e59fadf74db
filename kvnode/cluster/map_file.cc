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
  // What a crash has left.
  if (Status removed = disk.Remove(kNewName);
      !removed && removed.error().code != ErrorCode::kNotFound) {
    return removed;
  }
  ASSIGN_OR_RETURN(const std::unique_ptr<File> file, disk.Create(kNewName));
  RETURN_IF_ERROR(file->WriteAt(0, record));
  return file->Sync();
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
  RETURN_IF_ERROR(WriteNew(disk, EncodeMap(state)));
  RETURN_IF_ERROR(disk.Rename(kNewName, kMapFileName));
  return disk.SyncDirectory();
}

}  // namespace metaring::cluster
