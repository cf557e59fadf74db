// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/daemon_lock.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <map>
#include <utility>

#include "fusefs/rescue/rescue_directory.h"
#include "kvnode/base/bytes.h"

namespace metaring::fusefs::rescue {
namespace {

// 0 if `name` is not `prefix` and a number.
uint64_t DaemonOf(std::string_view name, std::string_view prefix) {
  if (!name.starts_with(prefix)) return 0;
  uint64_t daemon = 0;
  const char* const end = name.data() + name.size();
  return std::from_chars(name.data() + prefix.size(), end, daemon, 16).ptr == end ? daemon : 0;
}

bool IsLocal(const std::filesystem::path& directory) {
  constexpr uint32_t kZfsMagic = 0x2fc12fc1;
  constexpr std::array<uint32_t, 7> kLocal = {
      EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,       BTRFS_SUPER_MAGIC, F2FS_SUPER_MAGIC,
      TMPFS_MAGIC,      OVERLAYFS_SUPER_MAGIC, kZfsMagic};
  struct statfs found {};
  return ::statfs(directory.c_str(), &found) == 0 &&
         std::ranges::count(kLocal, static_cast<uint32_t>(found.f_type)) > 0;
}

}  // namespace

DaemonLock::DaemonLock(std::filesystem::path directory, std::string_view volume_id,
                       std::string_view host)
    : directory_(std::move(directory)),
      prefix_(fmt::format("{}{:016x}-", kDaemonLockPrefix,
                          Xxh3(fmt::format("{} {}", volume_id, host)))) {}

DaemonLock::~DaemonLock() {
  if (!path_.empty()) ::unlink(path_.c_str());
}

std::string DaemonLock::PrefixOf(const Descriptor& file) const {
  struct stat found {};
  return fmt::format("{}{:x}-", prefix_, ::fstat(file.get(), &found) == 0 ? found.st_ino : 0);
}

// The file is locked before it gets its name, so that nobody sees it unlocked while we live.
Status DaemonLock::Acquire(uint64_t daemon) {
  RETURN_IF_ERROR(MakePrivateDirectory(directory_));
  if (!IsLocal(directory_)) return {};
  const std::string unlocked = directory_ / fmt::format("{}new-{:x}", kDaemonLockPrefix, daemon);
  Descriptor file(::open(unlocked.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return Fail(ErrnoError(errno, "create " + Escaped(unlocked, 4096)));
  const std::filesystem::path path = directory_ / fmt::format("{}{:x}", PrefixOf(file), daemon);
  if (::flock(file.get(), LOCK_EX | LOCK_NB) != 0 ||
      ::rename(unlocked.c_str(), path.c_str()) != 0) {
    const int error = errno;
    ::unlink(unlocked.c_str());
    return Fail(ErrnoError(error, "lock " + Escaped(unlocked, 4096)));
  }
  file_ = std::move(file);
  path_ = path;
  return {};
}

Result<DaemonLock::Ids> DaemonLock::ReleaseDead(
    const std::function<Result<Ids>(const Ids&)>& release) const {
  Ids dead;
  if (!IsLocal(directory_)) return dead;
  std::map<uint64_t, std::filesystem::path> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory_, error), end; !error && at != end;
       at.increment(error)) {
    const std::string name = at->path().filename();
    if (!name.starts_with(prefix_)) continue;
    const Descriptor file(::open(at->path().c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    const uint64_t daemon = file ? DaemonOf(name, PrefixOf(file)) : 0;
    if (daemon == 0 || ::flock(file.get(), LOCK_EX | LOCK_NB) != 0) continue;
    dead.insert(daemon);
    paths[daemon] = at->path();
  }
  ASSIGN_OR_RETURN(Ids needed, release(dead));
  for (const auto& [daemon, path] : paths) {
    if (!needed.contains(daemon)) ::unlink(path.c_str());
  }
  return needed;
}

}  // namespace metaring::fusefs::rescue
