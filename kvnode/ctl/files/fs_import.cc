// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/files/fs_import.h"

#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "fusefs/path/tree_import.h"
#include "kvnode/base/utf8.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/lanes.h"
#include "kvnode/ctl/note.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

struct ImportArguments {
  StoreOptions store;
  std::string volume;
  std::string local_directory;
  std::string path;
  bool metadata_only = false;
  bool deletes = false;
  bool dry_run = false;
  const CLI::Option* excludes = nullptr;
};

std::string ImportCountsText(const fusefs::ImportCounts& counts) {
  const std::string deleted =
      counts.deleted == 0 ? "" : fmt::format("{} deleted, ", counts.deleted);
  return fmt::format("{} created, {} updated, {} unchanged, {}{} errors, {:.1f} MiB of content",
                     counts.created, counts.updated, counts.unchanged, deleted, counts.errors,
                     static_cast<double>(counts.bytes) / (1 << 20));
}

void PrintImportChange(fusefs::ImportChange change, const std::string& path, bool json) {
  constexpr std::array kNames{"create", "update", "delete"};
  const char* const name = kNames.at(static_cast<size_t>(change));
  Print(json ? nlohmann::json{{"change", name}, {"path", EscapedUtf8(path)}}.dump() + "\n"
             : fmt::format("{} {}\n", name, Shown(path)));
}

// Redraws one line on a terminal. Elsewhere it prints a line every two seconds.
class ImportProgress {
 public:
  void Show(const fusefs::ImportCounts& counts) {
    counts_ = counts;
    const auto now = std::chrono::steady_clock::now();
    if (now - shown_at_ < std::chrono::milliseconds(is_terminal_ ? 200 : 2000)) return;
    shown_at_ = now;
    const std::string line = fmt::format("{:.0f} s: {}", seconds(), ImportCountsText(counts));
    (void)std::fputs((is_terminal_ ? "\r" + line + "\x1b[K" : line + "\n").c_str(), stderr);
    is_open_ = is_terminal_;
  }
  void Clear() {
    if (std::exchange(is_open_, false)) (void)std::fputs("\r\x1b[K", stderr);
  }

  const fusefs::ImportCounts& counts() const { return counts_; }
  double seconds() const {
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - began_).count();
  }

 private:
  const bool is_terminal_ = ::isatty(STDERR_FILENO) == 1;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point shown_at_ = began_;
  fusefs::ImportCounts counts_;
  bool is_open_ = false;
};

Result<int> RunImport(client::Kv& kv, const ImportArguments& args, SignalWatch& signals) {
  const SystemClock clock;
  ASSIGN_OR_RETURN(const auto files, fusefs::Files::Open(kv, clock));
  ImportProgress progress;
  fusefs::TreeImportOptions options;
  options.metadata_only = args.metadata_only;
  options.deletes = args.deletes;
  options.excludes = args.excludes->results();
  options.dry_run = args.dry_run;
  if (args.dry_run) {
    options.on_change = [&](fusefs::ImportChange change, const std::string& path) {
      progress.Clear();
      PrintImportChange(change, path, args.store.json());
    };
  }
  options.on_error = [&](const std::string& path, const Error& error) {
    progress.Clear();
    PrintError({error.code, Escaped(path, 2 * fusefs::kPathBytesMax) + ": " + error.message});
  };
  options.on_progress = [&](const fusefs::ImportCounts& so_far) {
    progress.Show(so_far);
    signals.Take();
    return !signals.taken();
  };
  const auto counts =
      fusefs::ImportTree(files->ForUpdates(), args.local_directory, args.path, options);
  progress.Clear();
  if (!counts) {
    const fusefs::ImportCounts& done = progress.counts();
    const bool has_begun = done.created + done.updated + done.unchanged > 0;
    if (!args.dry_run && (signals.taken() || has_begun)) {
      PrintNote(fmt::format("the import is incomplete ({}); run it again to resume",
                            ImportCountsText(done)));
    }
    if (signals.taken()) return kExitSignalled + *signals.taken();
    return Fail(counts.error());
  }
  if (args.store.json()) {
    RETURN_IF_ERROR(PrintJson({{"created", counts->created},
                               {"updated", counts->updated},
                               {"unchanged", counts->unchanged},
                               {"deleted", counts->deleted},
                               {"errors", counts->errors},
                               {"bytes", counts->bytes},
                               {"seconds", progress.seconds()}}));
  } else {
    Print(fmt::format("{} in {:.1f} s{}\n", ImportCountsText(*counts), progress.seconds(),
                      args.dry_run ? " (dry run)" : ""));
  }
  return counts->errors == 0 ? kExitOk : kExitFailure;
}

}  // namespace

Command AddFsImport(CLI::App& fs) {
  CLI::App& command = *AddCommand(fs, "import", "Copy or catalogue a local directory tree");
  command.footer(
      "A second run updates what has changed. Without --delete, it deletes nothing.\n"
      "Entries that cannot be imported are reported, and the exit status is then 1.");
  const auto args = std::make_shared<ImportArguments>();
  DeclareStoreOptions(command, args->store);
  AddOption(command, "VOLUME", args->volume, "Volume name")->required();
  AddOption(command, "LOCAL_DIR", args->local_directory, "Directory to read")->required();
  AddOption(command, "PATH", args->path, "Directory of the volume that becomes the copy")
      ->required();
  AddFlag(command, "--metadata-only", args->metadata_only,
          "Store sizes but no content; needs a volume created with --catalog");
  AddFlag(command, "--delete", args->deletes, "Delete what the source no longer has");
  args->excludes =
      AddOption(command, "--exclude",
                "Neither import nor delete what matches this rsync pattern; repeatable")
          ->type_name("PATTERN")
          ->take_all();
  AddFlag(command, "-n,--dry-run", args->dry_run, "Print the changes, but do not make them");
  return {&command, [args] {
            SignalWatch signals;  // before any thread starts
            return RunOnKeyspace(args->store, args->volume,
                                 [&](client::Kv& kv) { return RunImport(kv, *args, signals); });
          }};
}

}  // namespace metaring::ctl
