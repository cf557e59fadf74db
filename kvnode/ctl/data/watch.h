// SPDX-License-Identifier: Apache-2.0
//
// kvctl watch: prints the changes of a strong keyspace as they happen.
#ifndef METARING_KVNODE_CTL_DATA_WATCH_H_
#define METARING_KVNODE_CTL_DATA_WATCH_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddWatchCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_WATCH_H_
