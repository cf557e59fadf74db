// SPDX-License-Identifier: Apache-2.0
//
// Reads a volume's usage for the status page and the metrics. It is a composition root like
// node_files.h, so that server/status need not know the volume format.
#ifndef METARING_KVNODE_SERVER_NODE_VOLUMES_H_
#define METARING_KVNODE_SERVER_NODE_VOLUMES_H_

#include "kvnode/base/clock.h"
#include "kvnode/client/kv.h"
#include "kvnode/server/status/volume_figures.h"

namespace metaring::server {

// The figures of `kvctl volume show`. Errors of fusefs::LoadVolume and of `kv`.
Result<VolumeFigures::Usage> ReadVolumeUsage(client::Kv& kv, const Clock& clock);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_NODE_VOLUMES_H_
