// SPDX-License-Identifier: Apache-2.0
//
// Turns a command line into the settings of a daemon.
#ifndef METARING_FUSEFS_MOUNT_SETUP_MOUNT_PLAN_H_
#define METARING_FUSEFS_MOUNT_SETUP_MOUNT_PLAN_H_

#include <string>
#include <vector>

#include "fusefs/mount/setup/options.h"
#include "fusefs/mount/setup/source.h"

namespace metaring::fusefs::mount {

// What the command line says, whichever it is.
struct Wish {
  bool foreground = false;
  std::vector<std::string> options;
  Unknown unknown = Unknown::kRefused;
  std::string source;
  std::string mountpoint;
  std::string config_file;  // for a cluster's volume whose options do not say who this client is
};

// Checked, and with absolute paths.
struct MountPlan {
  MountOptions options;
  std::vector<std::string> option_texts;  // which give the same options in any directory
  std::string program;                    // as this one was called, with its symbolic links
  std::string fsname;
  Source source;
  std::string mountpoint;
};

// Refuses options that do not apply to this kind of source.
Status CheckOptions(const Source& source, const MountOptions& options);
// Fills in all but the program and the mountpoint.
Result<MountPlan> ParsePlan(const std::string& source, const std::vector<std::string>& options,
                            Unknown unknown);
// Checks all that does not need the store, and removes a dead mount from the mountpoint.
Result<MountPlan> Prepare(const Wish& wish);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_MOUNT_PLAN_H_
