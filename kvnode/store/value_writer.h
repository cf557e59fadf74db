// SPDX-License-Identifier: Apache-2.0
//
// ValueWriter: makes the large values of an overlay durable in value files, before the flush that
// refers to them. A value that the log holds stays there: its segment gets a hard link as a value
// file. The others are copied into one new file. Whatever fails, the value goes into LMDB instead.
#ifndef METARING_KVNODE_STORE_VALUE_WRITER_H_
#define METARING_KVNODE_STORE_VALUE_WRITER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/logged_values.h"
#include "kvnode/store/overlay.h"
#include "kvnode/store/store.h"
#include "kvnode/store/value_files.h"

namespace metaring::store {

class LmdbTxn;

// Where the large values of one overlay are.
struct Placement {
  // By the address of the value in the overlay, into which they point.
  std::unordered_map<const char*, ValueReference> references;
  // The new extents of every file that was used or created.
  std::map<uint64_t, Extents> added;
  uint64_t last_file = 0;
};

// One caller: the flusher.
class ValueWriter {
 public:
  // `files` and `logged` outlive it.
  ValueWriter(const ValueFiles& files, LoggedValues& logged, const StoreOptions& options);

  // `stored` is the last commit, which knows the files up to `last_file`. The result must be
  // committed before the next call. Without `may_copy` it takes no disk space.
  Placement Place(const Overlay& overlay, const LmdbTxn& stored, uint64_t last_file, bool may_copy);
  // Stops adding extents to a file, because it is about to be removed or to get holes.
  void Seal(uint64_t file);

 private:
  Status Prepare(uint64_t last_file);
  bool PlaceInLog(ByteView value, const LmdbTxn& stored, Placement& placement);
  std::optional<uint64_t> Link(const std::string& segment, Placement& placement);
  bool IsFree(const ValueReference& reference, const LmdbTxn& stored, const Placement& placement);
  Status Copy(const std::vector<ByteView>& values, Placement& placement) const;
  void Report(const Error& error);

  const ValueFiles& files_;
  LoggedValues& logged_;
  const ValueFileOptions options_;
  bool is_prepared_ = false;
  bool has_reported_ = false;
  std::map<std::string, uint64_t> linked_;             // value files by the name of their segment
  std::map<uint64_t, std::optional<Extents>> stored_;  // rows read by this Place; nothing: damaged
  Bytes compared_;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_WRITER_H_
