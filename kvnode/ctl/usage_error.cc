// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/usage_error.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "kvnode/base/bytes.h"

namespace metaring::ctl {
namespace {

// Option groups are subcommands without a name.
std::vector<std::string> SubcommandNames(const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::App* each : app.get_subcommands({})) {
    if (!each->get_name().empty()) names.push_back(each->get_name());
  }
  return names;
}

std::string DescribeMissingCommand(const CLI::App& root, const CLI::App& app) {
  // A command passes words that it does not know on to its parents.
  const std::vector<std::string> unparsed = root.remaining(true);
  const std::string problem =
      unparsed.empty()
          ? "a command is required"
          : fmt::format("unknown {} \"{}\"", unparsed[0].starts_with('-') ? "option" : "command",
                        Escaped(unparsed[0], 64));
  return fmt::format("{}; the commands are: {}", problem, fmt::join(SubcommandNames(app), ", "));
}

}  // namespace

std::string DescribeUsageError(const CLI::App* root, const CLI::Error& error) {
  const CLI::App* app = root;
  std::string path = root->get_name();
  while (!app->get_subcommands().empty()) {
    app = app->get_subcommands().front();
    path += " " + app->get_name();
  }
  const bool lacks_command =
      app->get_require_subcommand_min() > 0 && error.get_name() == "RequiredError";
  return fmt::format("{0}: {1}\nRun `{0} --help` for usage.\n", path,
                     lacks_command ? DescribeMissingCommand(*root, *app) : error.what());
}

}  // namespace metaring::ctl
