// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/channel.h"

#include <poll.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <array>
#include <cstring>

#include "fusefs/rescue/rescue_directory.h"

namespace metaring::fusefs::mount {
namespace {

struct Packet {
  static constexpr size_t kDescriptorsMax = 253;  // SCM_MAX_FD

  msghdr Header() {
    msghdr header{};
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    header.msg_control = control.data();
    header.msg_controllen = control.size();
    return header;
  }

  std::array<uint64_t, 2> words{};
  iovec part{words.data(), sizeof(words)};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(kDescriptorsMax * sizeof(int))> control{};
};

Result<Bytes> ReadPayload(const Descriptor& file) {
  Bytes payload(static_cast<size_t>(std::max<off_t>(::lseek(file.get(), 0, SEEK_END), 0)), '\0');
  for (size_t done = 0; done < payload.size();) {
    const ssize_t count =
        ::pread(file.get(), &payload[done], payload.size() - done, static_cast<off_t>(done));
    if (count <= 0) return Fail(ErrnoError(errno, "read a message"));
    done += static_cast<size_t>(count);
  }
  return payload;
}

}  // namespace

Result<std::pair<Channel, Channel>> Channel::Pair() {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return Fail(ErrnoError(errno, "socketpair"));
  return std::pair(Channel(Descriptor(ends[0])), Channel(Descriptor(ends[1])));
}

Status Channel::Send(MessageKind kind, ByteView payload, std::vector<int> descriptors,
                     uint64_t number) const {
  const Descriptor file(::memfd_create("metaring-message", MFD_CLOEXEC));
  if (!file) return Fail(ErrnoError(errno, "memfd_create"));
  RETURN_IF_ERROR(rescue::WriteAll(file, payload, 0));
  descriptors.insert(descriptors.begin(), file.get());
  if (descriptors.size() > Packet::kDescriptorsMax)
    return Fail(ErrorCode::kTooBig, "too many requests are waiting for locks");
  Packet packet;
  packet.words = {static_cast<uint64_t>(kind), number};
  msghdr header = packet.Header();
  const size_t bytes = descriptors.size() * sizeof(int);
  cmsghdr* const rights = CMSG_FIRSTHDR(&header);
  header.msg_controllen = CMSG_SPACE(bytes);
  rights->cmsg_level = SOL_SOCKET;
  rights->cmsg_type = SCM_RIGHTS;
  rights->cmsg_len = CMSG_LEN(bytes);
  std::memcpy(CMSG_DATA(rights), descriptors.data(), bytes);
  if (::sendmsg(get(), &header, MSG_NOSIGNAL) < 0) return Fail(ErrnoError(errno, "send a message"));
  return {};
}

bool Channel::Await(std::chrono::milliseconds timeout) const {
  pollfd wanted{get(), POLLIN, 0};
  return ::poll(&wanted, 1, static_cast<int>(timeout.count())) > 0;
}

Result<Message> Channel::Receive() const {
  Packet packet;
  msghdr header = packet.Header();
  ssize_t length = 0;
  // A peer that exits with unread messages causes one ECONNRESET.
  do {
    length = ::recvmsg(get(), &header, MSG_CMSG_CLOEXEC);
  } while (length < 0 && (errno == EINTR || errno == ECONNRESET));
  if (length < 0) return Fail(ErrnoError(errno, "receive a message"));
  if (length == 0) return Fail(ErrorCode::kNotFound, "the other process has ended");
  Message message{static_cast<MessageKind>(packet.words[0]), packet.words[1], {}, {}};
  const cmsghdr* const rights = CMSG_FIRSTHDR(&header);
  for (size_t at = 0; rights != nullptr && CMSG_LEN(at) < rights->cmsg_len; at += sizeof(int)) {
    int number = -1;
    std::memcpy(&number, CMSG_DATA(rights) + at, sizeof(number));
    message.descriptors.emplace_back(number);
  }
  if (message.descriptors.empty() || (header.msg_flags & MSG_CTRUNC) != 0)
    return Fail(ErrorCode::kIo, "a message has lost its descriptors");
  ASSIGN_OR_RETURN(message.payload, ReadPayload(message.descriptors.front()));
  message.descriptors.erase(message.descriptors.begin());
  return message;
}

}  // namespace metaring::fusefs::mount
