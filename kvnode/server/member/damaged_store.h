// SPDX-License-Identifier: Apache-2.0
//
// What a node does about an unreadable page of data.mdb. LMDB cannot write around such a page, so
// the file is replaced, and that is only possible while nothing has it open:
//
//   1. Whoever meets the page creates the file DAMAGED, and the process executes itself again.
//   2. The start copies what is readable to a new data.mdb and marks the replicas that lost
//   records.
//      They serve nothing until a snapshot has replaced them (strong/group/renewal.h).
//   3. If it cannot be told what was lost, all data is moved aside, and the cluster takes the node
//      back as one with an empty directory. Without two other nodes, the node refuses to start.
//
// Nothing is deleted: the old files are kept in DIRECTORY/damaged until the operator removes them.
// Each step can be repeated after a crash.
#ifndef METARING_KVNODE_SERVER_MEMBER_DAMAGED_STORE_H_
#define METARING_KVNODE_SERVER_MEMBER_DAMAGED_STORE_H_

#include <cstdint>
#include <string>

#include "kvnode/base/result.h"
#include "kvnode/server/config/config.h"
#include "kvnode/store/store.h"

namespace metaring::server {

// Step 1. Without Config::restart_command it returns, and the next start repairs.
store::DamageHandler DamageHandlerOf(const Config& config);

// Steps 2 and 3, before the directory is opened; nothing if it is not marked as damaged.
// kCorrupt, kNoSpace, kBusy, kIo.
Status RepairDirectory(const Config& config);

// Whether step 3 has happened here: then the node belongs to a cluster and must not create one.
bool WasSetAside(const std::string& directory);

// DIRECTORY/damaged.
std::string SetAsidePath(const std::string& directory);
// Disk space taken by the files below `path`; zero if there are none.
uint64_t BytesBelow(const std::string& path);
// Disk space taken by data.mdb and the log.
uint64_t DataBytes(const std::string& directory);

// `prefix`, the time in UTC and `suffix`: a name that `directory` does not have yet.
std::string NewSetAsideName(const std::string& directory, const std::string& prefix,
                            const std::string& suffix);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_DAMAGED_STORE_H_
