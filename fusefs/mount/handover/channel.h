// SPDX-License-Identifier: Apache-2.0
//
// Channel: messages with descriptors between the processes of one mount. README.md has their order.
//
// A packet is the kind and a number, both as u64 in the machine's byte order. Its first descriptor
// is a memfd with the payload, so that sending never waits for the receiver.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_CHANNEL_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_CHANNEL_H_

#include <chrono>
#include <utility>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

enum class MessageKind : uint8_t {
  // These four carry a Connection.
  kMounted = 1,
  kUpgrade = 2,
  kRestart = 3,    // the number is the monotonic time of the crash
  kSupervise = 4,  // the number is the daemon's process id
  kPrepared = 5,
  kState = 6,  // a Handover and its descriptors
  kReady = 7,
  kGo = 8,
  kUpgraded = 9,  // the new daemon's process id, its version, and its open program
  kFailed = 10,   // the payload is the reason
  kEnded = 11,    // the daemon ends the mount on purpose
  kRecord = 12,   // to the supervisor: a MountRecord with other nodes
};

struct Message {
  MessageKind kind = MessageKind::kFailed;
  uint64_t number = 0;
  Bytes payload;
  std::vector<Descriptor> descriptors;
};

// One caller.
class Channel {
 public:
  Channel() = default;
  explicit Channel(Descriptor socket) : socket_(std::move(socket)) {}
  static Result<std::pair<Channel, Channel>> Pair();

  Status Send(MessageKind kind, ByteView payload = {}, std::vector<int> descriptors = {},
              uint64_t number = 0) const;
  // Whether Receive would not wait.
  bool Await(std::chrono::milliseconds timeout) const;
  // kNotFound: all processes at the other end have closed it.
  Result<Message> Receive() const;

  int get() const { return socket_.get(); }
  explicit operator bool() const { return static_cast<bool>(socket_); }

 private:
  Descriptor socket_;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_CHANNEL_H_
