// SPDX-License-Identifier: Apache-2.0
//
// What the processes of one mount tell each other. The next release must read it, so any change
// needs a new version and a fixture (tests/unit/fusefs/mount/handover_format_test.cc).
//
//   payload = version value
//   value   = varint                 a number, an id, a flag or an enum; signed ones as unsigned
//           | length(varint) byte*   a string
//           | count(varint) value*   a list or a map
//           | value*                 a pair, or the fields of a struct as format.cc lists them
//
// Example: in version 1, the Place {1, "a"} is 01 01 61.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_FORMAT_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_FORMAT_H_

#include <string>
#include <vector>

#include "fusefs/mount/kernel/request_gate.h"
#include "fusefs/vfs/succession.h"

namespace metaring::fusefs::mount {

// It also covers the messages (channel.h) and the layout of the CrashJournal.
inline constexpr uint32_t kHandoverFormat = 1;

// What stays the same for the life of a mount, but for `crashes` and `nodes`.
struct MountRecord {
  uint32_t first_format = kHandoverFormat;  // of the daemon that answered INIT
  std::string program;                      // the path of the installed fusefs
  std::string source;
  std::string mountpoint;
  std::vector<std::string> options;  // with absolute paths
  std::string volume_identity;       // a volume or snapshot can be replaced under its name
  Ino root;
  bool has_leases = false;
  uint64_t device = 0;
  Bytes init;  // the kernel's request
  uint64_t crashes = 0;
  std::string cluster_id{};  // another cluster may have taken over an address in `source`
  // The addresses of some current nodes. Those in `source` may all have been replaced.
  std::vector<std::string> nodes{};
};

// What a daemon leaves to its successor.
struct Handover {
  vfs::SavedCore core;
  UnansweredRequests unanswered;     // the descriptors are not encoded
  std::vector<uint64_t> dead_nodes;  // crash_guard.h
};

// Decoding fails with kFormatMismatch or kCorrupt.
Bytes EncodeMountRecord(const MountRecord& record);
Result<MountRecord> DecodeMountRecord(ByteView payload);
Bytes EncodeHandover(const Handover& handover);
Result<Handover> DecodeHandover(ByteView payload);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_FORMAT_H_
