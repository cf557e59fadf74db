// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/setup/mount_plan.h"

#include <fmt/format.h>
#include <sys/auxv.h>
#include <unistd.h>

#include <filesystem>

#include "fusefs/mount/setup/mountpoint.h"
#include "fusefs/rescue/rescue_directory.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/standard_streams.h"
#include "kvnode/base/user_input.h"
#include "kvnode/client/remote/remote_snapshots.h"

namespace metaring::fusefs::mount {
namespace {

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

Status ChooseSubdirectory(const Source& source, MountOptions& options) {
  if (source.subdirectory.empty()) return {};
  if (!options.subdirectory.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "both SOURCE and option subdir name a directory; use only one of them");
  }
  options.subdirectory = source.subdirectory;
  return {};
}

// mount(8) adds "rw" by itself, so that is no contradiction.
Status AdaptToSnapshot(const Source& source, MountOptions& options) {
  if (options.snapshot.empty()) return {};
  if (source.embedded()) return client::EmbeddedHasNoSnapshots();
  options.read_only = true;
  options.delegation = false;
  options.local_locks = options.local_locks || options.cluster_locks;
  options.cluster_locks = false;
  if (options.fsname.empty()) options.fsname = source.ToString() + '@' + options.snapshot;
  return {};
}

std::vector<std::pair<const char*, std::string*>> PathOptionsOf(MountOptions& options) {
  return {{"rescue_dir", &options.rescue_directory}, {"log_file", &options.log_file},
          {"config", &options.config_file},          {"ca", &options.ca_file},
          {"cert", &options.certificate_file},       {"key", &options.key_file}};
}

// Symbolic links stay, because an upgrade may change them. It avoids a detour through the working
// directory, which may be removed.
std::string LastingPathOf(const std::filesystem::path& given) {
  const std::filesystem::path path = std::filesystem::absolute(given);
  const std::filesystem::path normal = path.lexically_normal();
  if (normal == path) return path;
  std::error_code error;
  const bool is_same = std::filesystem::weakly_canonical(path, error) ==
                       std::filesystem::weakly_canonical(normal, error);
  return is_same && !error ? normal : path;
}

}  // namespace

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

Result<MountPlan> ParsePlan(const std::string& source, const std::vector<std::string>& options,
                            Unknown unknown) {
  MountPlan plan;
  plan.option_texts = options;
  for (const std::string& text : options)
    RETURN_IF_ERROR(ParseMountOptions(text, plan.options, unknown));
  ASSIGN_OR_RETURN(plan.source, ParseSource(source));
  RETURN_IF_ERROR(CheckOptions(plan.source, plan.options));
  RETURN_IF_ERROR(ChooseSubdirectory(plan.source, plan.options));
  RETURN_IF_ERROR(AdaptToSnapshot(plan.source, plan.options));
  plan.fsname = plan.options.fsname.empty() ? plan.source.ToString() : plan.options.fsname;
  return plan;
}

Result<MountPlan> Prepare(const Wish& wish) {
  ASSIGN_OR_RETURN(MountPlan line, ParsePlan(wish.source, wish.options, wish.unknown));
  if (!line.source.embedded() && !HaveIdentity(line.options)) {
    ASSIGN_OR_RETURN(line.options.config_file, IdentityWithoutOptions(wish));
  }
  RETURN_IF_ERROR(CheckFuseDevice());
  // Requests that were read from the supervisor's own descriptor would never end after a crash.
  if (line.options.restart && ::access("/dev/fuse", R_OK | W_OK) != 0) {
    fmt::print(stderr,
               "fusefs: option restart has no effect, because this user cannot open /dev/fuse\n");
    line.options.restart = false;
    line.option_texts.emplace_back("norestart");
  }
  const std::string mountpoint = ResolvePath(wish.mountpoint);
  const std::optional<std::string> dead = FindDeadMount(mountpoint, line.fsname);
  ASSIGN_OR_RETURN(line.mountpoint, dead ? *dead : CheckMountpoint(mountpoint, line.fsname));
  if (line.source.embedded() && LiesIn(line.source.directory, line.mountpoint)) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "the store {} would be hidden by a mount on {}; choose a mountpoint outside its path",
            Escaped(line.source.directory), Escaped(line.mountpoint)));
  }
  // The daemon works in "/".
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  line.program = LastingPathOf(reinterpret_cast<const char*>(::getauxval(AT_EXECFN)));
  MountOptions& options = line.options;
  const bool has_rescue_option = !options.rescue_directory.empty();
  if (!has_rescue_option) options.rescue_directory = rescue::DefaultDirectory();
  for (const auto& [name, file] : PathOptionsOf(options)) {
    if (!file->empty()) *file = LastingPathOf(ResolvePath(*file));
  }
  // The daemon would wait for itself.
  if (LiesIn(options.rescue_directory, line.mountpoint)) {
    if (has_rescue_option) {
      return Fail(ErrorCode::kInvalidArgument,
                  "option rescue_dir must name a directory outside the mountpoint");
    }
    options.rescue_directory = rescue::FallbackDirectory();
  }
  for (const auto& [name, file] : PathOptionsOf(options)) {
    if (!file->empty())
      line.option_texts.push_back(fmt::format("{}={}", name, EscapedOption(*file)));
  }
  return line;
}

}  // namespace metaring::fusefs::mount
