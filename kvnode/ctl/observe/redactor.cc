// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/redactor.h"

#include <algorithm>
#include <iterator>
#include <nlohmann/json.hpp>

namespace metaring::ctl {
namespace {

using nlohmann::json;

constexpr char kLeftOut[] = "...";
// A cluster's id, with what stands around it; keys and tokens are longer.
constexpr size_t kWordMax = 40;
// Fields of log lines and keys of our JSON, whose strings are of the house or name nodes.
constexpr std::string_view kHarmless[] = {
    "address",     "check",   "cluster",  "cluster_id", "clients",  "code",         "component",
    "from",        "health",  "level",    "liveness",   "method",   "mode",         "ms",
    "name",        "node",    "nodes",    "not_logged", "outcome",  "peer_address", "placement",
    "compression", "rack",    "role",     "severity",   "software", "state",        "time",
    "to",          "version", "write_ack"};

bool IsHarmless(std::string_view name) {
  return std::find(std::begin(kHarmless), std::end(kHarmless), name) != std::end(kHarmless);
}

bool IsFieldName(std::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(),
                                      [](char c) { return (c >= 'a' && c <= 'z') || c == '_'; });
}

// Where the quoted text that begins at `begin` ends: behind its closing quote, or at the end.
// An apostrophe is no quote: that needs a beginning before it and an end behind it.
size_t EndOfQuoted(std::string_view text, size_t begin) {
  const char quote = text[begin];
  if (quote == '\'' && begin > 0 &&
      std::string_view(" (=:").find(text[begin - 1]) == std::string_view::npos) {
    return begin;
  }
  for (size_t i = begin + 1; i < text.size(); ++i) {
    if (text[i] == '\\') {
      ++i;
    } else if (text[i] == quote) {
      return i + 1;
    }
  }
  return quote == '"' ? text.size() : begin;
}

// Whether `text` ends with the name of a harmless field and its '='.
bool EndsWithHarmlessField(std::string_view text) {
  if (!text.ends_with('=')) return false;
  text.remove_suffix(1);
  return IsHarmless(text.substr(text.rfind(' ') + 1));
}

std::string WithoutQuoted(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size();) {
    const bool quote = text[i] == '"' || text[i] == '\'';
    const size_t end = quote ? EndOfQuoted(text, i) : i;
    if (end == i) {
      out += text[i++];
      continue;
    }
    if (EndsWithHarmlessField(out)) {
      out += text.substr(i, end - i);
    } else {
      out += kLeftOut;
    }
    i = end;
  }
  return out;
}

// "2026-01-31T23:59:59", which text, JSON's "time" and the journal's lines begin with.
bool BeginsWithTime(std::string_view line) {
  constexpr std::string_view kForm = "dddd-dd-ddTdd:dd:dd";
  return line.size() > kForm.size() &&
         std::equal(kForm.begin(), kForm.end(), line.begin(), [](char form, char c) {
           return form == 'd' ? c >= '0' && c <= '9' : c == form;
         });
}

}  // namespace

std::string Redactor::Word(std::string_view word) const {
  const size_t equals = word.find('=');
  if (equals != std::string_view::npos && IsFieldName(word.substr(0, equals))) {
    const std::string_view field = word.substr(0, equals);
    const bool stays = IsHarmless(field) && word.size() - equals <= kWordMax;
    return std::string(word.substr(0, equals + 1)) +
           (stays ? std::string(word.substr(equals + 1)) : kLeftOut);
  }
  if (const size_t slash = word.find('/'); slash != std::string_view::npos) {
    return Word(word.substr(0, slash)) + "/" + kLeftOut;
  }
  if (word.size() > kWordMax) return kLeftOut;
  constexpr std::string_view kAround = "()[],:;.";
  const size_t begin = std::min(word.find_first_not_of(kAround), word.size());
  const size_t end = word.find_last_not_of(kAround) + 1;
  if (begin >= end) return std::string(word);
  const auto named = names_.find(word.substr(begin, end - begin));
  if (named == names_.end()) return std::string(word);
  return std::string(word.substr(0, begin)) + named->second + std::string(word.substr(end));
}

std::string Redactor::Text(std::string_view text) const {
  std::string out;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find('\n', begin), text.size());
    out += Line(text.substr(begin, end - begin));
    if (end < text.size()) out += '\n';
    begin = end + 1;
  }
  return out;
}

std::string Redactor::Line(std::string_view line) const {
  const std::string bare = WithoutQuoted(line);
  std::string out;
  for (size_t begin = 0; begin <= bare.size();) {
    const size_t end = std::min(bare.find(' ', begin), bare.size());
    out += Word(std::string_view(bare).substr(begin, end - begin));
    if (end < bare.size()) out += ' ';
    begin = end + 1;
  }
  return out;
}

std::optional<std::string> Redactor::LogLine(std::string_view line) const {
  // No program writes such a line, and JSON values recurse for each level when they are copied.
  constexpr ptrdiff_t kBracketsMax = 256;
  const auto opens = [](char c) { return c == '[' || c == '{'; };
  if (std::count_if(line.begin(), line.end(), opens) > kBracketsMax) return std::nullopt;
  const size_t brace = line.find('{');
  if (brace != std::string_view::npos && line.ends_with('}')) {
    json fields = json::parse(line.substr(brace), nullptr, false);
    if (fields.is_object() && fields.contains("time") && fields.contains("message")) {
      for (auto& [name, value] : fields.items()) {
        if (name == "message") {
          value = Json(value);
        } else if (!IsHarmless(name)) {
          value = kLeftOut;
        }
      }
      return Text(line.substr(0, brace)) + fields.dump();
    }
  }
  if (!BeginsWithTime(line)) return std::nullopt;
  return Text(line);
}

json Redactor::Json(const json& value) const {
  if (value.is_string()) return Text(value.get<std::string>());
  json out = value;
  if (value.is_array()) {
    for (json& each : out) each = Json(each);
  } else if (value.is_object()) {
    for (auto& [key, each] : out.items()) {
      // A node tells only settings that hold no text of anybody's.
      if (key != "settings" && !(each.is_string() && IsHarmless(key))) each = Json(each);
    }
  }
  return out;
}

}  // namespace metaring::ctl
