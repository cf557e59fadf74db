// SPDX-License-Identifier: Apache-2.0
//
// `kvctl fs import`.
#ifndef METARING_KVNODE_CTL_FILES_FS_IMPORT_H_
#define METARING_KVNODE_CTL_FILES_FS_IMPORT_H_

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

Command AddFsImport(CLI::App& fs);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_FS_IMPORT_H_
