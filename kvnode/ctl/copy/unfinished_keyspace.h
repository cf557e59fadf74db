// SPDX-License-Identifier: Apache-2.0
//
// UnfinishedKeyspace is the target of a restore or copy. While that command hangs, an operator can
// complete the keyspace with another one, or drop it and use its name again. The first command must
// then leave it alone.
#ifndef METARING_KVNODE_CTL_COPY_UNFINISHED_KEYSPACE_H_
#define METARING_KVNODE_CTL_COPY_UNFINISHED_KEYSPACE_H_

#include <string>

#include "kvnode/ctl/store.h"

namespace metaring::ctl {

// kUnavailable if the keyspace is still being filled.
Status CheckIsFinished(const client::KeyspaceInfo& keyspace);

// Its methods fail with kStale if the keyspace has been completed or replaced.
class UnfinishedKeyspace {
 public:
  // `store` outlives it.
  UnfinishedKeyspace(Store& store, const client::KeyspaceInfo& info)
      : store_(store), name_(info.name), id_(info.id) {}

  // Thread-safe.
  Status Check() const;
  Status Finish() const;
  Status Drop() const;

 private:
  Store& store_;
  const std::string name_;
  const KeyspaceId id_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_UNFINISHED_KEYSPACE_H_
