// SPDX-License-Identifier: Apache-2.0
//
// What a mount refuses after it has lost locks (fusefs/locks/README.md, "Fencing"). The request
// loop asks here before it runs a handler, so that no handler can forget it.
#ifndef METARING_FUSEFS_MOUNT_HANDLERS_LOCK_FILTER_H_
#define METARING_FUSEFS_MOUNT_HANDLERS_LOCK_FILTER_H_

#include "fusefs/mount/filesystem/filesystem.h"
#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

// Filesystem::locks must be set.
// `request` is a message of linux/fuse.h. A change waits while the session may have expired.
Status AdmitUnderLocks(Filesystem& filesystem, ByteView request);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDLERS_LOCK_FILTER_H_
