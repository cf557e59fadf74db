// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/kept_index.h"

#include <algorithm>
#include <utility>

namespace metaring::state {
namespace {

Result<std::vector<uint64_t>> DecodeKeptMarks(ByteView value) {
  std::vector<uint64_t> marks;
  marks.reserve(value.size());
  Reader reader(value);
  for (uint64_t last = 0; marks.empty() || !reader.Done(); last = marks.back()) {
    marks.push_back(last + reader.Varint());
    if (!reader.ok() || marks.back() <= last) return Fail(ErrorCode::kCorrupt, "invalid marks");
  }
  return marks;
}

}  // namespace

Result<std::vector<uint64_t>> ReadKeptMarks(const store::View& view, Scope scope, ByteView key) {
  const Bytes row = StoreKey(scope, KeyKind::kKeptIndex, key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(row));
  if (!raw) return std::vector<uint64_t>();
  return Unseal(row, *raw, DecodeKeptMarks);
}

void PutKeptMarks(store::Txn& txn, Scope scope, ByteView key, const std::vector<uint64_t>& marks) {
  const Bytes row = StoreKey(scope, KeyKind::kKeptIndex, key);
  if (marks.empty()) return txn.Delete(row);
  Bytes value;
  uint64_t last = 0;
  for (const uint64_t mark : marks) AppendVarint(value, mark - std::exchange(last, mark));
  PutSealed(txn, row, std::move(value));
}

Result<std::optional<uint64_t>> FirstKeptMark(ByteView store_key, ByteView raw, uint64_t mark) {
  ASSIGN_OR_RETURN(const std::vector<uint64_t> marks, Unseal(store_key, raw, DecodeKeptMarks));
  const auto first = std::ranges::lower_bound(marks, mark);
  return first == marks.end() ? std::nullopt : std::optional(*first);
}

}  // namespace metaring::state
