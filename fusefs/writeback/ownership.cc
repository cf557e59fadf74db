// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/ownership.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::writeback {
namespace {

constexpr int64_t kHoldOffMaxNanos = 1'000'000'000;

}  // namespace

OwnedPlace::OwnedPlace(Ino place_home, bool is_new, size_t& image_bytes)
    : home(place_home), is_inherited(is_new), image(keys::PlaceOf(home), is_new, image_bytes) {}

// --- finding -------------------------------------------------------------------------------------

OwnedPlace* Ownership::Find(Ino home) {
  const auto found = places_.find(home);
  return found == places_.end() ? nullptr : &found->second;
}

OwnedPlace* Ownership::Check(Ino home, int64_t now_ns) {
  OwnedPlace* const place = Find(home);
  if (place == nullptr || place->is_ending) return place;
  if (place->lease && !place->lease->ValidAt(now_ns)) Retire(*place);
  if (!place->is_inherited) return place;
  const auto invalid = std::ranges::find_if(
      parents_, [now_ns](const OwnedPlace* parent) { return !parent->lease->ValidAt(now_ns); });
  if (invalid != parents_.end()) Retire(**invalid);
  return place;
}

std::optional<Covered> Ownership::CoverageOf(Ino home, int64_t now_ns) {
  const OwnedPlace* const place = Find(home);
  if (place == nullptr || place->is_ending) return std::nullopt;
  int64_t until_ns = place->lease ? place->lease->valid_until_ns() : INT64_MAX;
  if (place->is_inherited) {
    for (const OwnedPlace* const parent : parents_) {
      until_ns = std::min(until_ns, parent->lease->valid_until_ns());
    }
  }
  if (now_ns >= until_ns) return std::nullopt;
  return Covered{place->since_ns, until_ns};
}

// --- acquiring -----------------------------------------------------------------------------------

bool Ownership::MayAcquire(Ino home, int64_t now_ns) const {
  const auto delay = hold_offs_.find(home);
  return !releasing_.contains(home) &&
         (delay == hold_offs_.end() || delay->second.until_ns <= now_ns);
}

void Ownership::HoldOff(Ino home, int64_t at_least_ns, int64_t now_ns) {
  Delay& delay = hold_offs_[home];
  delay.length_ns = std::clamp(2 * delay.length_ns, at_least_ns, kHoldOffMaxNanos);
  delay.until_ns = now_ns + delay.length_ns;
}

bool Ownership::Install(Ino home, const lease::LeasePtr& lease, int64_t now_ns) {
  // The recall of a lease that is not held any more may have run already.
  if (lease && lease->state() != lease::Lease::State::kHeld) return false;
  if (releasing_.contains(home)) return false;
  const auto [found, is_new] = places_.try_emplace(home, home, /*is_new=*/false, image_bytes_);
  if (!is_new) return false;
  OwnedPlace& place = found->second;
  place.lease = lease;
  place.since_ns = now_ns;
  place.used_ns = now_ns;
  RenewEpoch(place);
  return true;
}

bool Ownership::Has(Ino home, const lease::LeasePtr& lease) const {
  const auto place = places_.find(home);
  const auto releasing = releasing_.find(home);
  return (place != places_.end() && place->second.lease == lease) ||
         (releasing != releasing_.end() && releasing->second == lease);
}

// --- inheriting ----------------------------------------------------------------------------------

bool Ownership::HasRoomForParents(const std::vector<Ino>& homes) {
  size_t count = parents_.size();
  for (const Ino home : homes) {
    const OwnedPlace& place = *Find(home);
    if (place.lease && !place.is_parent) ++count;
  }
  return count <= kParentsMax;
}

void Ownership::AddParents(const std::vector<Ino>& homes) {
  for (const Ino home : homes) {
    OwnedPlace& place = *Find(home);
    if (place.lease && !std::exchange(place.is_parent, true)) parents_.push_back(&place);
  }
}

OwnedPlace& Ownership::Inherit(Ino home, uint64_t batch) {
  OwnedPlace& place = places_.try_emplace(home, home, /*is_new=*/true, image_bytes_).first->second;
  RenewEpoch(place);
  place.first_batch = batch;
  inherited_.push_back(&place);
  return place;
}

void Ownership::Fence(OwnedPlace& place, BatchQueue& queue) {
  const auto fence = [&queue](OwnedPlace& by) {
    const uint64_t open = queue.newest_number();
    const bool is_first = std::exchange(by.last_batch, open) != open;
    if (is_first && by.lease) queue.AddFence(by.lease);
  };
  fence(place);
  if (!place.is_inherited) return;
  for (OwnedPlace* const parent : parents_) fence(*parent);
}

void Ownership::NoteUse(OwnedPlace& place, int64_t now_ns) {
  place.used_ns = now_ns;
  if (place.is_inherited) inherited_used_ns_ = now_ns;
}

void Ownership::EvictCleanEntries(uint64_t done_number) {
  for (auto& [home, place] : places_) {
    place.image.Evict(done_number);
    RenewEpoch(place);
  }
}

// --- retiring ------------------------------------------------------------------------------------

void Ownership::End(OwnedPlace& place, Retirement& retirement) {
  place.is_ending = true;
  retirement.after_batch = std::max(retirement.after_batch, place.last_batch);
  retirement.homes.push_back(place.home);
  if (place.lease) retirement.leases.push_back(place.lease);
}

void Ownership::EndInherited(Retirement& retirement) {
  if (!inherited_.empty()) last_inherited_retirement_ = last_retirement_ + 1;
  for (OwnedPlace* const place : std::exchange(inherited_, {})) End(*place, retirement);
  for (OwnedPlace* const parent : std::exchange(parents_, {})) {
    parent->is_parent = false;
    parent->used_ns = std::max(parent->used_ns, inherited_used_ns_);
  }
}

void Ownership::Push(Retirement retirement) {
  if (retirement.homes.empty()) return;
  retirement.number = ++last_retirement_;
  awaited_batch_ = std::max(awaited_batch_, retirement.after_batch);
  ending_.push_back(std::move(retirement));
}

void Ownership::Retire(OwnedPlace& place) {
  if (place.is_ending) return;
  Retirement retirement;
  if (IsPlanted(Plant::kInheritedKept) && std::exchange(place.is_parent, false)) {
    std::erase(parents_, &place);
  }
  if (place.is_parent || place.is_inherited) EndInherited(retirement);
  if (!place.is_ending) End(place, retirement);
  Push(std::move(retirement));
}

void Ownership::EndInherited() {
  Retirement retirement;
  EndInherited(retirement);
  Push(std::move(retirement));
}

void Ownership::RetireUnusedSince(int64_t since_ns) {
  Retirement retirement;
  if (inherited_used_ns_ < since_ns) EndInherited(retirement);
  for (auto& [home, place] : places_) {
    if (place.is_ending || place.is_inherited || place.is_parent) continue;
    if (place.used_ns < since_ns) End(place, retirement);
  }
  Push(std::move(retirement));
  std::erase_if(hold_offs_,
                [since_ns](const auto& each) { return each.second.until_ns < since_ns; });
}

std::vector<Ino> Ownership::DropRetired(uint64_t done_number) {
  std::vector<Ino> homes;
  while (!ending_.empty() && ending_.front().after_batch <= done_number) {
    for (const Ino home : ending_.front().homes) {
      const auto dropped = places_.extract(home);
      if (dropped.mapped().lease) releasing_.emplace(home, dropped.mapped().lease);
      homes.push_back(home);
    }
    dropped_.push_back(std::move(ending_.front()));
    ending_.pop_front();
  }
  return homes;
}

std::optional<Ownership::Retirement> Ownership::TakeDropped() {
  if (dropped_.empty()) return std::nullopt;
  Retirement retirement = std::move(dropped_.front());
  dropped_.pop_front();
  return retirement;
}

void Ownership::NoteReleased(const Retirement& retirement) {
  for (const Ino home : retirement.homes) {
    const auto found = releasing_.find(home);
    if (found != releasing_.end() && found->second->state() >= lease::Lease::State::kReleased) {
      releasing_.erase(found);
    }
  }
  released_retirement_ = retirement.number;
}

}  // namespace metaring::fusefs::writeback
