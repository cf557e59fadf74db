// SPDX-License-Identifier: Apache-2.0
//
// The options of `fusefs -o`, as one table: what parses them, what --help prints and what the
// manual page must say.
#ifndef METARING_FUSEFS_MOUNT_SETUP_OPTIONS_H_
#define METARING_FUSEFS_MOUNT_SETUP_OPTIONS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

struct MountOptions {
  std::string volume;        // of an embedded store; empty: "default"
  std::string subdirectory;  // of the volume, that is mounted; empty: its root
  std::string snapshot;      // empty: the volume itself
  // Of the volume. Fixed at its creation, but for the two limits; unset: what it has, or the
  // default.
  std::optional<uint64_t> block_bytes;
  std::optional<uint64_t> small_bytes_max;
  std::optional<uint64_t> bytes_max;
  std::optional<uint64_t> inodes_max;

  bool read_only = false;
  bool may_create = true;  // the store and the volume; no option sets it
  bool restart = false;
  bool allow_other = false;
  bool suid = false;
  bool dev = false;
  bool exec = true;
  bool atime = true;          // relatime
  bool strict_atime = false;  // only with `atime`
  bool directory_atime = true;
  bool sync = false;
  bool dirsync = false;
  bool writeback = false;                   // changes are acknowledged before they are durable
  std::optional<uint64_t> writeback_bytes;  // the limit of those changes; unset: the default
  std::string rescue_directory;             // empty: the default of this user
  std::optional<uint64_t> rescue_bytes;     // unset: the default
  std::map<std::string, std::string> selinux_contexts;  // by option name; without quotes
  // Unset: long for an embedded store, whose single mounter's caches are exact; short for a
  // cluster.
  std::optional<double> attr_timeout_seconds;
  std::optional<double> entry_timeout_seconds;
  std::optional<double> negative_timeout_seconds;

  // Of a cluster: who this client is, and how long an operation may take.
  std::string config_file;  // kvctl.toml
  std::string read_mode;    // lease, read_index or stale; empty: as the file or the nodes say
  std::string ca_file;
  std::string certificate_file;
  std::string key_file;
  double op_timeout_seconds = 30;
  // How long an operation is tried: soft, until op_timeout; hard, until it is answered. Unset:
  // soft.
  std::optional<bool> hard;
  double lease_seconds = 20;  // of the session; how long others wait for this mount
  bool delegation = true;     // the mount takes leases
  bool local_locks = false;   // flock and fcntl locks hold within this mount only
  bool cluster_locks = true;  // they hold across mounts; with neither they fail

  std::string fsname;  // empty: SOURCE
  std::string subtype = "fusefs";
  std::string metrics;   // ADDRESS:PORT; empty: none
  std::string log_file;  // empty: stderr, and the system's log when in the background
  LogLevel log_level = LogLevel::kInfo;
  // Those that wait leave their requests to fibers; more than can run at once only helps reads that
  // miss the page cache. 0: twice the processors, at least 4, at most 16.
  uint32_t threads = 0;
};

enum class OptionKind {
  kFlag,  // no value
  kText,
  kBytes,  // a number with K, M, G or T (1024)
  kNumber,
  kSeconds,
};

struct OptionInfo {
  std::string_view name;
  OptionKind kind;
  std::string_view default_text;  // as --help shows it; empty: none
  std::string_view help;
};
// In the order of --help.
const std::vector<OptionInfo>& MountOptionTable();

// What becomes of options that nobody knows: skipping them is for those who ask for that.
enum class Unknown { kRefused, kSkipped };

// "a,b=c,..." as mount(8) gives it (a comma in a value is written as "\,"), onto `options`; later
// ones win. kInvalidArgument names the option.
Status ParseMountOptions(std::string_view text, MountOptions& options,
                         Unknown unknown = Unknown::kRefused);
// A value as it is written in there.
std::string EscapedOption(std::string_view value);
// The same for `fusefs check`, which knows those that say where the volume is, and refuses others.
Status ParseCheckOptions(std::string_view text, MountOptions& options);

// A number with an optional K, M, G, T; nothing for anything else or more than 64 bits.
std::optional<uint64_t> ParseBytes(std::string_view text);

// The table as text, for --help.
std::string DescribeMountOptions();
std::string DescribeCheckOptions();

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_OPTIONS_H_
