// SPDX-License-Identifier: Apache-2.0
//
// PermissionTest: the argument of find's -perm.
//
//   test     = ["-" | "/"] (octal | clause ("," clause)*)      exactly, all of, or any of the bits
//   clause   = [ugoa]* (("+" | "-" | "=") ([rwxXst]* | [ugo]))+
//
// Clauses start from no bits, as in chmod(1) with a umask of 0.
#ifndef METARING_FUSEFS_SEARCH_PERMISSIONS_H_
#define METARING_FUSEFS_SEARCH_PERMISSIONS_H_

#include <cstdint>
#include <optional>
#include <string_view>

namespace metaring::fusefs::search {

// Immutable.
class PermissionTest {
 public:
  static std::optional<PermissionTest> Parse(std::string_view text);
  // `mode` includes the type.
  bool Passes(uint32_t mode) const;

 private:
  enum class Kind : uint8_t { kExactly, kAll, kAny };

  Kind kind_ = Kind::kExactly;
  uint32_t of_files_ = 0;
  uint32_t of_directories_ = 0;  // differs because of X
};

}  // namespace metaring::fusefs::search

#endif  // METARING_FUSEFS_SEARCH_PERMISSIONS_H_
