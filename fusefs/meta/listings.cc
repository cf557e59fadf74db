// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/listings.h"

#include <algorithm>

namespace metaring::fusefs {

std::optional<Listings::Keys> Listings::Find(Ino directory, const client::ScanRequest& scan,
                                             int64_t since_ns) {
  const MutexLock lock(mutex_);
  const Listing* const listing = all_.Use(directory);
  if (listing == nullptr || listing->begun.nanos < since_ns) return std::nullopt;
  const auto first = std::lower_bound(listing->keys.begin(), listing->keys.end(), scan.begin);
  const auto left = static_cast<size_t>(listing->keys.end() - first);
  if (left < scan.limit && !listing->is_complete) return std::nullopt;
  const size_t count = std::min(left, scan.limit);
  return Keys{{first, first + static_cast<ptrdiff_t>(count)},
              listing->is_complete && count == left};
}

EventNumber Listings::BeginPage(Ino directory, int64_t since_ns) {
  const MutexLock lock(mutex_);
  if (const Listing* const listing = all_.Use(directory)) {
    if (listing->begun.nanos >= since_ns) return listing->begun.number;
    Erase(directory);
  }
  const EventNumber number = all_.Insert({directory, moments_.Now()}).begun.number;
  bytes_ += kListingCost;
  Evict();
  return number;
}

void Listings::Extend(Ino directory, EventNumber listing, ByteView begin,
                      const client::ScanPage& page) {
  const MutexLock lock(mutex_);
  Listing* const known = all_.Use(directory);
  if (known == nullptr || known->begun.number != listing || known->is_complete) return;
  const bool leaves_gap = known->keys.empty()
                              ? begin > keys::EntriesFrom(directory, keys::kEntryHashMin)
                              : begin > known->keys.back();
  if (leaves_gap) return;
  for (const client::ScanItem& item : page.items) {
    if (!known->keys.empty() && item.key <= known->keys.back()) continue;
    known->keys.push_back(item.key);
    known->bytes += kKeyCost + item.key.size();
    bytes_ += kKeyCost + item.key.size();
  }
  known->is_complete = page.cursor.empty();
  Evict();
}

void Listings::Forget(Ino directory) {
  const MutexLock lock(mutex_);
  Erase(directory);
}

void Listings::Erase(Ino directory) {
  const Listing* const listing = all_.Peek(directory);
  if (listing == nullptr) return;
  bytes_ -= listing->bytes;
  all_.Erase(directory);
}

void Listings::Evict() {
  while (bytes_ > kBytesMax) Erase(all_.oldest().directory);
}

}  // namespace metaring::fusefs
