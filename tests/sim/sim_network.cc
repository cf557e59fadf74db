// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_network.h"

#include <memory>

#include "kvnode/base/check.h"

namespace metaring::sim {

int64_t SimNetwork::Delay() {
  const int64_t delay_ns = weather.delay.Draw(random_);
  return Happens(weather.late_one_in) ? delay_ns + weather.late.Draw(random_) : delay_ns;
}

void SimNetwork::Send(NodeId from, NodeId to, strong::PeerMessage&& message) {
  ++sent_by[from];
  CHECK(IsSane(message));
  ++messages;
  if (filter && !filter(from, to, message)) return;
  if (IsCut(from, to) || Happens(weather.lost_one_in)) return;
  const auto shared = std::make_shared<const strong::PeerMessage>(std::move(message));
  for (int copies = Happens(weather.doubled_one_in) ? 2 : 1; copies > 0; --copies) {
    time_.In(Delay(),
             [this, from, to, shared] { receivers_.at(to)(from, strong::PeerMessage(*shared)); });
  }
}

void SimNetwork::Carry(NodeId from, NodeId to, VirtualTime::Task arrives) {
  ++sent_by[from];
  if (IsCut(from, to) || Happens(weather.lost_one_in)) return;
  time_.In(Delay(), std::move(arrives));
}

}  // namespace metaring::sim
