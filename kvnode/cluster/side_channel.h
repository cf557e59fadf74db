// SPDX-License-Identifier: Apache-2.0
//
// SideChannel: a further connection to a peer, for traffic that must not share the connection of
// the Raft messages. It connects on its first call. Its failures say nothing about Raft messages,
// so they never make the peer unreachable.
//
// No heartbeat watches this connection. If a call times out and no reply has arrived since it was
// sent, the connection is closed, and the next call opens a new one.
#ifndef METARING_KVNODE_CLUSTER_SIDE_CHANNEL_H_
#define METARING_KVNODE_CLUSTER_SIDE_CHANNEL_H_

#include <memory>

#include "kvnode/base/bytes.h"
#include "kvnode/rpc/channel.h"
#include "kvnode/rpc/io_threads.h"

namespace metaring::cluster {

// One caller. Open comes first.
class SideChannel {
 public:
  // Later calls use these options. Calls in flight go on until the next Open.
  void Open(rpc::IoThreads& threads, const rpc::ChannelOptions& options);
  // As rpc::Channel::CallEncoded.
  void Call(ByteView method, Bytes frame, rpc::Channel::TimePoint deadline,
            rpc::Channel::Callback done);
  // Fails the calls in flight.
  void Disconnect();

 private:
  struct Connection;
  std::shared_ptr<Connection> current_;
  std::shared_ptr<Connection> retired_;
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_SIDE_CHANNEL_H_
