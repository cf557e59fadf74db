// SPDX-License-Identifier: Apache-2.0
//
// Checkup: everything that `kvctl doctor` looks at, gathered in a bounded time also when most nodes
// are down, and what is found in it. `kvctl debug bundle` has the same.
#ifndef METARING_KVNODE_CTL_OBSERVE_CHECKUP_H_
#define METARING_KVNODE_CTL_OBSERVE_CHECKUP_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/ctl/observe/local_mounts.h"
#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"
#include "kvnode/findings/snapshot_findings.h"
#include "kvnode/rpc/tls.h"

namespace metaring::ctl {

using findings::Finding;
using findings::NodeFacts;
using findings::Severity;

// So long before the own certificate expires it is warned of, in days.
inline constexpr int64_t kOwnExpiryDays = 30;

// One of the endpoints that the configuration names.
struct SeedFacts {
  client::Endpoint endpoint;
  std::optional<Error> error;  // it did not answer
  client::NodeHello hello;
  std::optional<client::ClusterMap> map;  // nothing: it is in no cluster yet
};

struct Checkup {
  std::vector<SeedFacts> seeds;
  std::optional<client::ClusterMap> map;  // the newest that a seed has; nothing: none has one
  std::vector<NodeFacts> nodes;           // those of the map, by id
  std::optional<rpc::TlsExpiry> expiry;   // of the own files; nothing: plain text
  rpc::TlsOptions files;                  // those
  std::vector<LocalMount> mounts;
  std::vector<findings::SnapshotFacts> snapshots;
  std::string software;     // "kvctl 0.1.0"
  int64_t now_seconds = 0;  // since 1970

  size_t Answering() const;  // of `nodes`
};

// kInvalidArgument: what says who this client is cannot be used. Whatever else is wrong is in it.
Result<Checkup> Examine(const client::RemoteOptions& options);

// What is wrong or will be, the problems first.
std::vector<Finding> FindingsOf(const Checkup& checkup);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_CHECKUP_H_
