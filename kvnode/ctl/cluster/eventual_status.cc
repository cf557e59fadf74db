// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/eventual_status.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "kvnode/ctl/cluster/policy_text.h"
#include "kvnode/findings/cluster_findings.h"
#include "kvnode/placement/eventual_move.h"

namespace metaring::ctl {

std::string EventualLines(const client::ClusterMap& map,
                          const std::vector<findings::NodeFacts>& nodes) {
  client::EventualStatus total;
  std::chrono::seconds oldest{1};
  bool any = false;
  bool all_agreed = true;
  for (const findings::NodeFacts& facts : nodes) {
    if (!facts.status || !facts.status->eventual) continue;
    const client::EventualStatus& status = *facts.status->eventual;
    any = true;
    total.hints += status.hints;
    total.hint_bytes += status.hint_bytes;
    total.incoming += status.incoming;
    total.outgoing += status.outgoing;
    all_agreed = all_agreed && status.agreed_at;
    if (!status.agreed_at) continue;
    const auto age = facts.status->clock - *status.agreed_at;
    oldest = std::max(oldest, std::chrono::ceil<std::chrono::seconds>(age));
  }
  if (!any) return "";
  std::string text = fmt::format(
      "eventual   {} hints pending ({}), {}\n", total.hints, findings::ShownBytes(total.hint_bytes),
      all_agreed ? fmt::format("replicas last agreed {} ago", DurationText(oldest.count() * 1000))
                 : "not all replicas have been compared yet");
  if (!placement::IsEventualSettled(map) || total.incoming + total.outgoing > 0) {
    text += fmt::format("moving     eventual slots: {} to refill, {} to hand over\n",
                        total.incoming, total.outgoing);
  }
  return text;
}

}  // namespace metaring::ctl
