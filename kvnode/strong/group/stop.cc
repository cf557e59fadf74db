// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/stop.h"

#include <utility>

#include "kvnode/base/logging.h"

namespace metaring::strong {

void StopGroup(Shared& shared, Group& group, std::string reason) {
  if (group.core.stopped()) return;
  LogError("strong", "stopped the replica of group {:#x}: {}", group.id().value(), reason);
  group.core.Stop();
  shared.table.Stop(group.id(), std::move(reason));
  shared.Touch(group);
}

}  // namespace metaring::strong
