// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/directory_quota.h"

#include <array>
#include <utility>

#include "fusefs/meta/codec.h"

namespace metaring::fusefs {

Result<int64_t> DecodeQuotaCounter(const std::optional<client::Record>& record) {
  if (!record) return 0;
  const auto value = state::DecodeI64(record->value);
  if (value) return *value;
  return Fail(ErrorCode::kCorrupt, "a quota counter is not a number; run `fusefs check --repair`");
}

Result<DirectoryQuota> LoadQuota(client::Kv& kv, Ino directory) {
  const std::array wanted{keys::UsedInQuota({directory, kResources[0].counter}),
                          keys::UsedInQuota({directory, kResources[1].counter}),
                          keys::QuotaOf(directory), keys::Writers(),
                          keys::QuotaHold(directory, kHoldMarker)};
  ASSIGN_OR_RETURN(const auto records, kv.MultiGet(wanted));
  DirectoryQuota quota;
  for (size_t i = 0; i < std::size(kResources); ++i) {
    const std::optional<client::Record>& counter = records[i];
    ASSIGN_OR_RETURN(quota.used.*kResources[i].amount, DecodeQuotaCounter(counter));
    if (counter) quota.versions.*kResources[i].amount = static_cast<int64_t>(counter->version);
  }
  if (const auto& record = records[2]) {
    ASSIGN_OR_RETURN(quota.record, DecodeQuota(record->value));
  }
  if (const auto& record = records[3]) {
    ASSIGN_OR_RETURN(const WritersRecord writers, DecodeWriters(record->value));
    quota.writers = std::ssize(writers.writers);
  }
  quota.may_have_holds = records[4].has_value();
  return quota;
}

Result<int64_t> LoadHeldBytes(client::Kv& kv, Ino directory, uint64_t except_holder) {
  const Bytes own = keys::QuotaHold(directory, except_holder);
  int64_t sum = 0;
  client::ScanRequest scan;
  scan.begin = keys::QuotaHoldPrefix(directory);
  scan.one_place = true;
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      if (item.key != own) sum += state::DecodeI64(item.record.value).value_or(0);
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return sum;
}

Result<std::map<Bytes, QuotaShard>> LoadQuotaShards(client::Kv& kv) {
  std::map<Bytes, QuotaShard> shards;
  client::ScanRequest scan;
  scan.begin = keys::QuotaShardPrefix();
  do {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(scan));
    for (const client::ScanItem& item : page.items) {
      const auto counter = keys::ParseUsedInQuota(item.key);
      if (!counter) continue;
      ASSIGN_OR_RETURN(const int64_t value, DecodeQuotaCounter(item.record));
      shards[item.key] = {*counter, value};
    }
    scan.cursor = std::move(page.cursor);
  } while (!scan.cursor.empty());
  return shards;
}

}  // namespace metaring::fusefs
