// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/lww_history.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace metaring::eventual {
namespace {

int64_t MillisOf(quorum::Stamp stamp) {
  return static_cast<int64_t>(stamp / 1'000);
}

std::vector<state::KeyVersion> RetainedOf(quorum::Record record, const state::WriteTerms& terms) {
  std::vector<state::KeyVersion> all;
  for (std::vector<quorum::Version>* some : {&record.versions, &record.history.older}) {
    for (quorum::Version& each : *some) {
      all.push_back({.kind = each.deleted ? state::ChangeKind::kDelete : state::ChangeKind::kPut,
                     .version = each.stamp,
                     .time_ms = MillisOf(each.stamp),
                     .value = std::move(each.value),
                     .codec = static_cast<state::Codec>(each.codec)});
    }
  }
  all.resize(state::CountRetained(all, terms.history, terms.now_ms));
  return all;
}

Status AlreadyLoaded(size_t /*index*/, state::KeyVersion& /*version*/) {
  return {};
}

}  // namespace

quorum::Record UpdateOf(const quorum::Record& stored, quorum::Version version,
                        const HistoryPolicy& policy, quorum::Stamp wall) {
  quorum::Record update;
  update.history.epoch = policy.epoch;
  update.history.keep_versions = policy.keep_versions;
  quorum::Stamp replaced = stored.stamp();
  for (const quorum::Version& each : stored.history.older) {
    if (policy.HasAged(MillisOf(replaced), MillisOf(wall))) {
      update.history.trimmed = std::min(each.stamp, version.stamp - 1);
      break;
    }
    replaced = each.stamp;
  }
  update.versions.push_back(std::move(version));
  return update;
}

bool HasExcessHistory(const quorum::Record& record, const HistoryPolicy& policy,
                      quorum::Stamp wall) {
  const std::vector<quorum::Version>& older = record.history.older;
  if (older.empty() || policy.epoch < record.history.epoch) return false;
  const quorum::Stamp replaced = older.size() > 1 ? older[older.size() - 2].stamp : record.stamp();
  return older.size() >= policy.keep_versions || policy.HasAged(MillisOf(replaced), MillisOf(wall));
}

quorum::Record ToReplicate(const quorum::Record& record, quorum::Stamp stamp) {
  const quorum::History& history = record.history;
  if (history.older.empty() || record.stamp() != stamp) return record;
  return {.versions = record.versions,
          .history = {history.epoch, history.keep_versions, history.trimmed, {}}};
}

Result<state::HistoryPage> ToHistoryPage(quorum::Record record,
                                         const state::HistoryRequest& request,
                                         const state::WriteTerms& terms) {
  const bool is_complete = terms.history.TrimsByCountAlone() && record.history.trimmed == 0;
  return state::SelectHistory(RetainedOf(std::move(record), terms), is_complete, request,
                              AlreadyLoaded);
}

Result<state::ExportPage> ToExportPage(ScanResult scan, const state::VersionCursor& start,
                                       const state::WriteTerms& terms) {
  state::ExportBuilder builder(start);
  for (auto& [key, record] : scan.records) {
    ASSIGN_OR_RETURN(const bool has_room,
                     builder.Add(key, RetainedOf(std::move(record), terms), AlreadyLoaded));
    if (!has_room) return builder.Take();
  }
  state::ExportPage page = builder.Take();
  if (!scan.next.empty()) page.next = state::VersionCursor{std::move(scan.next), 0};
  return page;
}

}  // namespace metaring::eventual
