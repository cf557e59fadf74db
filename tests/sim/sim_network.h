// SPDX-License-Identifier: Apache-2.0
//
// SimNetwork: the ways between nodes. As it is made it brings everything, in order, after the same
// short time; by its weather it loses, doubles, delays and so reorders; and each way can be cut by
// itself, so that one node hears another that does not hear it.
#ifndef METARING_TESTS_SIM_SIM_NETWORK_H_
#define METARING_TESTS_SIM_SIM_NETWORK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "kvnode/base/ids.h"
#include "kvnode/base/random.h"
#include "kvnode/strong/group/peer_message.h"
#include "tests/sim/virtual_time.h"

namespace metaring::sim {

// Of `one_in`, zero means never.
struct Weather {
  Lag delay{300'000, 300'000};
  uint32_t lost_one_in = 0;
  uint32_t doubled_one_in = 0;
  uint32_t late_one_in = 0;
  Lag late;  // that those take in addition
};

// One caller.
class SimNetwork {
 public:
  using Receiver = std::function<void(NodeId from, strong::PeerMessage&& message)>;

  SimNetwork(VirtualTime& time, uint64_t seed) : time_(time), random_(seed) {}

  void Attach(NodeId node, Receiver receiver) { receivers_[node] = std::move(receiver); }
  void Send(NodeId from, NodeId to, strong::PeerMessage&& message);
  // Anything else, which arrives at most once.
  void Carry(NodeId from, NodeId to, VirtualTime::Task arrives);

  // One way only.
  void Cut(NodeId from, NodeId to) { cuts_.emplace(from, to); }
  void Mend(NodeId from, NodeId to) { cuts_.erase({from, to}); }
  void MendAll() { cuts_.clear(); }
  bool IsCut(NodeId from, NodeId to) const { return cuts_.contains({from, to}); }

  Weather weather;
  // Sees each message as it leaves; false: it is lost.
  std::function<bool(NodeId from, NodeId to, strong::PeerMessage& message)> filter;
  uint64_t messages = 0;
  std::map<NodeId, uint64_t> sent_by;  // with Send or Carry

 private:
  bool Happens(uint32_t one_in) { return one_in != 0 && random_.OneIn(one_in); }
  int64_t Delay();

  VirtualTime& time_;
  Random random_;
  std::map<NodeId, Receiver> receivers_;
  std::set<std::pair<NodeId, NodeId>> cuts_;  // from, to
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_NETWORK_H_
