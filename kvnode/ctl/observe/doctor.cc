// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/doctor.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>

#include "kvnode/base/logging.h"
#include "kvnode/ctl/declare.h"
#include "kvnode/ctl/exit_status.h"
#include "kvnode/ctl/store_access.h"

namespace metaring::ctl {
namespace {

using nlohmann::json;

size_t CountOf(const std::vector<Finding>& findings, Severity severity) {
  return static_cast<size_t>(
      std::count_if(findings.begin(), findings.end(),
                    [&](const Finding& finding) { return finding.severity == severity; }));
}

std::string Counted(size_t count, const std::string& what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

Result<int> Diagnose(const StoreOptions& options, bool shows_all) {
  // What cannot be reached is told as a finding, not by the log as well.
  RETURN_IF_ERROR(InitLogging("", LogLevel::kError));
  ASSIGN_OR_RETURN(const client::RemoteOptions remote, ClusterOptionsOf(options));
  ASSIGN_OR_RETURN(const Checkup checkup, Examine(remote));
  const std::vector<Finding> findings = FindingsOf(checkup);
  if (options.json()) {
    RETURN_IF_ERROR(PrintJson(DoctorJson(checkup, findings)));
  } else {
    Print(DoctorText(checkup, findings, shows_all));
  }
  return CountOf(findings, Severity::kProblem) == 0 ? kExitOk : kExitFailure;
}

}  // namespace

std::string DoctorText(const Checkup& checkup, const std::vector<Finding>& findings,
                       bool shows_all) {
  const std::string cluster = checkup.map ? Shown(checkup.map->cluster_id) : "";
  const std::string nodes = Counted(checkup.nodes.size(), "node");
  if (findings.empty()) return fmt::format("healthy: {} of cluster {}\n", nodes, cluster);
  std::string text;
  for (const Finding& finding : shows_all ? findings : findings::Condensed(findings)) {
    text += fmt::format("{}  {}\n         {}:\n             {}\n",
                        findings::SeverityName(finding.severity), finding.text, finding.advice,
                        finding.command);
  }
  const std::string counts =
      fmt::format("{}, {}", Counted(CountOf(findings, Severity::kProblem), "problem"),
                  Counted(CountOf(findings, Severity::kWarning), "warning"));
  if (!checkup.map) return text + counts + "; no cluster was found\n";
  return text + fmt::format("{}; {} of {} of cluster {} reachable\n", counts, checkup.Answering(),
                            nodes, cluster);
}

json DoctorJson(const Checkup& checkup, const std::vector<Finding>& findings) {
  json all = {{"well", CountOf(findings, Severity::kProblem) == 0},
              {"nodes", checkup.nodes.size()},
              {"answering", checkup.Answering()},
              {"findings", findings::FindingsJson(findings)}};
  if (checkup.map) all["cluster_id"] = checkup.map->cluster_id;
  return all;
}

std::vector<Command> AddDoctorCommand(CLI::App& root) {
  CLI::App* app = AddCommand(root, "doctor", "Diagnose problems and suggest fixes");
  auto options = std::make_shared<StoreOptions>();
  DeclareClusterOptions(*app, *options);
  auto shows_all = std::make_shared<bool>(false);
  AddFlag(*app, "--all", *shows_all, "List every finding, also if there are many of one kind");
  app->footer(
      "Checks every node, the configured endpoints and certificates, and this machine's mounts.\n"
      "It changes nothing, and finishes within a minute even if nodes are down.\n"
      "Exit status 1 if it finds a problem; 0 if there are only warnings.");
  return {{app, [options, shows_all] { return ExitStatusOf(Diagnose(*options, *shows_all)); }}};
}

}  // namespace metaring::ctl
