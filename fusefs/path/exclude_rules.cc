// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/exclude_rules.h"

#include <fmt/format.h>
#include <fnmatch.h>

#include <algorithm>
#include <cstdint>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {
namespace {

// Of the bracket expression that `pattern` begins with. 0 if it is not closed.
size_t BracketLength(std::string_view pattern) {
  size_t at = pattern.starts_with("[!") || pattern.starts_with("[^") ? 2 : 1;
  for (const size_t first = at; at < pattern.size(); ++at) {
    if (pattern[at] == ']' && at > first) return at + 1;
    if (pattern[at] == '\\') {
      ++at;
    } else if (pattern.substr(at).starts_with("[:")) {
      const size_t end = pattern.find(']', at + 2);
      if (end != std::string_view::npos && end > at + 2 && pattern[end - 1] == ':') at = end;
    }
  }
  return 0;
}

std::bitset<256> BytesOfBracket(const std::string& bracket) {
  std::bitset<256> bytes;
  for (size_t byte = 1; byte < bytes.size(); ++byte) {
    const std::string name(1, static_cast<char>(byte));
    bytes[byte] = ::fnmatch(bracket.c_str(), name.c_str(), 0) == 0;
  }
  return bytes;
}

}  // namespace

Result<ExcludeRules::Token> ExcludeRules::TakeToken(std::string_view& pattern) {
  Token token;
  size_t length = 1;
  if (pattern.front() == '*' || pattern.front() == '?') {
    token.repeats = pattern.front() == '*';
    if (token.repeats) length = std::min(pattern.find_first_not_of('*'), pattern.size());
    token.bytes.set().set('/', length > 1);
  } else if (pattern.front() == '[') {
    length = BracketLength(pattern);
    if (length == 0) return Fail(ErrorCode::kInvalidArgument, "a [ is not closed; write \\[");
    token.bytes = BytesOfBracket(std::string(pattern.substr(0, length))).reset('/');
  } else {
    if (pattern == "\\") return Fail(ErrorCode::kInvalidArgument, "it ends with a backslash");
    if (pattern.front() == '\\') length = 2;
    token.bytes.set(static_cast<uint8_t>(pattern[length - 1]));
  }
  pattern.remove_prefix(length);
  return token;
}

Result<ExcludeRules::Rule> ExcludeRules::ParseRule(std::string_view text) {
  if (text.size() > kPathBytesMax || text.find('\0') != std::string_view::npos) {
    return Fail(ErrorCode::kInvalidArgument, "it may have at most 4095 bytes, and no NUL");
  }
  Rule rule{.includes = text.starts_with("+ ")};
  if (rule.includes || text.starts_with("- ")) text.remove_prefix(2);
  rule.needs_directory = text.size() > 1 && text.ends_with('/');
  if (rule.needs_directory) text.remove_suffix(1);
  rule.may_lack_parent = text.starts_with("**");
  rule.may_lack_child = text.ends_with("***");
  rule.spans_names = text.find('/') != text.npos || text.find("**") != text.npos;
  rule.is_anchored = text.starts_with('/');
  if (rule.is_anchored) text.remove_prefix(1);
  if (text.find_first_of("*?[") == text.npos) {
    for (const char each : text) rule.tokens.emplace_back().bytes.set(static_cast<uint8_t>(each));
    return rule;
  }
  while (!text.empty()) {
    ASSIGN_OR_RETURN(rule.tokens.emplace_back(), TakeToken(text));
  }
  return rule;
}

Result<ExcludeRules> ExcludeRules::Parse(std::span<const std::string> rules) {
  ExcludeRules parsed;
  for (const std::string& text : rules) {
    if (text == "!") parsed.rules_.clear();
    if (text == "!" || text.empty()) continue;
    Result<Rule> rule = ParseRule(text);
    if (!rule) {
      return Fail(ErrorCode::kInvalidArgument, fmt::format("invalid exclude pattern \"{}\": {}",
                                                           Escaped(text), rule.error().message));
    }
    parsed.rules_.push_back(*std::move(rule));
  }
  return parsed;
}

// Follows all ways through the pattern at once, so that no pattern takes exponential time.
bool ExcludeRules::Rule::Matches(std::string_view path, bool is_directory) const {
  if (needs_directory && !is_directory) return false;
  std::string subject(may_lack_parent ? "/" : "");
  subject += spans_names ? path : path.substr(path.rfind('/') + 1);
  if (may_lack_child && is_directory) subject += '/';
  std::vector<uint8_t> reached(tokens.size() + 1);  // [n]: the first n tokens match up to here
  for (size_t at = 0;; ++at) {
    if (at == 0 || (!is_anchored && subject[at - 1] == '/' && at < subject.size())) reached[0] = 1;
    for (size_t i = 0; i < tokens.size(); ++i) {
      if (reached[i] != 0 && tokens[i].repeats) reached[i + 1] = 1;
    }
    if (at == subject.size()) return reached.back() != 0;
    reached.back() = 0;
    for (size_t i = tokens.size(); i-- > 0;) {
      const bool takes = reached[i] != 0 && tokens[i].bytes[static_cast<uint8_t>(subject[at])];
      reached[i] = 0;
      if (takes) reached[tokens[i].repeats ? i : i + 1] = 1;
    }
  }
}

bool ExcludeRules::Excludes(std::string_view path, bool is_directory) const {
  for (const Rule& rule : rules_) {
    if (rule.Matches(path, is_directory)) return !rule.includes;
  }
  return false;
}

}  // namespace metaring::fusefs
