// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/permissions.h"

#include <sys/stat.h>

#include <array>
#include <charconv>

namespace metaring::fusefs::search {
namespace {

constexpr uint32_t kPermissionBits = 07777;

// Takes the leading letters of `text`, and returns the union of their bits.
template <size_t kCount>
uint32_t TakeLetters(std::string_view& text, std::string_view letters,
                     const std::array<uint32_t, kCount>& bits) {
  uint32_t all = 0;
  for (; !text.empty() && letters.find(text.front()) != letters.npos; text.remove_prefix(1)) {
    all |= bits.at(letters.find(text.front()));
  }
  return all;
}

// Takes what follows an operator. `mode` has the bits so far.
uint32_t TakeOperand(std::string_view& text, uint32_t mode, bool is_directory) {
  const size_t copied = text.empty() ? text.npos : std::string_view("ogu").find(text.front());
  if (copied != text.npos) {
    text.remove_prefix(1);
    return (mode >> (3 * copied) & 7) * 0111;
  }
  const uint32_t search = is_directory || (mode & 0111) != 0 ? 0111 : 0;
  return TakeLetters<6>(text, "rwxXst", {0444, 0222, 0111, search, S_ISUID | S_ISGID, S_ISVTX});
}

std::optional<uint32_t> ParseClauses(std::string_view text, bool is_directory) {
  uint32_t mode = 0;
  for (;; text.remove_prefix(1)) {
    uint32_t who = TakeLetters<4>(text, "ugoa", {04700, 02070, 01007, kPermissionBits});
    if (who == 0) who = kPermissionBits;
    do {
      if (text.find_first_of("+-=") != 0) return std::nullopt;
      const char action = text.front();
      text.remove_prefix(1);
      const uint32_t bits = TakeOperand(text, mode, is_directory) & who;
      if (action == '=') mode &= ~who;
      mode = action == '-' ? mode & ~bits : mode | bits;
    } while (!text.empty() && text.front() != ',');
    if (text.empty()) return mode;
  }
}

std::optional<uint32_t> ParseBits(std::string_view text, bool is_directory) {
  uint32_t bits = 0;
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), bits, 8);
  if (parsed.ptr == text.data()) return ParseClauses(text, is_directory);
  const bool is_whole = parsed.ec == std::errc() && parsed.ptr == text.data() + text.size();
  return is_whole && bits <= kPermissionBits ? std::optional(bits) : std::nullopt;
}

}  // namespace

std::optional<PermissionTest> PermissionTest::Parse(std::string_view text) {
  PermissionTest test;
  if (text.starts_with('-') || text.starts_with('/')) {
    test.kind_ = text.front() == '-' ? Kind::kAll : Kind::kAny;
    text.remove_prefix(1);
  }
  const std::optional<uint32_t> of_files = ParseBits(text, false);
  const std::optional<uint32_t> of_directories = ParseBits(text, true);
  if (!of_files || !of_directories) return std::nullopt;
  test.of_files_ = *of_files;
  test.of_directories_ = *of_directories;
  return test;
}

bool PermissionTest::Passes(uint32_t mode) const {
  const uint32_t bits = S_ISDIR(mode) ? of_directories_ : of_files_;
  if (kind_ == Kind::kExactly) return (mode & kPermissionBits) == bits;
  return kind_ == Kind::kAll ? (mode & bits) == bits : bits == 0 || (mode & bits) != 0;
}

}  // namespace metaring::fusefs::search
