// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/quota_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/directory_quota.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/errno_table.h"

namespace metaring::fusefs {
namespace {

Error CrossingError(const std::string& action) {
  return {ErrorCode::kNotPermitted,
          "cannot " + action + " into or out of a directory quota; copy it", kCrossesQuotas};
}

}  // namespace

bool HasOwnQuota(const Inode& directory) {
  return std::ranges::binary_search(directory.quotas, directory.ino);
}

QuotaTags UnionOf(const QuotaTags& a, const QuotaTags& b) {
  QuotaTags both;
  std::ranges::set_union(a, b, std::back_inserter(both));
  return both;
}

Status CheckTagCount(const Inode& inode, const QuotaTags& tags) {
  if (inode.IsDirectory() && tags.size() > kQuotaDepthMax) {
    return Fail(ErrorCode::kTooBig, fmt::format("at most {} quotas can be nested", kQuotaDepthMax));
  }
  if (tags.size() <= kQuotaTagsMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("inode {} would have hard links in more than {} quotas",
                          inode.ino.value(), kQuotaTagsMax));
}

void ChargeInode(Batch& batch, const Inode& inode) {
  batch.Charge(inode, {1, inode.bytes_allocated});
}

void RefundInode(Batch& batch, const Inode& inode) {
  batch.Charge(inode, {-1, -inode.bytes_allocated});
}

void Retag(Batch& batch, Inode& inode, QuotaTags tags) {
  if (inode.quotas == tags && !inode.is_uncharged) return;
  RefundInode(batch, inode);
  inode.quotas = std::move(tags);
  inode.is_uncharged = false;
  ChargeInode(batch, inode);
}

void ChargeContent(Batch& batch, Inode& inode, int64_t bytes) {
  if (inode.is_uncharged && bytes > 0) return Retag(batch, inode, inode.quotas);
  batch.Charge(inode, {.bytes = bytes});
}

void ChargeOrphanIfOpen(const Context& ctx, const InodeRef& ref, bool is_open) {
  Result<Stored> orphan = LoadByRef(ctx, ref);
  if (!orphan) return;
  Inode& inode = orphan->inode;
  if (inode.nlink != 0 || inode.quotas.empty() || inode.is_uncharged != is_open) return;
  Batch batch;
  batch.PassQuotas();
  RefundInode(batch, inode);
  inode.is_uncharged = !is_open;
  ChargeInode(batch, inode);
  PutRecord(ctx, batch, *orphan);
  static_cast<void>(Commit(ctx, batch));
}

Result<QuotaTags> RequireTagsOf(const Context& ctx, Batch& batch, Ino directory) {
  Bytes key = keys::Header(directory);
  ASSIGN_OR_RETURN(const auto record, ctx.kv.Get(key));
  if (!record) return Fail(ErrorCode::kNotFound, "the destination directory was removed");
  ASSIGN_OR_RETURN(DirectoryHeader header, DecodeDirectory(record->value));
  batch.RequireVersion(std::move(key), record->version);
  return std::move(header.quotas);
}

Status TagForMove(Batch& batch, Inode& inode, const QuotaTags& tags) {
  if (!inode.IsDirectory() && inode.nlink <= 1) {
    Retag(batch, inode, tags);
    return {};
  }
  QuotaTags inherited = inode.quotas;
  std::erase(inherited, inode.ino);
  if (inherited == tags) return {};
  return Fail(CrossingError(inode.IsDirectory() ? "move a directory" : "move a hard-linked file"));
}

Status TagForLink(const Context& ctx, Batch& batch, Stored& file, Ino directory,
                  const QuotaTags& tags) {
  // A temporary file has no other name. One in the same directory differs while a quota is set.
  if (file.inode.nlink == 0 || file.place.parent == directory) Retag(batch, file.inode, tags);
  if (file.inode.quotas == tags) return {};
  // It still has the tags of removed directories in which it had a name.
  QuotaTags current;
  for (const Ino tag : file.inode.quotas) {
    ASSIGN_OR_RETURN(const auto header, ctx.kv.Get(keys::Header(tag)));
    if (header) current.push_back(tag);
  }
  if (current != tags) return Fail(CrossingError("link a file"));
  Retag(batch, file.inode, tags);
  return {};
}

Status TagForCopiedLink(Batch& batch, Inode& file, const QuotaTags& tags) {
  QuotaTags all = UnionOf(file.quotas, tags);
  RETURN_IF_ERROR(CheckTagCount(file, all));
  Retag(batch, file, std::move(all));
  return {};
}

}  // namespace metaring::fusefs
