// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/quota_admin.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/scan_place.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {
namespace {

Error NoQuota() {
  return {ErrorCode::kNotFound, "the directory has no quota of its own"};
}

struct BegunQuota {
  QuotaRecord record;
  bool existed = false;
};

// Stores the record and the directory's own tag together. No `change`: the quota is removed.
Result<std::optional<BegunQuota>> TryBeginQuota(const Context& ctx, Ino ino,
                                                const std::optional<QuotaChange>& change) {
  ASSIGN_OR_RETURN(auto directory, LoadDirectory(ctx, ino));
  if (!directory) return Fail(ErrorCode::kNotFound, "the directory was removed");
  ASSIGN_OR_RETURN(const DirectoryQuota old, LoadQuota(ctx.kv, ino));
  Inode& inode = directory->inode;
  if (!change && !old.record && !HasOwnQuota(inode)) return Fail(NoQuota());
  QuotaRecord record{.is_incomplete = true};
  QuotaTags tags = UnionOf(inode.quotas, {ino});
  if (change) {
    record.inodes_max = change->inodes_max.value_or(old.limits().inodes);
    record.bytes_max = change->bytes_max.value_or(old.limits().bytes);
    record.is_incomplete = !old.record || old.record->is_incomplete || !HasOwnQuota(inode);
    RETURN_IF_ERROR(CheckTagCount(inode, tags));
  } else {
    std::erase(tags, ino);
  }
  Batch batch;
  batch.PassQuotas();
  if (old.record) batch.FreesSpace();
  Retag(batch, inode, std::move(tags));
  PutRecord(ctx, batch, *directory);
  batch.Put(keys::QuotaOf(ino), EncodeQuota(record));
  ASSIGN_OR_RETURN(const auto reply, Commit(ctx, batch));
  if (!reply.succeeded) return kLost;
  return BegunQuota{record, old.record.has_value()};
}

Result<std::vector<Ino>> DirectoriesWithQuotas(client::Kv& kv) {
  std::vector<Ino> directories;
  const auto add = [&](const client::ScanItem& item) {
    if (const auto directory = keys::ParseQuota(item.key)) directories.push_back(*directory);
    return Status{};
  };
  RETURN_IF_ERROR(ScanPlace(kv, keys::QuotaPrefix(), ScanFor::kKeys, add));
  return directories;
}

// Without those that have no record.
Result<std::map<Ino, DirectoryQuota>> LoadQuotas(client::Kv& kv,
                                                 const std::vector<Ino>& directories) {
  std::map<Ino, DirectoryQuota> quotas;
  for (const Ino directory : directories) {
    ASSIGN_OR_RETURN(const DirectoryQuota quota, LoadQuota(kv, directory));
    if (quota.record) quotas[directory] = quota;
  }
  return quotas;
}

// A shard that is moved during the scan would be missed. Writers can keep the counters from ever
// standing still; the result then lacks some of their last second.
Result<std::map<Ino, DirectoryQuota>> LoadWithShards(client::Kv& kv,
                                                     const std::vector<Ino>& directories) {
  constexpr int kScansMax = 3;
  const auto is_unchanged = [](const auto& a, const auto& b) {
    return a.second.versions == b.second.versions;
  };
  ASSIGN_OR_RETURN(auto quotas, LoadQuotas(kv, directories));
  for (int scan = 1;; ++scan) {
    ASSIGN_OR_RETURN(const auto shards, LoadQuotaShards(kv));
    ASSIGN_OR_RETURN(auto after, LoadQuotas(kv, directories));
    if (scan < kScansMax && !std::ranges::equal(quotas, after, is_unchanged)) {
      quotas = std::move(after);
      continue;
    }
    for (const auto& [key, shard] : shards) {
      const auto quota = quotas.find(shard.counter.directory);
      if (quota != quotas.end()) AmountOf(quota->second.used, shard.counter.what) += shard.value;
    }
    return quotas;
  }
}

// A hard-linked file keeps the tag when its last name in the tree is gone. Only a walk of the whole
// volume finds it then.
Status Untag(const Context& ctx, Ino directory, const Freeze& freeze) {
  RETURN_IF_ERROR(TagTree(ctx, {directory, directory}, freeze));
  ASSIGN_OR_RETURN(auto quotas, LoadWithShards(ctx.kv, {directory}));
  if (quotas[directory].used.inodes == 0) return {};
  return TagTree(ctx, {kRootIno, directory}, freeze);
}

Result<bool> ChangeQuota(const Context& ctx, Ino directory,
                         const std::optional<QuotaChange>& change, const Freeze& freeze) {
  const auto begin = [&] { return TryBeginQuota(ctx, directory, change); };
  ASSIGN_OR_RETURN(BegunQuota begun, Retry<BegunQuota>("quota", begin));
  if (!begun.record.is_incomplete) return begun.existed;
  Status tagged = change ? TagTree(ctx, {directory}, freeze) : Untag(ctx, directory, freeze);
  if (!tagged) {
    // Another attempt would meet the same limit.
    const bool is_undone = change && tagged.error().code == ErrorCode::kTooBig &&
                           ChangeQuota(ctx, directory, std::nullopt, freeze);
    if (!is_undone)
      tagged.error().message += "; the quota is incomplete: set it again, or remove it";
    return Fail(tagged.error());
  }
  const Bytes key = keys::QuotaOf(directory);
  Batch batch;
  batch.FreesSpace();
  batch.RequireValue(key, EncodeQuota(begun.record));
  begun.record.is_incomplete = false;
  if (change) {
    batch.Put(key, EncodeQuota(begun.record));
  } else {
    batch.Delete(key);
  }
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(ctx.kv));
  if (reply.succeeded) return begun.existed;
  return Fail(ErrorCode::kConflict, "another client has changed or removed the quota meanwhile");
}

}  // namespace

Result<bool> SetQuota(const Context& ctx, Ino directory, const QuotaChange& change,
                      const Freeze& freeze) {
  return ChangeQuota(ctx, directory, change, freeze);
}

Status RemoveQuota(const Context& ctx, Ino directory, const Freeze& freeze) {
  RETURN_IF_ERROR(ChangeQuota(ctx, directory, std::nullopt, freeze));
  return {};
}

Result<std::vector<ListedQuota>> ListQuotas(const Context& ctx, std::optional<Ino> only) {
  ASSIGN_OR_RETURN(const auto directories,
                   only ? std::vector{*only} : DirectoriesWithQuotas(ctx.kv));
  ASSIGN_OR_RETURN(const auto quotas, LoadWithShards(ctx.kv, directories));
  std::vector<ListedQuota> listed;
  for (const auto& [ino, quota] : quotas) {
    ASSIGN_OR_RETURN(const auto directory, LoadDirectory(ctx, ino));
    if (!directory) continue;
    ASSIGN_OR_RETURN(std::string path, PathOfPlace(ctx.kv, directory->place));
    if (path.empty()) path = ino == kRootIno ? "/" : fmt::format("<directory {}>", ino.value());
    listed.push_back({std::move(path), *quota.record, quota.used});
    if (!HasOwnQuota(directory->inode)) listed.back().record.is_incomplete = true;
  }
  if (only && listed.empty()) return Fail(NoQuota());
  std::ranges::sort(listed, {}, &ListedQuota::path);
  return listed;
}

}  // namespace metaring::fusefs
