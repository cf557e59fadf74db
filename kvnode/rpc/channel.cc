// SPDX-License-Identifier: Apache-2.0
#include "kvnode/rpc/channel.h"

#include <utility>

#include "kvnode/rpc/channel_core.h"

namespace metaring::rpc {

Channel::Channel(IoThreads& threads, ChannelOptions options)
    : Channel(threads, std::move(options), nullptr) {}

Channel::Channel(IoThreads& threads, ChannelOptions options, Broken broken)
    : core_(std::make_shared<ChannelCore>(threads.NextLoop(), std::move(options),
                                          std::move(broken))) {}

Channel::~Channel() {
  Close();
}

void Channel::Close() {
  core_->Shut();
}

CallId Channel::CallEncoded(ByteView method, Bytes frame, TimePoint deadline, Callback callback,
                            Waits waits) {
  return core_->Start(method, std::move(frame), deadline, std::move(callback), waits);
}

bool Channel::Tell(Bytes& frame) {
  return core_->Tell(frame);
}

void Channel::Cancel(CallId id) {
  core_->Cancel(id);
}

void Channel::Disconnect() {
  core_->Disconnect();
}

size_t Channel::load() const {
  return core_->load();
}

bool Channel::silent() const {
  return core_->silent();
}

bool Channel::connected() const {
  return core_->connected();
}

}  // namespace metaring::rpc
