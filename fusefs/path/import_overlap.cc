// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/import_overlap.h"

#include <fmt/format.h>
#include <linux/magic.h>
#include <mntent.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <vector>

namespace metaring::fusefs {
namespace {

// Other clients can change a ctime between its two readings.
constexpr int kCtimeComparisons = 4;

bool IsExcluded(const ExcludeRules& excludes, std::string_view path) {
  for (size_t end = 0; end < path.size();) {
    end = std::min(path.find('/', end + 1), path.size());
    if (excludes.Excludes(path.substr(0, end), true)) return true;
  }
  return false;
}

// `top` is canonical.
std::vector<std::string> FuseMountsBelow(const std::string& top, const ExcludeRules& excludes) {
  std::vector<std::string> found;
  const std::unique_ptr<FILE, int (*)(FILE*)> mounts(::setmntent("/proc/self/mounts", "re"),
                                                     ::endmntent);
  const std::string prefix = top.ends_with('/') ? top : top + "/";
  std::vector<char> line(64 << 10);
  mntent mount{};
  while (mounts && ::getmntent_r(mounts.get(), &mount, line.data(),
                                 static_cast<int>(line.size())) != nullptr) {
    const std::string_view path = mount.mnt_dir;
    if (std::string_view(mount.mnt_type).starts_with("fuse") && path.starts_with(prefix) &&
        !IsExcluded(excludes, path.substr(prefix.size()))) {
      found.emplace_back(path);
    }
  }
  return found;
}

Result<bool> MayShow(Files& files, const std::string& local_path, const struct stat& local) {
  struct statfs kind {};
  if (::statfs(local_path.c_str(), &kind) != 0 || kind.f_type == FUSE_SUPER_MAGIC) {
    ASSIGN_OR_RETURN(const std::optional<Node> node, files.FindDirectory(Ino{local.st_ino}));
    std::error_code ignored;
    const std::filesystem::path real = std::filesystem::canonical(local_path, ignored);
    struct stat above {};
    const bool is_mount =
        ::stat(real.parent_path().c_str(), &above) != 0 || above.st_dev != local.st_dev;
    if (node && (is_mount || real.filename() == node->place.name)) return true;
  }
  return ShowsDirectory(files, local_path, Ino{local.st_ino});
}

// The path from `top` to the directory that `local_path` shows. Empty if that is not below `top`.
Result<std::string> ShownPathBelow(Files& files, const std::string& local_path, Ino top) {
  struct stat local {};
  if (::stat(local_path.c_str(), &local) != 0) return "";
  Ino directory{local.st_ino};
  ASSIGN_OR_RETURN(const bool is_of_volume, MayShow(files, local_path, local));
  for (std::string path; is_of_volume && directory != kRootIno;) {
    ASSIGN_OR_RETURN(const std::optional<Node> node, files.FindDirectory(directory));
    if (!node) break;
    path.insert(0, "/" + node->place.name);
    directory = node->place.parent;
    if (directory == top) return path.substr(1);
  }
  return "";
}

Status CheckKeepsSource(Files& files, const std::string& source, Ino destination,
                        const ExcludeRules& excludes) {
  ASSIGN_OR_RETURN(const std::string path, ShownPathBelow(files, source, destination));
  std::error_code ignored;
  if (path.empty() || IsExcluded(excludes, path) ||
      !std::filesystem::is_directory(std::filesystem::symlink_status(source + "/" + path, ignored)))
    return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("the source is inside the destination, and its directory {} would "
                          "overwrite it",
                          Escaped(path, kPathBytesMax)));
}

}  // namespace

Result<bool> ShowsDirectory(Files& files, const std::string& local_path, Ino directory) {
  for (int attempt = 0; attempt < kCtimeComparisons; ++attempt) {
    struct stat local {};
    if (::stat(local_path.c_str(), &local) != 0 || Ino{local.st_ino} != directory) return false;
    ASSIGN_OR_RETURN(const std::optional<Node> node, files.FindDirectory(directory));
    if (!node) return false;
    const Time ctime{local.st_ctim.tv_sec, static_cast<int32_t>(local.st_ctim.tv_nsec)};
    if (ctime == node->inode.ctime) return true;
  }
  return false;
}

Status CheckOverlap(Files& files, const std::string& local_directory, Ino destination,
                    const ExcludeRules& excludes, bool deletes) {
  ASSIGN_OR_RETURN(const bool is_same, ShowsDirectory(files, local_directory, destination));
  if (is_same) return Fail(ErrorCode::kInvalidArgument, "the source is the destination");
  if (!deletes) return CheckKeepsSource(files, local_directory, destination, excludes);
  std::error_code ignored;
  std::vector<std::string> paths =
      FuseMountsBelow(std::filesystem::canonical(local_directory, ignored), excludes);
  paths.push_back(local_directory);
  for (const std::string& path : paths) {
    ASSIGN_OR_RETURN(const std::string below, ShownPathBelow(files, path, destination));
    if (below.empty()) continue;
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{} is inside the destination, so the import would delete it",
                            Escaped(path, kPathBytesMax)));
  }
  return {};
}

}  // namespace metaring::fusefs
