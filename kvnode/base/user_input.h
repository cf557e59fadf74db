// SPDX-License-Identifier: Apache-2.0
//
// Sizes, paths and comma-separated lists as users type them. Every program parses them here, so a
// spelling that works in one works in all. The Python client mirrors this in user_input.py.
#ifndef METARING_KVNODE_BASE_USER_INPUT_H_
#define METARING_KVNODE_BASE_USER_INPUT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace metaring {

//   size   = number [blanks] [unit]                 "4096", "64K", "10GB", "10 GiB", "1.5T"
//   number = digits ["." digits] | "0x" hex digits
//   unit   = "B" | ("K" | "M" | "G" | "T" | "P" | "E") ["i"] ["B"]      in either case
//
// Every unit is a power of 1024, with or without the "i". A fraction needs a unit of K or more and
// is rounded down to whole bytes. Absent for any other text and for sizes over 2^64 - 1.
std::optional<uint64_t> ParseSize(std::string_view text);

// Replaces a leading "~/" (or a lone "~") with the user's home directory, and prefixes any other
// relative path with `directory`, if one is given. An empty path stays empty. If the path exists
// below a directory that is really named "~", that one is meant: it may hold the user's data.
std::string ResolvePath(std::string_view path, const std::string& directory = "");

// The items between commas, without surrounding blanks. Empty items are kept, so there is always at
// least one. The views point into `text`.
std::vector<std::string_view> SplitAtCommas(std::string_view text);

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_USER_INPUT_H_
