// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/check_main.h"

#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>

#include "fusefs/check/check.h"
#include "fusefs/check/volume_rebuild.h"
#include "fusefs/session/writer_kv.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

constexpr int kReaders = 4;

enum ExitStatus { kNotChecked = 8, kUsage = 16 };

struct Arguments {
  std::string source;
  std::vector<std::string> options;
  RepairOptions repairs;
};

int NotChecked(const Error& error) {
  fmt::print(stderr, "fusefs check: {} ({})\n", error.message, ErrorCodeName(error.code));
  return error.code == ErrorCode::kInvalidArgument ? kUsage : kNotChecked;
}

void Print(const CheckReport& report, const VolumeToCheck& checked) {
  const std::string& name = checked.name;
  for (const Finding& finding : report.findings) {
    if (!finding.paths.empty()) fmt::print("{}: ", finding.paths);
    fmt::print("{}{}\n", finding.what, finding.repaired ? " (repaired)" : "");
  }
  if (report.found > report.findings.size()) {
    fmt::print("... and {} more\n", report.found - report.findings.size());
  }
  fmt::print("{}: {} directories, {} files, {} bytes of content, {} records\n", name,
             report.directories, report.files, report.bytes, report.records);
  if (report.clean()) {
    fmt::print("{} is clean\n", name);
  } else {
    fmt::print("{}: {} problems found, {} repaired\n", name, report.found, report.repaired);
  }
}

Status MayRepair(const Volume& volume) {
  if (volume.read_only) {
    return Fail(ErrorCode::kFormatMismatch,
                "cannot repair the volume: it uses features of a newer version; upgrade fusefs");
  }
  return {};
}

Result<CheckReport> Check(const VolumeToCheck& checked, const Volume& volume, bool repair,
                          const Clock& clock) {
  if (repair) RETURN_IF_ERROR(MayRepair(volume));
  Writer writer(*checked.kv, volume, clock, NewWriterId());
  WriterKv kv(*checked.kv, writer);
  InoAllocator inos(kv);
  UsageLedger usage;
  CheckOptions check;
  check.repair = repair;
  check.freeze = checked.freeze;
  check.readers = kReaders;
  const bool terminal = ::isatty(STDERR_FILENO) != 0;
  if (terminal) {
    check.progress = [](uint64_t records) { fmt::print(stderr, "\r{} records read", records); };
  }
  const bool shared = checked.freeze != nullptr;
  const Context ctx{kv, volume, inos, usage, clock, nullptr, shared};
  auto report = CheckVolume(ctx, check);
  if (terminal) fmt::print(stderr, "\r\x1b[K");
  (void)writer.Leave();  // who cannot be told waits a while before he takes this one for gone
  return report;
}

int OpenAndCheck(const Arguments& arguments, const VolumeOpener& open) {
  const SystemClock clock;
  const auto checked = open(arguments.source, arguments.options, clock);
  if (!checked) return NotChecked(checked.error());
  const auto outcome = CheckAndPrint(*checked, arguments.repairs, clock);
  return outcome ? static_cast<int>(*outcome) : NotChecked(outcome.error());
}

}  // namespace

Result<CheckOutcome> CheckAndPrint(const VolumeToCheck& checked, const RepairOptions& repairs,
                                   const Clock& clock) {
  Result<Volume> volume = LoadVolume(*checked.kv);
  const bool is_lost = !volume && IsVolumeRecordLost(volume.error());
  if (is_lost && !repairs.rebuild) {
    volume.error().message += "; if a volume has lost its record, see --rebuild in fusefs(8)";
  } else if (is_lost) {
    volume = RebuildVolume(*checked.kv, repairs.block_bytes, clock);
  }
  if (!volume) return Fail(volume.error());
  ASSIGN_OR_RETURN(CheckReport report, Check(checked, *volume, repairs.repair, clock));
  if (is_lost) {
    report.findings.push_back({"the volume record is lost, and the quota with it", "", true});
    ++report.found;
    ++report.repaired;
  }
  Print(report, checked);
  if (report.clean()) return CheckOutcome::kClean;
  return report.repaired == report.found ? CheckOutcome::kRepaired : CheckOutcome::kProblemsLeft;
}

int RunCheck(int argc, char** argv, const std::string& options_help, const VolumeOpener& open) {
  CLI::App app{
      "Check every record of a volume and optionally repair it. An embedded volume must be "
      "unmounted; a cluster volume can stay in use.",
      "fusefs check"};
  Arguments arguments;
  app.add_option("SOURCE", arguments.source, kSourceHelp)->required();
  app.add_option("-o", arguments.options, "Comma-separated options")
      ->type_name("OPTIONS")
      ->expected(1)
      ->take_all();
  app.add_flag("--repair", arguments.repairs.repair,
               "Move damaged and nameless files into the root, and correct the other records");
  app.add_flag("--rebuild", arguments.repairs.rebuild,
               "Replace a lost volume record; stop all clients of the volume first")
      ->needs("--repair");
  app.add_option("--block-size", arguments.repairs.block_bytes,
                 "Block size of the volume, if its files do not reveal it")
      ->type_name("BYTES")
      ->needs("--rebuild");
  app.footer("Options:\n" + options_help +
             "\n"
             "Exit status: 0 clean, 1 all problems repaired, 4 problems remain,\n"
             "8 could not check, 16 usage error.");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kUsage;
  }
  if (Status logging = InitLogging("", LogLevel::kWarn); !logging)
    return NotChecked(logging.error());
  return OpenAndCheck(arguments, open);
}

}  // namespace metaring::fusefs
