// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/keyspace.h"

#include <fmt/format.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "fusefs/meta/keys.h"
#include "kvnode/ctl/data/history.h"
#include "kvnode/ctl/data/keyspace_alter.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct KeyspaceArguments {
  StoreOptions store;
  std::string name;
  std::string mode = "strong";
  std::string write_ack = "majority";
  std::string conflict = "lww";
  std::string consistency = "quorum";
  std::string placement = "key";
  std::string compression = "none";
  client::KeyspaceOptions options;
  HistoryArguments history;
  bool may_be_volume = false;
};

const char* NameOf(client::Mode mode) {
  return mode == client::Mode::kEventual ? "eventual" : "strong";
}
const char* NameOf(client::WriteAck write_ack) {
  return write_ack == client::WriteAck::kAllInSync ? "all_in_sync" : "majority";
}
const char* NameOf(client::Placement placement) {
  switch (placement) {
    case client::Placement::kKey:
      return "key";
    case client::Placement::kParent:
      return "parent";
    case client::Placement::kWhole:
      return "whole";
  }
  return "unknown";
}
const char* NameOf(client::Compression compression) {
  return compression == client::Compression::kZstd ? "zstd" : "none";
}

client::KeyspaceOptions OptionsOf(const KeyspaceArguments& args) {
  client::KeyspaceOptions options = args.options;
  if (args.mode == "eventual") options.mode = client::Mode::kEventual;
  if (args.write_ack == "all_in_sync") options.write_ack = client::WriteAck::kAllInSync;
  if (args.conflict == "siblings") options.conflict = placement::Conflict::kSiblings;
  if (args.consistency == "one") options.consistency = client::Consistency::kOne;
  if (args.consistency == "all") options.consistency = client::Consistency::kAll;
  if (args.placement == "parent") options.placement = client::Placement::kParent;
  if (args.placement == "whole") options.placement = client::Placement::kWhole;
  if (args.compression == "zstd") options.compression = client::Compression::kZstd;
  return options;
}

Result<int> Create(Store& store, const KeyspaceArguments& args) {
  client::KeyspaceOptions options = OptionsOf(args);
  ASSIGN_OR_RETURN(const placement::HistoryChange history, HistoryChangeOf(args.history));
  options.history = {history.keep_versions.value_or(0), history.keep_for_ms.value_or(0), 0};
  RETURN_IF_ERROR(store.Create(args.name, options));
  return kExitOk;
}

Result<int> List(Store& store, const KeyspaceArguments& args) {
  ASSIGN_OR_RETURN(const auto keyspaces, store.List());
  if (args.store.json()) {
    nlohmann::json all = nlohmann::json::array();
    for (const client::KeyspaceInfo& info : keyspaces) all.push_back(KeyspaceJson(info));
    RETURN_IF_ERROR(PrintJson(all));
    return kExitOk;
  }
  constexpr auto kRow = "{:<32} {:<8} {:>8} {:<11} {:<9} {:<11} {:>10}{}\n";
  Print(fmt::format(kRow, "NAME", "MODE", "REPLICAS", "WRITE ACK", "PLACEMENT", "COMPRESSION",
                    "FROM BYTES", ""));
  for (const client::KeyspaceInfo& info : keyspaces) {
    const client::KeyspaceOptions& options = info.options;
    const bool compressed = options.compression != client::Compression::kNone;
    Print(fmt::format(
        kRow, info.name, NameOf(options.mode), options.replicas,
        options.IsEventual() ? ConsistencyName(options.consistency) : NameOf(options.write_ack),
        NameOf(options.placement), NameOf(options.compression),
        compressed ? std::to_string(options.compression_bytes_min) : "-",
        (options.history.IsOn() ? "  keeps " + HistoryText(options.history) : std::string()) +
            (options.filled_from == 0 ? "" : "  unfinished")));
  }
  return kExitOk;
}

Result<int> Show(Store& store, const KeyspaceArguments& args) {
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, store.FindCurrent(args.name));
  const nlohmann::json properties = KeyspaceJson(info);
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(properties));
    return kExitOk;
  }
  for (const auto& [name, value] : properties.items()) {
    Print(fmt::format("{:<22} {}\n", name,
                      value.is_string() ? value.get<std::string>() : value.dump()));
  }
  return kExitOk;
}

// Files do not go by the way.
Status RefuseVolume(Store& store, const std::string& name) {
  ASSIGN_OR_RETURN(const auto keyspaces, store.List());
  for (const client::KeyspaceInfo& info : keyspaces) {
    if (info.name == name && info.options.IsEventual()) return {};
  }
  ASSIGN_OR_RETURN(const auto kv, store.Open(name));
  client::Kv* const leaders = kv->slots().leaders;  // a stale read could miss the volume
  ASSIGN_OR_RETURN(const auto volume,
                   (leaders != nullptr ? *leaders : *kv).Get(fusefs::keys::Volume()));
  if (!volume) return {};
  return Fail(ErrorCode::kExists, fmt::format("keyspace \"{0}\" holds a volume; use `kvctl volume "
                                              "delete {0}`, or pass --volume to drop it anyway",
                                              Escaped(name)));
}

Result<int> Drop(Store& store, const KeyspaceArguments& args) {
  if (!args.may_be_volume) RETURN_IF_ERROR(RefuseVolume(store, args.name));
  RETURN_IF_ERROR(store.Drop(args.name));
  return kExitOk;
}

using Body = Result<int> (*)(Store& store, const KeyspaceArguments& args);

struct Declared {
  CLI::App* app;
  std::shared_ptr<KeyspaceArguments> args;
  Command Runs(store::IfMissing if_missing, Body body) const {
    return {app, [args = args, if_missing, body] {
              return RunOnStore(args->store, if_missing,
                                [&](Store& store) { return body(store, *args); });
            }};
  }
};

Declared Declare(CLI::App& group, const char* name, const char* what, bool named) {
  Declared declared{AddCommand(group, name, what), std::make_shared<KeyspaceArguments>()};
  DeclareStoreOptions(*declared.app, declared.args->store);
  if (named) AddOption(*declared.app, "NAME", declared.args->name, "The keyspace")->required();
  return declared;
}

void DeclareCreateOptions(const Declared& create) {
  KeyspaceArguments& args = *create.args;
  const auto one_of = [&](const char* name, std::string& value, const char* what,
                          const std::vector<std::string>& values) {
    AddOption(*create.app, name, value, what)->check(OneOf(values))->capture_default_str();
  };
  one_of("--mode", args.mode, "strong is linearizable; eventual stays available without a majority",
         {"strong", "eventual"});
  AddOption(*create.app, "--replicas", args.options.replicas,
            "Replication factor: at most 9, or with mode eventual the number of nodes")
      ->check(InRange(1U, placement::kEventualReplicasMax))
      ->capture_default_str();
  create.app->parse_complete_callback([&args] {
    if (args.mode == "strong" && args.options.replicas > client::kReplicasMax) {
      throw CLI::ValidationError("--replicas", "a strong keyspace has 1 to 9 replicas");
    }
  });
  one_of("--conflict", args.conflict,
         "Mode eventual: keep the last of concurrent writes, or all of them", {"lww", "siblings"});
  one_of("--consistency", args.consistency,
         "Mode eventual: replicas that must answer a request that names no level",
         {"one", "quorum", "all"});
  one_of("--write-ack", args.write_ack,
         "Replicas that must store a write before it is acknowledged", {"majority", "all_in_sync"});
  one_of("--placement", args.placement,
         "How keys map to slots, fixed at creation: by the whole key, by the key up to its last "
         "'/', or all into one slot",
         {"key", "parent", "whole"});
  one_of("--compression", args.compression, "Compression of values, fixed at creation",
         {"none", "zstd"});
  AddOption(*create.app, "--compression-bytes-min", args.options.compression_bytes_min,
            "Store smaller values uncompressed")
      ->transform(Size())
      ->capture_default_str();
  DeclareHistoryOptions(*create.app, args.history);
}

}  // namespace

nlohmann::json KeyspaceJson(const client::KeyspaceInfo& info) {
  nlohmann::json to = {{"name", info.name},
                       {"mode", NameOf(info.options.mode)},
                       {"replicas", info.options.replicas},
                       {"write_ack", NameOf(info.options.write_ack)},
                       {"placement", NameOf(info.options.placement)},
                       {"compression", NameOf(info.options.compression)},
                       {"compression_bytes_min", info.options.compression_bytes_min},
                       {"unfinished", info.options.filled_from != 0}};
  if (const HistoryPolicy& history = info.options.history; history.IsOn()) {
    to["keep_versions"] = history.keep_versions;
    if (history.keep_for_ms != 0) to["keep_for_ms"] = history.keep_for_ms;
  }
  if (info.options.IsEventual()) {
    to.erase("write_ack");
    to["conflict"] = ConflictName(info.options.conflict);
    to["consistency"] = ConsistencyName(info.options.consistency);
  }
  return to;
}

std::vector<Command> AddKeyspaceCommands(CLI::App& root) {
  CLI::App& group = *AddCommand(root, "keyspace", "Manage keyspaces");
  group.require_subcommand(1);
  const Declared create =
      Declare(group, "create", "Create a keyspace, and the embedded store if it is missing", true);
  DeclareCreateOptions(create);
  const Declared list = Declare(group, "list", "List keyspaces and their properties", false);
  const Declared show = Declare(group, "show", "Show the properties of a keyspace", true);
  const Declared drop = Declare(group, "drop", "Delete a keyspace and all its records", true);
  AddFlag(*drop.app, "--volume", drop.args->may_be_volume,
          "Allow dropping a keyspace that holds a volume");
  return {create.Runs(store::IfMissing::kCreate, Create), list.Runs(store::IfMissing::kFail, List),
          show.Runs(store::IfMissing::kFail, Show), drop.Runs(store::IfMissing::kFail, Drop),
          DeclareKeyspaceAlter(group)};
}

}  // namespace metaring::ctl
