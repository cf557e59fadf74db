// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/waiting_calls.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "fusefs/mount/kernel/request_loop.h"

namespace metaring::fusefs::mount {

void WaitingCalls::FailAll() {
  if (!device_) {
    Descriptor clone(::open("/dev/fuse", O_RDWR | O_CLOEXEC | O_NONBLOCK));
    auto original = static_cast<uint32_t>(fuse_.get());
    if (!clone || ::ioctl(clone.get(), FUSE_DEV_IOC_CLONE, &original) != 0) return;
    device_ = std::move(clone);
  }
  constexpr int kRoundMax = 100'000;  // callers may retry at once
  Bytes buffer(size_t{2} * kWriteBytesMax, '\0');
  for (int count = 0; count < kRoundMax; ++count) {
    fuse_in_header request{};
    const ssize_t length = ::read(device_.get(), buffer.data(), buffer.size());
    if (length < static_cast<ssize_t>(sizeof(request))) return;
    std::memcpy(&request, buffer.data(), sizeof(request));
    switch (request.opcode) {
      case FUSE_INTERRUPT:
        break;
      case FUSE_FORGET:
      case FUSE_BATCH_FORGET:
      case FUSE_RELEASE:
      case FUSE_RELEASEDIR:
        kept_.push_back({buffer.substr(0, static_cast<size_t>(length))});
        break;
      default:
        const fuse_out_header reply{sizeof(fuse_out_header), -EIO, request.unique};
        (void)!::write(device_.get(), &reply, sizeof(reply));
    }
  }
}

UnansweredRequests WaitingCalls::TakeKept() {
  UnansweredRequests taken{std::exchange(kept_, {}), {}};
  if (device_) taken.devices.push_back(std::move(device_));
  return taken;
}

}  // namespace metaring::fusefs::mount
