// SPDX-License-Identifier: Apache-2.0
//
// `mount.metaring`, which is fusefs under another name: how mount(8) mounts what fstab(5) has as
// type metaring. It is called as that page says under EXTERNAL HELPERS:
//
//   mount.metaring SOURCE MOUNTPOINT [-sfnv] [-o OPTIONS] [-t TYPE]
//
// SOURCE is written as for other filesystems of a network, HOST[:PORT][,HOST[:PORT]...]:/VOLUME, or
// as fusefs has it. mount(8), findmnt(8) and df(1) show it as it was written, so that `mount -a`
// knows what is mounted.
#ifndef METARING_FUSEFS_MOUNT_SETUP_MOUNT_COMMAND_H_
#define METARING_FUSEFS_MOUNT_SETUP_MOUNT_COMMAND_H_

#include <string>
#include <string_view>
#include <vector>

#include "fusefs/mount/setup/options.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

// What a mount of a cluster's volume goes by whose options name neither a configuration nor
// certificates.
inline constexpr char kMountConfigFile[] = "/etc/metaring/mount.toml";

struct MountCommand {
  std::string source;  // as fusefs has it
  std::string mountpoint;
  // Later ones win: first what such mounts have by default, then those of -o.
  std::vector<std::string> options;
  Unknown unknown = Unknown::kRefused;  // -s: skipped
  bool fake = false;                    // -f: look whether it can be, and mount nothing
  bool verbose = false;                 // -v
};

// Whether a program of this name (argv[0]) was called by mount(8).
bool IsMountCommand(std::string_view program);

// kInvalidArgument for a wrong line.
Result<MountCommand> ParseMountCommand(int argc, char** argv);

// "node-a,node-b:7500:/home" as "node-a:7400,node-b:7500/home"; anything else as it is.
std::string SourceOfFstab(const std::string& text);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_MOUNT_COMMAND_H_
