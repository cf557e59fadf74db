// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/data/salvage.h"

#include <fmt/format.h>

#include <memory>
#include <string>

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

Result<int> SalvageStore(const SalvageArguments& args) {
  ASSIGN_OR_RETURN(const client::Salvaged salvaged,
                   client::SalvageEmbedded(args.directory, args.yes));
  Print(fmt::format("ranges of keys that are lost: {}\n", salvaged.lost_ranges));
  if (!args.yes) {
    return Fail(ErrorCode::kInvalidArgument,
                "nothing was changed: lost keys will read as absent; confirm with --yes");
  }
  Print(fmt::format("the old file is kept as {}; run `fusefs check --repair` on each volume\n",
                    Shown(salvaged.kept_file)));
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
