// SPDX-License-Identifier: Apache-2.0
//
// Filter: the tests of a search, with the syntax and the rounding rules of GNU find.
//
// Criteria is the text that the user gave. It travels unparsed, so every client shares this parser.
#ifndef METARING_FUSEFS_SEARCH_FILTER_H_
#define METARING_FUSEFS_SEARCH_FILTER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/meta/inode.h"
#include "fusefs/search/permissions.h"
#include "kvnode/base/result.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs::search {

inline constexpr size_t kTestsMax = 16;  // of each kind
inline constexpr size_t kPatternBytesMax = 1024;

struct XattrTest {
  std::string name;
  std::optional<Bytes> value = {};  // nothing: any value
};

// An object matches if it passes all tests.
struct Criteria {
  std::vector<std::string> names = {};   // -name, as in a UTF-8 locale
  std::vector<std::string> types = {};   // -type
  std::vector<std::string> sizes = {};   // -size
  std::vector<std::string> mtimes = {};  // -mtime
  std::optional<uint32_t> uid = {};
  std::vector<XattrTest> xattrs = {};

  // Nodes know the rest from cluster version 3 on.
  std::vector<std::string> inames = {};  // -iname
  std::vector<std::string> paths = {};   // -path
  std::vector<std::string> mmins = {};   // -mmin
  std::vector<std::string> perms = {};   // -perm
  std::optional<Time> newer = {};        // the mtime of the argument of -newer
  std::optional<uint32_t> gid = {};
  bool is_empty = false;  // -empty
  uint32_t depth_min = 0;
  std::optional<uint32_t> depth_max = {};

  bool NeedsVersion3() const;
};

// A user name of this machine, or else a number, as for find's -user. kInvalidArgument.
Result<uint32_t> UidOfUser(const std::string& user);
// The same for -group.
Result<uint32_t> GidOfGroup(const std::string& group);

// Immutable.
class Filter {
 public:
  // Ages count from `now_nanos`. kInvalidArgument names the test that is wrong.
  static Result<Filter> Parse(const Criteria& criteria, int64_t now_nanos);

  // The tests that a directory entry alone decides. `type`: the S_IFMT bits.
  bool PassesEntry(std::string_view name, uint32_t type) const;
  // The tests that need the whole path. The start of the search has the depth 0.
  bool PassesPath(const std::string& path, uint32_t depth) const;
  bool needs_attributes() const;
  // The other tests. Large xattrs are read from beside `home` (keys.h).
  Result<bool> PassesAttributes(client::Kv& kv, const Inode& inode, Ino home) const;

 private:
  enum class Sign : uint8_t { kExactly, kMore, kLess };
  struct SizeTest {
    Sign sign = Sign::kExactly;
    uint64_t units = 0;
    uint64_t unit_bytes = 0;
    bool Passes(int64_t size) const;
  };
  struct AgeTest {
    Sign sign = Sign::kExactly;
    bool is_in_days = true;  // or in minutes
    Time then = {};          // the given number of them ago
    bool Passes(Time mtime) const;
  };

  static Sign TakeSign(std::string_view& text);
  static Result<SizeTest> ParseSize(std::string_view text);
  static Result<AgeTest> ParseAge(std::string_view text, bool is_in_days, Time now);
  Status ParsePatterns(const Criteria& criteria);

  Criteria given_;  // for the tests that need no parsing
  bool patterns_are_ascii_ = true;
  uint32_t types_ = UINT32_MAX;  // one bit for each value of the S_IFMT bits
  std::vector<SizeTest> sizes_;
  std::vector<AgeTest> ages_;
  std::vector<PermissionTest> permissions_;
};

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_FILTER_H_
