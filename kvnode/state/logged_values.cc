// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/logged_values.h"

namespace metaring::state {

// A value is found by its length prefix and first bytes. The store verifies every hint, so a false
// match only costs a copy.
void NoteLoggedValues(store::Txn& txn, ByteView encoded, const FilePlace& end,
                      const std::vector<ByteView>& values) {
  constexpr size_t kComparedBytes = 16;
  for (const ByteView value : values) {
    if (value.size() < store::kLargeValueBytes) continue;
    Bytes start;
    AppendVarint(start, value.size());
    const size_t prefix_bytes = start.size();
    const size_t found = encoded.find(start.append(value.substr(0, kComparedBytes)));
    if (found == ByteView::npos || encoded.size() - found - prefix_bytes < value.size()) return;
    encoded.remove_prefix(found + prefix_bytes);
    txn.NoteLogged(value, {end.file, end.offset - encoded.size()});
    encoded.remove_prefix(value.size());
  }
}

}  // namespace metaring::state
