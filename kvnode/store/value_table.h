// SPDX-License-Identifier: Apache-2.0
//
// ValueTable: one flush's changes to the rows that list the extents of value files.
#ifndef METARING_KVNODE_STORE_VALUE_TABLE_H_
#define METARING_KVNODE_STORE_VALUE_TABLE_H_

#include <cstdint>
#include <map>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/format.h"
#include "kvnode/store/key_tree.h"
#include "kvnode/store/value_format.h"

namespace metaring::store {

// One caller.
class ValueTable {
 public:
  explicit ValueTable(const std::map<uint64_t, Extents>& added);

  // `stored` is a value of data.mdb that is being replaced or deleted.
  void Release(ByteView stored);
  // Rewrites the rows of the changed files and erases those of `removed` ones. A damaged row stays
  // as it is, and so does its file.
  Status Write(LmdbCursor& cursor, KeyTreeWriter& writer, const std::vector<uint64_t>& removed,
               Meta& meta) const;
  std::vector<uint64_t> changed_files() const;

 private:
  struct Change {
    Extents added;
    Extents released;
  };

  std::map<uint64_t, Change> changes_;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_TABLE_H_
