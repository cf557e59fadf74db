// SPDX-License-Identifier: Apache-2.0
//
// kvnode: the daemon of one node. This file only reads the command line.
#include <fmt/format.h>

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>
#include <cstdio>
#include <filesystem>

#include "kvnode/base/clock.h"
#include "kvnode/base/standard_streams.h"
#include "kvnode/server/daemon.h"
#include "kvnode/server/node.h"

namespace {

using metaring::server::Daemon;

constexpr int kExitUsage = 2;

int Wrong(const std::string& message) {
  fmt::print(stderr, "kvnode: {}\n", message);
  return kExitUsage;
}

int Run(const std::string& config_file, bool only_check, bool gives_up) {
  auto loaded = metaring::server::LoadConfig(config_file);
  if (!loaded) return Wrong(loaded.error().message);
  if (only_check) {
    const metaring::SystemClock clock;
    const auto checked = metaring::server::Node(loaded->config, clock).Check();
    if (!checked) return Wrong(checked.error().message);
    fmt::print("{} is valid\n", config_file);
    return 0;
  }
  loaded->config.gives_up_lost_slots = gives_up;
  std::error_code ignored;
  loaded->config.restart_command = {std::filesystem::read_symlink("/proc/self/exe", ignored),
                                    "--config", config_file};
  Daemon::BlockSignals();
  return Daemon(config_file, std::move(*loaded)).Run();
}

}  // namespace

int main(int argc, char** argv) {
  metaring::ReserveStandardDescriptors();
  CLI::App app("Run a node of a Metaring cluster", "kvnode");
  std::string config_file;
  bool only_check = false;
  bool sample = false;
  bool gives_up = false;
  app.set_version_flag("--version", metaring::server::kSoftware);
  app.add_option("--config", config_file,
                 "Configuration file (TOML); conf.d/*.toml next to it is read too");
  app.add_flag("--check-config", only_check, "Validate the configuration and exit");
  app.add_flag("--sample-config", sample,
               "Print every option with its description and default, and exit");
  app.add_flag(
      "--give-up-lost-slots", gives_up,
      "Start without a lost log, and recreate lost sole replicas empty; read kvnode(8) first");
  app.footer(
      "Signals: SIGHUP reloads the certificates and the configuration. SIGTERM drains and exits.\n"
      "Exit status: 0 success, 1 failure, 2 usage or configuration error, 70 disk failure.");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return app.exit(e) == 0 ? 0 : kExitUsage;
  }
  if (sample) {
    (void)std::fputs(metaring::server::SampleConfig().c_str(), stdout);
    return 0;
  }
  if (config_file.empty()) return Wrong("--config FILE is required; see --help");
  return Run(config_file, only_check, gives_up);
}
