// SPDX-License-Identifier: Apache-2.0
#include "kvnode/base/copy_bytes.h"

#include <gtest/gtest.h>

namespace metaring {
namespace {

TEST(CopyBytes, EveryDistanceWithinAPageGivesTheSameBytes) {
  for (const size_t size : {0U, 1U, 2048U, 5000U}) {
    Bytes value;
    while (value.size() < size) value.push_back(static_cast<char>(value.size() % 251));
    Bytes out(4096 + size + 1, '\0');
    for (size_t header = 0; header < 4096; ++header) {
      AppendBehindHeader(out.assign(header, 'h'), value);
      ASSERT_TRUE(out == Bytes(header, 'h') + value) << header;
      CopyBehindHeader(value, out.assign(header + size + 1, 'h').data() + header);
      ASSERT_TRUE(out == Bytes(header, 'h') + value + 'h') << header;
    }
  }
}

}  // namespace
}  // namespace metaring
