// SPDX-License-Identifier: Apache-2.0
#include "fusefs/check/quota_tagging.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <unordered_set>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/directory_quota.h"
#include "fusefs/meta/scan_place.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {
namespace {

// It goes from the top down, as write-back mounts need (writeback/README.md).
class TagWalk {
 public:
  TagWalk(const Context& ctx, TagScope scope, bool corrects)
      : ctx_(ctx), scope_(scope), corrects_(corrects) {}

  // Returns how many entries had wrong tags.
  Result<uint64_t> Run() {
    std::unordered_set<Ino> seen;
    for (waiting_ = {scope_.top}; !waiting_.empty();) {
      const Ino directory = waiting_.back();
      waiting_.pop_back();
      if (seen.insert(directory).second) RETURN_IF_ERROR(Visit(directory));
    }
    ASSIGN_OR_RETURN(const std::vector<keys::Note> notes, LoadNotes(ctx_));
    // An orphan that had hard links, or whose directory is gone, is in no tree.
    const bool visits_all = scope_.top == kRootIno && scope_.removed != Ino{};
    std::unordered_set<Ino> homes;
    for (const keys::Note& note : notes) {
      if ((visits_all || seen.contains(note.home)) && homes.insert(note.home).second)
        RETURN_IF_ERROR(VisitOrphans(note.home));
    }
    return wrong_;
  }

 private:
  QuotaTags TagsOf(const Node& node, const Stored& parent) const {
    const Inode& inode = node.inode;
    QuotaTags own;
    if (inode.IsDirectory()) {
      if (HasOwnQuota(inode)) own = {inode.ino};
    } else if (node.place.own()) {
      own = inode.quotas;
      std::erase(own, scope_.removed);
    }
    return UnionOf(own, parent.inode.quotas);
  }

  Status Visit(Ino directory) {
    constexpr size_t kPageEntries = 512;
    ReadDirRequest request{directory, 0, kPageEntries, /*attributes=*/true};
    for (;;) {
      ASSIGN_OR_RETURN(const auto parent, LoadDirectory(ctx_, directory));
      if (!parent) return {};
      ASSIGN_OR_RETURN(const ReadDirReply page, ReadDir(ctx_, request));
      std::vector<const DirectoryEntry*> wrong;
      for (const DirectoryEntry& entry : page.entries) {
        request.after = entry.cookie;
        if (S_ISDIR(entry.type)) waiting_.push_back(entry.ino);
        if (entry.node && entry.node->inode.quotas != TagsOf(*entry.node, *parent))
          wrong.push_back(&entry);
      }
      wrong_ += wrong.size();
      if (corrects_) RETURN_IF_ERROR(Correct(*parent, wrong));
      if (page.end) return {};
    }
  }

  // An unlinked file belongs to the directory that it was in.
  QuotaTags TagsOfOrphan(const Inode& inode, const std::optional<Stored>& parent) const {
    if (parent) return parent->inode.quotas;
    QuotaTags own = inode.quotas;
    std::erase(own, scope_.removed);
    return own;
  }

  Status VisitOrphans(Ino directory) {
    ASSIGN_OR_RETURN(const auto parent, LoadDirectory(ctx_, directory));
    if (!parent) return VisitOrphansWithoutTree(directory);
    return VisitLeftovers(directory, parent);
  }

  // `home` is a directory that is gone, or the orphan's own place.
  Status VisitOrphansWithoutTree(Ino home) {
    ASSIGN_OR_RETURN(auto orphan, LoadOrphan(ctx_, home, home));
    if (!orphan) return VisitLeftovers(home, std::nullopt);
    QuotaTags tags = TagsOfOrphan(orphan->inode, std::nullopt);
    if (tags == orphan->inode.quotas) return {};
    ++wrong_;
    if (!corrects_) return {};
    Batch batch = NewBatch();
    RefundInode(batch, orphan->inode);
    orphan->inode.quotas = std::move(tags);
    ChargeInode(batch, orphan->inode);
    PutRecord(ctx_, batch, *orphan);
    RETURN_IF_ERROR(Commit(ctx_, batch));  // after a conflict, the next walk tries again
    return {};
  }

  Status VisitLeftovers(Ino directory, const std::optional<Stored>& parent) {
    const auto visit = [&](const client::ScanItem& item) -> Status {
      ASSIGN_OR_RETURN(const LeftoverRecord left, DecodeLeftover(item.record.value));
      if (!left.inode || left.inode->quotas == TagsOfOrphan(*left.inode, parent)) return {};
      ++wrong_;
      if (!corrects_) return {};
      const auto done = Retry<bool>("quota", [&] { return TryCorrectOrphan(directory, left.ino); });
      return done || done.error().code == ErrorCode::kConflict ? Status{} : Fail(done.error());
    };
    return ScanPlace(ctx_.kv, keys::LeftoverPrefix(directory), ScanFor::kRecords, visit);
  }

  Result<std::optional<bool>> TryCorrectOrphan(Ino directory, Ino ino) {
    ASSIGN_OR_RETURN(const auto parent, LoadDirectory(ctx_, directory));
    ASSIGN_OR_RETURN(auto left, LoadLeftover(ctx_, directory, ino));
    if (!left || !left->record.inode) return false;
    Inode& inode = *left->record.inode;
    Batch batch = parent ? BatchIn(*parent) : NewBatch();
    RefundInode(batch, inode);
    if (inode.quotas.empty() && !left->record.was_open) {
      inode.is_uncharged = true;
      const auto note_claim = [&](const client::ScanItem& /*claim*/) {
        inode.is_uncharged = false;
        return Status{};
      };
      RETURN_IF_ERROR(
          ScanPlace(ctx_.kv, keys::ClaimPrefix(directory, ino), ScanFor::kKeys, note_claim));
    }
    inode.quotas = TagsOfOrphan(inode, parent);
    ChargeInode(batch, inode);
    batch.RequireVersion(keys::Leftover(directory, ino), left->version);
    batch.Put(keys::Leftover(directory, ino), EncodeLeftover(left->record));
    ASSIGN_OR_RETURN(const auto reply, Commit(ctx_, batch));
    if (!reply.succeeded) return kLost;
    return true;
  }

  Batch NewBatch() const {
    Batch batch;
    if (scope_.removed != Ino{}) batch.FreesSpace();
    batch.PassQuotas();
    return batch;
  }

  Batch BatchIn(const Stored& parent) const {
    Batch batch = NewBatch();
    batch.RequireVersion(keys::Header(parent.inode.ino), parent.version);
    return batch;
  }

  // Plain files share a transaction. After a conflict they go one by one, like all others.
  Status Correct(const Stored& parent, const std::vector<const DirectoryEntry*>& wrong) {
    std::vector<const DirectoryEntry*> singles;
    Batch batch = BatchIn(parent);
    for (const DirectoryEntry* const entry : wrong) {
      const Node& node = *entry->node;
      if (node.inode.IsDirectory() || node.place.own() || batch.bytes() > kBatchBytesMax) {
        singles.push_back(entry);
        continue;
      }
      Stored file{node.inode, node.place, node.version, {}, {}};
      Retag(batch, file.inode, parent.inode.quotas);
      PutRecord(ctx_, batch, file);
    }
    if (singles.size() < wrong.size()) {
      ASSIGN_OR_RETURN(const auto reply, Commit(ctx_, batch));
      if (!reply.succeeded) singles = wrong;
    }
    for (const DirectoryEntry* const entry : singles) {
      const auto done = Retry<bool>("quota", [&] {
        return TryCorrect({parent.inode.ino, entry->name});
      });
      if (!done && done.error().code != ErrorCode::kConflict) return Fail(done.error());
    }
    return {};
  }

  Result<std::optional<bool>> TryCorrect(const Place& place) {
    ASSIGN_OR_RETURN(const auto parent, LoadDirectory(ctx_, place.parent));
    ASSIGN_OR_RETURN(const auto entry, LoadEntry(ctx_, place.parent, place.name));
    if (!parent || !entry) return false;
    ASSIGN_OR_RETURN(auto object, LoadTarget(ctx_, place.parent, place.name, *entry));
    if (!object) return kLost;
    QuotaTags tags = TagsOf(object->node(), *parent);
    if (tags == object->inode.quotas) return false;
    RETURN_IF_ERROR(CheckTagCount(object->inode, tags));
    Batch batch = BatchIn(*parent);
    batch.RequireVersion(EntryKey(ctx_, place), entry->version);
    Retag(batch, object->inode, std::move(tags));
    PutRecord(ctx_, batch, *object);
    ASSIGN_OR_RETURN(const auto reply, Commit(ctx_, batch));
    if (!reply.succeeded) return kLost;
    return true;
  }

  const Context& ctx_;
  const TagScope scope_;
  const bool corrects_;
  std::vector<Ino> waiting_;
  uint64_t wrong_ = 0;
};

}  // namespace

Result<uint64_t> CountWrongTags(const Context& ctx, TagScope scope) {
  return TagWalk(ctx, scope, /*corrects=*/false).Run();
}

Status TagTree(const Context& ctx, TagScope scope, const Freeze& freeze) {
  constexpr int kWalksMax = 32;
  for (int walk = 0; walk < kWalksMax; ++walk) {
    RETURN_IF_ERROR(TagWalk(ctx, scope, /*corrects=*/true).Run());
    if (!freeze) return {};
    ASSIGN_OR_RETURN(const auto frozen, freeze());
    ASSIGN_OR_RETURN(const uint64_t wrong, CountWrongTags(ctx.Over(*frozen), scope));
    if (wrong == 0) return {};
  }
  return Fail(ErrorCode::kConflict,
              "another client keeps changing files that the quota has yet to reach");
}

}  // namespace metaring::fusefs
