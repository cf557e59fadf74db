// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_files.h"

#include <fmt/format.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::server {
namespace {

constexpr char kInUseMark[] = "EVENTUAL";
constexpr char kLostMark[] = "EVENTUAL.lost";

bool HasEntry(const Config& config, const std::string& name) {
  std::error_code ignored;
  return std::filesystem::exists(config.data_directory + "/" + name, ignored);
}

Status CreateMark(Disk& disk, const char* name) {
  const auto mark = disk.Create(name);
  if (!mark && mark.error().code != ErrorCode::kExists) return Fail(mark.error());
  return disk.SyncDirectory();
}

}  // namespace

bool EventualFiles::Exist(const Config& config) {
  return HasEntry(config, "eventual") || HasEntry(config, kInUseMark);
}

Status EventualFiles::SetAside(const Setup& setup) {
  const Config& config = setup.config;
  ASSIGN_OR_RETURN(const auto directory, OpenPosixDisk(config.data_directory));
  RETURN_IF_ERROR(CreateMark(*directory, kLostMark));
  if (!HasEntry(config, "eventual")) return {};
  const std::string from = PathIn(config);
  const std::string to = setup.new_aside_path();
  ASSIGN_OR_RETURN(const auto aside_disk, OpenPosixDisk(std::filesystem::path(to).parent_path()));
  if (std::rename(from.c_str(), to.c_str()) != 0) {
    return Fail(ErrnoError(errno, fmt::format("rename {} to {}", from, to)));
  }
  LogWarn("eventual", "moved the damaged files of the eventual keyspaces to {}", to);
  RETURN_IF_ERROR(aside_disk->SyncDirectory());
  return directory->SyncDirectory();
}

Result<std::unique_ptr<EventualFiles>> EventualFiles::Open(
    const Setup& setup, const std::function<bool()>& can_refill) {
  const Config& config = setup.config;
  const bool is_missing =
      HasEntry(config, kInUseMark) && !HasEntry(config, kLostMark) &&
      !(HasEntry(config, "eventual/data.mdb") && HasEntry(config, "eventual/log"));
  const bool is_damaged = is_missing || HasEntry(config, "eventual/DAMAGED");
  if (is_damaged && (can_refill() || !HasEntry(config, "eventual"))) {
    RETURN_IF_ERROR(SetAside(setup));
  } else if (is_missing) {
    return Fail(ErrorCode::kCorrupt, "eventual/data.mdb or eventual/log is missing");
  }
  auto files = std::make_unique<EventualFiles>();
  files->lost_data_ = HasEntry(config, kLostMark);
  if (files->lost_data_) {
    LogWarn("eventual", "this node has lost its eventual data; other replicas will refill it");
  }
  const std::string path = PathIn(config);
  ASSIGN_OR_RETURN(files->directory_, OpenPosixDisk(config.data_directory));
  ASSIGN_OR_RETURN(const auto own_disk, OpenPosixDisk(path));
  ASSIGN_OR_RETURN(files->log_disk_, OpenPosixDisk(path + "/log", Renames::kReserved));
  store::StoreOptions store_options = setup.store_options;
  // Damage that is met while opening fails the open, and needs no restart.
  store_options.on_damage = [restart = setup.store_options.on_damage, own = files.get(),
                             can_refill](const Error& error) {
    own->met_damage_ = true;
    if (own->is_in_use_ && can_refill()) restart(error);
  };
  auto opened = store::OpenLmdbStore(path, store_options);
  if (!opened && files->met_damage_) return Fail(ErrorCode::kCorrupt, opened.error().message);
  ASSIGN_OR_RETURN(files->store_, std::move(opened));
  log::LogOptions log_options;
  log_options.segment_bytes = static_cast<uint64_t>(config.segment_bytes);
  log_options.spare_segments = static_cast<uint64_t>(config.spare_segments);
  log_options.queued_bytes_max = static_cast<uint64_t>(config.queued_bytes_max);
  log_options.recycled_segments_max = 2;
  log_options.sync_replenishes = false;
  log_options.mends_damage = can_refill();
  ASSIGN_OR_RETURN(files->log_, log::OpenLog(*files->log_disk_, log_options));
  RETURN_IF_ERROR(own_disk->SyncDirectory());
  RETURN_IF_ERROR(files->directory_->SyncDirectory());
  return files;
}

Status EventualFiles::MarkInUse() {
  if (lost_data_) RETURN_IF_ERROR(store_->Flush());
  RETURN_IF_ERROR(CreateMark(*directory_, kInUseMark));
  is_in_use_ = true;
  if (!lost_data_) return {};
  RETURN_IF_ERROR(directory_->Remove(kLostMark));
  return directory_->SyncDirectory();
}

}  // namespace metaring::server
