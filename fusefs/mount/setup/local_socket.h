// SPDX-License-Identifier: Apache-2.0
//
// The sockets on which commands reach a mount's daemon. They are abstract, non-blocking, keep
// message boundaries, and are named SERVICE/DEVICE. Both sides check the other's user.
#ifndef METARING_FUSEFS_MOUNT_SETUP_LOCAL_SOCKET_H_
#define METARING_FUSEFS_MOUNT_SETUP_LOCAL_SOCKET_H_

#include <sys/types.h>

#include <chrono>
#include <optional>
#include <string_view>

#include "kvnode/base/descriptor.h"

namespace metaring::fusefs::mount {

// None if the name is taken.
Descriptor ListenForMount(std::string_view service, uint64_t device);
// Nothing if no daemon of that user listens.
std::optional<Descriptor> ConnectForMount(std::string_view service, uint64_t device, uid_t owner);
bool PeerIsRootOr(const Descriptor& socket, uid_t user);
bool AwaitReadable(const Descriptor& socket, std::chrono::milliseconds timeout);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_SETUP_LOCAL_SOCKET_H_
