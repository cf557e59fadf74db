// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/unmount_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/mount/control_socket.h"
#include "fusefs/mount/setup/mountpoint.h"
#include "fusefs/mount/setup/utab_entry.h"

namespace metaring::fusefs::mount {
namespace {

// Beyond any op_timeout that is of use. It only keeps a stopped daemon from blocking for ever.
constexpr std::chrono::minutes kFlushWaitMax{30};

struct UnmountWish {
  std::string mountpoint;
  std::string mount_namespace;
  bool is_lazy = false;
  bool is_forced = false;
  bool skips_mtab = false;
  bool remounts_read_only = false;
};

int DetachMount(const UnmountWish& wish) {
  if (::geteuid() != 0)
    return RunProgram({"fusermount3", wish.is_lazy ? "-uz" : "-u", "--", wish.mountpoint});
  std::vector<std::string> words{"umount", "--internal-only"};
  if (wish.is_lazy) words.emplace_back("--lazy");
  if (wish.is_forced) words.emplace_back("--force");
  if (wish.skips_mtab) words.emplace_back("--no-mtab");
  if (wish.remounts_read_only) words.emplace_back("--read-only");
  words.insert(words.end(), {"--", wish.mountpoint});
  return RunProgram(std::move(words));
}

// For a daemon that is dead, of an older release, or in another network namespace. In the default
// mode, a dead one has lost only writes whose close or fsync fails.
FlushAnswer FlushWithoutSocket(const UnmountWish& wish, uint64_t device) {
  const std::optional<bool> is_writeback = IsWritebackInUtab(device);
  const FlushAnswer unknown{FlushAnswer::Outcome::kFailed,
                            "its daemon had ended or could not be reached, so changes that it had "
                            "buffered may be lost"};
  // These must not wait for the mount.
  if (wish.is_lazy || wish.is_forced) return is_writeback.value_or(false) ? unknown : FlushAnswer();
  const Descriptor root(::open(wish.mountpoint.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (root && ::fsync(root.get()) == 0) return {};
  if (errno == ENOTCONN || errno == ECONNABORTED) {
    return is_writeback.value_or(true) ? unknown : FlushAnswer();
  }
  if (errno == EACCES || errno == ENOTDIR) return {};  // this user cannot ask it
  return {FlushAnswer::Outcome::kFailed, ErrnoError(errno, "fsync").message};
}

int Unmount(const UnmountWish& wish) {
  if (!wish.mount_namespace.empty()) {
    const Descriptor space(::open(wish.mount_namespace.c_str(), O_RDONLY | O_CLOEXEC));
    if (!space || ::setns(space.get(), CLONE_NEWNS) != 0) {
      fmt::print(stderr, "fusefs: {}\n", ErrnoError(errno, "enter the mount namespace").message);
      return kUnmountFailed;
    }
  }
  const auto device = DeviceAt(wish.mountpoint);
  const auto owner = device ? OwnerOfDevice(*device) : std::nullopt;
  if (device && !owner) {
    fmt::print(stderr, "fusefs: no volume is mounted on {}\n", Escaped(wish.mountpoint, 4096));
    return kUnmountFailed;
  }
  const auto daemon = device && owner ? ConnectToMount(*device, *owner) : std::nullopt;
  FlushAnswer answer;
  if (device && owner && !daemon) answer = FlushWithoutSocket(wish, *device);
  const int status = DetachMount(wish);
  // A forced unmount ends the daemon even if the mount is busy, and no later command could ask it.
  if (daemon && (status == 0 || wish.is_forced)) answer = AwaitFlush(*daemon, kFlushWaitMax);
  if (status != 0) return status;
  if (answer.outcome == FlushAnswer::Outcome::kStored) return 0;
  fmt::print(stderr, "fusefs: {} is unmounted, but {}\n", Escaped(wish.mountpoint, 4096),
             Escaped(answer.message, 4096));
  return answer.outcome == FlushAnswer::Outcome::kSaved ? 0 : kUnmountFailed;
}

}  // namespace

bool IsUnmountHelper(std::string_view program) {
  return std::filesystem::path(program).filename().string().starts_with("umount.");
}

int RunUnmount(int argc, char** argv) {
  CLI::App app{"Unmount a Metaring volume, and wait until its changes are stored.",
               "fusefs unmount"};
  UnmountWish wish;
  app.add_option("MOUNTPOINT", wish.mountpoint, "The directory that it is mounted on")->required();
  app.add_flag("-l,--lazy", wish.is_lazy, "Detach it even if it is in use");
  app.add_flag("-f,--force", wish.is_forced, "Fail the requests that are running");
  // What umount(8) passes to its helpers besides.
  app.add_flag("-n", wish.skips_mtab)->group("");
  app.add_flag("-r", wish.remounts_read_only)->group("");
  app.add_flag("-v,-c")->group("");
  app.add_option("-N", wish.mount_namespace)->group("");
  app.add_option("-t")->group("");
  app.footer("Exit status: 0 if all changes are stored, or saved in the rescue directory.");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 1;
  }
  return Unmount(wish);
}

}  // namespace metaring::fusefs::mount
