// SPDX-License-Identifier: Apache-2.0
//
// References to value files and lists of extents, as a damaged data.mdb may hold them.
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/store/format.h"
#include "kvnode/store/value_format.h"
#include "tests/fuzz/fuzz_target.h"

namespace metaring::fuzz {
namespace {

constexpr uint64_t kFile = 7;

Bytes WithChecksum(ByteView input, uint64_t seed) {
  Bytes raw(input);
  AppendLittleU64(raw, Xxh3(input, seed));
  return raw;
}

Bytes WithoutChecksum(const Bytes& raw) {
  return raw.substr(0, raw.size() - sizeof(uint64_t));
}

}  // namespace

void RunInput(ByteView input) {
  const Bytes summed = WithChecksum(input, 0);
  if (const auto reference = store::ParseReference(summed)) {
    const Bytes encoded = store::EncodeReference(*reference);
    const auto again = store::ParseReference(encoded);
    CHECK(again && again->offset == reference->offset && again->tail == reference->tail);
  }
  if (const auto extents = store::ParseExtents(kFile, WithChecksum(input, kFile))) {
    CHECK(store::ParseExtents(kFile, store::EncodeExtents(kFile, *extents)) == extents);
    for (const auto& [offset, extent] : *extents) {
      CHECK(!store::IsUnused(*extents, offset, extent.length));
    }
  }
  if (const auto file = store::ParseValueFileName(input))
    CHECK(store::ValueFileName(*file) == input);
  Ended(store::DecodeMeta(summed));
}

std::vector<Bytes> Seeds() {
  return {WithoutChecksum(store::EncodeReference({kFile, 4096, 65536, "head", "tail"})),
          WithoutChecksum(store::EncodeExtents(kFile, {{4096, {65536, 1}}, {70000, {20000, 2}}})),
          WithoutChecksum(store::EncodeMeta({1, 2, 3, kFile, 1, 65536})),
          store::ValueFileName(kFile)};
}

}  // namespace metaring::fuzz
