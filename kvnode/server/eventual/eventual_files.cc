// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_files.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/log/segment_files.h"

namespace metaring::server {
namespace {

constexpr char kInUseMark[] = "EVENTUAL";
constexpr char kLostMark[] = "EVENTUAL.lost";
constexpr char kDamagedMark[] = "DAMAGED";
constexpr char kUnusableMark[] = "UNUSABLE";

bool HasEntry(const Config& config, const std::string& name) {
  std::error_code ignored;
  return std::filesystem::exists(config.data_directory + "/" + name, ignored);
}

Status CreateMark(Disk& disk, const char* name) {
  const auto mark = disk.Create(name);
  if (!mark && mark.error().code != ErrorCode::kExists) return Fail(mark.error());
  return disk.SyncDirectory();
}

// data.mdb stays in use, but may lack the last writes of any slot.
Status MarkIfLogIsEmpty(const Config& config) {
  if (!HasEntry(config, kInUseMark) || !HasEntry(config, "eventual/log") ||
      !HasEntry(config, "eventual/data.mdb"))
    return {};
  ASSIGN_OR_RETURN(const auto log_disk, OpenPosixDisk(EventualFiles::PathIn(config) + "/log"));
  ASSIGN_OR_RETURN(const bool has_segments, log::HasSegments(*log_disk));
  if (has_segments) return {};
  ASSIGN_OR_RETURN(const auto directory, OpenPosixDisk(config.data_directory));
  return CreateMark(*directory, kLostMark);
}

Status CheckSpaceForCopy(const std::string& path) {
  std::error_code error;
  const uintmax_t needed = std::filesystem::file_size(path + "/data.mdb", error);
  if (error) return Fail(ErrorCode::kCorrupt, "eventual/data.mdb is missing");
  if (std::filesystem::space(path, error).available >= needed) return {};
  return Fail(ErrorCode::kNoSpace,
              fmt::format("eventual/data.mdb is damaged, and a copy of its readable pages needs {} "
                          "MiB of free space",
                          (needed >> 20) + 1));
}

// The steps can be repeated after a crash, because the lost mark comes first.
Result<std::vector<store::LostRange>> Salvage(const EventualFiles::Setup& setup,
                                              const std::string& copy) {
  const std::string path = EventualFiles::PathIn(setup.config);
  const std::string file = path + "/data.mdb";
  RETURN_IF_ERROR(CheckSpaceForCopy(path));
  ASSIGN_OR_RETURN(auto lost, store::SalvageFile(path, copy, setup.store_options.map_bytes));
  ASSIGN_OR_RETURN(const auto directory, OpenPosixDisk(setup.config.data_directory));
  RETURN_IF_ERROR(CreateMark(*directory, kLostMark));
  const std::string aside = setup.new_aside_path();
  ASSIGN_OR_RETURN(const auto parent, OpenPosixDisk(std::filesystem::path(aside).parent_path()));
  ASSIGN_OR_RETURN(const auto aside_disk, OpenPosixDisk(aside));
  // A link, so that there is a data.mdb at every moment.
  if (::link(file.c_str(), (aside + "/data.mdb").c_str()) != 0) {
    return Fail(ErrnoError(errno, fmt::format("link {} into {}", file, aside)));
  }
  for (Disk* disk : {aside_disk.get(), parent.get(), directory.get()}) {
    RETURN_IF_ERROR(disk->SyncDirectory());
  }
  if (std::rename((copy + "/data.mdb").c_str(), file.c_str()) != 0) {
    return Fail(ErrnoError(errno, "replace " + file));
  }
  ASSIGN_OR_RETURN(const auto own, OpenPosixDisk(path));
  RETURN_IF_ERROR(own->SyncDirectory());
  RETURN_IF_ERROR(own->Remove(kDamagedMark));
  LogWarn("eventual", "replaced {} by a copy of its readable pages; the damaged file is kept in {}",
          file, aside);
  return lost;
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

Status EventualFiles::MarkDamaged(const Config& config) {
  ASSIGN_OR_RETURN(const auto own, OpenPosixDisk(PathIn(config)));
  return CreateMark(*own, kDamagedMark);
}

Status EventualFiles::MarkUnusable() {
  return met_damage_ ? Status() : CreateMark(*own_directory_, kUnusableMark);
}

Status EventualFiles::Repair(const Setup& setup) {
  const Config& config = setup.config;
  const auto has_own = [&](const std::string& name) {
    return HasEntry(config, "eventual/" + name);
  };
  RETURN_IF_ERROR(MarkIfLogIsEmpty(config));
  const bool was_interrupted = HasEntry(config, kLostMark);
  const bool is_missing =
      HasEntry(config, kInUseMark) && !was_interrupted && !(has_own("data.mdb") && has_own("log"));
  if (is_missing || has_own(kUnusableMark)) RETURN_IF_ERROR(SetAside(setup));
  if (has_own(kDamagedMark)) {
    const std::string copy = PathIn(config) + "/data.new";
    std::error_code ignored;
    std::filesystem::remove_all(copy, ignored);
    auto lost = Salvage(setup, copy);
    std::filesystem::remove_all(copy, ignored);
    if (lost) {
      lost_rows_ = std::move(*lost);
    } else if (lost.error().code == ErrorCode::kCorrupt ||
               lost.error().code == ErrorCode::kFormatMismatch) {
      LogError("eventual", "data.mdb is damaged beyond repair: {}", lost.error().message);
      RETURN_IF_ERROR(SetAside(setup));
    } else {
      return Fail(lost.error());
    }
  }
  has_lost_mark_ = HasEntry(config, kLostMark);
  lost_data_ = has_lost_mark_ && !has_own("data.mdb");
  // What an earlier repair had lost is not known any more.
  if (was_interrupted && !lost_data_) {
    lost_data_ = true;
    lost_rows_ = {store::LostRange()};
  }
  if (lost_data_) LogWarn("eventual", "this node has lost its eventual data and must be refilled");
  return {};
}

Result<std::unique_ptr<EventualFiles>> EventualFiles::Open(const Setup& setup) {
  const Config& config = setup.config;
  auto files = std::make_unique<EventualFiles>();
  RETURN_IF_ERROR(files->Repair(setup));
  const std::string path = PathIn(config);
  ASSIGN_OR_RETURN(files->directory_, OpenPosixDisk(config.data_directory));
  ASSIGN_OR_RETURN(files->own_directory_, OpenPosixDisk(path));
  ASSIGN_OR_RETURN(files->log_disk_, OpenPosixDisk(path + "/log", Renames::kReserved));
  store::StoreOptions store_options = setup.store_options;
  // This log shares no segments with the store, so value files would save no write.
  store_options.value_files.value_bytes_min = SIZE_MAX;
  // Damage that is met while opening fails the open, and needs no restart.
  store_options.on_damage = [restart = setup.store_options.on_damage,
                             own = files.get()](const Error& error) {
    own->met_damage_ = true;
    if (own->is_in_use_) restart(error);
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
  log_options.mends_damage = true;
  ASSIGN_OR_RETURN(files->log_, log::OpenLog(*files->log_disk_, log_options));
  RETURN_IF_ERROR(files->own_directory_->SyncDirectory());
  RETURN_IF_ERROR(files->directory_->SyncDirectory());
  return files;
}

Status EventualFiles::MarkInUse() {
  if (has_lost_mark_) RETURN_IF_ERROR(store_->Flush());
  RETURN_IF_ERROR(CreateMark(*directory_, kInUseMark));
  is_in_use_ = true;
  if (!has_lost_mark_) return {};
  RETURN_IF_ERROR(directory_->Remove(kLostMark));
  return directory_->SyncDirectory();
}

}  // namespace metaring::server
