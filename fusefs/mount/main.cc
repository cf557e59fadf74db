// SPDX-License-Identifier: Apache-2.0
//
// fusefs [-f] [-o OPTIONS] SOURCE MOUNTPOINT: the composition root of the mount. It checks what can
// be checked without the store, goes into the background, opens the volume, mounts and serves.
// As mount.metaring it takes the command line of mount(8)'s helpers and does the same.
#include <fmt/format.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cmath>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/check/check_main.h"
#include "fusefs/mount/admin/admin_command.h"
#include "fusefs/mount/daemon.h"
#include "fusefs/mount/serve.h"
#include "fusefs/mount/setup/mount_command.h"
#include "fusefs/mount/setup/mountpoint.h"
#include "fusefs/mount/setup/options.h"
#include "fusefs/mount/setup/source.h"
#include "fusefs/mount/unmount_command.h"
#include "fusefs/rescue/rescue_main.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/standard_streams.h"
#include "kvnode/base/user_input.h"
#include "kvnode/client/remote/frozen_kv.h"

namespace metaring::fusefs::mount {
namespace {

// Nothing is made, and nothing is changed unless it is repaired.
Result<VolumeToCheck> OpenToCheck(const std::string& source_text,
                                  const std::vector<std::string>& option_texts,
                                  const Clock& clock) {
  MountOptions options;
  options.read_only = true;
  for (const std::string& text : option_texts) RETURN_IF_ERROR(ParseCheckOptions(text, options));
  ASSIGN_OR_RETURN(const Source source, ParseSource(source_text));
  RETURN_IF_ERROR(CheckOptions(source, options));
  if (!source.subdirectory.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "a check covers a whole volume; remove the directory from SOURCE");
  }
  ASSIGN_OR_RETURN(OpenedVolume opened, OpenSource(source, options, clock));
  if (opened.cluster && opened.cluster->options().read_mode == client::ReadMode::kStale) {
    return Fail(ErrorCode::kInvalidArgument,
                "a check cannot use read_mode stale; use -o read_mode=lease or read_index");
  }
  auto store = std::make_shared<OpenedVolume>(std::move(opened));
  VolumeToCheck checked;
  checked.kv = store->kv.get();
  checked.name = VolumeOf(source, options);
  if (store->cluster) {
    store->cluster->SetDeadline(OpTimeoutOf(options));
    checked.freeze = [&cluster = *store->cluster,
                      volume = checked.name]() -> Result<std::shared_ptr<client::Kv>> {
      return client::FrozenKv::Open(cluster, volume);
    };
  }
  checked.store = std::move(store);
  return checked;
}

int Complain(const Error& error) {
  fmt::print(stderr, "fusefs: {}\n", error.message);
  return 1;
}

// Of a child of the daemon's too: 0, or 1 after a message.
int Fulfil(const Wish& wish) {
  const Result<MountPlan> line = Prepare(wish);
  if (!line) return Complain(line.error());
  if (HidesEntries(line->mountpoint)) {
    fmt::print(stderr,
               "fusefs: {} is not empty: its contents are hidden while the volume is mounted\n",
               Escaped(line->mountpoint));
  }
  std::optional<Daemon> daemon;
  if (!wish.foreground) {
    Result<Daemon> started = Daemon::Start(line->mountpoint);
    if (!started) return Complain(started.error());
    daemon.emplace(*std::move(started));
  }
  const Result<int> status = MountAndServe(*line, daemon);
  return status ? *status : Complain(status.error());
}

int MountForMount(int argc, char** argv) {
  constexpr int kMountFailed = 32;  // as mount(8) has it
  const Result<MountCommand> command = ParseMountCommand(argc, argv);
  if (!command) return Complain(command.error());
  Wish wish;
  wish.options = command->options;
  wish.unknown = command->unknown;
  wish.source = command->source;
  wish.mountpoint = command->mountpoint;
  wish.config_file = kMountConfigFile;
  if (command->verbose) {
    fmt::print("fusefs: {} on {}\n", Escaped(wish.source), Escaped(wish.mountpoint));
  }
  if (!command->fake) return Fulfil(wish) == 0 ? 0 : kMountFailed;
  const Result<MountPlan> line = Prepare(wish);
  return line ? 0 : Complain(line.error());
}

int Main(int argc, char** argv) {
  CLI::App app{"Mount a Metaring volume."};
  Wish wish;
  app.add_flag("-f,--foreground", wish.foreground, "Stay in the foreground and log to stderr");
  app.add_option("-o", wish.options, "Comma-separated mount options")
      ->type_name("OPTIONS")
      ->expected(1)
      ->allow_extra_args(false)
      ->take_all();
  app.add_option("SOURCE", wish.source, kSourceHelp)->required();
  app.add_option("MOUNTPOINT", wish.mountpoint, "An existing directory")->required();
  app.set_version_flag("-V,--version", "fusefs " METARING_VERSION);
  app.footer("Mount options:\n" + DescribeMountOptions() +
             "\n"
             "Unmount with `fusefs unmount MOUNTPOINT`, umount or SIGTERM.\n"
             "fusermount3 -u works too, but does not wait until all changes are stored.\n"
             "For a running mount, see `fusefs status|trace|upgrade --help`.\n"
             "To check a volume, see `fusefs check --help`.\n"
             "To recover changes that could not be stored, see `fusefs rescue --help`.\n"
             "Exit status: 0 mounted (with -f: unmounted and all writes flushed), 1 failed, 70 "
             "disk failure.");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 1;
  }
  return Fulfil(wish);
}

}  // namespace
}  // namespace metaring::fusefs::mount

int main(int argc, char** argv) {
  metaring::ReserveStandardDescriptors();
  ::prctl(PR_SET_DUMPABLE, 0);  // a core file would hold the key
  const std::string_view command = argc > 1 ? argv[1] : "";
  if (const auto status = metaring::fusefs::mount::InheritIfAsked(command)) return *status;
  if (metaring::fusefs::mount::IsMountCommand(argv[0])) {
    return metaring::fusefs::mount::MountForMount(argc, argv);
  }
  if (metaring::fusefs::mount::IsUnmountHelper(argv[0])) {
    return metaring::fusefs::mount::RunUnmount(argc, argv);
  }
  if (metaring::fusefs::mount::IsAdminCommand(command))
    return metaring::fusefs::mount::RunAdminCommand(argc - 1, argv + 1);
  if (command == "unmount") return metaring::fusefs::mount::RunUnmount(argc - 1, argv + 1);
  if (command == "rescue") return metaring::fusefs::rescue::RunRescue(argc - 1, argv + 1);
  if (command == "check") {
    return metaring::fusefs::RunCheck(argc - 1, argv + 1,
                                      metaring::fusefs::mount::DescribeCheckOptions(),
                                      metaring::fusefs::mount::OpenToCheck);
  }
  return metaring::fusefs::mount::Main(argc, argv);
}
