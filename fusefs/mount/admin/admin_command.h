// SPDX-License-Identifier: Apache-2.0
//
// `fusefs status`, `fusefs trace` and `fusefs upgrade`.
#ifndef METARING_FUSEFS_MOUNT_ADMIN_ADMIN_COMMAND_H_
#define METARING_FUSEFS_MOUNT_ADMIN_ADMIN_COMMAND_H_

#include <string_view>

namespace metaring::fusefs::mount {

bool IsAdminCommand(std::string_view command);
// argv[0] is the command. Returns the exit status.
int RunAdminCommand(int argc, char** argv);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_ADMIN_ADMIN_COMMAND_H_
