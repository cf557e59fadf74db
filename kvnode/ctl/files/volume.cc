// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/volume.h"

#include <fmt/format.h>
#include <unistd.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sessions.h"
#include "kvnode/base/utf8.h"
#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/copy/copied_usage.h"
#include "kvnode/ctl/copy/part_reader.h"
#include "kvnode/ctl/copy/record_sink.h"
#include "kvnode/ctl/copy/unfinished_keyspace.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/files/volume_locks.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::ctl {
namespace {

using fusefs::Volume;
using fusefs::VolumeOptions;
using nlohmann::json;

struct VolumeArguments {
  StoreOptions store;
  std::string name;
  std::string copy_name;
  std::string copy_endpoints;
  VolumeOptions options;
};

// As KeyspaceOptions::filled_from; no backup has it, so nothing resumes a copy.
constexpr uint64_t kFilledByCopy = 2;

struct Described {
  std::string name;
  Volume volume;
  fusefs::VolumeUsage usage;
};

Result<Described> Describe(Store& store, const std::string& name) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto kv, store.Open(name));
  ASSIGN_OR_RETURN(Volume volume, fusefs::LoadVolume(*kv));
  fusefs::InoAllocator inos(*kv);
  fusefs::UsageLedger ledger;
  ASSIGN_OR_RETURN(const auto usage, fusefs::StatVolume({*kv, volume, inos, ledger, clock}));
  return Described{name, std::move(volume), usage};
}

json ToJson(const Described& described) {
  const VolumeOptions& options = described.volume.options;
  return {{"name", described.name},
          {"id", described.volume.id},
          {"created", TimeText(described.volume.created)},
          {"catalog", options.catalog},
          {"block_size", options.block_bytes},
          {"small_limit", options.small_bytes_max},
          {"max_bytes", options.bytes_max},
          {"max_inodes", options.inodes_max},
          {"bytes_used", described.usage.bytes_used},
          {"inodes_used", described.usage.inodes_used}};
}

// A cluster that can still be rolled back gets no volume that the previous release refuses.
Status CheckAllowsCatalog(Store& store) {
  client::RemoteCluster* const cluster = store.cluster();
  if (cluster == nullptr) return {};
  client::RemoteAdmin admin(*cluster);
  ASSIGN_OR_RETURN(const client::ClusterMap map, admin.GetClusterMap(cluster->DefaultDeadline()));
  return placement::RequireClusterVersion(map, placement::kClusterVersion2, "a catalog volume");
}

bool SuitsVolume(const client::KeyspaceOptions& options) {
  return options.placement == client::VolumeKeyspaceOptions().placement && !options.IsEventual() &&
         !options.history.IsOn() && options.filled_from == 0;
}

// After a failure the keyspace stays, because a mount may have formatted it and be writing to it.
// The next attempt uses the keyspace if it is still empty.
Result<int> Create(Store& store, const VolumeArguments& args) {
  const SystemClock clock;
  RETURN_IF_ERROR(fusefs::CheckVolumeOptions(args.options));
  if (args.options.catalog) RETURN_IF_ERROR(CheckAllowsCatalog(store));
  const auto created = store.Create(args.name, client::VolumeKeyspaceOptions());
  if (!created) {
    if (created.error().code != ErrorCode::kExists) return Fail(created.error());
    const auto existing = store.FindCurrent(args.name);
    if (!existing || !SuitsVolume(existing->options)) return Fail(created.error());
  }
  ASSIGN_OR_RETURN(const auto kv, store.Open(args.name));
  VolumeOptions options = args.options;
  options.root_uid = ::getuid();
  options.root_gid = ::getgid();
  const auto made = created ? fusefs::FormatNewVolume(*kv, options, clock)
                            : fusefs::FormatVolume(*kv, options, clock);
  if (made) return kExitOk;
  return Fail(!created && made.error().code == ErrorCode::kExists ? created.error() : made.error());
}

Result<int> List(Store& store, const VolumeArguments& args) {
  ASSIGN_OR_RETURN(const auto keyspaces, store.List());
  json all = json::array();
  if (!args.store.json()) {
    Print(fmt::format("{:<32} {:>15} {:>12}  {}\n", "NAME", "BYTES USED", "INODES", "CREATED"));
  }
  for (const client::KeyspaceInfo& info : keyspaces) {
    if (info.options.IsEventual()) continue;
    const auto described = Describe(store, info.name);
    if (!described && described.error().code == ErrorCode::kNotFound) continue;  // no volume
    if (!described) return Fail(described.error());
    if (args.store.json()) {
      all.push_back(ToJson(*described));
    } else {
      Print(fmt::format("{:<32} {:>15} {:>12}  {}\n", info.name, described->usage.bytes_used,
                        described->usage.inodes_used, TimeText(described->volume.created)));
    }
  }
  if (args.store.json()) RETURN_IF_ERROR(PrintJson(all));
  return kExitOk;
}

json MountsJson(const fusefs::Sessions& sessions) {
  json all = json::array();
  for (const auto& [id, session] : sessions) {
    const bool is_expired = session.expired_ns != 0;
    const auto since = is_expired ? fusefs::TimeFromNanos(session.expired_ns) : session.since;
    all.push_back({{"session", std::to_string(id.value())},
                   {"host", EscapedUtf8(session.host)},
                   {"mountpoint", EscapedUtf8(session.mountpoint)},
                   {"since", TimeText(since)}});
  }
  return all;
}

void PrintMounts(std::string_view state, const json& mounts) {
  for (const json& mount : mounts) {
    Print(fmt::format("{:<12} {} on {} since {}, session {}\n", state,
                      mount["mountpoint"].get<std::string>(), mount["host"].get<std::string>(),
                      mount["since"].get<std::string>(), mount["session"].get<std::string>()));
  }
}

// Whether its only mount answers from memory.
Result<bool> IsDelegated(Store& store, const std::string& name) {
  ASSIGN_OR_RETURN(const auto kv, store.Open(name));
  ASSIGN_OR_RETURN(const auto record, kv->Get(fusefs::keys::Writers()));
  if (!record) return false;
  ASSIGN_OR_RETURN(const auto writers, fusefs::DecodeWriters(record->value));
  return writers.delegation == fusefs::WritersRecord::Delegation::kOnes;
}

Result<int> Show(Store& store, const VolumeArguments& args) {
  ASSIGN_OR_RETURN(const Described described, Describe(store, args.name));
  json properties = ToJson(described);
  ASSIGN_OR_RETURN(properties["delegated"], IsDelegated(store, args.name));
  ASSIGN_OR_RETURN(const auto kv, store.Open(args.name));
  ASSIGN_OR_RETURN(const fusefs::Sessions live, fusefs::ListSessions(*kv));
  ASSIGN_OR_RETURN(const fusefs::Sessions expired, fusefs::ListExpiredSessions(*kv));
  if (args.store.json()) {
    properties["mounts"] = MountsJson(live);
    properties["expired_mounts"] = MountsJson(expired);
    RETURN_IF_ERROR(PrintJson(properties));
    return kExitOk;
  }
  for (const auto& [name, value] : properties.items()) {
    const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
    const bool unbounded = name.starts_with("max_") && text == "0";
    Print(fmt::format("{:<12} {}\n", name, unbounded ? "none" : text));
  }
  PrintMounts("mounted", MountsJson(live));
  PrintMounts("expired", MountsJson(expired));
  return kExitOk;
}

Result<int> Delete(Store& store, const VolumeArguments& args) {
  {
    ASSIGN_OR_RETURN(const auto kv, store.Open(args.name));
    RETURN_IF_ERROR(fusefs::LoadVolume(*kv));
  }
  RETURN_IF_ERROR(store.Drop(args.name));
  return kExitOk;
}

Result<Copied> CopyInstant(Instant& source, Store& to, const std::string& name,
                           const UnfinishedKeyspace& unfinished, std::chrono::seconds idle) {
  ASSIGN_OR_RETURN(const client::OpenedKeyspace target, to.OpenEncoded(name));
  RETURN_IF_ERROR(unfinished.Check());
  ASSIGN_OR_RETURN(const uint32_t ring_size, to.RingSize());
  RecordSink sink(target, ring_size, Sink::kEmpty);
  CopiedUsage usage;
  const auto take = [&](PartPage page) {
    for (const client::ScanItem& item : page.items) usage.Note(item.key);
    return sink.Add(std::move(page.items));
  };
  ASSIGN_OR_RETURN(const int exit_status,
                   ReadParts(source, FromTheBeginning(source), idle, take, [] {}));
  if (exit_status != kExitOk) {
    return Fail(ErrorCode::kCancelled,
                fmt::format("stopped by signal {}", exit_status - kExitSignalled));
  }
  RETURN_IF_ERROR(sink.End());
  RETURN_IF_ERROR(unfinished.Finish());
  usage.Settle(to, name);
  return sink.copied();
}

Result<Copied> CopyAll(Store& from, Store& to, const UnfinishedKeyspace& unfinished,
                       const VolumeArguments& args) {
  const InstantOptions options;
  ASSIGN_OR_RETURN(const auto source, from.OpenInstant(args.name, options));
  Result<Copied> copied = CopyInstant(*source, to, args.copy_name, unfinished, options.idle);
  (void)source->End();
  return copied;
}

Result<int> CopyInto(Store& from, Store& to, const VolumeArguments& args) {
  ASSIGN_OR_RETURN(client::KeyspaceInfo info, from.Find(args.name));
  {
    ASSIGN_OR_RETURN(const auto kv, from.Open(args.name));
    RETURN_IF_ERROR(fusefs::LoadVolume(*kv));
  }
  RETURN_IF_ERROR(CheckIsFinished(info));
  info.options.filled_from = kFilledByCopy;
  ASSIGN_OR_RETURN(const client::KeyspaceInfo target, to.Create(args.copy_name, info.options));
  const UnfinishedKeyspace unfinished(to, target);
  const Result<Copied> copied = CopyAll(from, to, unfinished, args);
  if (!copied) {
    (void)unfinished.Drop();  // only the first error is reported
    return Fail(copied.error());
  }
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"records", copied->records}, {"bytes", copied->bytes}}));
  } else {
    Print(fmt::format("{} records of {} bytes copied\n", copied->records, copied->bytes));
  }
  return kExitOk;
}

Result<int> Copy(Store& store, const VolumeArguments& args) {
  if (args.copy_endpoints.empty()) return CopyInto(store, store, args);
  const SystemClock clock;
  StoreOptions options = args.store;
  options.endpoints = args.copy_endpoints;
  ASSIGN_OR_RETURN(const auto target, OpenStore(options, store::IfMissing::kCreate, clock));
  return CopyInto(store, *target, args);
}

using Body = Result<int> (*)(Store& store, const VolumeArguments& args);

struct Declared {
  CLI::App* app;
  std::shared_ptr<VolumeArguments> args;
  Command Runs(Body body, store::IfMissing if_missing = store::IfMissing::kFail) const {
    return {app, [args = args, if_missing, body] {
              return RunOnStore(args->store, if_missing,
                                [&](Store& store) { return body(store, *args); });
            }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what, bool named = true) {
  Declared declared{AddCommand(group, name, what), std::make_shared<VolumeArguments>()};
  DeclareStoreOptions(*declared.app, declared.args->store);
  if (named) AddOption(*declared.app, "NAME", declared.args->name, "Volume name")->required();
  return declared;
}

void DeclareCreateOptions(const Declared& create) {
  VolumeOptions& options = create.args->options;
  const auto size = [&](const char* name, auto& value, const char* what) {
    AddOption(*create.app, name, value, what)->transform(Size());
  };
  size("--block-size", options.block_bytes,
       "Size of content blocks: a power of two from 4K to 512K [64K]");
  size("--small-limit", options.small_bytes_max,
       "Store files up to this size next to their directory entry [4K]");
  size("--max-bytes", options.bytes_max, "Limit on the total size of file content [none]");
  size("--max-inodes", options.inodes_max, "Limit on the number of files and directories [none]");
  AddFlag(*create.app, "--catalog", options.catalog,
          "Allow files without content (fs import --metadata-only); release 0.1.0 cannot open it");
}

}  // namespace

std::vector<Command> AddVolumeCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "volume", "Manage volumes");
  group.require_subcommand(1);
  const Declared create =
      Declare(group, "create", "Create a volume (and a missing embedded store)");
  DeclareCreateOptions(create);
  const Declared list = Declare(group, "list", "List volumes and their usage", false);
  const Declared show = Declare(group, "show", "Show a volume's settings and mounts");
  const Declared remove = Declare(group, "delete", "Delete a volume and all its files");
  const Declared copy = Declare(group, "copy", "Copy a volume under a new name");
  AddOption(*copy.app, "NEW_NAME", copy.args->copy_name, "Name of the copy; must not exist")
      ->required();
  AddOption(*copy.app, "--to", copy.args->copy_endpoints,
            "Destination cluster or store, written as for -e; a missing embedded store is created "
            "(default: same as the source)");
  return {create.Runs(Create, store::IfMissing::kCreate),
          list.Runs(List),
          show.Runs(Show),
          remove.Runs(Delete),
          copy.Runs(Copy),
          AddVolumeLocks(group),
          AddVolumeEvict(group)};
}

}  // namespace metaring::ctl
