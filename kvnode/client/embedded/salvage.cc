// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/embedded/salvage.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>

#include "kvnode/base/disk.h"
#include "kvnode/store/directory.h"
#include "kvnode/store/file_copy.h"
#include "kvnode/store/store.h"

namespace metaring::client {
namespace {

// Returns the number of lost ranges.
Result<size_t> CopyReadableKeys(const std::string& directory, const std::string& copy) {
  store::StoreOptions options;
  options.reserve_bytes = 0;
  options.value_files.is_detached = true;
  ASSIGN_OR_RETURN(const auto lost, store::SalvageFile(directory, copy, options.map_bytes));
  ASSIGN_OR_RETURN(const auto salvaged, store::OpenLmdbStore(copy, options));
  // The log would be replayed a second time.
  if (salvaged->applied() == 0 && salvaged->usage().keys_flushed > 0) {
    return Fail(ErrorCode::kCorrupt, "data.mdb has lost its position in the log; restore a backup");
  }
  return lost.size();
}

Result<Salvaged> CopyAndReplace(const std::string& directory, const std::string& copy,
                                bool replaces) {
  Salvaged salvaged;
  ASSIGN_OR_RETURN(salvaged.lost_ranges, CopyReadableKeys(directory, copy));
  if (!replaces) return salvaged;
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  ASSIGN_OR_RETURN(const auto aside, OpenPosixDisk(directory + "/damaged"));
  const std::string file = directory + "/data.mdb";
  for (int number = 1;; ++number) {
    salvaged.kept_file = fmt::format("{}/damaged/data-{}.mdb", directory, number);
    if (::link(file.c_str(), salvaged.kept_file.c_str()) == 0) break;
    if (errno != EEXIST) return Fail(ErrnoError(errno, "link data.mdb to " + salvaged.kept_file));
  }
  const std::string mark = directory + "/" + kSalvageMark;
  if (!std::ofstream(mark)) return Fail(ErrnoError(errno, "create " + mark));
  RETURN_IF_ERROR(aside->SyncDirectory());
  RETURN_IF_ERROR(disk->SyncDirectory());
  if (::rename((copy + "/data.mdb").c_str(), file.c_str()) != 0) {
    return Fail(ErrnoError(errno, "replace " + file));
  }
  RETURN_IF_ERROR(disk->SyncDirectory());
  return salvaged;
}

}  // namespace

Result<Salvaged> SalvageEmbedded(const std::string& directory, bool replaces) {
  std::error_code ignored;
  if (std::filesystem::exists(directory + "/NODE", ignored)) {
    return Fail(ErrorCode::kInvalidArgument,
                directory + " belongs to a node, which repairs it by itself; start the node");
  }
  ASSIGN_OR_RETURN(const auto lock, store::OpenDirectory(directory, store::IfMissing::kFail));
  const std::string copy = directory + "/data.new";
  Result<Salvaged> salvaged = CopyAndReplace(directory, copy, replaces);
  std::filesystem::remove_all(copy, ignored);
  return salvaged;
}

Status FinishSalvage(const std::string& directory) {
  const std::string mark = directory + "/" + kSalvageMark;
  if (::unlink(mark.c_str()) != 0) return Fail(ErrnoError(errno, "remove " + mark));
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  return disk->SyncDirectory();
}

}  // namespace metaring::client
