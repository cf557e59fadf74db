// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/place_image.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

namespace metaring::fusefs::writeback {
namespace {

constexpr size_t kPageRecords = 512;
// One create in a huge directory does not read all of it, and many creates soon need no reads.
constexpr size_t kMissesPerPage = 8;
// 16 MiB of hashes. Beyond it, each lookup of a missing name in the directory costs a read.
constexpr size_t kForgottenMax = 3'000'000;

size_t EntryBytes(ByteView key, const Entry& entry) {
  return kRecordOverheadBytes + key.size() + (entry.value ? entry.value->size() : 0);
}

}  // namespace

std::optional<client::Record> Entry::ToRecord() const {
  if (!value) return std::nullopt;
  client::Record record;
  record.value = *value;
  record.version = version;
  return record;
}

// Read-ahead starts at the directory entries, which skips the content of small files.
PlaceImage::PlaceImage(const Bytes& prefix, bool is_new, size_t& total_bytes)
    : first_entry_(prefix + 'e'),
      end_(PrefixEnd(prefix)),
      total_bytes_(total_bytes),
      known_begin_(is_new ? prefix : first_entry_),
      known_end_(is_new ? end_ : known_begin_) {}

bool PlaceImage::IsKnownAbsent(ByteView key) const {
  return known_begin_ <= key && key < known_end_ &&
         (forgotten_.size() == 0 || !forgotten_.Contains(Xxh3(key)));
}

const Entry* PlaceImage::Find(ByteView key) const {
  static const Entry kAbsent;
  if (const auto found = entries_.find(key); found != entries_.end()) return &found->second;
  return IsKnownAbsent(key) ? &kAbsent : nullptr;
}

bool PlaceImage::KnowsAll(ByteView begin, ByteView end) const {
  return forgotten_.size() == 0 && known_begin_ <= begin && end <= known_end_;
}

void PlaceImage::Account(size_t added, size_t removed) {
  bytes_ = bytes_ + added - removed;
  total_bytes_ = total_bytes_ + added - removed;
}

Position& PlaceImage::Set(const Bytes& key, Value value, uint64_t version) {
  const auto [found, is_new] = entries_.try_emplace(key);
  Entry& entry = found->second;
  const size_t before = is_new ? 0 : EntryBytes(key, entry);
  entry.value = std::move(value);
  entry.version = version;
  Account(EntryBytes(key, entry), before);
  return entry.written;
}

Entries::iterator PlaceImage::Erase(Entries::iterator entry) {
  Account(0, EntryBytes(entry->first, entry->second));
  return entries_.erase(entry);
}

void PlaceImage::NoteCommitted(ByteView key, uint64_t number) {
  const auto found = entries_.find(key);
  if (found == entries_.end() || found->second.value) return;
  if (found->second.written.batch == number && IsKnownAbsent(key)) Erase(found);
}

void PlaceImage::Learn(const Bytes& key, const std::optional<client::Record>& record) {
  if (Find(key) != nullptr) return;
  Set(key, record ? std::make_shared<const Bytes>(record->value) : nullptr,
      record ? record->version : 0);
}

std::optional<client::ScanRequest> PlaceImage::NoteMiss(ByteView key) {
  if (key < known_end_ || misses_until_page_-- > 0) return std::nullopt;
  misses_until_page_ = kMissesPerPage;
  client::ScanRequest request;
  request.one_place = true;
  request.keep_damaged = true;
  request.begin = known_end_;
  request.end = end_;
  request.limit = kPageRecords;
  return request;
}

void PlaceImage::LearnPage(const client::ScanRequest& request, const client::ScanPage& page) {
  if (request.begin != known_end_) return;
  has_read_ahead_ = true;
  for (const client::ScanItem& item : page.items) {
    if (item.damaged) {
      NoteForgotten(item.key);
    } else {
      Learn(item.key, item.record);
    }
  }
  if (request.begin != known_end_) return;  // NoteForgotten has given up the range
  if (page.cursor.empty()) {
    known_end_ = end_;
  } else if (!page.items.empty()) {
    known_end_ = page.items.back().key + '\0';
  }
}

void PlaceImage::NoteForgotten(ByteView key) {
  if (key < known_begin_) return;
  const uint64_t hash = Xxh3(key);
  if (!forgotten_.Contains(hash)) forgotten_.Insert(hash);
  if (forgotten_.size() <= kForgottenMax) return;
  forgotten_ = {};
  known_begin_ = end_;
  known_end_ = end_;
}

// A key beyond the known range needs no hash: read-ahead will find it in the store.
void PlaceImage::Forget(const Bytes& key) {
  if (const auto found = entries_.find(key); found != entries_.end()) Erase(found);
  if (key < known_end_) NoteForgotten(key);
}

void PlaceImage::Evict(uint64_t done_number) {
  // One read brings a small directory back, which is cheaper than one for each forgotten key.
  const auto is_stored = [done_number](const auto& each) {
    return each.second.value && each.second.written.batch <= done_number;
  };
  const bool is_small = forgotten_.size() == 0 && entries_.size() <= kPageRecords;
  const bool is_in_use = std::exchange(has_read_ahead_, false);
  if (is_small && !is_in_use && known_begin_ != end_ && std::ranges::any_of(entries_, is_stored)) {
    known_begin_ = first_entry_;
    known_end_ = first_entry_;
    misses_until_page_ = 0;
  }
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    const bool is_clean = entry->second.written.batch <= done_number;
    if (is_clean && entry->second.value && entry->first < known_end_) NoteForgotten(entry->first);
    entry = is_clean ? Erase(entry) : std::next(entry);
  }
}

}  // namespace metaring::fusefs::writeback
