// SPDX-License-Identifier: Apache-2.0
//
// ExcludeRules: the arguments of rsync's --exclude, as "INCLUDE/EXCLUDE PATTERN RULES" in rsync(1)
// defines them. The first rule that matches decides. The Python client mirrors this in
// exclude_rules.py.
//
//   rule    = ["- " | "+ "] ["/"] pattern ["/"] | "!"     "+ " includes; "!" clears the list
//   pattern = bytes, "?", "[...]", "*" within a name, "**" across names, and "\" before a wildcard
#ifndef METARING_FUSEFS_PATH_EXCLUDE_RULES_H_
#define METARING_FUSEFS_PATH_EXCLUDE_RULES_H_

#include <bitset>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::fusefs {

// Immutable.
class ExcludeRules {
 public:
  // kInvalidArgument for a malformed pattern, which rsync would silently never match.
  static Result<ExcludeRules> Parse(std::span<const std::string> rules);

  // `path` is relative to the top of the tree. The directories above it are not considered.
  bool Excludes(std::string_view path, bool is_directory) const;

 private:
  struct Token {
    std::bitset<256> bytes;
    bool repeats = false;  // any number of times
  };
  struct Rule {
    bool includes = false;
    bool is_anchored = false;
    bool needs_directory = false;
    bool may_lack_parent = false;  // it begins with "**", so "**/a" matches "a"
    bool may_lack_child = false;   // it ends with "***", so "a/***" matches the directory "a"
    bool spans_names = false;
    std::vector<Token> tokens = {};

    bool Matches(std::string_view path, bool is_directory) const;
  };

  static Result<Rule> ParseRule(std::string_view text);
  static Result<Token> TakeToken(std::string_view& pattern);

  std::vector<Rule> rules_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_EXCLUDE_RULES_H_
