// SPDX-License-Identifier: Apache-2.0
//
// The option table and its parser.
#include "fusefs/mount/setup/options.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"

namespace metaring::fusefs::mount {
namespace {

// Sets an option from its value (empty for flags); false: the value is not one of its kind.
using Setter = bool (*)(MountOptions&, std::string_view);

struct Option {
  OptionInfo info;
  Setter set;
};

template <auto kMember, bool kValue>
bool SetFlag(MountOptions& options, std::string_view /*value*/) {
  options.*kMember = kValue;
  return true;
}

template <auto kMember>
bool SetText(MountOptions& options, std::string_view value) {
  options.*kMember = std::string(value);
  return !value.empty();
}

template <auto kMember>
bool SetBytes(MountOptions& options, std::string_view value) {
  const auto bytes = ParseBytes(value);
  if (bytes) options.*kMember = *bytes;
  return bytes.has_value();
}

template <auto kMember>
bool SetSeconds(MountOptions& options, std::string_view value) {
  constexpr double kSecondsMax = 1e9;
  double seconds = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), seconds);
  if (error != std::errc{} || end != value.data() + value.size()) return false;
  if (!std::isfinite(seconds) || seconds < 0 || seconds > kSecondsMax) return false;
  options.*kMember = seconds;
  return true;
}

bool SetOpTimeout(MountOptions& options, std::string_view value) {
  constexpr double kSecondsMin = 0.1;
  constexpr double kSecondsMax = 3600;
  MountOptions parsed;
  if (!SetSeconds<&MountOptions::op_timeout_seconds>(parsed, value)) return false;
  if (parsed.op_timeout_seconds < kSecondsMin || parsed.op_timeout_seconds > kSecondsMax) {
    return false;
  }
  options.op_timeout_seconds = parsed.op_timeout_seconds;
  return true;
}

bool SetLease(MountOptions& options, std::string_view value) {
  constexpr double kSecondsMin = 1;
  constexpr double kSecondsMax = 3600;
  MountOptions parsed;
  if (!SetSeconds<&MountOptions::lease_seconds>(parsed, value)) return false;
  if (parsed.lease_seconds < kSecondsMin || parsed.lease_seconds > kSecondsMax) return false;
  options.lease_seconds = parsed.lease_seconds;
  return true;
}

bool SetReadMode(MountOptions& options, std::string_view value) {
  options.read_mode = std::string(value);
  return value == "lease" || value == "read_index" || value == "stale";
}

bool SetDelegation(MountOptions& options, std::string_view value) {
  options.delegation = value == "on";
  return options.delegation || value == "off";
}

bool SetLocks(MountOptions& options, std::string_view value) {
  options.local_locks = value == "local";
  options.cluster_locks = value == "cluster";
  return options.cluster_locks || options.local_locks || value == "none";
}

bool SetThreads(MountOptions& options, std::string_view value) {
  constexpr uint32_t kThreadsMax = 256;
  uint32_t threads = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), threads);
  if (error != std::errc{} || end != value.data() + value.size()) return false;
  if (threads < 1 || threads > kThreadsMax) return false;
  options.threads = threads;
  return true;
}

bool SetWritebackSize(MountOptions& options, std::string_view value) {
  constexpr uint64_t kBytesMin = uint64_t{1} << 20;
  constexpr uint64_t kBytesMax = uint64_t{4} << 30;
  const auto bytes = ParseBytes(value);
  if (!bytes || *bytes < kBytesMin || *bytes > kBytesMax) return false;
  options.writeback_bytes = bytes;
  return true;
}

bool SetLogLevel(MountOptions& options, std::string_view value) {
  if (value == "debug") {
    options.log_level = LogLevel::kDebug;
  } else if (value == "info") {
    options.log_level = LogLevel::kInfo;
  } else if (value == "warn") {
    options.log_level = LogLevel::kWarn;
  } else if (value == "error") {
    options.log_level = LogLevel::kError;
  } else {
    return false;
  }
  return true;
}

template <bool kAtime, bool kStrict>
bool SetAtime(MountOptions& options, std::string_view /*value*/) {
  options.atime = kAtime;
  options.strict_atime = kStrict;
  return true;
}

constexpr std::array<std::string_view, 4> kContextOptions{"context", "fscontext", "defcontext",
                                                          "rootcontext"};

template <size_t kIndex>
bool SetContext(MountOptions& options, std::string_view value) {
  if (value.size() >= 2 && value.starts_with('"') && value.ends_with('"')) {
    value = value.substr(1, value.size() - 2);
  }
  if (value.empty() || value.find('"') != std::string_view::npos) return false;
  options.selinux_contexts[std::string(kContextOptions[kIndex])] = std::string(value);
  return true;
}

// Whether `word` is a context option whose quoted value has not ended, so that a comma is part of
// it.
bool IsInQuotedContext(std::string_view word) {
  const std::string_view name = word.substr(0, word.find("=\""));
  return std::find(kContextOptions.begin(), kContextOptions.end(), name) != kContextOptions.end() &&
         std::count(word.begin(), word.end(), '"') == 1;
}

bool Accept(MountOptions& /*options*/, std::string_view /*value*/) {
  return true;
}

// Where the volume is, and how long its cluster is waited for.
std::vector<Option> SourceOptions() {
  using M = MountOptions;
  using K = OptionKind;
  return {
      {{"volume", K::kText, "default", "volume in an embedded store; created if it does not exist"},
       SetText<&M::volume>},
      {{"config", K::kText, "", "cluster: kvctl.toml file with the CA, certificate and key"},
       SetText<&M::config_file>},
      {{"ca", K::kText, "", "cluster: CA certificates that sign node certificates (PEM)"},
       SetText<&M::ca_file>},
      {{"cert", K::kText, "", "cluster: client certificate (PEM)"}, SetText<&M::certificate_file>},
      {{"key", K::kText, "", "cluster: private key of the client certificate (PEM)"},
       SetText<&M::key_file>},
      {{"read_mode", K::kText, "the node's setting",
        "cluster: lease (the leader answers alone), read_index (a majority confirms each read) or, "
        "with ro, stale (any one replica answers)"},
       SetReadMode},
      {{"snapshot", K::kText, "", "cluster: mount this snapshot of the volume, read-only"},
       SetText<&M::snapshot>},
      {{"op_timeout", K::kSeconds, "30",
        "cluster: time limit for an operation, 0.1 to 3600 seconds"},
       SetOpTimeout},
      {{"soft", K::kFlag, "on",
        "cluster: fail with ETIMEDOUT or EIO after op_timeout, and with EINTR after a signal"},
       SetFlag<&M::hard, false>},
      {{"hard", K::kFlag, "",
        "cluster: retry until the operation completes or its process is killed; a write with an "
        "unknown outcome is retried for 5 minutes"},
       SetFlag<&M::hard, true>},
      {{"lease", K::kSeconds, "20",
        "cluster: session lifetime, 1 to 3600 seconds; other clients wait this long for a mount "
        "that stopped responding, which then loses its leases"},
       SetLease},
      {{"delegation", K::kText, "on",
        "cluster: on (cache under leases, and see other mounts' changes at once) or off"},
       SetDelegation},
      {{"locks", K::kText, "cluster",
        "cluster: cluster (flock and fcntl locks hold across mounts), local (within this mount) or "
        "none (they fail)"},
       SetLocks},
  };
}

// What the volume is made with.
std::vector<Option> CreationOptions() {
  using M = MountOptions;
  using K = OptionKind;
  return {
      {{"max_bytes", K::kBytes, "",
        "quota for the volume's content (0: unlimited); can be changed later"},
       SetBytes<&M::bytes_max>},
      {{"max_inodes", K::kBytes, "",
        "quota for the number of files (0: unlimited); can be changed later"},
       SetBytes<&M::inodes_max>},
      {{"block_size", K::kBytes, "64K",
        "size of content blocks: a power of two from 4K to 512K; fixed at creation"},
       SetBytes<&M::block_bytes>},
      {{"small_limit", K::kBytes, "4K",
        "store content up to this size next to the directory entry; fixed at creation"},
       SetBytes<&M::small_bytes_max>},
  };
}

// How it is mounted.
std::vector<Option> KernelOptions() {
  using M = MountOptions;
  using K = OptionKind;
  return {
      {{"ro", K::kFlag, "", "mount read-only"}, SetFlag<&M::read_only, true>},
      {{"rw", K::kFlag, "on", "mount read-write"}, SetFlag<&M::read_only, false>},
      {{"subdir", K::kText, "", "mount this directory of the volume instead of its root"},
       SetText<&M::subdirectory>},
      {{"writeback", K::kFlag, "",
        "acknowledge changes from memory and commit them within a second; only fsync makes them "
        "durable at once"},
       SetFlag<&M::writeback, true>},
      {{"writeback_size", K::kBytes, "64M",
        "with writeback: memory for uncommitted changes, 1M to 4G; writers wait when it is full"},
       SetWritebackSize},
      {{"rescue_dir", K::kText, "see fusefs(8)", "where changes that cannot be stored are saved"},
       SetText<&M::rescue_directory>},
      {{"rescue_size", K::kBytes, "1G", "limit of the rescue directory; further changes are lost"},
       SetBytes<&M::rescue_bytes>},
      {{"allow_other", K::kFlag, "", "let other users access the mount"},
       SetFlag<&M::allow_other, true>},
      {{"attr_timeout", K::kSeconds, "embedded 86400, cluster 1",
        "seconds for which the kernel caches attributes"},
       SetSeconds<&M::attr_timeout_seconds>},
      {{"entry_timeout", K::kSeconds, "embedded 86400, cluster 1, no leases 0",
        "seconds for which the kernel caches names"},
       SetSeconds<&M::entry_timeout_seconds>},
      {{"negative_timeout", K::kSeconds, "embedded 86400, cluster 0",
        "seconds for which the kernel caches missing names"},
       SetSeconds<&M::negative_timeout_seconds>},
      {{"nosuid", K::kFlag, "on", "ignore set-user-ID and set-group-ID bits"},
       SetFlag<&M::suid, false>},
      {{"suid", K::kFlag, "", "honour set-user-ID and set-group-ID bits (root only)"},
       SetFlag<&M::suid, true>},
      {{"nodev", K::kFlag, "on", "do not allow access to device files"}, SetFlag<&M::dev, false>},
      {{"dev", K::kFlag, "", "allow access to device files (root only)"}, SetFlag<&M::dev, true>},
      {{"exec", K::kFlag, "on", "allow programs to be executed"}, SetFlag<&M::exec, true>},
      {{"noexec", K::kFlag, "", "do not allow programs to be executed"}, SetFlag<&M::exec, false>},
      {{"fsname", K::kText, "SOURCE", "device name that mount(8) and df(1) show"},
       SetText<&M::fsname>},
      {{"subtype", K::kText, "fusefs", "show the filesystem type as fuse.SUBTYPE"},
       SetText<&M::subtype>},
      {{"metrics", K::kText, "",
        "serve Prometheus metrics on this loopback ADDRESS:PORT; one port per mount"},
       SetText<&M::metrics>},
      {{"restart", K::kFlag, "on with mount.metaring",
        "after a crash, a new daemon takes over the mount"},
       SetFlag<&M::restart, true>},
      {{"norestart", K::kFlag, "", "a crash ends the mount"}, SetFlag<&M::restart, false>},
      {{"log_file", K::kText, "", "append log lines to this file"}, SetText<&M::log_file>},
      {{"log_level", K::kText, "info", "debug, info, warn or error"}, SetLogLevel},
      {{"threads", K::kNumber, "4 to 16",
        "request threads, 1 to 256; by default twice the number of CPUs"},
       SetThreads},
      {{"default_permissions", K::kFlag, "on", "always on: the kernel checks permissions"}, Accept},
      {{"defaults", K::kFlag, "",
        "no effect; accepted for fstab(5), like auto, noauto, nofail and _netdev"},
       Accept},
  };
}

// The options that mount(8) defines for every filesystem.
std::vector<Option> GenericOptions() {
  using M = MountOptions;
  using K = OptionKind;
  return {
      {{"async", K::kFlag, "on", "buffer writes until fsync, close, or for 5 seconds"},
       SetFlag<&M::sync, false>},
      {{"sync", K::kFlag, "", "store every write before it is acknowledged"},
       SetFlag<&M::sync, true>},
      {{"dirsync", K::kFlag, "on",
        "store directory changes before they are acknowledged; overrides writeback"},
       SetFlag<&M::dirsync, true>},
      {{"relatime", K::kFlag, "on", "update the access time after a change, or once a day"},
       SetAtime<true, false>},
      {{"strictatime", K::kFlag, "", "update the access time on every access"},
       SetAtime<true, true>},
      {{"noatime", K::kFlag, "", "never update access times"}, SetAtime<false, false>},
      {{"atime", K::kFlag, "", "undo noatime"}, SetFlag<&M::atime, true>},
      {{"nostrictatime", K::kFlag, "", "undo strictatime"}, SetFlag<&M::strict_atime, false>},
      {{"norelatime", K::kFlag, "", "no effect, as on other Linux filesystems"}, Accept},
      {{"diratime", K::kFlag, "on", "update access times of directories"},
       SetFlag<&M::directory_atime, true>},
      {{"nodiratime", K::kFlag, "", "never update access times of directories"},
       SetFlag<&M::directory_atime, false>},
      {{"lazytime", K::kFlag, "on", "store access times in the background (always)"}, Accept},
      {{"nolazytime", K::kFlag, "", "no effect: access times are stored within seconds"}, Accept},
      {{"context", K::kText, "", "SELinux context of all files; quote it if it has commas"},
       SetContext<0>},
      {{"fscontext", K::kText, "", "SELinux context of the filesystem"}, SetContext<1>},
      {{"defcontext", K::kText, "", "SELinux context of unlabeled files"}, SetContext<2>},
      {{"rootcontext", K::kText, "", "SELinux context of the root directory"}, SetContext<3>},
  };
}

const std::vector<Option>& Options() {
  static const std::vector<Option> options = [] {
    std::vector<Option> all;
    for (auto part : {SourceOptions(), CreationOptions(), KernelOptions(), GenericOptions()}) {
      all.insert(all.end(), part.begin(), part.end());
    }
    return all;
  }();
  return options;
}

// Options of mount(8) that are for mount itself; it passes them on all the same.
bool IsForMountItself(std::string_view name) {
  constexpr std::array<std::string_view, 10> kNames{"auto",  "noauto", "nofail", "_netdev",
                                                    "user",  "nouser", "users",  "owner",
                                                    "group", "comment"};
  return std::find(kNames.begin(), kNames.end(), name) != kNames.end() || name.starts_with("x-");
}

// Of `fusefs check` too.
bool IsOfCheck(std::string_view name) {
  return name == "volume" || name == "config" || name == "ca" || name == "cert" || name == "key" ||
         name == "read_mode" || name == "op_timeout";
}

tl::unexpected<Error> UnknownOption(std::string_view name, bool for_check) {
  if (name == "remount") {
    return Fail(ErrorCode::kInvalidArgument,
                "option remount is not supported: unmount the volume and mount it again");
  }
  return Fail(ErrorCode::kInvalidArgument, fmt::format("unknown option '{}'; see fusefs {}--help",
                                                       Escaped(name), for_check ? "check " : ""));
}

Status SetOption(std::string_view text, bool for_check, Unknown unknown, MountOptions& options) {
  const size_t equals = text.find('=');
  std::string_view name = text.substr(0, equals);
  if (name == "certificate") name = "cert";  // as kvnode.toml spells it
  const bool has_value = equals != std::string_view::npos;
  const std::string_view value = has_value ? text.substr(equals + 1) : std::string_view{};
  if (IsForMountItself(name)) return {};
  for (const Option& option : Options()) {
    if (option.info.name != name || (for_check && !IsOfCheck(name))) continue;
    const bool is_flag = option.info.kind == OptionKind::kFlag;
    if (is_flag && has_value) {
      return Fail(ErrorCode::kInvalidArgument, fmt::format("option {} takes no value", name));
    }
    if (!is_flag && !has_value) {
      return Fail(ErrorCode::kInvalidArgument, fmt::format("option {} needs a value", name));
    }
    if (option.set(options, value)) return {};
    return Fail(ErrorCode::kInvalidArgument, fmt::format("option {}: '{}' is not valid ({})", name,
                                                         Escaped(value), option.info.help));
  }
  if (unknown == Unknown::kSkipped && name != "remount") return {};
  return UnknownOption(name, for_check);
}

std::string_view Placeholder(OptionKind kind) {
  switch (kind) {
    case OptionKind::kFlag:
      return "";
    case OptionKind::kText:
      return "=TEXT";
    case OptionKind::kBytes:
      return "=N[KMGT]";
    case OptionKind::kNumber:
      return "=N";
    case OptionKind::kSeconds:
      return "=SECONDS";
  }
  return "";
}

}  // namespace

std::optional<uint64_t> ParseBytes(std::string_view text) {
  return ParseSize(text);
}

const std::vector<OptionInfo>& MountOptionTable() {
  static const std::vector<OptionInfo> table = [] {
    std::vector<OptionInfo> infos;
    for (const Option& option : Options()) infos.push_back(option.info);
    return infos;
  }();
  return table;
}

namespace {

Status ParseOptions(std::string_view text, bool for_check, Unknown unknown, MountOptions& options) {
  std::string word;
  for (size_t i = 0; i <= text.size(); ++i) {
    if (i < text.size() && text[i] == '\\' && i + 1 < text.size()) {
      word.push_back(text[++i]);
    } else if (i == text.size() || (text[i] == ',' && !IsInQuotedContext(word))) {
      if (!word.empty()) RETURN_IF_ERROR(SetOption(word, for_check, unknown, options));
      word.clear();
    } else if (!word.empty() || text[i] != ' ') {
      word.push_back(text[i]);
    }
  }
  return {};
}

std::string Describe(bool for_check) {
  std::string text;
  for (const OptionInfo& info : MountOptionTable()) {
    if (for_check && !IsOfCheck(info.name)) continue;
    std::string left = fmt::format("{}{}", info.name, Placeholder(info.kind));
    text += fmt::format("  {:<26}{}", left, info.help);
    if (!info.default_text.empty()) text += fmt::format(" [{}]", info.default_text);
    text += '\n';
  }
  return text;
}

}  // namespace

Status ParseMountOptions(std::string_view text, MountOptions& options, Unknown unknown) {
  return ParseOptions(text, /*for_check=*/false, unknown, options);
}

std::string EscapedOption(std::string_view value) {
  std::string escaped;
  for (const char c : value) {
    if (c == ',' || c == '\\') escaped.push_back('\\');
    escaped.push_back(c);
  }
  return escaped;
}

Status ParseCheckOptions(std::string_view text, MountOptions& options) {
  return ParseOptions(text, /*for_check=*/true, Unknown::kRefused, options);
}

std::string DescribeMountOptions() {
  return Describe(/*for_check=*/false);
}

std::string DescribeCheckOptions() {
  return Describe(/*for_check=*/true);
}

}  // namespace metaring::fusefs::mount
