// SPDX-License-Identifier: Apache-2.0
//
// Coverage: which keys no other client can change without telling this one first. The mount
// implements it with read leases, one per place (keys.h). Caches ask it before each use of an item.
#ifndef METARING_FUSEFS_META_COVERAGE_H_
#define METARING_FUSEFS_META_COVERAGE_H_

#include <cstdint>
#include <optional>

#include "kvnode/base/bytes.h"

namespace metaring::fusefs {

// Monotonic nanoseconds.
struct Covered {
  int64_t since_ns = 0;  // no other client has changed what a read returned that began after this
  int64_t until_ns = 0;  // when the lease expires unless it is renewed
};

// Thread-safe.
class Coverage {
 public:
  virtual ~Coverage() = default;
  // The lease on the key's place, if this client holds one now.
  virtual std::optional<Covered> Of(ByteView key) const = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_COVERAGE_H_
