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

bool TakesValue(const CLI::App* app, const std::string& name) {
  for (; app != nullptr && name.starts_with('-'); app = app->get_parent()) {
    if (const CLI::Option* const option = app->get_option_no_throw(name))
      return option->get_items_expected_min() > 0;
  }
  return false;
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

Result<std::vector<std::string>> SplitEmptyValues(const CLI::App& root,
                                                  std::span<const std::string> words) {
  constexpr std::array<std::string_view, 5> kMayBeEmpty = {"--begin", "--end", "--context",
                                                           "--exclude", "--rack"};
  std::vector<std::string> split;
  const CLI::App* app = &root;
  for (; !words.empty() && words.front() != "--"; words = words.subspan(1)) {
    const std::string& word = words.front();
    split.push_back(word);
    if (const CLI::App* const below = FindSubcommand(*app, word)) {
      app = below;
    } else if (words.size() > 1 && TakesValue(app, word)) {
      words = words.subspan(1);
      split.push_back(words.front());
    } else if (word.starts_with("--") && word.ends_with('=')) {
      const std::string name = word.substr(0, word.size() - 1);
      if (!TakesValue(app, name)) continue;
      if (std::ranges::count(kMayBeEmpty, name) == 0)
        return Fail(ErrorCode::kInvalidArgument, name + ": the value is empty");
      split.back() = name;
      split.emplace_back();
    }
  }
  split.insert(split.end(), words.begin(), words.end());
  return split;
}

}  // namespace metaring::ctl
