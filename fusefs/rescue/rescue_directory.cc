// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/rescue_directory.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <utility>

namespace metaring::fusefs::rescue {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kDirectoryName = "metaring-rescue";
constexpr int64_t kEntrySharedForNanos = 2'000'000'000;
constexpr int64_t kFileContinuedForNanos = 30'000'000'000;

uint64_t BytesBelow(const std::string& directory) {
  uint64_t total = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator
           at(directory, fs::directory_options::skip_permission_denied, error),
       end;
       !error && at != end; at.increment(error)) {
    std::error_code ignored;
    const uintmax_t bytes = at->file_size(ignored);
    if (!ignored) total += bytes;
  }
  return total;
}

Result<Descriptor> CreatePrivateFile(const fs::path& path) {
  Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return Fail(ErrnoError(errno, "create " + Escaped(path.string(), 4096)));
  return file;
}

Status SyncFile(const Descriptor& file) {
  if (!file || ::fsync(file.get()) != 0)
    return Fail(ErrnoError(errno, "fsync in the rescue directory"));
  return {};
}

tl::unexpected<Error> RescueIsFull(const RescueDirectory::Options& options) {
  return Fail(ErrorCode::kNoSpace,
              fmt::format("{} has reached its limit of {} bytes (option rescue_size)",
                          Escaped(options.path, 4096), options.bytes_max));
}

bool IsDeleted(const Descriptor& file) {
  struct stat found {};
  return ::fstat(file.get(), &found) != 0 || found.st_nlink == 0;
}

}  // namespace

std::string DefaultDirectory() {
  const char* const state = ::secure_getenv("XDG_STATE_HOME");
  if (state != nullptr && *state == '/') return fs::path(state) / kDirectoryName;
  if (::geteuid() == 0) return fs::path("/var/lib") / kDirectoryName;
  const char* const home = ::secure_getenv("HOME");
  if (home == nullptr || *home != '/') return FallbackDirectory();
  return fs::path(home) / ".local/state" / kDirectoryName;
}

std::string FallbackDirectory() {
  return fmt::format("/var/tmp/{}-{}", kDirectoryName, ::geteuid());
}

Status MakePrivateDirectory(const fs::path& path) {
  std::error_code ignored;
  fs::create_directories(path.parent_path(), ignored);
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST)
    return Fail(ErrnoError(errno, "create " + Escaped(path.string(), 4096)));
  struct stat found {};
  if (::stat(path.c_str(), &found) != 0 || (found.st_uid != ::geteuid() && found.st_uid != 0)) {
    return Fail(ErrorCode::kPermissionDenied,
                Escaped(path.string(), 4096) + " belongs to another user");
  }
  return {};
}

Status WriteAll(const Descriptor& file, ByteView data, int64_t offset) {
  while (!data.empty()) {
    const ssize_t written = ::pwrite(file.get(), data.data(), data.size(), offset);
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return Fail(ErrnoError(errno, "write"));
    data.remove_prefix(static_cast<size_t>(written));
    offset += written;
  }
  return {};
}

Result<RescueDirectory::Entry> RescueDirectory::Create(const std::string& reason) const {
  RETURN_IF_ERROR(MakePrivateDirectory(options_.path));
  Entry entry;
  entry.reason = reason;
  entry.other_bytes = BytesBelow(options_.path);
  if (entry.other_bytes >= options_.bytes_max) return RescueIsFull(options_);
  const int64_t now_seconds = clock_.WallNanos() / 1'000'000'000;
  entry.path = fmt::format("{}/{:%Y%m%dT%H%M%SZ}-XXXXXX", options_.path, fmt::gmtime(now_seconds));
  if (::mkdtemp(entry.path.data()) == nullptr)
    return Fail(ErrnoError(errno, "create " + Escaped(entry.path, 4096)));
  const fs::path path(entry.path);
  ASSIGN_OR_RETURN(entry.data, CreatePrivateFile(path / kDataName));
  ASSIGN_OR_RETURN(entry.manifest, CreatePrivateFile(path / kManifestName));
  const std::string header =
      FormatHeader({options_.source, options_.mountpoint, reason, now_seconds});
  RETURN_IF_ERROR(WriteAll(entry.manifest, header, 0));
  entry.manifest_bytes = std::ssize(header);
  for (const fs::path& each : {path, path.parent_path(), path.parent_path().parent_path()}) {
    const Descriptor directory(::open(each.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (directory) RETURN_IF_ERROR(SyncFile(directory));
  }
  return entry;
}

// Data is durable before the lines that refer to it. What fits is saved, even if the rest does not.
Status RescueDirectory::Append(Entry& entry, std::span<const vfs::RescuedFile> files) const {
  std::string lines;
  Status status;
  for (const vfs::RescuedFile& file : files) {
    Item item{file.path, file.inode, {}, {}, file.is_removal, file.notes};
    int64_t end = entry.data_bytes;
    const auto place = [&end](const Bytes& data) {
      return Piece{std::exchange(end, end + std::ssize(data)), std::ssize(data)};
    };
    for (const auto& range : file.ranges) item.ranges.push_back({range.offset, place(range.data)});
    item.appended = place(file.appended);
    const std::string line = FormatItem(item);
    const auto entry_bytes =
        static_cast<uint64_t>(end + entry.manifest_bytes) + lines.size() + line.size();
    Status written = entry.other_bytes + entry_bytes > options_.bytes_max
                         ? RescueIsFull(options_)
                         : WriteAll(entry.data, file.appended, item.appended.data_offset);
    for (size_t i = 0; written && i < file.ranges.size(); ++i) {
      written = WriteAll(entry.data, file.ranges[i].data, item.ranges[i].piece.data_offset);
    }
    if (!written) {
      status = std::move(written);
      continue;
    }
    entry.data_bytes = end;
    entry.inodes.insert(file.inode.ino);
    lines += line;
  }
  // On a full disk, this makes room for the lines.
  if (::ftruncate(entry.data.get(), entry.data_bytes) != 0)
    return Fail(ErrnoError(errno, "truncate"));
  RETURN_IF_ERROR(SyncFile(entry.data));
  RETURN_IF_ERROR(WriteAll(entry.manifest, lines, entry.manifest_bytes));
  entry.manifest_bytes += std::ssize(lines);
  RETURN_IF_ERROR(SyncFile(entry.manifest));
  return status;
}

Result<std::string> RescueDirectory::Save(std::span<const vfs::RescuedFile> files,
                                          const std::string& reason) {
  const MutexLock lock(mutex_);
  std::optional<Entry> entry = std::exchange(entry_, std::nullopt);
  const auto is_in_entry = [&entry](const vfs::RescuedFile& file) {
    return entry->inodes.contains(file.inode.ino);
  };
  const auto is_shared = [&] {
    const int64_t idle_ns = clock_.MonotonicNanos() - entry->used_ns;
    if (std::ranges::any_of(files, is_in_entry)) return idle_ns <= kFileContinuedForNanos;
    return entry->reason == reason && idle_ns <= kEntrySharedForNanos;
  };
  if (!entry || !is_shared() || IsDeleted(entry->manifest)) {
    ASSIGN_OR_RETURN(entry, Create(reason));
  }
  if (Status saved = Append(*entry, files); !saved) {
    return Fail(saved.error().code, fmt::format("{}; {} has what could be saved",
                                                saved.error().message, Escaped(entry->path, 4096)));
  }
  entry->used_ns = clock_.MonotonicNanos();
  entry_ = std::move(entry);
  return entry_->path;
}

}  // namespace metaring::fusefs::rescue
