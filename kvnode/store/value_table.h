// SPDX-License-Identifier: Apache-2.0
//
// ValueTable: one flush's changes to the rows that list the extents of value files.
#ifndef METARING_KVNODE_STORE_VALUE_TABLE_H_
#define METARING_KVNODE_STORE_VALUE_TABLE_H_

#include <cstdint>
#include <map>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/entry_writer.h"
#include "kvnode/store/format.h"
#include "kvnode/store/value_format.h"

namespace metaring::store {

// One caller.
class ValueTable {
 public:
  // A new file gets a row even if nothing refers to it.
  void AddFile(uint64_t file) { changes_[file]; }
  // `stored` is a value that is put into data.mdb, or one that is replaced or deleted.
  void Add(ByteView stored);
  void Release(ByteView stored);
  // Rewrites the rows of the changed files and erases those of `removed` ones. A damaged row stays
  // as it is, and so does its file.
  Status Write(LmdbCursor& cursor, EntryWriter& writer, const std::vector<uint64_t>& removed,
               Meta& meta) const;
  std::vector<uint64_t> changed_files() const;

 private:
  struct Change {
    std::vector<ValueReference> added;  // without head and tail
    std::vector<uint64_t> released;     // offsets
  };

  static bool Apply(const Change& change, Extents& extents);

  std::map<uint64_t, Change> changes_;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_TABLE_H_
