// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/config/toml_file.h"

#include <cxxabi.h>
#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <sstream>
#include <string_view>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/input_file.h"
#include "kvnode/base/utf8.h"

namespace metaring::client {
namespace {

constexpr size_t kFileBytesMax = 1 << 20;
constexpr size_t kReasonBytesMax = 200;
// toml11 recurses for each level of nesting, and copies the whole line for each value on it. The
// Python client has the same limits (toml_file.py).
constexpr size_t kTomlDepthMax = 16;
constexpr size_t kTomlItemsMax = 20'000;
constexpr size_t kTomlLineBytesMax = 128 << 10;

tl::unexpected<Error> WrongAt(const std::string& file, ByteView text, size_t offset,
                              std::string_view what) {
  const auto line = std::count(text.begin(), text.begin() + offset, '\n') + 1;
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}:{}: {}", file, line, what));
}

Status CheckLines(const std::string& file, ByteView text) {
  for (size_t at = 0, line_begin = 0; at < text.size();) {
    const size_t length = Utf8Length(text.substr(at));
    // toml11 3.7 reads beyond its buffer when it tells of a string that is not UTF-8.
    if (length == 0) return WrongAt(file, text, at, "invalid UTF-8; save the file as UTF-8");
    if (text[at] == '\n') {
      line_begin = at + 1;
    } else if (at + length - line_begin > kTomlLineBytesMax) {
      return WrongAt(file, text, at,
                     "the line is longer than the limit of 128 KiB; put list items on separate "
                     "lines");
    }
    at += length;
  }
  return {};
}

// The offset after the string whose first quote is at `at`.
size_t EndOfString(ByteView text, size_t at) {
  const char quote = text[at];
  const std::string triple(3, quote);
  const bool multiline = text.substr(at).starts_with(triple);
  for (at += multiline ? 3 : 1; at < text.size(); ++at) {
    if (quote == '"' && text[at] == '\\') {
      ++at;
    } else if (!multiline && (text[at] == quote || text[at] == '\n')) {
      return at + 1;
    } else if (multiline && text.substr(at).starts_with(triple)) {
      // The content may end in quotes of its own.
      return std::min(text.find_first_not_of(quote, at), text.size());
    }
  }
  return text.size();
}

// Counts brackets, the parts of dotted keys and items, outside strings and comments.
Status CheckStructure(const std::string& file, ByteView text) {
  size_t depth = 0;
  size_t dots = 0;
  size_t items = 0;
  for (size_t at = 0; at < text.size();) {
    const char c = text[at];
    if (c == '"' || c == '\'' || c == '#') {
      at = c == '#' ? text.find('\n', at) : EndOfString(text, at);
      continue;
    }
    if (static_cast<unsigned char>(c) >= 0x80) {
      return WrongAt(file, text, at,
                     "non-ASCII character outside a string; look for a no-break space or "
                     "typographic quotes");
    }
    const bool opens = c == '[' || c == '{';
    const bool separates = opens || c == ',' || c == '=';
    if (opens) ++depth;
    if ((c == ']' || c == '}') && depth > 0) --depth;
    if (c == '.') ++dots;
    if (separates || c == '\n') dots = 0;
    if (depth + dots > kTomlDepthMax) {
      return WrongAt(file, text, at,
                     fmt::format("nested deeper than the limit of {} levels", kTomlDepthMax));
    }
    if (separates && ++items > kTomlItemsMax) {
      return WrongAt(file, text, at,
                     fmt::format("more than the limit of {} keys and values", kTomlItemsMax));
    }
    ++at;
  }
  return {};
}

// The first line of what toml11 says, without its marks.
std::string Reason(std::string_view what) {
  std::string_view line = what.substr(0, what.find('\n'));
  for (const std::string_view mark : {"[error] ", "toml::"}) {
    if (line.starts_with(mark)) line.remove_prefix(mark.size());
  }
  return Escaped(line, kReasonBytesMax);
}

// "LINE: invalid TOML: REASON". The reasons of toml11 4 name no key, so the line is quoted.
std::string DescribeSyntaxError(const toml::syntax_error& error) {
#if TOML11_VERSION_MAJOR >= 4
  std::string reason = Reason(error.what());
  size_t line = 1;
  if (!error.errors().empty() && !error.errors().front().locations().empty()) {
    const toml::source_location& where = error.errors().front().locations().front().first;
    line = LineOf(where);
    if (!where.lines().empty()) reason += ": " + Escaped(where.first_line(), kReasonBytesMax);
  }
#else
  const std::string reason = Reason(error.what());
  const size_t line = LineOf(error.location());
#endif
  return fmt::format("{}: invalid TOML: {}", line, reason);
}

// toml11 4 creates thread-local scanners as it needs them, and a program may open a client after
// their destructors have run. Another thread then parses the file. That cannot be the rule, because
// it would hang in a plugin's constructor; see base/per_thread.h.
thread_local bool scanners_are_destroyed = false;

// Thread-local destructors run in reverse order, so this one precedes those of all earlier parses.
// The same text needs no new scanner, and then no new destructor.
void WatchScanners(const std::string& parsed) {
  thread_local uint64_t last_hash = 0;
  const uint64_t hash = Xxh3(parsed);
  if (std::exchange(last_hash, hash) == hash) return;
  static char in_this_library = 0;
  abi::__cxa_thread_atexit([](void* /*unused*/) { scanners_are_destroyed = true; }, nullptr,
                           &in_this_library);
}

Result<toml::value> ParseToml(const std::string& file, const std::string& content) {
  try {
    std::istringstream in(content);
    const auto parse = [&] { return toml::parse(in, file); };
    return scanners_are_destroyed ? std::async(std::launch::async, parse).get() : parse();
  } catch (const toml::syntax_error& error) {
    return Fail(ErrorCode::kInvalidArgument, file + ":" + DescribeSyntaxError(error));
  } catch (const std::exception& error) {  // toml11 gives up on it
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("{}: invalid TOML: {}", file, Reason(error.what())));
  }
}

}  // namespace

size_t LineOf(const toml::source_location& where) {
#if TOML11_VERSION_MAJOR >= 4
  return where.first_line_number();
#else
  return where.line();
#endif
}

Result<toml::value> ReadTomlFile(const std::string& file) {
  ASSIGN_OR_RETURN(std::string content, ReadTextFile(file, kFileBytesMax));
  for (size_t at = 0; at < content.size(); ++at) {
    if (content[at] == '\r' && content[at + 1] != '\n') content[at] = '\n';  // CR alone ends a line
  }
  RETURN_IF_ERROR(CheckLines(file, content));
  RETURN_IF_ERROR(CheckStructure(file, content));
  Result<toml::value> parsed = ParseToml(file, content);
  if (TOML11_VERSION_MAJOR >= 4) WatchScanners(content);
  return parsed;
}

}  // namespace metaring::client
