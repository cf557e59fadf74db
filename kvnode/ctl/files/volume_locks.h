// SPDX-License-Identifier: Apache-2.0
//
// `kvctl volume locks` and `kvctl volume evict`.
#ifndef METARING_KVNODE_CTL_FILES_VOLUME_LOCKS_H_
#define METARING_KVNODE_CTL_FILES_VOLUME_LOCKS_H_

#include <CLI/App.hpp>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

// Each declares its command in the group `volume`.
Command AddVolumeLocks(CLI::App& group);
Command AddVolumeEvict(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_VOLUME_LOCKS_H_
