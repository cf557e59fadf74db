// SPDX-License-Identifier: Apache-2.0
//
// ReadContext: owns what the operations of fusefs/ops need, for a caller that only reads.
#ifndef METARING_FUSEFS_SEARCH_READ_CONTEXT_H_
#define METARING_FUSEFS_SEARCH_READ_CONTEXT_H_

#include <utility>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs::search {

// Thread-safe. `kv` and `clock` outlive it.
class ReadContext {
 public:
  ReadContext(client::Kv& kv, Volume volume, const Clock& clock)
      : volume_(std::move(volume)), inos_(kv), context_{kv, volume_, inos_, usage_, clock} {}

  const Context& get() const { return context_; }

 private:
  const Volume volume_;
  InoAllocator inos_;
  UsageLedger usage_;
  const Context context_;
};

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_READ_CONTEXT_H_
