// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/last_name.h"

#include "kvnode/base/errno_table.h"

namespace metaring::fusefs {
namespace {

constexpr char kEndsInNoName[] = "the path does not end in a name";

tl::unexpected<Error> NameIsTaken() {
  return Fail(ErrorCode::kExists, "the name already exists");
}

tl::unexpected<Error> SlashAfterNoDirectory() {
  return Fail(ErrorCode::kNotDirectory, "a path that ends in a slash must be a directory");
}

// Whether the name means `directory` or a directory above it.
Result<bool> IsAbove(const Context& ctx, const LastName& last, Ino directory) {
  const Result<Node> named = Lookup(ctx, last.parent, last.name);
  if (!named || !named->inode.IsDirectory()) return false;
  for (size_t levels = 0; directory != kRootIno && levels < kPathBytesMax; ++levels) {
    if (directory == named->inode.ino) return true;
    ASSIGN_OR_RETURN(const Node parent, LookupParent(ctx, directory));
    directory = parent.inode.ino;
  }
  return false;
}

}  // namespace

Status CheckIsFree(const Context& ctx, const LastName& last) {
  const Result<Node> found = Lookup(ctx, last.parent, last.name);
  if (found) return NameIsTaken();
  if (found.error().code == ErrorCode::kNotFound) return {};
  return Fail(found.error());
}

Status CheckNewName(const Context& ctx, const LastName& last, uint32_t type) {
  if (!last.IsEntry()) return NameIsTaken();
  if (!last.has_slash || S_ISDIR(type)) return {};
  if (S_ISREG(type)) {
    return Fail(ErrorCode::kIsDirectory, "the path of a new file must not end in a slash");
  }
  RETURN_IF_ERROR(CheckIsFree(ctx, last));
  return Fail(ErrorCode::kNotFound, "the path of a new link must not end in a slash");
}

Result<Node> FindRemoved(const Context& ctx, const LastName& last, Removable what) {
  if (!last.IsEntry()) {
    if (what == Removable::kFile) return Fail(ErrorCode::kIsDirectory, "is a directory");
    if (last.name == "..") return Fail(ErrorCode::kNotEmpty, kEndsInNoName);
    return Fail(Error{ErrorCode::kInvalidArgument, kEndsInNoName,
                      last.name.empty() ? kDirectoryInUse : ""});
  }
  ASSIGN_OR_RETURN(Node node, Lookup(ctx, last.parent, last.name));
  if (last.has_slash && !node.inode.IsDirectory()) return SlashAfterNoDirectory();
  return node;
}

Status CheckRenamedNames(const Context& ctx, const LastName& from, const LastName& to,
                         bool no_replace) {
  if (from.IsEntry() && !to.IsEntry() && no_replace) return NameIsTaken();
  if (!from.IsEntry() || !to.IsEntry()) {
    return Fail(Error{ErrorCode::kInvalidArgument, kEndsInNoName, kDirectoryInUse});
  }
  const bool is_too_long = to.name.size() > kNameBytesMax;
  if (!from.has_slash && !to.has_slash && !is_too_long) return {};
  ASSIGN_OR_RETURN(const Node moved, Lookup(ctx, from.parent, from.name));
  if (is_too_long) return CheckIsFree(ctx, to);
  if (moved.inode.IsDirectory()) return {};
  if (no_replace) RETURN_IF_ERROR(CheckIsFree(ctx, to));
  return SlashAfterNoDirectory();
}

Status CheckNeitherIsAbove(const Context& ctx, const LastName& from, const LastName& to) {
  ASSIGN_OR_RETURN(const bool into_itself, IsAbove(ctx, from, to.parent));
  if (into_itself) return Fail(ErrorCode::kInvalidArgument, "a directory cannot move below itself");
  ASSIGN_OR_RETURN(const bool over_ancestor, IsAbove(ctx, to, from.parent));
  if (over_ancestor) return Fail(ErrorCode::kNotEmpty, "the directory is not empty");
  return {};
}

}  // namespace metaring::fusefs
