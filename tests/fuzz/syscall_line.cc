// SPDX-License-Identifier: Apache-2.0
//
// syscall_line: a line of /proc/TID/syscall. It names at most one kind of call, and a descriptor is
// never negative.
#include <vector>

#include "fusefs/mount/kernel/calling_syscall.h"
#include "kvnode/base/check.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {

void RunInput(ByteView input) {
  namespace mount = fusefs::mount;
  int kinds = mount::WriteBytesOf(input) || mount::NamesWriting(input) ? 1 : 0;
  for (const auto names : {mount::NamesDescriptorChange, mount::NamesRename, mount::NamesSeek,
                           mount::NamesTruncation}) {
    if (names(input)) ++kinds;
  }
  CHECK(kinds <= 1);
  CHECK(!mount::WritevBytesOf(input, /*tid=*/-1));
  CHECK(mount::FirstArgumentOf(input).value_or(0) >= 0);
}

std::vector<Bytes> Seeds() {
  return {"8 0x3 0x0 0x2 0x0 0x0 0x0 0x7ffc1234 0x7f125678\n",
          "280 0x4 0x0 0x7ffc1234 0x0\n",
          "-1 0x7ffc1234 0x7f125678\n",
          "running\n",
          "1 0x3 0x7ffc1234 0xfff 0x0\n",
          "20 0x3 0x7ffc1234 0x2 0x0\n"};
}

}  // namespace metaring::fuzz
