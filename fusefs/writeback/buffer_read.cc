// SPDX-License-Identifier: Apache-2.0
//
// The part of Buffer that reads. It looks into memory first and asks the store afterwards: a key
// that was not buffered at the first moment is current in the store from then on.
#include <algorithm>
#include <memory>
#include <utility>

#include "fusefs/meta/keys.h"
#include "fusefs/writeback/buffer.h"
#include "fusefs/writeback/overlay.h"

namespace metaring::fusefs::writeback {
namespace {

// Other mounts add their usage to the volume's counters once a second.
constexpr int64_t kUsageAgeMaxNanos = 250'000'000;

Bytes EndOfScan(const client::ScanRequest& request) {
  return request.end.empty() ? PrefixEnd(request.begin) : request.end;
}

// A page with at least one item, unless the range has none.
Result<client::ScanPage> ScanForItems(client::Kv& kv, client::ScanRequest request) {
  for (;;) {
    ASSIGN_OR_RETURN(client::ScanPage page, kv.Scan(request));
    if (!page.items.empty() || page.cursor.empty()) return page;
    request.cursor = std::move(page.cursor);
  }
}

}  // namespace

// --- single keys ---------------------------------------------------------------------------------

Result<std::optional<client::Record>> Buffer::Get(ByteView key) {
  if (const KeyClass of = Classify(key); of.kind == KeyKind::kPlace) {
    const MutexLock lock(mutex_);
    ASSIGN_OR_RETURN(const OwnedPlace* const place, AwaitPlace(of.home));
    const Entry* const entry = place != nullptr ? place->image.Find(key) : nullptr;
    if (entry != nullptr) return entry->ToRecord();
  }
  const Bytes wanted(key);
  ASSIGN_OR_RETURN(auto records, MultiGet({&wanted, 1}));
  return std::move(records.front());
}

Result<std::vector<std::optional<client::Record>>> Buffer::MultiGet(std::span<const Bytes> wanted) {
  if (!wanted.empty() && std::ranges::all_of(wanted, IsUsageKey)) return ReadUsage(wanted);
  std::vector<MaybeRecord> records(wanted.size());
  std::vector<Miss> misses;
  std::vector<size_t> others;
  {
    const MutexLock lock(mutex_);
    for (size_t i = 0; i < wanted.size(); ++i) {
      const Bytes& key = wanted[i];
      const KeyClass of = Classify(key);
      const OwnedPlace* place = nullptr;
      const Entry* entry = nullptr;
      if (of.kind == KeyKind::kPlace) {
        ASSIGN_OR_RETURN(place, AwaitPlace(of.home));
        if (place != nullptr) entry = place->image.Find(key);
      } else if (of.kind == KeyKind::kShared) {
        RETURN_IF_ERROR(AwaitSharedKeys(key, key + '\0'));
      } else if (const auto block = blocks_.find(key); block != blocks_.end()) {
        entry = &block->second;
      }
      if (entry != nullptr) {
        records[i] = entry->ToRecord();
      } else if (place != nullptr) {
        misses.push_back({i, of.home, place->epoch});
      } else {
        others.push_back(i);
      }
    }
  }
  if (!misses.empty()) RETURN_IF_ERROR(Load(wanted, misses, records));
  // Only a single Get makes the cache read ahead.
  if (others.size() == 1) {
    ASSIGN_OR_RETURN(records[others.front()], store_.cached().Get(wanted[others.front()]));
  } else if (!others.empty()) {
    std::vector<Bytes> other_keys;
    other_keys.reserve(others.size());
    for (const size_t i : others) other_keys.push_back(wanted[i]);
    ASSIGN_OR_RETURN(auto stored, store_.cached().MultiGet(other_keys));
    for (size_t i = 0; i < others.size(); ++i) records[others[i]] = std::move(stored[i]);
  }
  return records;
}

// Null unless the place can keep what was read since the miss.
OwnedPlace* Buffer::LearningPlace(const Miss& miss) {
  OwnedPlace* const place = owned_.Find(miss.home);
  const bool is_unchanged = place != nullptr && place->epoch == miss.epoch && !place->is_ending;
  return is_unchanged && !passing_.contains(miss.home) ? place : nullptr;
}

Status Buffer::ReadAhead(const Miss& miss, ByteView key) {
  std::optional<client::ScanRequest> request;
  {
    const MutexLock lock(mutex_);
    if (OwnedPlace* const place = LearningPlace(miss)) request = place->image.NoteMiss(key);
  }
  if (!request) return {};
  ASSIGN_OR_RETURN(const client::ScanPage page, store_.direct().Scan(*request));
  const MutexLock lock(mutex_);
  if (OwnedPlace* const place = LearningPlace(miss)) place->image.LearnPage(*request, page);
  return {};
}

Status Buffer::Load(std::span<const Bytes> wanted, const std::vector<Miss>& misses,
                    std::vector<MaybeRecord>& records) {
  if (store_.has_leases()) RETURN_IF_ERROR(ReadAhead(misses.front(), wanted[misses.front().index]));
  std::vector<Miss> left;
  std::vector<Bytes> left_keys;
  {
    const MutexLock lock(mutex_);
    for (const Miss& miss : misses) {
      const OwnedPlace* const place = LearningPlace(miss);
      const Entry* const entry = place != nullptr ? place->image.Find(wanted[miss.index]) : nullptr;
      if (entry != nullptr) {
        records[miss.index] = entry->ToRecord();
      } else {
        left.push_back(miss);
        left_keys.push_back(wanted[miss.index]);
      }
    }
  }
  std::vector<MaybeRecord> stored;
  if (!left.empty()) {
    ASSIGN_OR_RETURN(stored, store_.direct().MultiGet(left_keys));
  }
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < left.size(); ++i) {
    if (OwnedPlace* const place = LearningPlace(left[i]))
      place->image.Learn(left_keys[i], stored[i]);
    records[left[i].index] = std::move(stored[i]);
  }
  LimitImages();
  return {};
}

void Buffer::LimitImages() {
  if (owned_.image_bytes() > options_.clean_bytes_max + queue_.memory_bytes()) {
    owned_.EvictCleanEntries(queue_.done_number());
  }
}

// --- shared keys ---------------------------------------------------------------------------------

// Other clients change shared keys too, so only the store knows what they are.
Status Buffer::AwaitSharedKeys(ByteView begin, ByteView end) {
  uint64_t batch = 0;
  for (auto at = shared_.lower_bound(begin); at != shared_.end() && at->first < end; ++at) {
    batch = std::max(batch, at->second.batch);
  }
  return batch == 0 ? Status{} : AwaitBatch(batch);
}

void Buffer::DropUsage() {
  usage_.values.clear();
  ++usage_.epoch;
}

// Under a quota every create and write reads these, which must not cost a flush each time.
Status Buffer::RefreshUsage() {
  const std::vector<Bytes> both{keys::UsedInVolume(keys::Used::kInodes),
                                keys::UsedInVolume(keys::Used::kBytes)};
  const int64_t began_ns = Now();
  uint64_t epoch = 0;
  {
    const MutexLock lock(mutex_);
    const bool is_fresh = !store_.has_leases() || began_ns - usage_.read_ns < kUsageAgeMaxNanos;
    if (!usage_.values.empty() && is_fresh) return {};
    usage_.values.clear();
    ++usage_.readers;
    epoch = usage_.epoch;
  }
  const auto read = [&]() -> Result<std::vector<MaybeRecord>> {
    {
      const MutexLock lock(mutex_);
      for (const Bytes& key : both) RETURN_IF_ERROR(AwaitSharedKeys(key, key + '\0'));
    }
    return store_.cached().MultiGet(both);
  };
  const auto records = read();
  const MutexLock lock(mutex_);
  --usage_.readers;
  changed_.NotifyAll();
  if (!records) return Fail(records.error());
  if (usage_.epoch != epoch || usage_.writers > 0) return {};
  for (size_t i = 0; i < both.size(); ++i) {
    const MaybeRecord& record = (*records)[i];
    const auto value = record ? state::DecodeI64(record->value) : std::nullopt;
    if (value || !record) usage_.values[both[i]] = value;
  }
  usage_.read_ns = began_ns;
  return {};
}

Result<std::vector<Buffer::MaybeRecord>> Buffer::ReadUsage(std::span<const Bytes> wanted) {
  RETURN_IF_ERROR(RefreshUsage());
  {
    const MutexLock lock(mutex_);
    std::vector<MaybeRecord> records;
    for (const Bytes& key : wanted) {
      const auto known = usage_.values.find(key);
      if (known == usage_.values.end()) {
        RETURN_IF_ERROR(AwaitSharedKeys(key, key + '\0'));
        continue;
      }
      records.emplace_back();
      if (!known->second) continue;
      client::Record& record = records.back().emplace();
      record.value = state::EncodeI64(*known->second);
      record.version = kBufferedVersionMin;
    }
    if (records.size() == wanted.size()) return records;
  }
  return store_.cached().MultiGet(wanted);
}

// --- scans ---------------------------------------------------------------------------------------

Result<client::ScanPage> Buffer::Scan(const client::ScanRequest& request) {
  const KeyClass of = Classify(request.begin);
  if (!request.one_place || of.kind == KeyKind::kShared) {
    {
      const MutexLock lock(mutex_);
      const bool is_of_volume = request.one_place && keys::IsVolumeKey(request.begin);
      RETURN_IF_ERROR(is_of_volume ? AwaitSharedKeys(request.begin, EndOfScan(request))
                                   : AwaitBatch(queue_.newest_number()));
    }
    return store_.cached().Scan(request);
  }
  if (request.cursor.empty()) {
    ASSIGN_OR_RETURN(client::ScanPage page, ScanOnce(request, of));
    if (!page.items.empty() || page.cursor.empty()) return page;
    return ScanAfter(request, of, std::move(page.cursor));
  }
  return ScanAfter(request, of, request.cursor);
}

// The owner of a place can change between two pages, so a cursor is always the last key.
Result<client::ScanPage> Buffer::ScanAfter(client::ScanRequest request, const KeyClass& of,
                                           Bytes last_key) {
  request.end = EndOfScan(request);
  request.cursor.clear();
  for (;;) {
    request.begin = std::move(last_key) + '\0';
    if (request.begin >= request.end) return client::ScanPage{};
    ASSIGN_OR_RETURN(client::ScanPage page, ScanOnce(request, of));
    if (!page.items.empty() || page.cursor.empty()) return page;
    last_key = std::move(page.cursor);
  }
}

Result<client::ScanPage> Buffer::ScanOnce(const client::ScanRequest& request, const KeyClass& of) {
  const Bytes end = EndOfScan(request);
  const bool is_of_header = request.end.empty() && keys::HeaderOf(request.begin) == request.begin;
  Overlay overlay;
  bool is_owned = false;
  Miss miss{.home = of.home};
  {
    const MutexLock lock(mutex_);
    if (of.kind == KeyKind::kBlock) {
      overlay = Overlay(blocks_, request.begin, end, request.limit);
    } else {
      ASSIGN_OR_RETURN(const OwnedPlace* const place, AwaitPlace(of.home));
      is_owned = place != nullptr;
      if (is_owned) {
        miss.epoch = place->epoch;
        overlay = Overlay(place->image.entries(), request.begin, end, request.limit);
        if (place->image.KnowsAll(request.begin, end)) return overlay.Apply({}, request);
      }
    }
  }
  if (is_owned && is_of_header && !request.keys_only) return ScanHeader(request, of.home);
  client::ScanRequest widened = request;
  widened.limit = std::min(request.limit + overlay.deletions(), state::kScanLimitMax);
  ASSIGN_OR_RETURN(client::ScanPage stored,
                   ScanForItems(is_owned ? store_.direct() : store_.cached(), std::move(widened)));
  if (is_owned && !request.keys_only) LearnItems(miss, stored);
  return overlay.Apply(std::move(stored), request);
}

// What is listed is often changed next, as by `rm -r`.
void Buffer::LearnItems(const Miss& miss, const client::ScanPage& page) {
  const MutexLock lock(mutex_);
  LimitImages();
  OwnedPlace* const place = LearningPlace(miss);
  if (place == nullptr) return;
  for (const client::ScanItem& item : page.items) {
    if (!item.damaged) place->image.Learn(item.key, item.record);
  }
}

// The kernel asks for a directory's attributes after every create. Single keys stay known when the
// image has forgotten others.
Result<client::ScanPage> Buffer::ScanHeader(const client::ScanRequest& request, Ino home) {
  std::vector<Bytes> wanted{request.begin};
  for (const auto counter : {keys::Counter::kAccessed, keys::Counter::kChanged,
                             keys::Counter::kEntries, keys::Counter::kSubdirectories}) {
    wanted.push_back(keys::DirectoryCounter(home, counter));
  }
  ASSIGN_OR_RETURN(auto records, MultiGet(wanted));
  client::ScanPage page;
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (records[i]) page.items.push_back({std::move(wanted[i]), *std::move(records[i])});
  }
  return Overlay().Apply(std::move(page), request);
}

}  // namespace metaring::fusefs::writeback
