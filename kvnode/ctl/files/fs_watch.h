// SPDX-License-Identifier: Apache-2.0
//
// `kvctl fs watch`.
#ifndef METARING_KVNODE_CTL_FILES_FS_WATCH_H_
#define METARING_KVNODE_CTL_FILES_FS_WATCH_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

Command AddFsWatch(CLI::App& fs);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_FS_WATCH_H_
