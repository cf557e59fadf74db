// SPDX-License-Identifier: Apache-2.0
//
// handover: the state that a mount's daemon leaves to its successor. What decodes keeps its meaning
// when it is encoded again.
#include <vector>

#include "fusefs/mount/handover/format.h"
#include "kvnode/base/check.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {

namespace mount = fusefs::mount;

void RunInput(ByteView input) {
  if (const auto record = mount::DecodeMountRecord(input)) {
    const Bytes again = EncodeMountRecord(*record);
    CHECK(EncodeMountRecord(mount::DecodeMountRecord(again).value()) == again);
  }
  if (const auto handover = mount::DecodeHandover(input)) {
    const Bytes again = EncodeHandover(*handover);
    CHECK(EncodeHandover(mount::DecodeHandover(again).value()) == again);
  }
}

std::vector<Bytes> Seeds() {
  mount::Handover state;
  state.core.inodes.entries.emplace_back();
  state.core.inodes.pages.emplace_back();
  state.core.writers.emplace_back().inode.xattrs["user.a"] = "b";
  state.core.locks.locks.files.emplace_back().held.emplace_back();
  state.unanswered.requests.emplace_back();
  return {EncodeMountRecord(mount::MountRecord()), EncodeHandover(state)};
}

}  // namespace metaring::fuzz
