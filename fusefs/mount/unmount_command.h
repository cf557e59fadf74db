// SPDX-License-Identifier: Apache-2.0
//
// `fusefs unmount`, which umount(8) runs as umount.fuse.fusefs or umount.fuse.metaring. It
// unmounts, and then waits until the daemon has stored or saved all changes (control_socket.h).
#ifndef METARING_FUSEFS_MOUNT_UNMOUNT_COMMAND_H_
#define METARING_FUSEFS_MOUNT_UNMOUNT_COMMAND_H_

#include <string_view>

namespace metaring::fusefs::mount {

// Whether the program was called by one of umount(8)'s names for it.
bool IsUnmountHelper(std::string_view program);
// Returns the exit status.
int RunUnmount(int argc, char** argv);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_UNMOUNT_COMMAND_H_
