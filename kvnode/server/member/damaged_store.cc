// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/damaged_store.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <ctime>
#include <filesystem>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

#include "kvnode/base/disk.h"
#include "kvnode/base/logging.h"
#include "kvnode/cluster/map_file.h"
#include "kvnode/store/directory.h"
#include "kvnode/strong/integrity/stored_copies.h"

namespace metaring::server {
namespace {

constexpr char kRepairLog[] = "repair";
constexpr char kDamageMark[] = "DAMAGED";
// Below SetAsidePath, while the node's files are being moved into it.
constexpr char kIncoming[] = "/incoming";

bool PathExists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

// Creates the directory if it is missing.
Status SyncPath(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  return disk->SyncDirectory();
}

Status MovePath(const std::string& from, const std::string& to) {
  if (::rename(from.c_str(), to.c_str()) == 0) return {};
  return Fail(ErrnoError(errno, fmt::format("rename {} to {}", from, to)));
}

Status MarkDamaged(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  const auto mark = disk->Create(kDamageMark);
  if (!mark && mark.error().code != ErrorCode::kExists) return Fail(mark.error());
  return disk->SyncDirectory();
}

// For the log and the store this is a crash. The process id stays, so a supervisor sees no failure.
[[noreturn]] void ExecuteAgain(std::vector<std::string> command) {
  std::vector<char*> arguments;
  arguments.reserve(command.size() + 1);
  for (std::string& word : command) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  // Neither Asio nor LMDB opens everything with O_CLOEXEC.
  if (::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC) == 0) {
    ::execv(arguments[0], arguments.data());
  }
  FatalExit(kRepairLog, ErrnoError(errno, "cannot restart to repair data.mdb").message +
                            "; start the node again");
}

// Copying a large file takes longer than systemd waits for a start, and after ExecuteAgain its
// watchdog is running. Both are put off for as long as the copy grows.
void ReportProgress(const std::stop_token& stop, const std::string& copy) {
  constexpr std::chrono::seconds kEvery{1};
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any pause;
  uint64_t reported = UINT64_MAX;
  do {
    const uint64_t bytes = BytesBelow(copy);
    if (std::exchange(reported, bytes) == bytes) continue;
    const std::string state = fmt::format(
        "WATCHDOG=1\nEXTEND_TIMEOUT_USEC=900000000\nSTATUS=Repairing data.mdb, {} MiB copied",
        bytes >> 20);
    ::sd_notify(0, state.c_str());
  } while (!pause.wait_for(lock, stop, kEvery, [&] { return stop.stop_requested(); }));
}

Status Salvage(const Config& config) {
  const std::string& directory = config.data_directory;
  const std::string copy = directory + "/data.new";
  const std::jthread progress(ReportProgress, copy);
  store::StoreOptions options;
  options.map_bytes = static_cast<uint64_t>(config.map_bytes);
  options.reserve_bytes = 0;
  options.value_files.is_detached = true;
  ASSIGN_OR_RETURN(const auto lost, store::SalvageFile(directory, copy, options.map_bytes));
  ASSIGN_OR_RETURN(auto salvaged, store::OpenLmdbStore(copy, options));
  ASSIGN_OR_RETURN(const auto incomplete, strong::MarkIncomplete(*salvaged, lost));
  salvaged.reset();

  const std::string aside = SetAsidePath(directory);
  RETURN_IF_ERROR(SyncPath(aside));
  RETURN_IF_ERROR(SyncPath(directory));
  const std::string kept = aside + "/" + NewSetAsideName(aside, "data-", ".mdb");
  // A link, so that there is a data.mdb at every moment.
  if (::link((directory + "/data.mdb").c_str(), kept.c_str()) != 0) {
    return Fail(ErrnoError(errno, "link data.mdb to " + kept));
  }
  RETURN_IF_ERROR(SyncPath(aside));
  RETURN_IF_ERROR(MovePath(copy + "/data.mdb", directory + "/data.mdb"));
  RETURN_IF_ERROR(SyncPath(directory));
  LogWarn(kRepairLog,
          "replaced the damaged data.mdb by a copy of its readable pages; {} replicas lost records "
          "and must be rebuilt. The damaged file is kept as {}",
          incomplete.size(), kept);
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  RETURN_IF_ERROR(disk->Remove(kDamageMark));
  return disk->SyncDirectory();
}

Status SetEverythingAside(const std::string& directory) {
  const std::string aside = SetAsidePath(directory);
  const std::string incoming = aside + kIncoming;
  for (const std::string& each : {aside, incoming, aside, directory}) {
    RETURN_IF_ERROR(SyncPath(each));
  }
  for (const char* const name : {"NODE", "MAP", "log", "data.mdb", "lock.mdb", "values", "eventual",
                                 "EVENTUAL", "EVENTUAL.lost", kDamageMark}) {
    const std::string from = fmt::format("{}/{}", directory, name);
    if (PathExists(from)) RETURN_IF_ERROR(MovePath(from, fmt::format("{}/{}", incoming, name)));
  }
  RETURN_IF_ERROR(SyncPath(incoming));
  RETURN_IF_ERROR(SyncPath(directory));
  const std::string kept = aside + "/" + NewSetAsideName(aside, "node-", "");
  RETURN_IF_ERROR(MovePath(incoming, kept));
  LogWarn(kRepairLog, "moved this node's data to {}; the other nodes will rebuild its replicas",
          kept);
  return SyncPath(aside);
}

// Two others are a majority, which is needed to take a node back.
Result<bool> OthersCanRebuild(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto disk, OpenPosixDisk(directory));
  ASSIGN_OR_RETURN(const auto state, cluster::LoadMap(*disk));
  if (!state) return false;
  const auto is_member = [](const placement::ClusterNode& node) {
    return node.state != placement::NodeState::kRemoved;
  };
  return std::count_if(state->map.nodes.begin(), state->map.nodes.end(), is_member) > 2;
}

// A file with several links is shared out among them.
uint64_t BlockBytes(const std::string& path) {
  constexpr uint64_t kStatBlockBytes = 512;
  struct stat found {};
  if (::lstat(path.c_str(), &found) != 0 || !S_ISREG(found.st_mode)) return 0;
  return static_cast<uint64_t>(found.st_blocks) * kStatBlockBytes /
         std::max<nlink_t>(found.st_nlink, 1);
}

}  // namespace

store::DamageHandler DamageHandlerOf(const Config& config) {
  return [directory = config.data_directory, command = config.restart_command](const Error& error) {
    LogError(kRepairLog, "{}/data.mdb is damaged ({}); the node restarts to repair it", directory,
             error.message);
    if (const Status marked = MarkDamaged(directory); !marked) {
      FatalExit(kRepairLog, "cannot mark the data directory as damaged: " + marked.error().message);
    }
    if (!command.empty()) ExecuteAgain(command);
  };
}

Status RepairDirectory(const Config& config) {
  const std::string& directory = config.data_directory;
  const bool is_moving = PathExists(SetAsidePath(directory) + kIncoming);
  if (!is_moving && !PathExists(fmt::format("{}/{}", directory, kDamageMark))) return {};
  ASSIGN_OR_RETURN(const auto lock, store::OpenDirectory(directory, store::IfMissing::kFail));
  if (is_moving) return SetEverythingAside(directory);
  const Status salvaged = Salvage(config);
  std::error_code ignored;
  std::filesystem::remove_all(directory + "/data.new", ignored);
  if (salvaged) return {};
  const Error& why = salvaged.error();
  if (why.code != ErrorCode::kCorrupt && why.code != ErrorCode::kFormatMismatch) {
    return Fail(why.code, fmt::format("cannot copy the readable part of the damaged {}/data.mdb: "
                                      "{}; the disk needs free space for a second copy",
                                      directory, why.message));
  }
  ASSIGN_OR_RETURN(const bool can_rebuild, OthersCanRebuild(directory));
  if (!can_rebuild) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("{}/data.mdb is damaged beyond repair ({}), and the cluster has too "
                            "few nodes to rebuild it; the file is unchanged, restore a backup",
                            directory, why.message));
  }
  LogError(kRepairLog, "{}/data.mdb is damaged beyond repair: {}", directory, why.message);
  return SetEverythingAside(directory);
}

bool WasSetAside(const std::string& directory) {
  std::error_code error;
  std::filesystem::directory_iterator at(SetAsidePath(directory), error);
  for (; !error && at != std::filesystem::directory_iterator(); at.increment(error)) {
    if (PathExists(at->path() / "NODE")) return true;
  }
  return false;
}

std::string SetAsidePath(const std::string& directory) {
  return directory + "/damaged";
}

uint64_t BytesBelow(const std::string& path) {
  uint64_t bytes = 0;
  std::error_code error;
  std::filesystem::recursive_directory_iterator at(path, error);
  for (; !error && at != std::filesystem::recursive_directory_iterator(); at.increment(error)) {
    bytes += BlockBytes(at->path());
  }
  return bytes;
}

uint64_t DataBytes(const std::string& directory) {
  return BlockBytes(directory + "/data.mdb") + BytesBelow(directory + "/log") +
         BytesBelow(directory + "/values") + BytesBelow(directory + "/eventual");
}

std::string NewSetAsideName(const std::string& directory, const std::string& prefix,
                            const std::string& suffix) {
  for (std::time_t time = std::time(nullptr);; ++time) {
    std::string name = fmt::format("{}{:%Y%m%dT%H%M%SZ}{}", prefix, fmt::gmtime(time), suffix);
    if (!PathExists(fmt::format("{}/{}", directory, name))) return name;
  }
}

}  // namespace metaring::server
