// SPDX-License-Identifier: Apache-2.0
//
// A path of a volume, name by name, as path_resolution(7) has it.
#include <algorithm>
#include <vector>

#include "fusefs/ops/ops.h"
#include "kvnode/base/errno_table.h"

namespace metaring::fusefs {
namespace {

// As many as Linux follows in one path.
constexpr int kSymlinksMax = 40;

// The names of `path` in front of `names` (which is in reverse order: the next one is the last).
Status PushNames(std::string_view path, std::vector<std::string>& names) {
  const bool needs_directory = path.ends_with('/');
  std::vector<std::string> parts;
  while (!path.empty()) {
    const size_t end = std::min(path.find('/'), path.size());
    if (end > 0) parts.emplace_back(path.substr(0, end));
    path.remove_prefix(std::min(end + 1, path.size()));
  }
  if (needs_directory) parts.emplace_back(".");
  if (names.size() + parts.size() > kPathBytesMax) {
    return Fail(ErrorCode::kNameTooLong,
                "the path has too many components after resolving symbolic links");
  }
  names.insert(names.end(), parts.rbegin(), parts.rend());
  return {};
}

}  // namespace

Result<Node> Walk(const Context& ctx, std::string_view path, Follow follow) {
  if (path.size() > kPathBytesMax) {
    return Fail(ErrorCode::kNameTooLong, "a path must not exceed 4095 bytes");
  }
  std::vector<std::string> names;
  RETURN_IF_ERROR(PushNames(path, names));
  ASSIGN_OR_RETURN(const Node root, GetAttr(ctx, InodeRef{kRootIno, Place{}, true}));
  Node at = root;
  int symlinks = 0;
  while (!names.empty()) {
    const std::string name = std::move(names.back());
    names.pop_back();
    if (!at.inode.IsDirectory()) {
      return Fail(ErrorCode::kNotDirectory, "a component of the path is not a directory");
    }
    if (name == ".") continue;
    if (name == "..") {
      ASSIGN_OR_RETURN(at, LookupParent(ctx, at.inode.ino));
      continue;
    }
    ASSIGN_OR_RETURN(Node found, Lookup(ctx, at.inode.ino, name));
    if (!found.inode.IsSymlink() || (names.empty() && follow == Follow::kNotLast)) {
      at = std::move(found);
      continue;
    }
    if (++symlinks > kSymlinksMax) {
      return Fail(
          Error{ErrorCode::kTooManyLinks, "more than 40 symbolic links in the path", kSymlinkLoop});
    }
    const std::string& target = found.inode.symlink_target;
    if (target.starts_with('/')) at = root;
    RETURN_IF_ERROR(PushNames(target, names));
  }
  return at;
}

}  // namespace metaring::fusefs
