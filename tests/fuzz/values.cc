// SPDX-License-Identifier: Apache-2.0
//
// References to value files, lists of extents and index rows, as a damaged data.mdb may hold them.
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/store/format.h"
#include "kvnode/store/index_format.h"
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
  const Bytes row = store::IndexRowKey(store::kIndexedEnd);
  if (const auto range = store::ParseIndexRow(row, WithChecksum(input, Xxh3(row)))) {
    const auto again = store::ParseIndexRow(row, store::EncodeIndexRow(*range));
    CHECK(again && again->begin == range->begin && again->entries.Sum() == range->entries.Sum());
  }
  Ended(store::DecodeMeta(summed));
}

std::vector<Bytes> Seeds() {
  return {WithoutChecksum(store::EncodeReference({kFile, 4096, 65536, "head", "tail"})),
          WithoutChecksum(store::EncodeExtents(kFile, {{4096, {65536, 1}}, {70000, {20000, 2}}})),
          WithoutChecksum(store::EncodeMeta({1, 2, 3, kFile, 1, 65536})),
          store::ValueFileName(kFile), WithoutChecksum(store::EncodeIndexRow({"\x01", "\x03"}))};
}

}  // namespace metaring::fuzz
