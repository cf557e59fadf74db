// SPDX-License-Identifier: Apache-2.0
//
// How operations keep the tags and counts of directory quotas (meta/directory_quota.h).
//
// A function that changes the inode must run before its record is put into the batch.
#ifndef METARING_FUSEFS_OPS_QUOTA_RULES_H_
#define METARING_FUSEFS_OPS_QUOTA_RULES_H_

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

bool HasOwnQuota(const Inode& directory);
// kTooBig if the inode cannot have these tags.
Status CheckTagCount(const Inode& inode, const QuotaTags& tags);
QuotaTags UnionOf(const QuotaTags& a, const QuotaTags& b);

// Counts all of the inode, or stops doing so.
void ChargeInode(Batch& batch, const Inode& inode);
void RefundInode(Batch& batch, const Inode& inode);
void Retag(Batch& batch, Inode& inode, QuotaTags tags);

// Its `bytes_allocated` has changed by `bytes`. An uncharged orphan that grows counts again.
void ChargeContent(Batch& batch, Inode& inode, int64_t bytes);

// Makes its quotas count an orphan that is open, or not count one that is closed. Errors are
// ignored: the orphan is also charged when it grows, and refunded when it is swept.
void ChargeOrphanIfOpen(const Context& ctx, const InodeRef& ref, bool is_open);

// The tags that new entries of the directory get, under a compare of its header. kNotFound.
Result<QuotaTags> RequireTagsOf(const Context& ctx, Batch& batch, Ino directory);

// The inode moves into a directory with these tags. kCrossesQuotas for a directory or a hard-linked
// file whose tags would change, because its entries or other names cannot follow in one
// transaction.
Status TagForMove(Batch& batch, Inode& inode, const QuotaTags& tags);
// The file gets another name in `directory`, which has these tags. kCrossesQuotas.
Status TagForLink(const Context& ctx, Batch& batch, Stored& file, Ino directory,
                  const QuotaTags& tags);
// The same for a copy of a link, which may span quotas. The file then counts in all of them.
Status TagForCopiedLink(Batch& batch, Inode& file, const QuotaTags& tags);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_QUOTA_RULES_H_
