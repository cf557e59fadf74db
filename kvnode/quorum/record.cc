// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/record.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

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

bool MergeLastWriterWins(Record& into, Record other) {
  if (other.versions.empty()) return false;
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
  if (count <= 1 || (count <= siblings_max && bytes <= kSiblingBytesMax)) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the key would have {} concurrent values of {} bytes together, and the "
                          "limits are {} values and {} bytes; read the key and put the merged "
                          "value with the context of that read",
                          count, bytes, siblings_max, kSiblingBytesMax));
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
  record.seen.AppendTo(out);
  AppendVarint(out, record.versions.size());
  for (const Version& version : record.versions) {
    AppendVarint(out, version.stamp);
    AppendVarint(out, version.actor);
    AppendU8(out, version.deleted ? kDeleteKind : version.codec);
    AppendLengthPrefixed(out, version.value);
  }
}

std::optional<Record> ParseRecord(Reader& reader) {
  std::optional<VersionVector> seen = VersionVector::Parse(reader);
  if (!seen) return std::nullopt;
  Record record{.seen = std::move(*seen)};
  for (uint64_t left = reader.Varint(); left > 0; --left) {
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
  if (!reader.ok() || !IsWellFormed(record)) return std::nullopt;
  return record;
}

}  // namespace metaring::quorum
