// SPDX-License-Identifier: Apache-2.0
//
// Connection: what each process of a mount holds, and how it starts another one with that.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_CONNECTION_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_CONNECTION_H_

#include <sys/types.h>

#include <optional>

#include "fusefs/mount/handover/channel.h"
#include "fusefs/mount/handover/format.h"

namespace metaring::fusefs::mount {

struct Connection {
  MountRecord record;
  Descriptor fuse;     // the kernel aborts the mount when its last descriptor is closed
  Channel lifeline;    // between the daemons and the supervisor; none without one
  Descriptor journal;  // only with -o restart

  // True after an unmount or an abort.
  bool HasEnded() const;
  // `their_lifeline` takes the place of `lifeline`.
  Status SendTo(const Channel& channel, MessageKind kind, const Channel& their_lifeline,
                uint64_t number = 0) const;
  static Result<Connection> From(Message& message);
};

// `fusefs --inherit=FD SOURCE MOUNTPOINT` reads its Connection from that channel. The other two
// arguments are only for ps(1).
inline constexpr std::string_view kInheritOption = "--inherit=";

Result<pid_t> SpawnHeir(const std::string& program, const MountRecord& record,
                        const Channel& channel);
// Replaces this process by an open program. Returns only on error.
Error BecomeHeir(const MountRecord& record, const Channel& channel, const Descriptor& program);

// The status as waitpid(2) gives it. Nothing if the child has not exited within `timeout`: a thread
// that notifies the kernel can outlive SIGKILL until the mount is served again.
std::optional<int> AwaitExit(pid_t child, std::chrono::milliseconds timeout);
// "exited with status 1"
std::string DescribeExit(std::optional<int> status);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_CONNECTION_H_
