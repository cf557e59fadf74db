// SPDX-License-Identifier: Apache-2.0
//
// The status page of a node: "/", for people, and "/status.json", which it is made of, for
// programs. It has what the node knows anyway: the numbers of /metrics, its view of the cluster
// (cluster_sight.h), and what `kvctl doctor` would say of that. kvnode(8) names the fields.
//
// The page is a few files (page/) in the binary. It loads nothing from elsewhere and changes
// nothing.
#ifndef METARING_KVNODE_SERVER_STATUS_STATUS_PAGE_H_
#define METARING_KVNODE_SERVER_STATUS_STATUS_PAGE_H_

#include <functional>

#include "kvnode/http/listener.h"
#include "kvnode/server/status/operators.h"
#include "kvnode/server/status/status_findings.h"

namespace metaring::server {

// `numbers` gives those of now. All that `parts` has outlives `pages`.
void AddStatusPage(http::Listener& pages, const Operators::Parts& parts,
                   std::function<Numbers()> numbers);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_STATUS_PAGE_H_
