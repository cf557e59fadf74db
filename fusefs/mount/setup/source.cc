// SPDX-License-Identifier: Apache-2.0
//
// Opening and making a volume.
#include "fusefs/mount/setup/source.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <filesystem>
#include <thread>

#include "fusefs/mount/setup/mountpoint.h"
#include "fusefs/vfs/cluster_refusals.h"
#include "kvnode/base/user_input.h"
#include "kvnode/client/config/client_config.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_snapshots.h"

namespace metaring::fusefs::mount {
namespace {

constexpr std::string_view kEmbedded = "embedded:";
// umount(8) returns before the process behind the mount has ended; a mount right after it waits.
constexpr std::chrono::seconds kBusyWaitMax{10};
constexpr std::chrono::milliseconds kBusyPoll{50};
// What a mount needs to begin is no file's operation: op_timeout may be less. That is how long
// anybody must answer at all, and then each request, of which one makes the volume's replicas.
constexpr std::chrono::seconds kConnectWithin{5};
constexpr std::chrono::seconds kBeginWithin{30};

// Whether a keyspace that is not there is to be made.
Status MayMake(const std::string& volume, const MountOptions& options) {
  if (!options.may_create)
    return Fail(ErrorCode::kNotFound, fmt::format("volume '{}' no longer exists", volume));
  if (!options.subdirectory.empty()) {
    return Fail(
        ErrorCode::kNotFound,
        fmt::format("volume '{}' does not exist; mounting a subdirectory does not create it",
                    volume));
  }
  if (!options.read_only) return {};
  return Fail(
      ErrorCode::kNotFound,
      fmt::format("volume '{}' does not exist; read-only access does not create it", volume));
}

Result<std::unique_ptr<client::Kv>> OpenKeyspace(client::Embedded& store, const std::string& volume,
                                                 const MountOptions& options) {
  auto kv = store.Open(volume);
  if (kv || kv.error().code != ErrorCode::kNotFound) return kv;
  RETURN_IF_ERROR(MayMake(volume, options));
  RETURN_IF_ERROR(store.Create(volume, client::VolumeKeyspaceOptions()));
  return store.Open(volume);
}

Result<std::unique_ptr<client::Kv>> OpenKeyspace(client::RemoteCluster& cluster,
                                                 const std::string& volume,
                                                 const MountOptions& options) {
  if (!options.snapshot.empty()) {
    ASSIGN_OR_RETURN(const auto snapshots, client::RemoteSnapshots::Of(cluster, volume));
    ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.Find(options.snapshot));
    return snapshots.Open(found.id);
  }
  auto kv = client::OpenRemoteKv(cluster, volume);
  if (kv || kv.error().code != ErrorCode::kNotFound) return kv;
  RETURN_IF_ERROR(MayMake(volume, options));
  const auto deadline = cluster.DefaultDeadline();
  const auto create = [&] {
    return client::RemoteAdmin(cluster).CreateKeyspace(volume, client::VolumeKeyspaceOptions(),
                                                       deadline);
  };
  // Another mount, or an attempt during a change of leader, may have created it.
  constexpr int kAttempts = 3;
  auto made = create();
  for (int attempt = 1; attempt < kAttempts; ++attempt) {
    if (made || made.error().code != ErrorCode::kUnknownOutcome) break;
    made = create();
  }
  if (!made && made.error().code == ErrorCode::kPermissionDenied) {
    return Fail(
        ErrorCode::kPermissionDenied,
        fmt::format(
            "volume '{}' does not exist or this certificate has no grant for it, and the "
            "certificate may not create it (see `kvctl volume create` and `kvctl grant`): {}",
            volume, made.error().message));
  }
  if (!made && made.error().code != ErrorCode::kExists) return Fail(made.error());
  return client::OpenRemoteKv(cluster, volume);
}

// They alternate with the list's nodes, because either kind may be silent: the listed ones after
// their replacement, and the known ones behind NAT. A list in a file is expected to be current.
void AddKnownNodes(client::NodeList& list, const std::vector<client::Endpoint>& known) {
  if (!list.files.empty()) return;
  const std::vector<client::Endpoint> listed = std::exchange(list.named, {});
  for (size_t i = 0; i < std::max(listed.size(), known.size()); ++i) {
    if (i < listed.size()) list.named.push_back(listed[i]);
    if (i < known.size()) list.named.push_back(known[i]);
  }
}

// What of -o and of the config file says how a cluster is reached; SOURCE says where.
Result<client::RemoteOptions> ClusterOptions(const Source& source, const MountOptions& options) {
  client::ClientConfig config;
  if (!options.config_file.empty()) {
    ASSIGN_OR_RETURN(config, client::LoadClientConfig(options.config_file));
  }
  if (!source.endpoints.empty()) config.endpoints = source.endpoints;
  if (config.endpoints.empty()) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "SOURCE '/{}' names no node: use HOST:PORT/{}, or -o config=FILE with endpoints",
            source.volume, source.volume));
  }
  if (!source.cluster_id.empty()) config.cluster_id = source.cluster_id;
  AddKnownNodes(config.endpoints, source.known_nodes);
  if (!options.ca_file.empty()) config.ca_file = options.ca_file;
  if (!options.certificate_file.empty()) config.certificate_file = options.certificate_file;
  if (!options.key_file.empty()) config.key_file = options.key_file;
  if (!options.read_mode.empty()) {
    ASSIGN_OR_RETURN(config.read_mode, client::ParseReadMode(options.read_mode));
  }
  if (config.read_mode == client::ReadMode::kStale && !options.read_only) {
    return Fail(ErrorCode::kInvalidArgument,
                "a writable mount cannot use read_mode stale, because it must read its own writes; "
                "add -o ro, or use -o read_mode=lease or read_index");
  }
  ASSIGN_OR_RETURN(client::RemoteOptions remote, client::RemoteOptionsOf(config));
  remote.sticky_stale_reads = true;
  remote.nodes.client_name = "fusefs " METARING_VERSION;
  remote.deadline = std::max<std::chrono::milliseconds>(OpTimeoutOf(options), kBeginWithin);
  return remote;
}

VolumeOptions NewVolumeOptions(const MountOptions& options) {
  VolumeOptions made;
  if (options.block_bytes) made.block_bytes = static_cast<uint32_t>(*options.block_bytes);
  if (options.small_bytes_max)
    made.small_bytes_max = static_cast<uint32_t>(*options.small_bytes_max);
  made.bytes_max = options.bytes_max.value_or(0);
  made.inodes_max = options.inodes_max.value_or(0);
  made.root_uid = ::getuid();
  made.root_gid = ::getgid();
  return made;
}

Status CheckFixed(std::string_view name, const std::optional<uint64_t>& wanted, uint64_t has) {
  if (!wanted || *wanted == has) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("option {}: the volume was created with {}, which cannot be changed", name, has));
}

Result<Volume> AdjustVolume(client::Kv& kv, Volume volume, const MountOptions& options) {
  RETURN_IF_ERROR(CheckFixed("block_size", options.block_bytes, volume.options.block_bytes));
  RETURN_IF_ERROR(
      CheckFixed("small_limit", options.small_bytes_max, volume.options.small_bytes_max));
  if (volume.read_only && !options.read_only) {
    return Fail(
        ErrorCode::kFormatMismatch,
        "the volume uses features of a newer version: upgrade fusefs, or mount it with -o ro");
  }
  const uint64_t bytes_max = options.bytes_max.value_or(volume.options.bytes_max);
  const uint64_t inodes_max = options.inodes_max.value_or(volume.options.inodes_max);
  if (bytes_max == volume.options.bytes_max && inodes_max == volume.options.inodes_max)
    return volume;
  if (options.read_only) {
    return Fail(ErrorCode::kInvalidArgument, "limits cannot be changed with -o ro");
  }
  RETURN_IF_ERROR(SetVolumeLimits(kv, bytes_max, inodes_max));
  return LoadVolume(kv);
}

Result<Volume> LoadOrFormat(OpenedVolume& opened, const MountOptions& options, const Clock& clock) {
  client::Kv& kv = *opened.kv;
  Result<Volume> volume = LoadVolume(kv);
  if (volume) return AdjustVolume(kv, *std::move(volume), options);
  if (volume.error().code != ErrorCode::kNotFound || options.read_only || !options.may_create)
    return volume;
  constexpr uint64_t kU32Max = UINT32_MAX;
  if (options.block_bytes.value_or(0) > kU32Max || options.small_bytes_max.value_or(0) > kU32Max) {
    return Fail(ErrorCode::kInvalidArgument, "option block_size or small_limit is too large");
  }
  opened.created = true;
  return FormatVolume(kv, NewVolumeOptions(options), clock);
}

}  // namespace

std::chrono::milliseconds OpTimeoutOf(const MountOptions& options) {
  return std::chrono::milliseconds(std::llround(options.op_timeout_seconds * 1000));
}

std::string VolumeOf(const Source& source, const MountOptions& options) {
  if (!source.embedded()) return source.volume;
  return options.volume.empty() ? "default" : options.volume;
}

std::string Source::ToString() const {
  if (embedded()) return std::string(kEmbedded) + directory;
  return endpoints.ToString() + '/' + volume + (subdirectory.empty() ? "" : '/' + subdirectory);
}

namespace {

Result<Source> ParseEmbedded(const std::string& text) {
  std::error_code error;
  const auto path =
      std::filesystem::weakly_canonical(ResolvePath(text.substr(kEmbedded.size())), error);
  if (error) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("SOURCE '{}': {}", Escaped(text), error.message()));
  }
  Source source;
  source.directory = std::filesystem::absolute(path).string();
  while (source.directory.size() > 1 && source.directory.back() == '/') {
    source.directory.pop_back();
  }
  return source;
}

}  // namespace

Result<Source> ParseSource(const std::string& text) {
  if (text.starts_with(kEmbedded) && text.size() > kEmbedded.size()) return ParseEmbedded(text);
  // The path of a list has slashes of its own.
  const size_t slash = text.find("file:") < text.find('/') ? text.rfind('/') : text.find('/');
  const bool is_path = slash == 0 && text.find('/', 1) != std::string::npos;
  if (text.starts_with(kEmbedded) || slash == std::string::npos || slash + 1 == text.size() ||
      is_path) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("invalid SOURCE '{}': expected embedded:DIR, "
                            "HOST:PORT[,HOST:PORT...]/VOLUME[/DIR], file:LIST/VOLUME or /VOLUME",
                            Escaped(text)));
  }
  Source source;
  const size_t end = std::min(text.find('/', slash + 1), text.size());
  source.volume = text.substr(slash + 1, end - slash - 1);
  source.subdirectory = text.substr(std::min(end + 1, text.size()));
  if (slash > 0) {
    ASSIGN_OR_RETURN(source.endpoints, client::ParseNodeList(text.substr(0, slash)));
  }
  RETURN_IF_ERROR(client::ValidateKeyspaceName(source.volume));
  return source;
}

Result<std::unique_ptr<client::Embedded>> OpenStore(const std::string& directory,
                                                    store::IfMissing if_missing,
                                                    const Clock& clock) {
  client::EmbeddedOptions options;
  options.if_missing = if_missing;
  const auto deadline = std::chrono::steady_clock::now() + kBusyWaitMax;
  for (;;) {
    auto opened = client::OpenEmbedded(directory, options, clock);
    if (opened || opened.error().code != ErrorCode::kBusy) return opened;
    const bool mounted = IsMounted(std::string(kEmbedded) + directory, "");
    if (mounted || std::chrono::steady_clock::now() > deadline) return opened;
    std::this_thread::sleep_for(kBusyPoll);
  }
}

Status CheckStoreIsInUse(const std::string& directory) {
  client::EmbeddedOptions options;
  options.if_missing = store::IfMissing::kFail;
  const SystemClock clock;
  const auto opened = client::OpenEmbedded(directory, options, clock);
  if (opened) return Fail(ErrorCode::kStale, directory + " is no longer the mounted store");
  return opened.error().code == ErrorCode::kBusy ? Status{} : Fail(opened.error());
}

Result<OpenedVolume> OpenSource(const Source& source, const MountOptions& options,
                                const Clock& clock) {
  OpenedVolume opened;
  const std::string volume = VolumeOf(source, options);
  if (source.embedded()) {
    const auto if_missing =
        MayMake(volume, options) ? store::IfMissing::kCreate : store::IfMissing::kFail;
    ASSIGN_OR_RETURN(opened.store, OpenStore(source.directory, if_missing, clock));
    ASSIGN_OR_RETURN(opened.kv, OpenKeyspace(*opened.store, volume, options));
  } else {
    ASSIGN_OR_RETURN(const client::RemoteOptions remote, ClusterOptions(source, options));
    ASSIGN_OR_RETURN(opened.cluster, client::RemoteCluster::Open(remote));
    RETURN_IF_ERROR(opened.cluster->Connect(
        std::max<std::chrono::milliseconds>(OpTimeoutOf(options), kConnectWithin)));
    ASSIGN_OR_RETURN(opened.kv, OpenKeyspace(*opened.cluster, volume, options));
  }
  return opened;
}

Result<OpenedVolume> OpenVolume(const Source& source, const MountOptions& options,
                                const Clock& clock) {
  ASSIGN_OR_RETURN(OpenedVolume opened, OpenSource(source, options, clock));
  ASSIGN_OR_RETURN(opened.volume, LoadOrFormat(opened, options, clock));
  if (!options.snapshot.empty()) opened.volume.read_only = true;  // so it gets no session
  if (opened.cluster) opened.kv = std::make_unique<vfs::ClusterRefusals>(std::move(opened.kv));
  return opened;
}

}  // namespace metaring::fusefs::mount
