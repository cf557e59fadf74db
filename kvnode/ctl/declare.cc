// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/declare.h"

// App's constructor needs both.
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>
#include <CLI/Validators.hpp>
#include <algorithm>
#include <array>
#include <optional>
#include <string_view>

#include "kvnode/base/bytes.h"
#include "kvnode/base/user_input.h"
#include "kvnode/ctl/note.h"

namespace metaring::ctl {

namespace {

// CLI11 would take "-1" for the largest number, and "010" for an octal one.
const CLI::Validator& Unsigned() {
  static const CLI::Validator validator(
      [](std::string& text) {
        const size_t first = std::min(text.find_first_not_of(" \t+"), text.size());
        text.erase(0, first);
        while (text.size() > 1 && text[0] == '0' && text[1] >= '0' && text[1] <= '9') {
          text.erase(0, 1);
        }
        return text.starts_with('-') ? text + " is less than 0" : std::string();
      },
      "", "");
  return validator;
}

// Options with these names are local paths in every command. The shell leaves "--dir=~/pki" as it
// is.
CLI::Option* WithHomeExpanded(CLI::Option* option, const std::string& name) {
  constexpr std::array<std::string_view, 9> kPaths = {"FILE",          "OUT",          "DIR",
                                                      "CERTIFICATE",   "--dir",        "--log",
                                                      "--node-config", "--value-file", "--file"};
  if (std::find(kPaths.begin(), kPaths.end(), name) == kPaths.end()) return option;
  return option->transform([](const std::string& path) { return ResolvePath(path); });
}

// An empty value is usually an unset shell variable, but scripts for 0.2.0 can rely on it.
CLI::Option* WithEmptyNoted(CLI::Option* option) {
  constexpr std::array<std::string_view, 6> kIgnoredIfEmpty = {
      "--endpoints", "--config", "--session", "--dir", "--for", "--nodes"};
  const std::string name = option->get_name();
  if (std::ranges::count(kIgnoredIfEmpty, name) == 0) return option;
  return option->each([name](const std::string& value) {
    if (value.empty()) PrintNote("warning: the value of " + name + " is empty");
  });
}

}  // namespace

CLI::App* AddCommand(CLI::App& parent, const std::string& name, const std::string& what) {
  return parent.add_subcommand(name, what);
}

CLI::App* AddGroup(CLI::App& command, const std::string& name) {
  return command.add_option_group(name);
}

// Not an option group, because CLI11 does not look there for the words after "--".
void AddValueOrFile(CLI::App& command, std::string& value, std::string& file,
                    const std::string& limit) {
  CLI::Option* const given = AddOption(command, "VALUE", value, "Value, up to " + limit);
  AddOption(command, "--value-file", file, "Read the value from this file, or - for stdin")
      ->excludes(given);
  command.callback([given, &file] {
    if (given->count() == 0 && file.empty()) throw CLI::RequiredError("VALUE or --value-file FILE");
  });
}

CLI::Option* AddFlag(CLI::App& command, const std::string& name, bool& value,
                     const std::string& what) {
  return command.add_flag(name, value, what);
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, const std::string& what) {
  return WithEmptyNoted(command.add_option(name, what));
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, std::string& value,
                       const std::string& what) {
  return WithHomeExpanded(WithEmptyNoted(command.add_option(name, value, what)), name);
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, std::vector<std::string>& value,
                       const std::string& what) {
  return WithHomeExpanded(WithEmptyNoted(command.add_option(name, value, what)), name);
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, std::vector<uint64_t>& value,
                       const std::string& what) {
  return command.add_option(name, value, what)->transform(Unsigned());
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, uint32_t& value,
                       const std::string& what) {
  return command.add_option(name, value, what)->transform(Unsigned());
}

CLI::Option* AddOption(CLI::App& command, const std::string& name, uint64_t& value,
                       const std::string& what) {
  return command.add_option(name, value, what)->transform(Unsigned());
}

CLI::Validator InRange(uint64_t min, uint64_t max) {
  return CLI::Range(min, max);
}

CLI::Validator OneOf(const std::vector<std::string>& values) {
  return CLI::IsMember(values);
}

CLI::Validator Size() {
  return {[](std::string& text) -> std::string {
            const std::optional<uint64_t> bytes = ParseSize(text);
            if (!bytes) {
              return "invalid size '" + Escaped(text) + "'; examples: 4096, 64K, 10GiB, 1.5T";
            }
            text = std::to_string(*bytes);
            return "";
          },
          "SIZE"};
}

}  // namespace metaring::ctl
