// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/tar_file.h"

#include <gtest/gtest.h>

#include <utility>

namespace metaring::ctl {
namespace {

// That tar(1) reads it is shown by tests/cluster/test_doctor.py.
TEST(TarFile, HasWholeBlocksAndAnEnd) {
  EXPECT_EQ(TarFile(0).Finish(), Bytes(1024, '\0'));
  TarFile archive(1'700'000'000);
  archive.Add("a/b", "hello");
  archive.Add("empty", "");
  const Bytes bytes = std::move(archive).Finish();
  ASSERT_EQ(bytes.size(), 512U * 5);
  EXPECT_EQ(bytes.substr(0, 4), Bytes("a/b\0", 4));
  EXPECT_EQ(bytes.substr(124, 12), Bytes("00000000005\0", 12));
  EXPECT_EQ(bytes.substr(257, 8), Bytes("ustar\0"
                                        "00",
                                        8));
  EXPECT_EQ(bytes.substr(512, 5), "hello");
  EXPECT_EQ(bytes.substr(1024, 5), "empty");
}

}  // namespace
}  // namespace metaring::ctl
