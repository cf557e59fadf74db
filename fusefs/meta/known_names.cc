// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/known_names.h"

#include <algorithm>
#include <utility>

namespace metaring::fusefs {

bool KnownNames::Lacks(Ino directory, uint64_t hash, int64_t since_ns) {
  const MutexLock lock(mutex_);
  const Known* const known = all_.Use(directory);
  return known != nullptr && known->asked_ns >= since_ns && hash < known->until &&
         !known->hashes.Contains(hash);
}

bool KnownNames::EndsBefore(Ino directory, uint64_t from, int64_t since_ns) {
  const MutexLock lock(mutex_);
  const Known* const known = all_.Use(directory);
  return known != nullptr && known->asked_ns >= since_ns && known->until == kEnd &&
         known->last < from;
}

void KnownNames::Insert(Known& known, uint64_t hash) {
  known.hashes.Insert(hash);
  known.last = std::max(known.last, hash);
}

// --- changes -------------------------------------------------------------------------------------

void KnownNames::Make(Ino directory, const Moment& begun) {
  const MutexLock lock(mutex_);
  Erase(directory);
  Known& known = FindOrBegin(directory, begun.nanos);
  known.asked_ns = begun.nanos;
  known.until = kEnd;
}

void KnownNames::Add(Ino directory, uint64_t hash) {
  const MutexLock lock(mutex_);
  Known* const known = all_.Use(directory);
  if (known == nullptr) return;
  const size_t cost = known->cost();
  if (hash < known->until) Insert(*known, hash);
  if (known->pages > 0) known->added.push_back(hash);
  Account(*known, cost);
}

void KnownNames::Remove(Ino directory, uint64_t hash, const Moment& begun) {
  const MutexLock lock(mutex_);
  Known* const known = all_.Use(directory);
  // It may have been gone before the page was read that has extended the bag. What is there then is
  // another name's.
  if (known == nullptr || hash >= known->until || begun.number < known->extended) return;
  const size_t cost = known->cost();
  known->hashes.Erase(hash);
  Account(*known, cost);
}

void KnownNames::Forget(Ino directory) {
  const MutexLock lock(mutex_);
  Erase(directory);
}

// --- pages ---------------------------------------------------------------------------------------

KnownNames::Page KnownNames::BeginPage(Ino directory, uint64_t from, int64_t since_ns) {
  const MutexLock lock(mutex_);
  return BeginPage(FindOrBegin(directory, since_ns), from);
}

std::optional<KnownNames::Page> KnownNames::LookAhead(Ino directory, int64_t since_ns) {
  const MutexLock lock(mutex_);
  Known& known = FindOrBegin(directory, since_ns);
  const uint64_t may_read = ++known.misses * kAheadPerMiss - known.read_ahead;
  // As much again as before, so that few are read in vain for few misses.
  const uint64_t worth_it = std::clamp<uint64_t>(known.read_ahead, kAheadMin, kAheadMax);
  if (known.pages > 0 || may_read < worth_it) return std::nullopt;
  known.read_ahead += worth_it;
  Page page = BeginPage(known, known.ahead);
  page.limit = worth_it;
  return page;
}

KnownNames::Page KnownNames::BeginPage(Known& known, uint64_t from) {
  ++known.pages;
  return {known.directory, from, 0, known.number, known.added.size()};
}

void KnownNames::EndPage(const Page& page, const std::vector<uint64_t>& hashes, uint64_t until) {
  const MutexLock lock(mutex_);
  Known* const known = all_.Use(page.directory);
  if (known == nullptr || known->number != page.known) return;
  const size_t cost = known->cost();
  if (page.limit > 0) known->ahead = until == kEnd ? 0 : until;
  if (page.from <= known->until && until > known->until) {
    const auto insert_new = [&](uint64_t hash) {
      if (hash >= known->until && hash < until) Insert(*known, hash);
    };
    std::for_each(hashes.begin(), hashes.end(), insert_new);
    std::for_each(known->added.begin() + static_cast<ptrdiff_t>(page.added_before),
                  known->added.end(), insert_new);
    known->until = until;
    known->extended = moments_.Next();
  }
  if (--known->pages == 0) known->added = {};
  Account(*known, cost);
}

// --- memory --------------------------------------------------------------------------------------

KnownNames::Known& KnownNames::FindOrBegin(Ino directory, int64_t since_ns) {
  if (Known* const known = all_.Use(directory)) {
    if (known->asked_ns >= since_ns) return *known;
    Erase(directory);
  }
  Known fresh;
  fresh.directory = directory;
  Known& known = all_.Insert(std::move(fresh));
  const Moment begun = moments_.Now();
  known.number = begun.number;
  known.asked_ns = begun.nanos;
  Account(known, 0);
  return known;
}

void KnownNames::Erase(Ino directory) {
  const Known* const known = all_.Peek(directory);
  if (known == nullptr) return;
  bytes_ -= known->cost();
  all_.Erase(directory);
}

void KnownNames::Account(const Known& known, size_t cost_before) {
  bytes_ += known.cost() - cost_before;
  while (bytes_ > kBytesMax) Erase(all_.oldest().directory);
}

}  // namespace metaring::fusefs
