// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/user_input.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "kvnode/base/utf8.h"

namespace metaring {
namespace {

// log2 of the unit.
std::optional<unsigned> ShiftOfUnit(std::string_view spelled) {
  std::string unit(spelled);
  for (char& c : unit) {
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  }
  if (unit.empty() || unit == "B") return 0;
  const size_t power = std::string_view("KMGTPE").find(unit.front());
  const std::string rest = unit.substr(1);
  if (power == std::string_view::npos) return std::nullopt;
  if (!rest.empty() && rest != "B" && rest != "I" && rest != "IB") return std::nullopt;
  return static_cast<unsigned>(10 * (power + 1));
}

// floor(0.DIGITS * 2^shift), exactly. No step overflows, because shift <= 60.
uint64_t ScaledFraction(std::string_view digits, unsigned shift) {
  uint64_t scaled = 0;
  for (auto digit = digits.rbegin(); digit != digits.rend(); ++digit) {
    scaled = (scaled + (static_cast<uint64_t>(*digit - '0') << shift)) / 10;
  }
  return scaled;
}

// Empty if the user has none.
std::string HomeDirectory() {
  if (const char* home = std::getenv("HOME"); home != nullptr && *home != '\0') return home;
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 4096> buffer{};
  ::getpwuid_r(::getuid(), &entry, buffer.data(), buffer.size(), &found);
  return found == nullptr ? "" : found->pw_dir;
}

}  // namespace

std::optional<uint64_t> ParseSize(std::string_view text) {
  text = TrimBlanks(text);
  if (text.starts_with('+')) text.remove_prefix(1);
  const bool hex = text.starts_with("0x") || text.starts_with("0X");
  if (hex) text.remove_prefix(2);
  uint64_t whole = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), whole, hex ? 16 : 10);
  if (error != std::errc()) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  std::string_view fraction;
  if (!hex && text.starts_with('.')) {
    text.remove_prefix(1);
    fraction = text.substr(0, text.find_first_not_of("0123456789"));
    if (fraction.empty()) return std::nullopt;
    text.remove_prefix(fraction.size());
  }
  const std::optional<unsigned> shift = ShiftOfUnit(TrimBlanks(text));
  if (!shift || whole > UINT64_MAX >> *shift) return std::nullopt;
  if (*shift == 0 && !fraction.empty()) return std::nullopt;
  return (whole << *shift) + ScaledFraction(fraction, *shift);
}

std::string ResolvePath(std::string_view path, const std::string& directory) {
  if (path.empty()) return "";
  const std::filesystem::path literal = std::filesystem::path(directory) / path;
  std::error_code ignored;
  if ((path == "~" || path.starts_with("~/")) && !std::filesystem::exists(literal, ignored)) {
    if (const std::string home = HomeDirectory(); !home.empty()) {
      return home + std::string(path.substr(1));
    }
  }
  return literal.string();
}

std::vector<std::string_view> SplitAtCommas(std::string_view text) {
  std::vector<std::string_view> items;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    items.push_back(TrimBlanks(text.substr(begin, end - begin)));
    begin = end + 1;
  }
  return items;
}

}  // namespace metaring
