// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/check_main.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdio>

#include "kvnode/base/logging.h"

namespace metaring::fusefs {
namespace {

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

int OpenAndCheck(const Arguments& arguments, const VolumeOpener& open) {
  const SystemClock clock;
  const auto checked = open(arguments.source, arguments.options, clock);
  if (!checked) return NotChecked(checked.error());
  const auto outcome = CheckAndPrint(*checked, arguments.repairs, clock);
  return outcome ? static_cast<int>(*outcome) : NotChecked(outcome.error());
}

}  // namespace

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
