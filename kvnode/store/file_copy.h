// SPDX-License-Identifier: Apache-2.0
//
// Copies of data.mdb, made entry by entry into a new file: a complete one for compaction, and one
// of whatever is still readable after pages were damaged. The copy has full pages and no free ones.
// It is written in bounded transactions, and is durable when the function returns.
#ifndef METARING_KVNODE_STORE_FILE_COPY_H_
#define METARING_KVNODE_STORE_FILE_COPY_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"

namespace metaring::store {

class LmdbEnv;

// Writes `to`/data.mdb, replacing the directory `to`. Nobody writes to `from` meanwhile.
// kCancelled, kCorrupt, kNoSpace, kIo.
Status CopyFile(LmdbEnv& from, const std::string& to, uint64_t map_bytes,
                const std::function<bool()>& is_cancelled);

// Keys between these two may be missing. Of a long key only the first 509 bytes are given.
struct LostRange {
  Bytes after;   // empty: from the first key
  Bytes before;  // empty: to the last key
};

// Copies what can be read of `from`/data.mdb, which no process has open, to `to`/data.mdb. The
// content of `from` stays as it is. kCorrupt or kFormatMismatch: the file does not open, or it
// cannot be told which keys are lost. kNoSpace, kIo.
Result<std::vector<LostRange>> SalvageFile(const std::string& from, const std::string& to,
                                           uint64_t map_bytes);

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_FILE_COPY_H_
