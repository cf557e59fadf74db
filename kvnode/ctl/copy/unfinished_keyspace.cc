// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/copy/unfinished_keyspace.h"

#include <fmt/format.h>

#include "kvnode/client/remote/remote_admin.h"

namespace metaring::ctl {

Status CheckIsFinished(const client::KeyspaceInfo& keyspace) {
  if (keyspace.options.filled_from == 0) return {};
  return Fail(
      ErrorCode::kUnavailable,
      fmt::format("keyspace \"{}\" is incomplete: a restore or copy into it has not finished",
                  keyspace.name));
}

Status UnfinishedKeyspace::Check() const {
  client::RemoteCluster* const cluster = store_.cluster();
  if (cluster == nullptr) return {};  // this process has locked the directory
  ASSIGN_OR_RETURN(const client::KeyspaceInfo now,
                   client::RemoteAdmin(*cluster).FindKeyspace(name_, cluster->DefaultDeadline(),
                                                              client::Unconfirmed::kRefused));
  if (now.id == id_ && now.options.filled_from != 0) return {};
  return Fail(ErrorCode::kStale,
              fmt::format("another command has completed or replaced \"{}\"", name_));
}

// These two call Check because nodes before 0.3.0 ignore the id in the request.
Status UnfinishedKeyspace::Finish() const {
  client::RemoteCluster* const cluster = store_.cluster();
  if (cluster == nullptr) return store_.Finish(name_);
  RETURN_IF_ERROR(Check());
  return client::RemoteAdmin(*cluster).FinishKeyspace(name_, cluster->DefaultDeadline(), id_);
}

Status UnfinishedKeyspace::Drop() const {
  client::RemoteCluster* const cluster = store_.cluster();
  if (cluster == nullptr) return store_.Drop(name_);
  RETURN_IF_ERROR(Check());
  return client::RemoteAdmin(*cluster).DropKeyspace(name_, cluster->DefaultDeadline(), id_);
}

}  // namespace metaring::ctl
