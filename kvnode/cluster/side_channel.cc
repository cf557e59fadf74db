// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/side_channel.h"

#include <atomic>
#include <cstdint>
#include <utility>

namespace metaring::cluster {

struct SideChannel::Connection {
  Connection(rpc::IoThreads& threads, const rpc::ChannelOptions& options)
      : channel(threads, options) {}

  rpc::Channel channel;
  std::atomic<uint64_t> replies{0};
};

void SideChannel::Open(rpc::IoThreads& threads, const rpc::ChannelOptions& options) {
  retired_ = std::exchange(current_, std::make_shared<Connection>(threads, options));
}

void SideChannel::Call(ByteView method, Bytes frame, rpc::Channel::TimePoint deadline,
                       rpc::Channel::Callback done) {
  current_->channel.CallEncoded(
      method, std::move(frame), deadline,
      [weak = std::weak_ptr(current_), replies_before = current_->replies.load(),
       done = std::move(done)](const Result<ByteView>& reply) {
        if (const std::shared_ptr<Connection> connection = weak.lock()) {
          if (reply) {
            ++connection->replies;
          } else if (reply.error().code == ErrorCode::kDeadlineExceeded &&
                     connection->replies == replies_before) {
            connection->channel.Disconnect();
          }
        }
        done(reply);
      });
}

void SideChannel::Disconnect() {
  current_->channel.Disconnect();
}

}  // namespace metaring::cluster
