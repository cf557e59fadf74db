// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/answers.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

state::Record ValueOf(quorum::Version& version) {
  state::Record record;
  record.value = std::move(version.value);
  record.codec = static_cast<state::Codec>(version.codec);
  record.version = version.stamp;
  return record;
}

// A session still needs the dots.
void KeepOnlyDots(state::Record& record) {
  auto versions = std::make_shared<state::Versions>();
  versions->dots = record.versions->dots;
  record.versions = std::move(versions);
}

}  // namespace

state::Record ToClientRecord(KeyspaceId keyspace, ByteView key, ReadResult result) {
  quorum::Record& record = result.record;
  size_t first = 0;
  for (size_t bytes = record.ValueBytes();
       bytes > quorum::kSiblingBytesMax && first + 1 < record.versions.size(); ++first) {
    bytes -= record.versions[first].value.size();
  }
  auto versions = std::make_shared<state::Versions>();
  versions->deleted = !record.HasValue();
  versions->settled = result.settled;
  versions->context =
      quorum::EncodeContext(keyspace, key, quorum::ContextWithout(record, 0, first));
  for (const auto& [actor, stamp] : record.seen.entries()) versions->dots.push_back({actor, stamp});
  state::Record answer;
  answer.version = record.stamp();
  if (record.HasValue()) answer = ValueOf(record.versions[first]);
  for (size_t i = first + 1; i < record.versions.size(); ++i) {
    versions->others.push_back(ValueOf(record.versions[i]));
  }
  versions->others.resize(versions->others.size() + first);
  answer.versions = std::move(versions);
  return answer;
}

Result<std::vector<state::Record>> ToClientRecords(KeyspaceId keyspace,
                                                   const std::vector<Bytes>& keys,
                                                   std::vector<ReadResult> results) {
  std::vector<state::Record> records;
  size_t bytes = 0;
  for (size_t i = 0; i < keys.size(); ++i) {
    bytes += std::min(results[i].record.ValueBytes(), quorum::kSiblingBytesMax);
    if (bytes > state::kReadBytesMax) {
      return Fail(ErrorCode::kTooBig,
                  fmt::format("the values exceed {} bytes together; read fewer keys at a time",
                              state::kReadBytesMax));
    }
    records.push_back(ToClientRecord(keyspace, keys[i], std::move(results[i])));
  }
  return records;
}

state::ScanPage ToClientPage(KeyspaceId keyspace, const ReadRequest& range, ScanResult result) {
  state::ScanPage page;
  page.cursor = std::move(result.next);
  size_t bytes = 0;
  for (auto& [key, record] : result.records) {
    if (!record.HasValue()) continue;
    bytes += key.size() + record.ValueBytes();
    if (page.items.size() == range.limit || (bytes > state::kScanBytesMax && !page.items.empty())) {
      page.cursor = key;
      break;
    }
    state::ScanItem& item = page.items.emplace_back();
    item.key = key;
    item.record = ToClientRecord(keyspace, key, {std::move(record), 0});
    if (range.keys_only) KeepOnlyDots(item.record);
  }
  return page;
}

state::ExportPage ToSiblingPage(const state::VersionCursor& start, quorum::Record record) {
  state::ExportPage page;
  size_t bytes = 0;
  for (auto each = record.versions.rbegin(); each != record.versions.rend(); ++each) {
    if (each->deleted || each->stamp < start.version) continue;
    bytes += start.key.size() + each->value.size();
    // A cursor cannot stand between two siblings with the same stamp.
    if (bytes > state::kScanBytesMax && !page.versions.empty() &&
        page.versions.back().version != each->stamp) {
      page.next = state::VersionCursor{start.key, each->stamp};
      break;
    }
    page.versions.push_back({.key = start.key,
                             .version = each->stamp,
                             .value = std::move(each->value),
                             .codec = static_cast<state::Codec>(each->codec)});
  }
  return page;
}

}  // namespace metaring::eventual
