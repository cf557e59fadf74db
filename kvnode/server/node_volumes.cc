// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/node_volumes.h"

#include "fusefs/ops/ops.h"
#include "fusefs/ops/sessions.h"

namespace metaring::server {

Result<VolumeFigures::Usage> ReadVolumeUsage(client::Kv& kv, const Clock& clock) {
  ASSIGN_OR_RETURN(const fusefs::Volume volume, fusefs::LoadVolume(kv));
  fusefs::InoAllocator inos(kv);
  fusefs::UsageLedger ledger;
  ASSIGN_OR_RETURN(const auto usage, fusefs::StatVolume({kv, volume, inos, ledger, clock}));
  ASSIGN_OR_RETURN(const fusefs::Sessions mounts, fusefs::ListSessions(kv));
  return VolumeFigures::Usage{usage.bytes_used, usage.inodes_used, volume.options.bytes_max,
                              volume.options.inodes_max, mounts.size()};
}

}  // namespace metaring::server
