// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/daemon_lock.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>

#include <cerrno>
#include <charconv>
#include <utility>
#include <vector>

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

}  // namespace

DaemonLock::DaemonLock(std::filesystem::path directory, std::string_view volume_id,
                       std::string_view host)
    : directory_(std::move(directory)),
      prefix_(fmt::format("{}{:016x}-", kDaemonLockPrefix,
                          Xxh3(fmt::format("{} {}", volume_id, host)))) {}

DaemonLock::~DaemonLock() {
  if (!path_.empty()) ::unlink(path_.c_str());
}

// The file is locked before it gets its name, so that nobody sees it unlocked while we live.
Status DaemonLock::Acquire(uint64_t daemon) {
  RETURN_IF_ERROR(MakePrivateDirectory(directory_));
  const std::filesystem::path path = directory_ / fmt::format("{}{:x}", prefix_, daemon);
  const std::string unlocked = path.string() + ".new";
  file_ = Descriptor(::open(unlocked.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file_) return Fail(ErrnoError(errno, "create " + Escaped(unlocked, 4096)));
  if (::flock(file_.get(), LOCK_EX | LOCK_NB) != 0 ||
      ::rename(unlocked.c_str(), path.c_str()) != 0) {
    const int error = errno;
    ::unlink(unlocked.c_str());
    return Fail(ErrnoError(error, "lock " + Escaped(unlocked, 4096)));
  }
  path_ = path;
  return {};
}

Status DaemonLock::ReleaseDead(
    const std::function<Status(const std::set<uint64_t>&)>& release) const {
  std::set<uint64_t> dead;
  std::vector<std::filesystem::path> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory_, error), end; !error && at != end;
       at.increment(error)) {
    const uint64_t daemon = DaemonOf(at->path().filename().string(), prefix_);
    if (daemon == 0) continue;
    const Descriptor file(::open(at->path().c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    if (!file || ::flock(file.get(), LOCK_EX | LOCK_NB) != 0) continue;
    dead.insert(daemon);
    paths.push_back(at->path());
  }
  RETURN_IF_ERROR(release(dead));
  for (const std::filesystem::path& path : paths) ::unlink(path.c_str());
  return {};
}

}  // namespace metaring::fusefs::rescue
