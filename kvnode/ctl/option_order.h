// SPDX-License-Identifier: Apache-2.0
//
// CLI11 accepts a command's options only after its name. kvctl also accepts the options that say
// where the store is, and how to print, before it.
#ifndef METARING_KVNODE_CTL_OPTION_ORDER_H_
#define METARING_KVNODE_CTL_OPTION_ORDER_H_

#include <CLI/App.hpp>
#include <span>
#include <string>
#include <vector>

#include "kvnode/base/result.h"

namespace metaring::ctl {

// `words` are the arguments without the program's name. Returns them with those options moved to
// just after the last word of the command's name.
std::vector<std::string> MoveOptionsAfterCommand(const CLI::App& root,
                                                 std::span<const std::string> words);

// After "--name=", CLI11 takes the next word as the value. This gives the option an empty value
// instead, or fails with kInvalidArgument if it has no use for one.
Result<std::vector<std::string>> SplitEmptyValues(const CLI::App& root,
                                                  std::span<const std::string> words);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OPTION_ORDER_H_
