// SPDX-License-Identifier: Apache-2.0
//
// UTF-8 (RFC 3629) for text that users write and read. Nothing here depends on the locale.
#ifndef METARING_KVNODE_BASE_UTF8_H_
#define METARING_KVNODE_BASE_UTF8_H_

#include <cstddef>
#include <string>
#include <string_view>

namespace metaring {

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// The length in bytes of the first character of `text`; 0 if that is not valid UTF-8.
size_t Utf8Length(std::string_view text);

// The same, but also 0 for characters that can move the cursor, reorder a line or hide in it:
// controls, line separators, bidirectional overrides, invisible spaces and noncharacters.
size_t PrintableLength(std::string_view text);

// Like Escaped (bytes.h), but never cut, and every byte outside ASCII becomes \xHH. For output that
// programs read.
std::string EscapedAscii(std::string_view raw);

// The same, but valid UTF-8 stays as it is. For file names in JSON.
std::string EscapedUtf8(std::string_view raw);

// `text` without spaces, tabs, line ends and no-break spaces at either end.
std::string_view TrimBlanks(std::string_view text);

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_UTF8_H_
