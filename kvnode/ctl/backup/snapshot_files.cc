// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/snapshot_files.h"

#include <fmt/format.h>

#include <array>
#include <memory>
#include <nlohmann/json.hpp>

#include "fusefs/path/tree_diff.h"
#include "fusefs/path/tree_restore.h"
#include "kvnode/base/utf8.h"
#include "kvnode/ctl/backup/snapshot.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/files/fs_show.h"
#include "kvnode/ctl/lanes.h"
#include "kvnode/ctl/note.h"

namespace metaring::ctl {
namespace {

struct SnapshotFileArguments {
  StoreOptions store;
  std::string volume;
  std::string snapshot;
  std::string newer;
  fusefs::RestoreRequest restore;
  const CLI::Option* to = nullptr;
};

struct SnapshotFiles {
  std::unique_ptr<client::Kv> kv;
  std::unique_ptr<fusefs::Files> files;
};

Result<SnapshotFiles> OpenSnapshotFiles(const client::RemoteSnapshots& snapshots,
                                        const std::string& name, const Clock& clock) {
  ASSIGN_OR_RETURN(const client::SnapshotInfo found, snapshots.Find(name));
  SnapshotFiles opened{snapshots.Open(found.id), nullptr};
  ASSIGN_OR_RETURN(opened.files, fusefs::Files::Open(*opened.kv, clock));
  return opened;
}

Status PrintTreeChange(const fusefs::TreeChange& change, bool json) {
  constexpr std::array kKinds{"removed", "created", "renamed", "changed"};
  const char* const kind = kKinds.at(static_cast<size_t>(change.kind));
  if (!json) {
    const std::string from = change.old_path.empty() ? "" : Shown(change.old_path) + '\t';
    Print(fmt::format("{}\t{}{}\n", kind, from, Shown(change.path)));
    return {};
  }
  nlohmann::json object = {
      {"change", kind}, {"type", TypeText(change.type)}, {"path", EscapedUtf8(change.path)}};
  if (!change.old_path.empty()) object["old_path"] = EscapedUtf8(change.old_path);
  return PrintJson(object);
}

Result<int> DiffSnapshots(Store& store, const SnapshotFileArguments& args) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsIn(store, args.volume));
  ASSIGN_OR_RETURN(const SnapshotFiles from, OpenSnapshotFiles(snapshots, args.snapshot, clock));
  ASSIGN_OR_RETURN(const SnapshotFiles to, OpenSnapshotFiles(snapshots, args.newer, clock));
  ASSIGN_OR_RETURN(const auto changes,
                   fusefs::DiffTrees(from.files->context(), to.files->context()));
  for (const fusefs::TreeChange& change : changes)
    RETURN_IF_ERROR(PrintTreeChange(change, args.store.json()));
  return kExitOk;
}

Result<int> PrintRestored(const fusefs::Restored& restored, const SnapshotFileArguments& args) {
  const auto listed = [&](const std::vector<std::string>& paths, const char* what) {
    nlohmann::json all = nlohmann::json::array();
    for (const std::string& path : paths) {
      all.push_back(EscapedUtf8(path));
      if (!args.store.json()) PrintNote(QuotedPath(path) + what);
    }
    return all;
  };
  const nlohmann::json kept = listed(restored.kept, " differs from the snapshot and was kept");
  const nlohmann::json damaged = listed(restored.damaged, " is damaged and was skipped");
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"restored", restored.objects},
                               {"bytes", restored.bytes},
                               {"unchanged", restored.unchanged},
                               {"kept", kept},
                               {"damaged", damaged}}));
  } else {
    Print(fmt::format("{} restored with {} bytes, {} unchanged, {} kept\n", restored.objects,
                      restored.bytes, restored.unchanged, kept.size()));
  }
  if (restored.replaced > 0) {
    PrintNote(
        "files that the snapshot lacks were kept; move a newer journal or WAL away before you open "
        "a restored database");
  }
  if (!damaged.empty()) return Fail(ErrorCode::kCorrupt, "restore the damaged files from a backup");
  if (kept.empty() || args.restore.keeps_existing) return kExitOk;
  return Fail(ErrorCode::kExists,
              args.restore.overwrites
                  ? "directories are in the way; move them, or use --to or --keep-existing"
                  : "existing files differ; use --to, --overwrite or --keep-existing");
}

Result<int> RestoreFromSnapshot(Store& store, const SnapshotFileArguments& args,
                                SignalWatch& signals) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto snapshots, SnapshotsIn(store, args.volume));
  if (store.cluster()->options().read_mode == client::ReadMode::kStale) {
    return Fail(ErrorCode::kInvalidArgument,
                "a restore cannot use read mode stale; add --read-mode lease");
  }
  ASSIGN_OR_RETURN(const SnapshotFiles from, OpenSnapshotFiles(snapshots, args.snapshot, clock));
  ASSIGN_OR_RETURN(const auto kv, store.Open(args.volume));
  ASSIGN_OR_RETURN(const auto files, fusefs::Files::Open(*kv, clock));
  fusefs::RestoreRequest request = args.restore;
  if (args.to->count() == 0) request.target = request.path;
  request.check = [&]() -> Status {
    signals.Take();
    if (signals.taken()) return Fail(ErrorCode::kCancelled, "stopped by a signal");
    files->CleanUp();
    return {};
  };
  Result<fusefs::Restored> restored = RestoreTree(*from.files, *files, request);
  if (restored) return PrintRestored(*restored, args);
  restored.error().message.insert(0, QuotedPath(request.path) + ": ");
  const std::optional<int> signal = signals.taken();
  if (!signal) return Fail(restored.error());
  PrintError(restored.error());
  return kExitSignalled + *signal;
}

void DeclareOnVolume(CLI::App& command, SnapshotFileArguments& args) {
  DeclareClusterOptions(command, args.store);
  DeclareReadMode(command, args.store);
  AddOption(command, "VOLUME", args.volume, "Volume name")->required();
}

}  // namespace

Command AddSnapshotDiff(CLI::App& group) {
  const auto args = std::make_shared<SnapshotFileArguments>();
  CLI::App& diff = *AddCommand(group, "diff", "List the paths that differ between two snapshots");
  DeclareOnVolume(diff, *args);
  AddOption(diff, "OLD", args->snapshot, "Name of the earlier snapshot")->required();
  AddOption(diff, "NEW", args->newer, "Name of the later snapshot")->required();
  return {&diff, [args] {
            return RunOnStore(args->store, store::IfMissing::kFail,
                              [&](Store& store) { return DiffSnapshots(store, *args); });
          }};
}

Command AddSnapshotRestore(CLI::App& group) {
  const auto args = std::make_shared<SnapshotFileArguments>();
  CLI::App& restore = *AddCommand(group, "restore", "Copy a file or tree back from a snapshot");
  DeclareOnVolume(restore, *args);
  AddOption(restore, "NAME", args->snapshot, "Name of the snapshot")->required();
  AddOption(restore, "PATH", args->restore.path, "Path in the snapshot")->required();
  args->to = AddOption(restore, "--to", args->restore.target, "Path of the copy [the same]")
                 ->type_name("PATH");
  AddFlag(restore, "--overwrite", args->restore.overwrites, "Replace existing files that differ");
  AddFlag(restore, "--keep-existing", args->restore.keeps_existing,
          "Restore what is missing, although existing files differ");
  return {&restore, [args] {
            SignalWatch signals;  // before any thread starts
            return RunOnStore(args->store, store::IfMissing::kFail, [&](Store& store) {
              return RestoreFromSnapshot(store, *args, signals);
            });
          }};
}

}  // namespace metaring::ctl
