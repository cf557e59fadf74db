// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_table.h"

#include <algorithm>
#include <optional>

namespace metaring::store {

void ValueTable::Add(ByteView stored) {
  const std::optional<ValueReference> reference = ParseReference(stored);
  if (!reference || reference->file == 0) return;
  changes_[reference->file].added.push_back(
      {reference->file, reference->offset, reference->length});
}

void ValueTable::Release(ByteView stored) {
  const std::optional<ValueReference> reference = ParseReference(stored);
  if (!reference || reference->file == 0) return;
  changes_[reference->file].released.push_back(reference->offset);
}

// False if the extents contradict the references.
bool ValueTable::Apply(const Change& change, Extents& extents) {
  for (const ValueReference& reference : change.added) {
    if (!AddReference(extents, reference.offset, reference.length)) return false;
  }
  for (const uint64_t offset : change.released) {
    const auto extent = extents.find(offset);
    if (extent == extents.end()) return false;
    if (--extent->second.references == 0) extents.erase(extent);
  }
  return true;
}

Status ValueTable::Write(LmdbCursor& cursor, EntryWriter& writer,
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
    if (!extents) continue;
    meta.value_bytes -= std::min(meta.value_bytes, BytesOf(*extents));
    // An empty row counts as damaged, so nothing of the file is freed until a compaction.
    const Bytes row = Apply(change, *extents) ? EncodeExtents(file, *extents) : Bytes();
    meta.value_bytes += BytesOf(*extents);
    RETURN_IF_ERROR(cursor.Put(key, row));
  }
  if (!changes_.empty()) meta.last_file = std::max(meta.last_file, changes_.rbegin()->first);
  for (const uint64_t file : removed) {
    ASSIGN_OR_RETURN(const bool found, cursor.SeekExact(ExtentsKey(file)));
    if (!found) continue;
    RETURN_IF_ERROR(writer.Erase(ExtentsKey(file)));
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
