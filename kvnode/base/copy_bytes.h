// SPDX-License-Identifier: Apache-2.0
//
// A copy of bytes that avoids a slow path of the C library.
#ifndef METARING_KVNODE_BASE_COPY_BYTES_H_
#define METARING_KVNODE_BASE_COPY_BYTES_H_

#include <algorithm>
#include <cstdint>

#include "kvnode/base/bytes.h"

namespace metaring {

// memcpy for a value that goes behind a short header. Large allocations start at a page, so the
// target is then a few bytes further into its page than the source. glibc 2.36 copies that with
// `rep movsb`, which takes 15 times as long on AMD Zen 3. Shorter pieces use vector moves.
inline void CopyBehindHeader(ByteView from, char* to) {
  constexpr uintptr_t kAliasingPeriod = 4096;
  constexpr uintptr_t kSlowDistanceMax = 63;
  constexpr size_t kPieceBytes = 2048;
  const uintptr_t distance =
      (reinterpret_cast<uintptr_t>(to) - reinterpret_cast<uintptr_t>(from.data())) %
      kAliasingPeriod;
  const size_t piece_bytes = distance <= kSlowDistanceMax ? kPieceBytes : from.size();
  while (!from.empty()) {
    const ByteView piece = from.substr(0, piece_bytes);
    to = std::copy(piece.begin(), piece.end(), to);
    from.remove_prefix(piece.size());
  }
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_COPY_BYTES_H_
