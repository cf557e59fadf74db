// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/printed_check.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "fusefs/check/check.h"
#include "fusefs/check/volume_rebuild.h"
#include "fusefs/session/writer_kv.h"

namespace metaring::fusefs {
namespace {

constexpr int kReaders = 4;

void PrintUnsettled(const std::string& name, Usage unsettled, bool is_repaired) {
  if (unsettled == Usage{}) return;
  const std::string amount =
      fmt::format("{:+} inodes and {:+} bytes", unsettled.inodes, unsettled.bytes);
  if (is_repaired) {
    fmt::print("{}: df and the volume's quota now count changes of {}\n", name, amount);
  } else {
    fmt::print(
        "{}: df and the volume's quota do not count changes of {} yet; if no client is writing, "
        "run the check with --repair\n",
        name, amount);
  }
}

void Print(const CheckReport& report, const VolumeToCheck& checked, bool has_repaired) {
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
  if (report.removed.inodes > 0) {
    fmt::print(
        "{}: this includes {} removed files with {} bytes, which a mount deletes when they can no "
        "longer be open\n",
        name, report.removed.inodes, report.removed.bytes);
  }
  PrintUnsettled(name, report.unsettled, has_repaired);
  if (report.clean()) {
    fmt::print("{} is clean\n", name);
  } else {
    fmt::print("{}: {} problems found, {} repaired\n", name, report.found, report.repaired);
  }
}

// An interrupted repair prints no report, and no later check can tell the paths that it removed.
Status Announce(const Finding& finding) {
  const std::string line = fmt::format("repairing {}: {}\n", finding.paths, finding.what);
  if (std::fputs(line.c_str(), stdout) >= 0 && std::fflush(stdout) == 0) return {};
  return Fail(ErrnoError(errno, "write to standard output"));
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
  check.announce = Announce;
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

}  // namespace

Result<CheckOutcome> CheckAndPrint(const VolumeToCheck& checked, const RepairOptions& repairs,
                                   const Clock& clock) {
  Result<Volume> volume = LoadVolume(*checked.kv);
  const bool is_lost = !volume && IsVolumeRecordLost(volume.error());
  if (is_lost && !repairs.rebuild) {
    volume.error().message += "; if a volume has lost its record, see --rebuild in fusefs(8)";
  } else if (is_lost) {
    if (checked.freeze) RETURN_IF_ERROR(CheckNoRecordIsDamaged(*checked.kv));
    volume = RebuildVolume(*checked.kv, repairs.block_bytes, clock);
  }
  if (!volume) return Fail(volume.error());
  ASSIGN_OR_RETURN(CheckReport report, Check(checked, *volume, repairs.repair, clock));
  if (is_lost) {
    report.findings.push_back({"the volume record is lost, and the quota with it", "", true});
    ++report.found;
    ++report.repaired;
  }
  Print(report, checked, repairs.repair);
  if (report.clean()) return CheckOutcome::kClean;
  return report.repaired == report.found ? CheckOutcome::kRepaired : CheckOutcome::kProblemsLeft;
}

}  // namespace metaring::fusefs
