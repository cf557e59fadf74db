// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/option_order.h"

#include <algorithm>
#include <array>
#include <string_view>

namespace metaring::ctl {
namespace {

// Each takes one value. store_access.cc declares them.
constexpr std::array<std::string_view, 11> kMovedOptions = {
    "-e", "--endpoints", "--ca",     "--cert",      "--certificate", "--key",
    "-o", "--output",    "--config", "--read-mode", "--consistency"};

const CLI::App* FindSubcommand(const CLI::App& app, const std::string& word) {
  const std::vector<const CLI::App*> found = app.get_subcommands(
      [&word](const CLI::App* each) { return !word.empty() && each->check_name(word); });
  return found.empty() ? nullptr : found.front();
}

// How many words the option that begins with `word` has. 0 if it is not one that is moved.
size_t WordsOfOption(std::string_view word) {
  const std::string_view name = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
  if (std::ranges::find(kMovedOptions, name) == kMovedOptions.end()) return 0;
  return name.size() == word.size() ? 2 : 1;
}

}  // namespace

std::vector<std::string> MoveOptionsAfterCommand(const CLI::App& root,
                                                 std::span<const std::string> words) {
  std::vector<std::string> ordered;
  std::vector<std::string> moved;
  for (const CLI::App* app = &root; !words.empty() && app->get_require_subcommand_min() > 0;) {
    const size_t count = std::min(WordsOfOption(words.front()), words.size());
    if (count > 0) {
      moved.insert(moved.end(), words.begin(), words.begin() + static_cast<ptrdiff_t>(count));
      words = words.subspan(count);
      continue;
    }
    app = FindSubcommand(*app, words.front());
    ordered.push_back(words.front());
    words = words.subspan(1);
    if (app == nullptr) break;
  }
  ordered.insert(ordered.end(), moved.begin(), moved.end());
  ordered.insert(ordered.end(), words.begin(), words.end());
  return ordered;
}

}  // namespace metaring::ctl
