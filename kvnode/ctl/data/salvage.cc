// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/salvage.h"

#include <fmt/format.h>

#include <memory>
#include <string>

#include "fusefs/check/printed_check.h"
#include "kvnode/client/embedded/salvage.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct SalvageArguments {
  std::string directory;
  bool yes = false;
};

// Returns false if the keyspace is a volume that still needs the operator.
Result<bool> RepairIfVolume(client::Embedded& store, const std::string& name, const Clock& clock) {
  ASSIGN_OR_RETURN(const auto kv, store.Open(name));
  const auto outcome = fusefs::CheckAndPrint({nullptr, kv.get(), name, nullptr},
                                             {.repair = true, .rebuild = true}, clock);
  if (outcome) return *outcome != fusefs::CheckOutcome::kProblemsLeft;
  // Only a volume that cannot be mounted is safe without a repair.
  if (fusefs::LoadVolume(*kv)) return Fail(outcome.error());
  if (outcome.error().code == ErrorCode::kNotFound) return true;
  Print(fmt::format("{}: {}\n", name, outcome.error().message));
  return false;
}

Status RepairVolumes(const std::string& directory) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto store, client::OpenSalvaged(directory, clock));
  ASSIGN_OR_RETURN(const auto keyspaces, store->List());
  bool are_repaired = true;
  for (const client::KeyspaceInfo& keyspace : keyspaces) {
    if (keyspace.name.starts_with(fmt::format("lost-{}", keyspace.id.value()))) {
      Print(fmt::format("{} is a keyspace that lost its name and settings\n", keyspace.name));
    }
    if (keyspace.options.filled_from != 0) continue;  // an unfinished copy
    ASSIGN_OR_RETURN(const bool is_repaired, RepairIfVolume(*store, keyspace.name, clock));
    are_repaired &= is_repaired;
  }
  RETURN_IF_ERROR(store->Flush());
  RETURN_IF_ERROR(client::FinishSalvage(directory));
  if (are_repaired) return {};
  return Fail(ErrorCode::kCorrupt, "the store is salvaged, but not all volumes are repaired");
}

Result<int> SalvageStore(const SalvageArguments& args) {
  ASSIGN_OR_RETURN(const client::Salvaged salvaged,
                   client::SalvageEmbedded(args.directory, args.yes));
  Print(fmt::format("ranges of keys that are lost: {}\n", salvaged.lost_ranges));
  if (!args.yes) {
    return Fail(ErrorCode::kInvalidArgument,
                "nothing was changed: lost keys will read as absent; confirm with --yes");
  }
  Print(fmt::format("the old file is kept as {}\n", Shown(salvaged.kept_file)));
  RETURN_IF_ERROR(RepairVolumes(args.directory));
  return kExitOk;
}

}  // namespace

std::vector<Command> AddSalvageCommand(CLI::App& root) {
  CLI::App* app = AddCommand(root, "salvage", "Keep what is readable of a damaged embedded store");
  auto args = std::make_shared<SalvageArguments>();
  AddOption(*app, "DIR", args->directory, "Directory of the store")->required();
  AddFlag(*app, "--yes", args->yes, "Confirm that the lost keys are given up");
  return {{app, [args] { return ExitStatusOf(SalvageStore(*args)); }}};
}

}  // namespace metaring::ctl
