// SPDX-License-Identifier: Apache-2.0
//
// Saves a replica's records to a text file in DIRECTORY/damaged before the replica is replaced.
#ifndef METARING_KVNODE_SERVER_MEMBER_SAVED_REPLICA_H_
#define METARING_KVNODE_SERVER_MEMBER_SAVED_REPLICA_H_

#include <string>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/store/store.h"

namespace metaring::server {

// `directory` is the data directory. Returns the path of the durable file, or an empty string if
// the replica has no records. kNoSpace, kIo.
Result<std::string> SaveReplica(const store::Store& store, const std::string& directory,
                                GroupId group);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_SAVED_REPLICA_H_
