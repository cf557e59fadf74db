// SPDX-License-Identifier: Apache-2.0
//
// Parses JSON that users write. The library alone keeps the last of two members with the same
// name and stops at a NUL byte, both silently, and its values recurse when they are copied.
#ifndef METARING_KVNODE_CTL_DATA_STRICT_JSON_H_
#define METARING_KVNODE_CTL_DATA_STRICT_JSON_H_

#include <cstddef>
#include <nlohmann/json_fwd.hpp>
#include <string_view>

#include "kvnode/base/result.h"

namespace metaring::ctl {

inline constexpr size_t kJsonDepthMax = 16;

// Skips a UTF-8 byte order mark. kInvalidArgument for a syntax error (with line and column), a NUL
// byte, a duplicate member, or nesting deeper than kJsonDepthMax.
Result<nlohmann::json> ParseStrictJson(std::string_view text);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_STRICT_JSON_H_
