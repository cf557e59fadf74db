// SPDX-License-Identifier: Apache-2.0
//
// Modes and times as users give them to `kvctl fs`. Errors are kInvalidArgument.
//
//   time = "now" | ["@"] seconds [fraction] | date [("T" | " ") clock] [zone]
//   date = YYYY-MM-DD     clock = HH:MM [":" SS [fraction]]     fraction = "." one to nine digits
//   zone = [" "] ("Z" | "UTC" | ("+" | "-") HH [[":"] MM])      without it, the local time zone
#ifndef METARING_KVNODE_CTL_FILES_FS_VALUES_H_
#define METARING_KVNODE_CTL_FILES_FS_VALUES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fusefs/meta/inode.h"
#include "kvnode/base/result.h"

namespace metaring::ctl {

// `fallback` for an empty text.
Result<uint32_t> ParseMode(const std::string& octal, uint32_t fallback);
// Nothing for an empty text.
Result<std::optional<fusefs::Time>> ParseTime(std::string_view option, std::string_view text);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_FS_VALUES_H_
