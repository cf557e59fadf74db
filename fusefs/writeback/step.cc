// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/step.h"

#include <algorithm>

namespace metaring::fusefs::writeback {

client::Op Write::ToOp() const {
  client::Op op;
  op.kind = kind;
  op.key = key;
  op.delta = delta;
  if (value) op.value = *value;
  return op;
}

Value ValueAfter(const Write& write, const Value& before) {
  if (!write.is_number()) return write.value;
  int64_t number = write.delta;
  if (const auto stored = before ? state::DecodeI64(*before) : std::nullopt) {
    const bool is_max = write.kind == client::Op::Kind::kMax;
    number = is_max ? std::max(*stored, number) : WrappingSum(*stored, number);
  }
  return std::make_shared<const Bytes>(state::EncodeI64(number));
}

bool Combine(const Write& earlier, Write& later) {
  using Kind = client::Op::Kind;
  if (!later.is_number()) return true;
  if (!earlier.is_number()) {
    later.value = ValueAfter(later, earlier.value);
    later.kind = Kind::kPut;
    return true;
  }
  if (later.kind != earlier.kind) return false;
  later.delta = later.kind == Kind::kMax ? std::max(earlier.delta, later.delta)
                                         : WrappingSum(earlier.delta, later.delta);
  return true;
}

}  // namespace metaring::fusefs::writeback
