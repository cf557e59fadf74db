// SPDX-License-Identifier: Apache-2.0
//
// SIGTERM, SIGINT and SIGHUP, which end a mount. They stay blocked, and one thread waits for them.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_ENDING_SIGNALS_H_
#define METARING_FUSEFS_MOUNT_KERNEL_ENDING_SIGNALS_H_

#include <csignal>

namespace metaring::fusefs::mount {

sigset_t EndingSignals();
// Call it before threads start.
void BlockEndingSignals();
bool IsEndingSignalPending();

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_ENDING_SIGNALS_H_
