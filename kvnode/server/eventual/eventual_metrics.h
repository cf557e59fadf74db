// SPDX-License-Identifier: Apache-2.0
//
// The metrics of a node's eventual keyspaces.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_METRICS_H_
#define METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_METRICS_H_

#include "kvnode/metrics/families.h"
#include "kvnode/server/eventual/eventual_summary.h"

namespace metaring::server {

void AddEventualMetrics(metrics::Families& families, const EventualSummary& summary);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_METRICS_H_
