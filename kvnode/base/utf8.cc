// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/utf8.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "kvnode/base/bytes.h"

namespace metaring {
namespace {

struct Utf8Character {
  char32_t code = 0;
  size_t length = 0;  // 0: not UTF-8
};

Utf8Character FirstCharacter(std::string_view text) {
  if (text.empty()) return {};
  const auto first = static_cast<uint8_t>(text.front());
  if (first < 0x80) return {first, 1};
  if (first < 0xC2 || first > 0xF4) return {};
  const size_t length = first < 0xE0 ? 2 : first < 0xF0 ? 3 : 4;
  if (text.size() < length) return {};
  char32_t code = first & (0x7FU >> length);
  for (const char c : text.substr(1, length - 1)) {
    const auto byte = static_cast<uint8_t>(c);
    if ((byte & 0xC0) != 0x80) return {};
    code = code << 6 | (byte & 0x3FU);
  }
  constexpr std::array<char32_t, 5> kShortest = {0, 0, 0x80, 0x800, 0x10000};
  const bool surrogate = code >= 0xD800 && code <= 0xDFFF;
  if (code < kShortest[length] || code > 0x10FFFF || surrogate) return {};
  return {code, length};
}

bool IsPrintable(char32_t code) {
  // The joiners U+200C and U+200D are not listed: Persian, Indic scripts and emoji need them.
  constexpr std::array<std::pair<char32_t, char32_t>, 12> kHidden = {{{0x00, 0x1F},
                                                                      {0x7F, 0x9F},
                                                                      {0xAD, 0xAD},
                                                                      {0x61C, 0x61C},
                                                                      {0x200B, 0x200B},
                                                                      {0x200E, 0x200F},
                                                                      {0x2028, 0x202E},
                                                                      {0x2060, 0x206F},
                                                                      {0xFDD0, 0xFDEF},
                                                                      {0xFEFF, 0xFEFF},
                                                                      {0xFFF9, 0xFFFB},
                                                                      {0xE0000, 0xE007F}}};
  if (code >= 0x20 && code < 0x7F) return true;
  if ((code & 0xFFFE) == 0xFFFE) return false;
  return std::none_of(kHidden.begin(), kHidden.end(), [code](const auto& range) {
    return code >= range.first && code <= range.second;
  });
}

}  // namespace

size_t Utf8Length(std::string_view text) {
  return FirstCharacter(text).length;
}

size_t PrintableLength(std::string_view text) {
  const Utf8Character first = FirstCharacter(text);
  return IsPrintable(first.code) ? first.length : 0;
}

std::string EscapedAscii(std::string_view raw) {
  std::string out;
  // A single byte outside ASCII is never valid UTF-8.
  for (size_t i = 0; i < raw.size(); ++i) out += Escaped(raw.substr(i, 1));
  return out;
}

std::string EscapedUtf8(std::string_view raw) {
  std::string out;
  while (!raw.empty()) {
    const size_t length = std::max<size_t>(Utf8Length(raw), 1);
    out += length > 1 ? std::string(raw.substr(0, length)) : Escaped(raw.substr(0, 1));
    raw.remove_prefix(length);
  }
  return out;
}

std::string_view TrimBlanks(std::string_view text) {
  constexpr std::array<std::string_view, 5> kBlanks = {" ", "\t", "\r", "\n", "\xC2\xA0"};
  for (size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : kBlanks) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

}  // namespace metaring
