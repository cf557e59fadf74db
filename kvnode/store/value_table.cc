// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_table.h"

#include <algorithm>
#include <optional>

namespace metaring::store {

ValueTable::ValueTable(const std::map<uint64_t, Extents>& added) {
  for (const auto& [file, extents] : added) changes_[file].added = extents;
}

void ValueTable::Release(ByteView stored) {
  const std::optional<ValueReference> reference = ParseReference(stored);
  if (!reference || reference->file == 0) return;
  changes_[reference->file].released.emplace(reference->offset, reference->length);
}

Status ValueTable::Write(LmdbCursor& cursor, KeyTreeWriter& writer,
                         const std::vector<uint64_t>& removed, Meta& meta) const {
  for (const auto& [file, change] : changes_) {
    const Bytes key = ExtentsKey(file);
    ASSIGN_OR_RETURN(const bool found, cursor.SeekExact(key));
    std::optional<Extents> extents;
    if (found) {
      extents = ParseExtents(file, cursor.value());
    } else if (file > meta.last_file) {
      extents.emplace();
      ++meta.files;
    }
    for (const auto& [offset, length] : change.added) meta.value_bytes += length;
    for (const auto& [offset, length] : change.released) {
      meta.value_bytes -= std::min(meta.value_bytes, length);
      if (extents) extents->erase(offset);
    }
    if (!extents) continue;
    extents->insert(change.added.begin(), change.added.end());
    RETURN_IF_ERROR(cursor.Put(key, EncodeExtents(file, *extents)));
  }
  if (!changes_.empty()) meta.last_file = std::max(meta.last_file, changes_.rbegin()->first);
  for (const uint64_t file : removed) {
    ASSIGN_OR_RETURN(const bool found, cursor.SeekExact(ExtentsKey(file)));
    if (!found) continue;
    RETURN_IF_ERROR(writer.Erase());
    --meta.files;
  }
  return {};
}

std::vector<uint64_t> ValueTable::changed_files() const {
  std::vector<uint64_t> files;
  files.reserve(changes_.size());
  for (const auto& [file, change] : changes_) files.push_back(file);
  return files;
}

}  // namespace metaring::store
