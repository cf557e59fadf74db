// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/snapshot.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/ctl/backup/snapshot_files.h"
#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/note.h"

namespace metaring::ctl {
namespace {

using client::RemoteSnapshots;
using client::SnapshotInfo;
using client::SnapshotListing;

struct SnapshotArguments {
  StoreOptions store;
  std::string keyspace;
  std::string name;
  std::vector<std::string> names;
  std::string every;
  uint32_t keep = 0;  // 0: not given
  bool all = false;
  bool off = false;
  bool no_usage = false;
};

std::string CreatedText(const SnapshotInfo& snapshot) {
  const std::string text = TimeText({snapshot.created_ms / 1000, 0});
  return text.substr(0, text.find_first_of(".Z")) + 'Z';
}

nlohmann::json SnapshotJson(const std::string& keyspace, const SnapshotInfo& snapshot,
                            bool with_usage) {
  nlohmann::json object = {{"keyspace", keyspace},
                           {"name", snapshot.name},
                           {"id", fmt::format("{:016x}", snapshot.id.value())},
                           {"created", CreatedText(snapshot)},
                           {"created_ms", snapshot.created_ms},
                           {"scheduled", snapshot.scheduled}};
  if (with_usage)
    object.update({{"bytes_held", snapshot.bytes_held}, {"slots_lost", snapshot.slots_lost}});
  return object;
}

Result<int> CreateSnapshot(Store& store, const SnapshotArguments& args) {
  ASSIGN_OR_RETURN(const RemoteSnapshots snapshots, SnapshotsIn(store, args.keyspace));
  ASSIGN_OR_RETURN(const SnapshotInfo created, snapshots.Create(args.name));
  if (args.store.json()) RETURN_IF_ERROR(PrintJson(SnapshotJson(args.keyspace, created, false)));
  return kExitOk;
}

Result<int> DeleteSnapshots(Store& store, const SnapshotArguments& args) {
  if (args.names.empty() != args.all)
    return Fail(ErrorCode::kInvalidArgument, "give either names of snapshots or --all");
  ASSIGN_OR_RETURN(const RemoteSnapshots snapshots, SnapshotsIn(store, args.keyspace));
  ASSIGN_OR_RETURN(const SnapshotListing listing,
                   snapshots.ForUpdates().List(/*with_usage=*/false));
  std::vector<SnapshotInfo> chosen;
  if (args.all) chosen = listing.snapshots;
  for (const std::string& name : args.names) {
    ASSIGN_OR_RETURN(chosen.emplace_back(), listing.Find(name));
  }
  for (const SnapshotInfo& each : chosen) RETURN_IF_ERROR(snapshots.Delete(each.id));
  if (args.all && listing.schedule) {
    PrintNote(fmt::format("the schedule goes on; `kvctl snapshot schedule {} --off` ends it",
                          args.keyspace));
  }
  return kExitOk;
}

Result<std::vector<SnapshotListing>> CollectSnapshots(Store& store, const SnapshotArguments& args) {
  if (store.cluster() == nullptr) return client::EmbeddedHasNoSnapshots();
  std::vector<client::KeyspaceInfo> keyspaces;
  if (args.keyspace.empty()) {
    ASSIGN_OR_RETURN(keyspaces, store.List());
    std::erase_if(keyspaces, [](const auto& each) { return each.options.IsEventual(); });
  } else {
    ASSIGN_OR_RETURN(keyspaces.emplace_back(), store.Find(args.keyspace));
  }
  std::vector<SnapshotListing> listings;
  for (const client::KeyspaceInfo& each : keyspaces) {
    Result<SnapshotListing> listing = RemoteSnapshots(*store.cluster(), each).List(!args.no_usage);
    if (!listing && listing.error().code == ErrorCode::kUnavailable) {
      listing.error().message += "; with `--no-usage --read-mode stale`, one replica is enough";
    }
    ASSIGN_OR_RETURN(listings.emplace_back(), std::move(listing));
  }
  return listings;
}

Result<int> ListSnapshots(Store& store, const SnapshotArguments& args) {
  ASSIGN_OR_RETURN(const auto listings, CollectSnapshots(store, args));
  static constexpr char kRow[] = "{:<20} {:<26} {:<20} {:>15}  {}\n";
  std::string table = fmt::format(kRow, "VOLUME", "NAME", "CREATED", "BYTES HELD", "KIND");
  nlohmann::json objects = nlohmann::json::array();
  for (const SnapshotListing& listing : listings) {
    for (const SnapshotInfo& each : listing.snapshots) {
      objects.push_back(SnapshotJson(listing.keyspace, each, !args.no_usage));
      std::string kind = each.scheduled ? "scheduled" : "manual";
      if (each.slots_lost > 0) kind += fmt::format(", INCOMPLETE: {} slots lost", each.slots_lost);
      table += fmt::format(kRow, listing.keyspace, each.name,
                           each.created_ms == 0 ? "unknown" : CreatedText(each),
                           args.no_usage ? "-" : std::to_string(each.bytes_held), kind);
    }
    if (listing.deleting > 0 && !args.store.json()) {
      PrintNote(fmt::format("{}: deleted snapshots that still hold space: {}", listing.keyspace,
                            listing.deleting));
    }
  }
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(objects));
  } else {
    Print(table);
  }
  return kExitOk;
}

Result<int> ScheduleSnapshots(Store& store, const SnapshotArguments& args) {
  ASSIGN_OR_RETURN(const RemoteSnapshots snapshots, SnapshotsIn(store, args.keyspace));
  if (args.off) RETURN_IF_ERROR(snapshots.Schedule(0, 0));
  if (args.keep != 0) {
    ASSIGN_OR_RETURN(const int64_t every_ms, ParseDurationMs("--every", args.every));
    RETURN_IF_ERROR(snapshots.Schedule(every_ms, args.keep));
  }
  const RemoteSnapshots reader = args.off || args.keep != 0 ? snapshots.ForUpdates() : snapshots;
  ASSIGN_OR_RETURN(const SnapshotListing listing, reader.List(/*with_usage=*/false));
  const auto schedule = listing.schedule.value_or(SnapshotListing::Schedule());
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson(
        {{"every_ms", schedule.every_ms}, {"keep", schedule.keep}, {"failure", schedule.failure}}));
  } else if (!listing.schedule) {
    Print("no schedule\n");
  } else {
    Print(fmt::format("every {}, keep {}\n", DurationText(schedule.every_ms), schedule.keep));
    if (!schedule.failure.empty()) Print("failing: " + schedule.failure + '\n');
  }
  return kExitOk;
}

}  // namespace

Result<RemoteSnapshots> SnapshotsIn(Store& store, const std::string& keyspace) {
  if (store.cluster() == nullptr) return client::EmbeddedHasNoSnapshots();
  return RemoteSnapshots::Of(*store.cluster(), keyspace);
}

std::vector<Command> AddSnapshotCommands(CLI::App& root) {
  CLI::App& group =
      *AddCommand(root, "snapshot", "Manage snapshots of volumes and strong keyspaces");
  group.require_subcommand(1);
  const auto args = std::make_shared<SnapshotArguments>();
  std::vector<Command> all;
  const auto declare = [&](const char* name, const char* what, auto body) -> CLI::App& {
    CLI::App& command = *AddCommand(group, name, what);
    DeclareClusterOptions(command, args->store);
    AddOption(command, "VOLUME", args->keyspace, "Volume or keyspace name")
        ->required(body != ListSnapshots);
    all.push_back({&command, [args, body] {
                     return RunOnStore(args->store, store::IfMissing::kFail,
                                       [&](Store& store) { return body(store, *args); });
                   }});
    return command;
  };
  CLI::App& create = declare("create", "Create a snapshot", CreateSnapshot);
  AddOption(create, "NAME", args->name, "Name of the snapshot")->required();

  CLI::App& remove = declare("delete", "Delete snapshots and free their space", DeleteSnapshots);
  AddOption(remove, "NAME", args->names, "Names of the snapshots");
  AddFlag(remove, "--all", args->all, "Delete all snapshots of the volume");

  CLI::App& list = declare("list", "List snapshots and the space that they hold", ListSnapshots);
  AddFlag(list, "--no-usage", args->no_usage,
          "Omit the space, which needs the leader of every slot");
  DeclareReadMode(list, args->store);

  CLI::App& schedule =
      declare("schedule", "Show or set the schedule of snapshots", ScheduleSnapshots);
  CLI::Option* const every =
      AddOption(schedule, "--every", args->every, "Interval, such as 15m, 1h or 1d")
          ->type_name("DURATION");
  every->needs(AddOption(schedule, "--keep", args->keep, "Number of scheduled snapshots to keep")
                   ->check(InRange(1, 900))
                   ->needs(every));
  AddFlag(schedule, "--off", args->off, "End the schedule and keep its snapshots")->excludes(every);

  all.insert(all.end(), {AddSnapshotDiff(group), AddSnapshotRestore(group)});
  return all;
}

}  // namespace metaring::ctl
