// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/replay_quotas.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/directory_quota.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/writeback/footprint.h"

namespace metaring::fusefs::writeback {
namespace {

// The inode in a record of any kind.
struct InodeInRecord {
  Inode inode;
  std::function<Bytes(const Inode&)> encode;
};

bool MayHoldInode(ByteView key) {
  const KeyClass of = Classify(key);
  return of.kind == KeyKind::kPlace &&
         (keys::IsOfObject(key) || key.starts_with(keys::LeftoverPrefix(of.home)));
}

std::optional<InodeInRecord> FindInode(ByteView key, ByteView value) {
  if (!MayHoldInode(key)) return std::nullopt;
  const Ino home = Classify(key).home;
  if (keys::ParseEntry(home, key)) {
    const auto entry = DecodeEntry(value);
    if (entry && entry->inode) return InodeInRecord{*entry->inode, EncodeEntry};
  } else if (key == keys::OwnInode(home)) {
    if (const auto own = DecodeInode(value)) return InodeInRecord{*own, EncodeInode};
  } else if (key == keys::Header(home)) {
    const auto header = DecodeDirectory(value);
    if (!header) return std::nullopt;
    return InodeInRecord{DirectoryInode(home, *header, {}),
                         [record = *header](const Inode& inode) mutable {
                           record.quotas = inode.quotas;
                           return EncodeDirectory(record);
                         }};
  } else if (const auto leftover = DecodeLeftover(value); leftover && leftover->inode) {
    return InodeInRecord{*leftover->inode, [record = *leftover](const Inode& inode) mutable {
                           record.inode = inode;
                           return EncodeLeftover(record);
                         }};
  }
  return std::nullopt;
}

class ReplayTags {
 public:
  Status Load(const client::Transaction& replay, client::Kv& kv) {
    std::set<Bytes> unique;
    for (const client::Op& op : replay.then_ops) {
      if (!MayHoldInode(op.key)) continue;
      unique.insert(op.key);
      if (op.kind != client::Op::Kind::kPut) continue;
      const Ino home = Classify(op.key).home;
      if (op.key.starts_with(keys::LeftoverPrefix(home))) unique.insert(keys::Header(home));
      if (!keys::ParseEntry(home, op.key)) continue;
      ASSIGN_OR_RETURN(const EntryRecord entry, DecodeEntry(op.value));
      new_parents_.emplace(entry.ino, home);
      unique.insert(keys::Header(home));
    }
    constexpr size_t kKeysAtOnce = 512;
    const std::vector<Bytes> wanted(unique.begin(), unique.end());
    for (size_t begin = 0; begin < wanted.size(); begin += kKeysAtOnce) {
      const auto some =
          std::span(wanted).subspan(begin, std::min(kKeysAtOnce, wanted.size() - begin));
      ASSIGN_OR_RETURN(const auto records, kv.MultiGet(some));
      for (size_t i = 0; i < some.size(); ++i) {
        const std::optional<client::Record>& record = records[i];
        auto found = record ? FindInode(some[i], record->value) : std::nullopt;
        if (found) stored_[some[i]] = std::move(found->inode);
      }
    }
    return {};
  }

  const Inode* StoredAt(const Bytes& key) const {
    const auto found = stored_.find(key);
    return found == stored_.end() ? nullptr : &found->second;
  }

  // Those of the directories in which the replay names the inode. A hard-linked file also keeps
  // what it has for its other names.
  QuotaTags TagsOf(const Bytes& key, const Inode& inode) const {
    const Inode* old = StoredAt(key);
    if (old != nullptr && old->ino != inode.ino) old = nullptr;
    // The move of a directory to another parent is never buffered.
    if (old != nullptr && inode.IsDirectory()) return old->quotas;
    const auto [first, end] = new_parents_.equal_range(inode.ino);
    if (first == end) {
      return old != nullptr ? old->quotas
                            : TagsOfDirectory(Classify(key).home).value_or(inode.quotas);
    }
    QuotaTags tags;
    const bool has_other_names = inode.nlink > std::distance(first, end);
    if (old != nullptr && key == keys::OwnInode(inode.ino) && has_other_names) tags = old->quotas;
    for (auto name = first; name != end; ++name) {
      tags = UnionOf(tags, TagsOfDirectory(name->second).value_or(inode.quotas));
    }
    return tags;
  }

 private:
  // A new directory has those of the nearest one above it that is stored.
  std::optional<QuotaTags> TagsOfDirectory(Ino directory) const {
    for (size_t depth = 0; depth <= new_parents_.size(); ++depth) {
      if (const Inode* const stored = StoredAt(keys::Header(directory))) return stored->quotas;
      const auto above = new_parents_.find(directory);
      if (above == new_parents_.end()) break;
      directory = above->second;
    }
    return std::nullopt;
  }

  std::map<Bytes, Inode> stored_;
  std::multimap<Ino, Ino> new_parents_;  // of the inodes whose entries are written
};

}  // namespace

std::optional<Bytes> WithoutIncidentals(ByteView key, ByteView value) {
  std::optional<InodeInRecord> found = FindInode(key, value);
  if (!found) return std::nullopt;
  found->inode.atime = {};
  found->inode.quotas.clear();
  found->inode.is_uncharged = false;
  return found->encode(found->inode);
}

Status RetagReplay(client::Transaction& replay, client::Kv& kv) {
  ReplayTags tags;
  if (Status loaded = tags.Load(replay, kv); !loaded) {
    // The changes matter more. The repair of the damaged record also corrects the quotas.
    return loaded.error().code == ErrorCode::kCorrupt ? Status{} : loaded;
  }
  Batch counts;
  std::vector<client::Op>& ops = replay.then_ops;
  std::erase_if(ops, [](const client::Op& op) {
    return keys::ParseUsedInQuota(op.key).has_value() ||
           (op.kind == client::Op::Kind::kDelete && keys::ParseQuota(op.key).has_value());
  });
  for (client::Op& op : ops) {
    const Inode* const old = tags.StoredAt(op.key);
    if (old != nullptr) RefundInode(counts, *old);
    if (old != nullptr && op.kind == client::Op::Kind::kDelete &&
        op.key == keys::Header(old->ino) && HasOwnQuota(*old))
      counts.Delete(keys::QuotaOf(old->ino));
    auto found = op.kind == client::Op::Kind::kPut ? FindInode(op.key, op.value) : std::nullopt;
    if (!found) continue;
    Inode& inode = found->inode;
    QuotaTags wanted = tags.TagsOf(op.key, inode);
    if (wanted.size() <= kQuotaTagsMax && wanted != inode.quotas) {
      inode.quotas = std::move(wanted);
      op.value = found->encode(inode);
    }
    ChargeInode(counts, inode);
  }
  for (const auto& [quota, change] : counts.charges()) {
    for (const Resource& each : kResources) {
      counts.Add(keys::UsedInQuota({quota, each.counter}), change.*each.amount);
    }
  }
  std::ranges::copy(counts.transaction().then_ops, std::back_inserter(ops));
  return {};
}

}  // namespace metaring::fusefs::writeback
