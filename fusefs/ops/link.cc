// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/link.h"

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {

Status CheckLinkable(const Stored& target) {
  if (target.header)
    return Fail(ErrorCode::kNotPermitted, "cannot create a hard link to a directory");
  if (target.inode.nlink >= kLinksMax)
    return Fail(ErrorCode::kTooManyLinks, "the limit of 65000 links is reached");
  return {};
}

Result<Node> MoveToOwnPlace(const Context& ctx, Batch& batch, const Stored& target, Time now) {
  const Inode& inode = target.inode;
  Node linked{inode, {}};
  linked.inode.nlink = target.inode.nlink + 1;
  linked.inode.ctime = now;
  if (target.place.own()) {
    batch.RequireVersion(keys::OwnInode(inode.ino), target.version);
  } else if (target.place.nameless()) {
    Bytes old_key = RecordKey(ctx, target);
    batch.RequireVersion(old_key, target.version);
    batch.Delete(std::move(old_key));
    // Without a session the note is this file's alone. A session deletes its own notes.
    if (ctx.epochs == nullptr) {
      batch.Delete(keys::LeftoverNote({SessionId{}, target.epoch, target.home()}));
    }
    RETURN_IF_ERROR(MoveBeside(ctx, batch, target, inode.ino));
  } else {
    Bytes old_key = EntryKey(ctx, target.place);
    batch.RequireVersion(old_key, target.version);
    batch.Put(std::move(old_key), EncodeReference(inode.ino, inode.mode & S_IFMT));
    RETURN_IF_ERROR(MoveBeside(ctx, batch, target, inode.ino));
  }
  batch.Put(keys::OwnInode(inode.ino), EncodeInode(linked.inode));
  return linked;
}

namespace {

Result<std::optional<Node>> TryLink(const Context& ctx, const LinkRequest& request) {
  ASSIGN_OR_RETURN(Stored target, LoadByRef(ctx, request.target));
  RETURN_IF_ERROR(CheckLinkable(target));
  if (request.check) RETURN_IF_ERROR(request.check(target.inode.ino));
  if (target.inode.nlink == 0 && !(request.unnamed && target.place.nameless()))
    return Fail(ErrorCode::kNotFound, "cannot link a file that has been unlinked");

  const int64_t now = ctx.clock.WallNanos();
  Batch batch;
  Bytes new_key = EntryKey(ctx, request.new_parent, request.new_name);
  ASSIGN_OR_RETURN(const QuotaTags tags, RequireTagsOf(ctx, batch, request.new_parent));
  RETURN_IF_ERROR(request.spans_quotas ? TagForCopiedLink(batch, target.inode, tags)
                                       : TagForLink(ctx, batch, target, request.new_parent, tags));
  const size_t absent_compare = batch.RequireAbsent(new_key);
  ASSIGN_OR_RETURN(Node linked, MoveToOwnPlace(ctx, batch, target, TimeFromNanos(now)));
  batch.Put(std::move(new_key), EncodeReference(target.inode.ino, target.inode.mode & S_IFMT));
  NoteEntryChange(batch, request.new_parent, now, 1, 0);
  ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
  if (reply.succeeded) return linked;
  if (reply.failed_compare == absent_compare)
    return Fail(ErrorCode::kExists, "the name already exists");
  return kLost;
}

}  // namespace

Result<Node> Link(const Context& ctx, const LinkRequest& request) {
  RETURN_IF_ERROR(CheckName(request.new_name));
  return Change<Node>(ctx, "link", [&](const Context& now) { return TryLink(now, request); });
}

}  // namespace metaring::fusefs
