// SPDX-License-Identifier: Apache-2.0
//
// Reads a file of TOML (toml.io, 1.0) for those that take options from it.
#ifndef METARING_KVNODE_CLIENT_CONFIG_TOML_FILE_H_
#define METARING_KVNODE_CLIENT_CONFIG_TOML_FILE_H_

#include <string>
#include <toml.hpp>

#include "kvnode/base/result.h"

namespace metaring::client {

// The root table. kNotFound when the file cannot be read; kInvalidArgument when it is not UTF-8,
// not TOML, or over a limit (1 MiB, lines of 128 KiB, 16 levels of nesting, 20,000 keys and
// values), with "FILE:LINE: " first where a line is at fault.
Result<toml::value> ReadTomlFile(const std::string& file);

// The line on which `where` begins, counted from 1, with toml11 3 or 4.
size_t LineOf(const toml::source_location& where);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_CONFIG_TOML_FILE_H_
