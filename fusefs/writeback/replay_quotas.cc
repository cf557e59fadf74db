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
      if (!keys::ParseEntry(home, op.key)) continue;
      ASSIGN_OR_RETURN(const EntryRecord entry, DecodeEntry(op.value));
      new_parents_[entry.ino] = home;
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

  // An inode that stays in its record keeps the stored tags. A new record gets those of the nearest
  // directory that is stored.
  QuotaTags TagsOf(const Bytes& key, const Inode& inode) const {
    if (const Inode* const old = StoredAt(key); old != nullptr && old->ino == inode.ino) {
      return old->quotas;
    }
    auto above = new_parents_.find(inode.ino);
    for (size_t depth = 0; above != new_parents_.end() && depth < new_parents_.size(); ++depth) {
      if (const Inode* const parent = StoredAt(keys::Header(above->second))) return parent->quotas;
      above = new_parents_.find(above->second);
    }
    return inode.quotas;
  }

 private:
  std::map<Bytes, Inode> stored_;
  std::map<Ino, Ino> new_parents_;  // of the inodes whose entries are written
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

// A damaged record or the limits of a transaction leave it as it is: its changes matter more.
Status RetagReplay(client::Transaction& replay, client::Kv& kv) {
  ReplayTags tags;
  if (Status loaded = tags.Load(replay, kv); !loaded) {
    return loaded.error().code == ErrorCode::kCorrupt ? Status{} : loaded;
  }
  Batch counts;
  std::vector<client::Op> ops;
  size_t bytes = 0;
  for (client::Op op : replay.then_ops) {
    if (keys::ParseUsedInQuota(op.key)) continue;
    if (const Inode* const old = tags.StoredAt(op.key)) RefundInode(counts, *old);
    if (auto found =
            op.kind == client::Op::Kind::kPut ? FindInode(op.key, op.value) : std::nullopt) {
      const QuotaTags old = std::exchange(found->inode.quotas, tags.TagsOf(op.key, found->inode));
      if (old != found->inode.quotas) op.value = found->encode(found->inode);
      ChargeInode(counts, found->inode);
    }
    bytes += op.key.size() + op.value.size();
    ops.push_back(std::move(op));
  }
  for (const auto& [quota, change] : counts.charges()) {
    for (const Resource& each : kResources) {
      counts.Add(keys::UsedInQuota({quota, each.counter}), change.*each.amount);
    }
  }
  std::ranges::copy(counts.transaction().then_ops, std::back_inserter(ops));
  for (const client::Compare& compare : replay.compares) bytes += compare.key.size();
  constexpr size_t kSpareBytes = 16 << 10;
  if (bytes + counts.bytes() + kSpareBytes < state::kTransactionBytesMax &&
      ops.size() + replay.compares.size() < state::kTransactionItemsMax) {
    replay.then_ops = std::move(ops);
  }
  return {};
}

}  // namespace metaring::fusefs::writeback
