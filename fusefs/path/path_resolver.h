// SPDX-License-Identifier: Apache-2.0
//
// PathResolver: finds objects by path in few round trips.
//
// Walk (ops.h) reads one name after the other. The resolver caches which directory each name led
// to, so it can compute the keys of a whole path and read them in one MultiGet. The cache only
// chooses the keys: every entry on the path is read again, and what was read below an entry counts
// only if that entry still has the cached version. Paths with ".", "..", symbolic links or a final
// slash are left to Walk.
#ifndef METARING_FUSEFS_PATH_PATH_RESOLVER_H_
#define METARING_FUSEFS_PATH_PATH_RESOLVER_H_

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "fusefs/ops/ops.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// The last component of a path, and its directory.
struct LastName {
  Ino parent;
  std::string name;        // empty for the root
  bool has_slash = false;  // after it

  // False for the root, "." and "..".
  bool IsEntry() const { return !name.empty() && name != "." && name != ".."; }
};

// Thread-safe. For one volume. Results and errors are those of Walk, but an empty path is
// kNotFound.
class PathResolver {
 public:
  Result<Node> Resolve(const Context& ctx, std::string_view path, Follow follow);
  // One result for each path. It fails as a whole only if the store does.
  Result<std::vector<Result<Node>>> ResolveAll(const Context& ctx,
                                               std::span<const std::string_view> paths,
                                               Follow follow);
  Result<LastName> ResolveParent(const Context& ctx, std::string_view path);

 private:
  // A directory's entry as it was last read.
  struct Hint {
    Ino directory;
    uint64_t version = 0;
    bool operator==(const Hint&) const = default;
  };
  struct Search;
  class Round;

  std::optional<Hint> FindHint(const Bytes& key) const;
  void KeepHint(const Bytes& key, Hint hint);
  void Plan(const Context& ctx, Search& search, Round& round) const;
  void Advance(Search& search, const Round& round);
  Status FindEntries(const Context& ctx, std::vector<Search>& searches);
  static Status LoadObjects(const Context& ctx, std::vector<Search>& searches, Follow follow);

  mutable Mutex mutex_;
  std::unordered_map<Bytes, Hint> hints_ GUARDED_BY(mutex_);  // by the key of the entry
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_PATH_RESOLVER_H_
