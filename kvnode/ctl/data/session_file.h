// SPDX-License-Identifier: Apache-2.0
//
// The file of `--session`: one line with a session token, shared by the commands of a script.
#ifndef METARING_KVNODE_CTL_DATA_SESSION_FILE_H_
#define METARING_KVNODE_CTL_DATA_SESSION_FILE_H_

#include <string>

#include "kvnode/base/result.h"
#include "kvnode/client/eventual/read_session.h"

namespace metaring::ctl {

// Merges the file into `session` and writes the result back, under a lock. A missing or empty file
// is a new session. kInvalidArgument, and the file is unchanged, if it holds anything else.
Status SyncSessionFile(const std::string& path, client::ReadSession& session);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_SESSION_FILE_H_
