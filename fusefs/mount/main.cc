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
#include "fusefs/mount/daemon.h"
#include "fusefs/mount/filesystem/mount_metrics.h"
#include "fusefs/mount/filesystem/renewal.h"
#include "fusefs/mount/handlers/lock_filter.h"
#include "fusefs/mount/lock_service.h"
#include "fusefs/mount/mount_command.h"
#include "fusefs/mount/mountpoint.h"
#include "fusefs/mount/options.h"
#include "fusefs/mount/session.h"
#include "fusefs/mount/source.h"
#include "fusefs/mount/subdirectory.h"
#include "fusefs/mount/volume_parts.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/user_input.h"
#include "kvnode/client/remote/frozen_kv.h"

namespace metaring::fusefs::mount {
namespace {

// What the command line says, whichever it is.
struct Wish {
  bool foreground = false;
  std::vector<std::string> options;
  Unknown unknown = Unknown::kRefused;
  std::string source;
  std::string mountpoint;
  std::string config_file;  // for a cluster's volume whose options do not say who this client is
};

struct CommandLine {
  bool foreground = false;
  MountOptions options;
  std::string fsname;
  Source source;
  std::string mountpoint;  // absolute, checked
};

bool LiesIn(const std::string& path, const std::string& directory) {
  return path == directory || path.starts_with(directory == "/" ? "/" : directory + "/");
}

// Whether they say who this client is.
bool HaveIdentity(const MountOptions& options) {
  return !options.config_file.empty() || !options.ca_file.empty() ||
         !options.certificate_file.empty() || !options.key_file.empty();
}

// The file that says who this client is when the options do not.
Result<std::string> IdentityWithoutOptions(const Wish& wish) {
  if (!wish.config_file.empty() && ::access(wish.config_file.c_str(), F_OK) == 0) {
    return wish.config_file;
  }
  const std::string missing =
      wish.config_file.empty() ? "" : fmt::format("{} does not exist and ", wish.config_file);
  return Fail(ErrorCode::kInvalidArgument,
              missing +
                  "no client certificate is configured: use -o config=FILE (see kvctl.toml(5)), or "
                  "the options ca, cert and key");
}

// Options that say nothing of this kind of SOURCE are refused, not ignored.
Status CheckOptions(const Source& source, const MountOptions& options) {
  if (!source.embedded() && !options.volume.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "option volume applies only to an embedded store; name a cluster volume in SOURCE");
  }
  if (source.embedded() && HaveIdentity(options)) {
    return Fail(ErrorCode::kInvalidArgument,
                "options config, ca, cert and key apply only to a cluster volume");
  }
  if (options.writeback_bytes && !options.writeback) {
    return Fail(ErrorCode::kInvalidArgument, "option writeback_size applies only with writeback");
  }
  if (source.embedded() && options.hard) {
    return Fail(ErrorCode::kInvalidArgument,
                "options soft and hard apply only to a cluster volume");
  }
  return {};
}

// Everything that can be found wrong without touching the store.
Result<CommandLine> Prepare(const Wish& wish) {
  CommandLine line;
  line.foreground = wish.foreground;
  for (const std::string& text : wish.options) {
    RETURN_IF_ERROR(ParseMountOptions(text, line.options, wish.unknown));
  }
  ASSIGN_OR_RETURN(line.source, ParseSource(wish.source));
  RETURN_IF_ERROR(CheckOptions(line.source, line.options));
  RETURN_IF_ERROR(ChooseSubdirectory(line.source, line.options));
  if (!line.source.embedded() && !HaveIdentity(line.options)) {
    ASSIGN_OR_RETURN(line.options.config_file, IdentityWithoutOptions(wish));
  }
  line.fsname = line.options.fsname.empty() ? line.source.ToString() : line.options.fsname;
  RETURN_IF_ERROR(CheckFuseDevice());
  ASSIGN_OR_RETURN(line.mountpoint, CheckMountpoint(ResolvePath(wish.mountpoint), line.fsname));
  if (line.source.embedded() && LiesIn(line.source.directory, line.mountpoint)) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "the store {} would be hidden by a mount on {}; choose a mountpoint outside its path",
            Escaped(line.source.directory), Escaped(line.mountpoint)));
  }
  // The daemon works in "/".
  MountOptions& options = line.options;
  for (std::string* const file : {&options.log_file, &options.config_file, &options.ca_file,
                                  &options.certificate_file, &options.key_file}) {
    if (!file->empty()) *file = std::filesystem::absolute(ResolvePath(*file)).string();
  }
  return line;
}

// How long an operation on a cluster may take.
std::chrono::nanoseconds OperationTime(const MountOptions& options) {
  constexpr std::chrono::years kForever{10};
  if (options.hard.value_or(false)) return kForever;
  return OpTimeoutOf(options);
}

FilesystemOptions ForFilesystem(const CommandLine& line) {
  constexpr double kLong = 86'400;
  FilesystemOptions options;
  options.shared = !line.source.embedded();
  options.attr_timeout_seconds =
      line.options.attr_timeout_seconds.value_or(options.shared ? 1 : kLong);
  options.entry_timeout_seconds =
      line.options.entry_timeout_seconds.value_or(options.shared ? 1 : kLong);
  options.negative_timeout_seconds =
      line.options.negative_timeout_seconds.value_or(options.shared ? 0 : kLong);
  options.atime = line.options.atime;
  options.strict_atime = line.options.strict_atime;
  options.directory_atime = line.options.directory_atime;
  options.sync = line.options.sync;
  options.read_only = line.options.read_only;
  options.local_locks = line.options.local_locks;
  if (options.shared) options.wait_max = OperationTime(line.options);
  options.store_directory = line.source.directory;
  return options;
}

SessionOptions ForSession(const CommandLine& line, LeasedKv* leases) {
  SessionOptions options;
  if (leases != nullptr) options.lease_session = leases->session().session_id();
  char host[256] = "";
  ::gethostname(host, sizeof(host) - 1);
  options.host = host;
  options.mountpoint = line.mountpoint;
  options.lease = std::chrono::milliseconds(std::llround(line.options.lease_seconds * 1000));
  return options;
}

// A mount that ends, also a hard one, gives its cluster so long for all requests that are left, and
// then for all that is pending.
void NoMorePatience(const OpenedVolume& opened) {
  if (!opened.cluster) return;
  constexpr std::chrono::milliseconds kLeastTime{10'000};
  const auto left = std::max(kLeastTime, opened.cluster->deadline());
  opened.cluster->EndBy(std::chrono::steady_clock::now() + left);
}

constexpr std::chrono::seconds kGoodbyeTime{3};

ServeOptions ForServing(const CommandLine& line, const OpenedVolume& opened,
                        Filesystem& filesystem) {
  ServeOptions options;
  options.threads = line.options.threads;
  if (!opened.cluster) return options;
  options.interrupts.exit_wait_max = opened.cluster->deadline();
  if (!line.options.hard.value_or(false)) {
    options.interrupts.by = Interruptible::kByCaught;
    options.operation_max = OperationTime(line.options);
  }
  options.ending = [&opened, &filesystem] {
    NoMorePatience(opened);
    filesystem.doubts.EndSoon();
    if (filesystem.locks != nullptr) filesystem.locks->EndWithin(kGoodbyeTime);
  };
  if (filesystem.locks != nullptr) {
    options.admit = [&filesystem](ByteView request) {
      return AdmitUnderLocks(filesystem, request);
    };
  }
  return options;
}

Status MountAndServe(const CommandLine& line, std::optional<Daemon>& daemon) {
  RETURN_IF_ERROR(InitLogging(line.options.log_file, line.options.log_level));
  BlockEndingSignals();
  const SystemClock clock;
  ASSIGN_OR_RETURN(const OpenedVolume opened, OpenVolume(line.source, line.options, clock));
  if (opened.cluster) opened.cluster->nodes().NoteMountOn(line.mountpoint);
  if (opened.created) {
    // Not a log line: a mistyped name must be noticed whatever log_file and log_level say.
    fmt::print(stderr, "fusefs: volume '{}' did not exist; created it empty ({})\n",
               Escaped(VolumeOf(line.source, line.options)), Escaped(line.source.ToString(), 4096));
  }
  if (!line.options.selinux_contexts.empty() && !SelinuxIsEnabled()) {
    LogInfo("mount", "SELinux is disabled, so the context options have no effect");
  }
  ASSIGN_OR_RETURN(auto leases, OpenLeases(opened, line.options, clock));
  VolumeParts parts(opened, std::move(leases), line.options, clock);
  if (!line.options.read_only) {
    // When nobody else has the volume open, whatever is without a name was left by a crash. A file
    // of a cluster's may be open in another mount.
    ASSIGN_OR_RETURN(const uint64_t swept, SweepVolume(parts.context, !parts.shared));
    if (swept > 0)
      LogInfo("mount", "completed {} deletions that an earlier mount left unfinished", swept);
  }
  LockService locks(*opened.kv, clock, OperationTime(line.options),
                    parts.shared && line.options.cluster_locks);
  Filesystem filesystem(locks.Fence(parts.context), ForFilesystem(line), parts.leases,
                        parts.buffer());
  RETURN_IF_ERROR(MountSubdirectory(filesystem, line.options.subdirectory));
  MountMetrics metrics({filesystem, parts.cache(), parts.leases, opened.cluster.get(),
                        line.source.ToString(), line.mountpoint});
  if (!line.options.metrics.empty()) RETURN_IF_ERROR(metrics.Start(line.options.metrics));
  std::optional<Renewal> renewal;
  if (parts.writer) {
    renewal.emplace(filesystem, *parts.writer, locks.Observe(ForSession(line, parts.leases)));
    RETURN_IF_ERROR(renewal->Start());
  }
  ASSIGN_OR_RETURN(const auto session,
                   Session::Mount(filesystem, line.options, line.fsname, line.mountpoint));
  filesystem.invalidator.Start([&session](Ino ino, Stale what) { session->Invalidate(ino, what); },
                               [&session] { session->DetachThread(); });
  filesystem.coherence.Start(*session);
  filesystem.writeback.Start(*session);
  filesystem.background.Start();
  filesystem.doubts.Start();
  locks.Start(filesystem, renewal ? &*renewal : nullptr, ForSession(line, parts.leases));
  // From here on; what the mount needed to begin was to be had in time, or not at all.
  if (opened.cluster) opened.cluster->SetDeadline(OpTimeoutOf(line.options));
  if (line.options.hard.value_or(false)) opened.cluster->Persist();
  if (daemon) daemon->Ready();
  LogInfo("mount", "{} is mounted on {}", Escaped(line.source.ToString()),
          Escaped(line.mountpoint));
  const Status served = session->Serve(ForServing(line, opened, filesystem));
  locks.Stop();
  filesystem.invalidator.Stop([&session] { session->RefuseRequest(); });
  NoMorePatience(opened);
  // Before the background, which may wait for one.
  filesystem.doubts.Stop();
  filesystem.background.Stop();
  if (renewal) renewal->Stop();
  Status finished = filesystem.background.Finish();
  if (Status flushed = filesystem.writeback.Finish(); !flushed) finished = std::move(flushed);
  // Whoever cannot be told of its end finds out by its lease.
  if (opened.cluster) opened.cluster->EndBy(std::chrono::steady_clock::now() + kGoodbyeTime);
  locks.Finish();
  if (renewal) renewal->Finish();
  filesystem.coherence.Stop();
  LogDebug("mount", "requests: {}", filesystem.kernel_io.DescribeCounts());
  LogInfo("mount", "unmounted from {}", Escaped(line.mountpoint));
  return served ? finished : served;
}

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
  ASSIGN_OR_RETURN(OpenedVolume opened, OpenVolume(source, options, clock));
  if (opened.cluster && opened.cluster->options().read_mode == client::ReadMode::kStale) {
    return Fail(ErrorCode::kInvalidArgument,
                "a check cannot use read_mode stale; use -o read_mode=lease or read_index");
  }
  auto store = std::make_shared<OpenedVolume>(std::move(opened));
  VolumeToCheck checked;
  checked.kv = store->kv.get();
  checked.volume = store->volume;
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
  const Result<CommandLine> line = Prepare(wish);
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
  const Status status = MountAndServe(*line, daemon);
  return status ? 0 : Complain(status.error());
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
  const Result<CommandLine> line = Prepare(wish);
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
             "Unmount with `fusermount3 -u MOUNTPOINT`, umount or SIGTERM.\n"
             "To check a volume, see `fusefs check --help`.\n"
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
  ::prctl(PR_SET_DUMPABLE, 0);  // a core file would hold the key
  if (metaring::fusefs::mount::IsMountCommand(argv[0])) {
    return metaring::fusefs::mount::MountForMount(argc, argv);
  }
  if (argc > 1 && std::string_view(argv[1]) == "check") {
    return metaring::fusefs::RunCheck(argc - 1, argv + 1,
                                      metaring::fusefs::mount::DescribeCheckOptions(),
                                      metaring::fusefs::mount::OpenToCheck);
  }
  return metaring::fusefs::mount::Main(argc, argv);
}
