// SPDX-License-Identifier: Apache-2.0
//
// file_watch of thrift/files.thrift. The caller has checked the read grant. Each request opens a
// watcher at its cursor, so the node keeps nothing between requests but hints.
#ifndef METARING_FUSEFS_SERVICE_WATCH_METHOD_H_
#define METARING_FUSEFS_SERVICE_WATCH_METHOD_H_

#include <files_types.h>

#include <chrono>

#include "fusefs/events/file_watcher.h"

namespace metaring::fusefs::service {

// The wait ends before `deadline`.
Result<wire::FileWatchReply> Watch(FileWatcher::Parts parts, const wire::FileWatchRequest& request,
                                   std::chrono::steady_clock::time_point deadline);

}  // namespace metaring::fusefs::service

#endif  // METARING_FUSEFS_SERVICE_WATCH_METHOD_H_
