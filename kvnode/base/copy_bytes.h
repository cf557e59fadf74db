// SPDX-License-Identifier: Apache-2.0
//
// A copy of bytes that avoids a slow path of the C library.
#ifndef METARING_KVNODE_BASE_COPY_BYTES_H_
#define METARING_KVNODE_BASE_COPY_BYTES_H_

#include <cstddef>
#include <cstdint>

#include "kvnode/base/bytes.h"

namespace metaring {

// How many bytes to copy at a time. Large allocations start at a page, so a value that goes behind
// a short header is a few bytes further into its page than its source. glibc 2.36 copies that with
// `rep movsb`, which takes 15 times as long on AMD Zen 3. Shorter pieces use vector moves.
inline size_t CopyPieceBytes(ByteView from, const char* to) {
  constexpr uintptr_t kAliasingPeriod = 4096;
  constexpr uintptr_t kSlowDistanceMax = 63;
  constexpr size_t kPieceBytes = 2048;
  const uintptr_t distance =
      (reinterpret_cast<uintptr_t>(to) - reinterpret_cast<uintptr_t>(from.data())) %
      kAliasingPeriod;
  return distance <= kSlowDistanceMax ? kPieceBytes : from.size();
}

// As memcpy.
inline void CopyBehindHeader(ByteView from, char* to) {
  const size_t step = CopyPieceBytes(from, to);
  for (size_t at = 0; at < from.size(); at += step) from.copy(to + at, step, at);
}

// As Bytes::append. `from` must not point into `out`.
inline void AppendBehindHeader(Bytes& out, ByteView from) {
  out.reserve(out.size() + from.size());
  const size_t step = CopyPieceBytes(from, out.data() + out.size());
  for (size_t at = 0; at < from.size(); at += step) out.append(from, at, step);
}

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_COPY_BYTES_H_
