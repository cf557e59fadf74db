// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/record.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "kvnode/base/history_policy.h"
#include "kvnode/base/plant.h"

namespace metaring::quorum {
namespace {

constexpr uint8_t kDeleteKind = 0xff;

// A total order. The content breaks ties, because a retry reuses a stamp that another client may
// have used as well.
bool IsNewer(const Version& a, const Version& b) {
  return std::tie(a.stamp, a.actor, a.deleted, a.codec, a.value) >
         std::tie(b.stamp, b.actor, b.deleted, b.codec, b.value);
}

bool HasSameDot(const Version& a, const Version& b) {
  return a.stamp == b.stamp && a.actor == b.actor;
}

bool HasDot(const Record& record, const Version& version) {
  return std::ranges::any_of(record.versions,
                             [&](const Version& each) { return HasSameDot(each, version); });
}

// Keeps the highest stamps of both, under the newer policy.
bool MergeHistories(Record& into, Record other) {
  History& history = into.history;
  const auto policy = std::max(std::pair(history.epoch, history.keep_versions),
                               std::pair(other.history.epoch, other.history.keep_versions));
  bool changed = policy != std::pair(history.epoch, history.keep_versions) ||
                 other.history.trimmed > history.trimmed;
  std::tie(history.epoch, history.keep_versions) = policy;
  history.trimmed = std::max(history.trimmed, other.history.trimmed);

  std::vector<Version>& all = history.older;
  if (!into.versions.empty()) all.insert(all.begin(), std::move(into.versions.front()));
  other.history.older.push_back(std::move(other.versions.front()));
  for (Version& theirs : other.history.older) {
    if (theirs.stamp <= history.trimmed) continue;
    const auto place =
        std::ranges::find_if(all, [&](const Version& mine) { return mine.stamp <= theirs.stamp; });
    const bool is_known = place != all.end() && place->stamp == theirs.stamp;
    if (is_known && !IsNewer(theirs, *place)) continue;
    changed = true;
    if (is_known) {
      *place = std::move(theirs);
    } else {
      all.insert(place, std::move(theirs));
    }
  }
  size_t count = 1;
  for (size_t bytes = 0; count < all.size() && count < history.keep_versions; ++count) {
    bytes += all[count].value.size();
    if (bytes > kOlderBytesMax || all[count].stamp <= history.trimmed) break;
  }
  if (count < all.size()) history.trimmed = std::max(history.trimmed, all[count].stamp);
  all.resize(count);
  into.versions.clear();
  into.versions.push_back(std::move(all.front()));
  all.erase(all.begin());
  return changed;
}

bool MergeLastWriterWins(Record& into, Record other) {
  if (other.versions.empty()) return false;
  if (into.history.epoch != 0 || other.history.epoch != 0) {
    return MergeHistories(into, std::move(other));
  }
  if (!into.versions.empty() && !IsNewer(other.versions.front(), into.versions.front())) {
    return false;
  }
  into = std::move(other);
  return true;
}

// A version survives unless the other side has seen it and no longer holds it.
bool MergeSiblings(Record& into, Record other) {
  bool changed = 0 < std::erase_if(into.versions, [&](const Version& mine) {
                   return other.seen.Covers(mine.actor, mine.stamp) && !HasDot(other, mine);
                 });
  for (Version& theirs : other.versions) {
    if (!into.seen.Covers(theirs.actor, theirs.stamp)) into.versions.push_back(std::move(theirs));
  }
  for (const auto& [actor, stamp] : other.seen.entries()) {
    changed = changed || !into.seen.Covers(actor, stamp);
    into.seen.Raise(actor, stamp);
  }
  std::ranges::sort(into.versions, IsNewer);
  return changed;
}

Status CheckSiblingLimits(size_t count, size_t bytes, size_t siblings_max) {
  // A restore must bring back whatever merged replicas can hold.
  const bool is_restore = siblings_max == kRestoredSiblingsMax;
  if (count <= 1 || (count <= siblings_max && (is_restore || bytes <= kSiblingBytesMax))) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the key would have {} concurrent values of {} bytes together, and the "
                          "limits are {} values and {} bytes; read the key and put the merged "
                          "value with the context of that read",
                          count, bytes, siblings_max, kSiblingBytesMax));
}

void AppendVersion(Bytes& out, const Version& version) {
  AppendVarint(out, version.stamp);
  AppendVarint(out, version.actor);
  AppendU8(out, version.deleted ? kDeleteKind : version.codec);
  AppendLengthPrefixed(out, version.value);
}

// Moves all versions but the first to the history. False if they break its invariants.
bool SplitHistory(Record& record) {
  std::vector<Version>& all = record.versions;
  History& history = record.history;
  if (all.empty() || all.size() > std::max<size_t>(history.keep_versions, 1) ||
      all.back().stamp <= history.trimmed || !record.seen.entries().empty()) {
    return false;
  }
  for (size_t i = 1; i < all.size(); ++i) {
    if (all[i].stamp >= all[i - 1].stamp) return false;
  }
  history.older.assign(std::make_move_iterator(all.begin() + 1),
                       std::make_move_iterator(all.end()));
  all.resize(1);
  return true;
}

bool IsWellFormed(const Record& record) {
  if (record.seen.entries().empty()) return record.versions.size() <= 1;
  for (size_t i = 0; i < record.versions.size(); ++i) {
    const Version& version = record.versions[i];
    if (version.deleted || !record.seen.Covers(version.actor, version.stamp)) return false;
    if (i == 0) continue;
    const Version& before = record.versions[i - 1];
    if (HasSameDot(before, version) || !IsNewer(before, version)) return false;
  }
  return true;
}

}  // namespace

Stamp Record::stamp() const {
  return std::max(seen.Highest(), versions.empty() ? 0 : versions.front().stamp);
}

size_t Record::ValueBytes() const {
  size_t bytes = 0;
  for (const Version& version : versions) bytes += version.value.size();
  for (const Version& version : history.older) bytes += version.value.size();
  return bytes;
}

bool Merge(Record& into, Record other) {
  if (into.seen.entries().empty() && other.seen.entries().empty()) {
    return MergeLastWriterWins(into, std::move(other));
  }
  return MergeSiblings(into, std::move(other));
}

Status ApplyWithContext(Record& record, const VersionVector& context, Version write,
                        size_t siblings_max) {
  // An equal value is replaced too, so that repeating a put does not add a sibling each time.
  const auto is_replaced = [&](const Version& old) {
    return context.Covers(old.actor, old.stamp) || IsPlanted(Plant::kContextIgnored) ||
           (!write.deleted && old.codec == write.codec && old.value == write.value);
  };
  VersionVector seen = record.seen;
  seen.Join(context);
  if (seen.entries().size() > std::max(kActorsMax, record.seen.entries().size())) {
    return Fail(ErrorCode::kTooBig, fmt::format("the context names more than {} writers; read the "
                                                "key again and pass the context unchanged",
                                                kActorsMax));
  }
  if (!write.deleted) {
    size_t count = 1;
    size_t bytes = write.value.size();
    for (const Version& old : record.versions) {
      if (is_replaced(old)) continue;
      ++count;
      bytes += old.value.size();
    }
    RETURN_IF_ERROR(CheckSiblingLimits(count, bytes, siblings_max));
  }
  std::erase_if(record.versions, is_replaced);
  record.seen = std::move(seen);
  record.seen.Raise(write.actor, write.stamp);
  if (!write.deleted) record.versions.push_back(std::move(write));
  std::ranges::sort(record.versions, IsNewer);
  return {};
}

VersionVector ContextWithout(const Record& record, size_t first, size_t last) {
  VersionVector context = record.seen;
  for (size_t i = first; i < last; ++i) {
    context.Lower(record.versions[i].actor, record.versions[i].stamp - 1);
  }
  return context;
}

void AppendRecord(Bytes& out, const Record& record) {
  const History& history = record.history;
  // Growing in steps would copy large values several times. The rest is room for small fields.
  const size_t value_bytes = record.ValueBytes();
  out.reserve(out.size() + value_bytes + value_bytes / 64 + 32);
  record.seen.AppendTo(out);
  if (history.epoch != 0) {
    AppendVarint(out, kHistoryMark);
    AppendVarint(out, history.epoch);
    AppendVarint(out, history.keep_versions);
    AppendVarint(out, history.trimmed);
  }
  AppendVarint(out, record.versions.size() + history.older.size());
  for (const Version& version : record.versions) AppendVersion(out, version);
  for (const Version& version : history.older) AppendVersion(out, version);
}

std::optional<Record> ParseRecord(Reader& reader) {
  std::optional<VersionVector> seen = VersionVector::Parse(reader);
  if (!seen) return std::nullopt;
  Record record{.seen = std::move(*seen)};
  uint64_t left = reader.Varint();
  if (left == kHistoryMark) {
    const uint64_t epoch = reader.Varint();
    const uint64_t keep_versions = reader.Varint();
    if (epoch == 0 || epoch > UINT32_MAX || keep_versions > kKeepVersionsMax) return std::nullopt;
    record.history = {
        static_cast<uint32_t>(epoch), static_cast<uint32_t>(keep_versions), reader.Varint(), {}};
    left = reader.Varint();
  }
  for (; left > 0; --left) {
    Version& version = record.versions.emplace_back();
    version.stamp = reader.Varint();
    version.actor = reader.Varint();
    const uint8_t kind = reader.U8();
    version.deleted = kind == kDeleteKind;
    version.codec = version.deleted ? 0 : kind;
    version.value = reader.LengthPrefixed();
    if (!reader.ok() || version.stamp == 0) return std::nullopt;
    if (version.deleted && !version.value.empty()) return std::nullopt;
  }
  if (record.history.epoch != 0 && !SplitHistory(record)) return std::nullopt;
  if (!reader.ok() || !IsWellFormed(record)) return std::nullopt;
  return record;
}

}  // namespace metaring::quorum
