// SPDX-License-Identifier: Apache-2.0
//
// The message for a command line that does not parse. CLI11 reports a mistyped command as "A
// subcommand is required"; this names the word and lists the commands that exist at that level.
#ifndef METARING_KVNODE_CTL_USAGE_ERROR_H_
#define METARING_KVNODE_CTL_USAGE_ERROR_H_

#include <CLI/App.hpp>
#include <string>

namespace metaring::ctl {

// For CLI::App::failure_message. `root` is the parser after it has thrown `error`.
std::string DescribeUsageError(const CLI::App* root, const CLI::Error& error);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_USAGE_ERROR_H_
