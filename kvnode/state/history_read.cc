// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/history_read.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/state/read.h"

namespace metaring::state {
namespace {

// Of the values that one Expire may copy into the history, which it does in memory.
constexpr size_t kExpiredBytesMax = 16 << 20;

// The versions of one key that a reader sees.
class KeyReader {
 public:
  // `current` is the key's record at the point that is read.
  KeyReader(const store::View& view, Scope scope, ByteView key, std::optional<Record> current)
      : view_(view), scope_(scope), key_(key), current_(std::move(current)) {}

  // Newest first, none above `mark`.
  Result<std::vector<KeyVersion>> List(const WriteTerms& terms, uint64_t mark) const {
    VersionList list;
    if (terms.history.IsOn()) {
      ASSIGN_OR_RETURN(list, ReadVersionList(view_, scope_, key_));
    }
    std::vector<KeyVersion> versions = std::move(list.versions);
    versions.resize(CountRetained(versions, terms.history, terms.now_ms));
    std::erase_if(versions, [&](const KeyVersion& each) { return each.version > mark; });
    if (versions.empty() && current_) versions.emplace_back().version = current_->version;
    return versions;
  }

  Status Load(KeyVersion& version) {
    if (version.kind != ChangeKind::kPut) return {};
    Record record;
    if (current_ && current_->version == version.version) {
      record = *std::exchange(current_, std::nullopt);
    } else {
      const store::ReadScope reading(view_);
      const Bytes row = OldVersionKey(scope_, version.version, key_);
      ASSIGN_OR_RETURN(const auto raw, view_.Get(row));
      if (!raw) return Damaged(row, "is missing; it is an old version of a key");
      ASSIGN_OR_RETURN(record,
                       ToRecord(view_, scope_, StoreKey(scope_, KeyKind::kData, key_), *raw));
    }
    version.value = std::move(record.value);
    version.codec = record.codec;
    version.expires_at_ms = record.expires_at_ms;
    return {};
  }

 private:
  const store::View& view_;
  const Scope scope_;
  const ByteView key_;
  std::optional<Record> current_;
};

// The slot may have logged newer settings than this node's cluster map has.
WriteTerms WithNewestPolicy(WriteTerms terms, const Retention& retention) {
  if (retention.policy.epoch > terms.history.epoch) terms.history = retention.policy;
  return terms;
}

}  // namespace

Result<HistoryPage> ReadHistory(const store::View& view, Scope scope, const HistoryRequest& request,
                                const WriteTerms& terms, uint64_t applied) {
  ASSIGN_OR_RETURN(const Retention retention, ReadRetention(view, scope));
  const WriteTerms newest_terms = WithNewestPolicy(terms, retention);
  ASSIGN_OR_RETURN(std::optional<Record> current, Read(view, scope, request.key));
  KeyReader reader(view, scope, request.key, std::move(current));
  ASSIGN_OR_RETURN(std::vector<KeyVersion> versions, reader.List(newest_terms, UINT64_MAX));
  const uint64_t newest = versions.empty() ? 0 : versions.front().version;
  if (request.at_version > std::max(applied + retention.offset, newest)) {
    return VersionInFuture(*request.at_version);
  }
  const HistoryPolicy& policy = newest_terms.history;
  const bool is_complete = policy.TrimsByCountAlone() && versions.size() < policy.keep_versions;
  return SelectHistory(std::move(versions), is_complete, request,
                       [&](size_t /*index*/, KeyVersion& each) { return reader.Load(each); });
}

Result<ExportPage> ExportVersions(const store::View& view, Scope scope,
                                  const ExportRequest& request, const WriteTerms& terms,
                                  std::optional<CheckpointId> at) {
  ASSIGN_OR_RETURN(const ReadPoint point, PointOf(view, scope, at));
  ASSIGN_OR_RETURN(const Retention retention, ReadRetention(view, scope));
  if (request.probe) return ExportPage{.uses_ttl = retention.uses_ttl};
  const WriteTerms newest_terms = WithNewestPolicy(terms, retention);
  // A key may have a data record, one that a checkpoint has kept, or only a history.
  std::vector<Bytes> prefixes{StoreKey(scope, KeyKind::kData, ""),
                              StoreKey(scope, KeyKind::kHistory, "")};
  if (point.indexed) prefixes.push_back(StoreKey(scope, KeyKind::kKeptIndex, ""));
  for (const uint64_t mark : point.marks) prefixes.push_back(KeptKey(scope, mark, ""));
  std::vector<std::unique_ptr<store::Cursor>> cursors;
  for (const Bytes& prefix : prefixes) {
    cursors.emplace_back(view.NewCursor())->Seek(prefix + request.start.key, PrefixEnd(prefix));
  }
  const auto key_at = [&](size_t i) { return cursors[i]->key().substr(prefixes[i].size()); };
  ExportBuilder builder(request.start);
  for (bool has_room = true; has_room;) {
    std::optional<Bytes> key;
    for (size_t i = 0; i < cursors.size(); ++i) {
      RETURN_IF_ERROR(cursors[i]->status());
      if (cursors[i]->Valid() && (!key || key_at(i) < *key)) key = Bytes(key_at(i));
    }
    if (!key) break;
    for (size_t i = 0; i < cursors.size(); ++i) {
      if (cursors[i]->Valid() && key_at(i) == *key) cursors[i]->Next();
    }
    ASSIGN_OR_RETURN(std::optional<Record> current, ReadFrom(view, scope, *key, point));
    KeyReader reader(view, scope, *key, std::move(current));
    ASSIGN_OR_RETURN(std::vector<KeyVersion> versions,
                     reader.List(newest_terms, point.IsNow() ? UINT64_MAX : point.marks.front()));
    const LoadVersion load = [&](size_t /*index*/, KeyVersion& each) { return reader.Load(each); };
    ASSIGN_OR_RETURN(has_room, builder.Add(*key, std::move(versions), load));
  }
  return builder.Take();
}

Result<bool> IsOrphan(const store::View& view, Scope scope, const Timer& timer) {
  const store::ReadScope reading(view);
  ASSIGN_OR_RETURN(const auto raw, view.Get(StoreKey(scope, KeyKind::kData, timer.key)));
  if (!raw) return true;
  ASSIGN_OR_RETURN(const int64_t due_ms, DeadlineOf(view, scope, timer.key, *raw));
  return due_ms != timer.due_ms;
}

Result<DueWork> FindDueWork(const store::View& view, Scope scope, const WriteTerms& terms) {
  DueWork work;
  ASSIGN_OR_RETURN(const Retention retention, ReadRetention(view, scope));
  if (!retention.uses_ttl && !retention.HasHistory()) return work;
  if (retention.sweep || (retention.HasHistory() && terms.history.epoch > retention.policy.epoch)) {
    work.trim = Trim{terms};
  }
  ASSIGN_OR_RETURN(DueTimers timers, ReadDueTimers(view, scope, terms.now_ms));
  work.next_ms = timers.next_ms;
  size_t bytes = 0;
  for (Timer& timer : timers.due) {
    if (bytes >= kExpiredBytesMax) break;
    bool trims = timer.purpose == TimerPurpose::kTrim;
    if (!trims) {
      ASSIGN_OR_RETURN(trims, IsOrphan(view, scope, timer));
    }
    if (trims) {
      work.trim = Trim{terms};
      continue;
    }
    if (retention.HasHistory()) {
      const store::ReadScope reading(view);
      ASSIGN_OR_RETURN(const auto raw, view.Get(StoreKey(scope, KeyKind::kData, timer.key)));
      bytes += raw.value_or(ByteView()).size();
    }
    if (!work.expire) work.expire = Expire{terms, {}};
    work.expire->keys.push_back(std::move(timer.key));
  }
  return work;
}

}  // namespace metaring::state
