// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/local_mounts.h"

#include <fcntl.h>
#include <mntent.h>
#include <poll.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <memory>
#include <optional>

namespace metaring::ctl {
namespace {

struct CloseTable {
  void operator()(FILE* table) const { ::endmntent(table); }
};

std::vector<LocalMount> MountedVolumes() {
  std::vector<LocalMount> mounts;
  const std::unique_ptr<FILE, CloseTable> table(::setmntent("/proc/self/mounts", "re"));
  if (table == nullptr) return mounts;
  std::array<char, 8192> text{};
  mntent entry{};
  while (::getmntent_r(table.get(), &entry, text.data(), static_cast<int>(text.size())) !=
         nullptr) {
    const std::string type = entry.mnt_type;
    if (type != "fuse.metaring" && type != "fuse.fusefs") continue;
    mounts.push_back({entry.mnt_fsname, entry.mnt_dir});
  }
  return mounts;
}

// A process that asks for the mount's figures, which are never in the kernel. Its end of the pipe
// is closed when it has ended; its status says whether somebody serves the mount.
class Asker {
 public:
  explicit Asker(const std::string& mountpoint) {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return;
    child_ = ::fork();
    if (child_ == 0) {
      struct statfs figures {};
      const bool left = ::statfs(mountpoint.c_str(), &figures) != 0 && errno == ENOTCONN;
      ::_exit(left ? 1 : 0);
    }
    ::close(ends[1]);
    ended_ = ends[0];
  }
  // One that still waits is killed, and nobody waits for its end.
  ~Asker() {
    if (ended_ >= 0) ::close(ended_);
    if (child_ <= 0) return;
    ::kill(child_, SIGKILL);
    ::waitpid(child_, nullptr, WNOHANG);
  }
  Asker(const Asker&) = delete;
  Asker& operator=(const Asker&) = delete;

  LocalMount::State Await(std::chrono::steady_clock::time_point end) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(
        end - std::chrono::steady_clock::now());
    pollfd ended{ended_, POLLIN, 0};
    int status = 0;
    if (::poll(&ended, 1, static_cast<int>(std::max<int64_t>(left.count(), 0))) != 1 ||
        ::waitpid(child_, &status, 0) != child_) {
      return LocalMount::State::kSilent;
    }
    child_ = -1;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? LocalMount::State::kServed
                                                         : LocalMount::State::kLeft;
  }

 private:
  pid_t child_ = -1;
  int ended_ = -1;
};

}  // namespace

std::vector<LocalMount> FindLocalMounts(std::chrono::milliseconds wait) {
  std::vector<LocalMount> mounts = MountedVolumes();
  std::vector<std::unique_ptr<Asker>> askers;
  askers.reserve(mounts.size());
  for (const LocalMount& mount : mounts)
    askers.push_back(std::make_unique<Asker>(mount.mountpoint));
  const auto end = std::chrono::steady_clock::now() + wait;
  for (size_t i = 0; i < mounts.size(); ++i) mounts[i].state = askers[i]->Await(end);
  return mounts;
}

}  // namespace metaring::ctl
