// SPDX-License-Identifier: Apache-2.0
//
// kvctl: the operator's and the scripter's tool. It only puts the command groups together: each
// group declares its subcommands and gives what to run; exactly one runs.
#include <poll.h>
#include <sys/prctl.h>

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>
#include <algorithm>
#include <csignal>
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/standard_streams.h"
#include "kvnode/ctl/backup/backup.h"
#include "kvnode/ctl/backup/checkpoint.h"
#include "kvnode/ctl/backup/snapshot.h"
#include "kvnode/ctl/bench/bench.h"
#include "kvnode/ctl/bench/bench_kv.h"
#include "kvnode/ctl/cluster/cluster.h"
#include "kvnode/ctl/cluster/eventual_repair.h"
#include "kvnode/ctl/cluster/ring.h"
#include "kvnode/ctl/command.h"
#include "kvnode/ctl/completion.h"
#include "kvnode/ctl/data/keyspace.h"
#include "kvnode/ctl/data/kv.h"
#include "kvnode/ctl/data/salvage.h"
#include "kvnode/ctl/data/txn.h"
#include "kvnode/ctl/data/watch.h"
#include "kvnode/ctl/dev/dev.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs.h"
#include "kvnode/ctl/files/quota.h"
#include "kvnode/ctl/files/volume.h"
#include "kvnode/ctl/observe/debug.h"
#include "kvnode/ctl/observe/doctor.h"
#include "kvnode/ctl/observe/status.h"
#include "kvnode/ctl/observe/top.h"
#include "kvnode/ctl/option_order.h"
#include "kvnode/ctl/security/cert.h"
#include "kvnode/ctl/security/grant.h"
#include "kvnode/ctl/store_access.h"
#include "kvnode/ctl/usage_error.h"

namespace {

using metaring::ctl::Command;

std::vector<Command> AddAllCommands(CLI::App& app) {
  using namespace metaring::ctl;  // NOLINT(google-build-using-namespace)
  std::vector<Command> all;
  for (const auto& add :
       {AddKvCommands,     AddTxnCommand,         AddWatchCommand,   AddKeyspaceCommands,
        AddVolumeCommands, AddFsCommands,         AddQuotaCommands,  AddSnapshotCommands,
        AddBackupCommands, AddCheckpointCommands, AddStatusCommand,  AddTopCommand,
        AddDoctorCommand,  AddDebugCommands,      AddRingCommands,   AddRepairCommand,
        AddSalvageCommand, AddClusterCommands,    AddGrantCommands,  AddCertCommands,
        AddDevCommands,    AddBenchCommands,      AddBenchKvCommand, AddCompletionCommand}) {
    for (Command& command : add(app)) all.push_back(std::move(command));
  }
  return all;
}

// Incomplete output turns success into failure, unless its reader has gone away.
int AfterFlush(int exit_status) {
  const bool is_complete = std::fflush(stdout) == 0 && std::ferror(stdout) == 0;
  if (is_complete || exit_status != metaring::ctl::kExitOk) return exit_status;
  pollfd output{STDOUT_FILENO, 0, 0};
  if (::poll(&output, 1, 0) > 0) return exit_status;  // POLLERR, POLLHUP, or it was closed
  return metaring::ctl::ExitStatusOf(metaring::Fail(
      metaring::ErrorCode::kIo, "cannot write to standard output; the output is incomplete"));
}

}  // namespace

int main(int argc, char** argv) {
  metaring::ReserveStandardDescriptors();
  ::prctl(PR_SET_DUMPABLE, 0);  // a core file would hold the key
  // A reader of our output that went away must not keep us from cleaning up.
  std::signal(SIGPIPE, SIG_IGN);
  CLI::App app("Manage Metaring clusters, keyspaces and volumes", "kvctl");
  app.set_version_flag("--version", "kvctl " METARING_VERSION);
  app.require_subcommand(1);
  app.failure_message(metaring::ctl::DescribeUsageError);
  app.footer(
      "Exit status: 0 success, 1 failure, 2 usage error, 128 + N stopped by signal N.\n"
      "Run `kvctl COMMAND --help` for the options of a command.");
  metaring::ctl::DeclareConfigOption(app);
  const std::vector<Command> commands = AddAllCommands(app);
  try {
    const std::vector<std::string> given(argv + std::min(argc, 1), argv + argc);
    auto words =
        metaring::ctl::SplitEmptyValues(app, metaring::ctl::MoveOptionsAfterCommand(app, given));
    if (!words) return metaring::ctl::ExitStatusOf(metaring::Fail(words.error()));
    std::ranges::reverse(*words);  // as CLI11 wants them
    app.parse(*std::move(words));
  } catch (const CLI::ParseError& e) {
    return app.exit(e) == 0 ? metaring::ctl::kExitOk : metaring::ctl::kExitUsage;
  }
  for (const Command& command : commands) {
    if (command.app->parsed()) return AfterFlush(command.run());
  }
  return metaring::ctl::kExitUsage;
}
