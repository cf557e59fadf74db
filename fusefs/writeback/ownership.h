// SPDX-License-Identifier: Apache-2.0
//
// Ownership: the places that no other client can read or change, and how they are given up.
//
// A place is owned under its write lease, or by inheritance. A directory that this mount created
// can be reached only through places that were in one transaction with an inherited place. Those
// are the *parents*, and their leases guard all inherited places together. Before a parent's lease
// is released, all inherited places are flushed and given up.
#ifndef METARING_FUSEFS_WRITEBACK_OWNERSHIP_H_
#define METARING_FUSEFS_WRITEBACK_OWNERSHIP_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <unordered_map>
#include <vector>

#include "fusefs/meta/coverage.h"
#include "fusefs/writeback/batch_queue.h"
#include "fusefs/writeback/place_image.h"

namespace metaring::fusefs::writeback {

struct OwnedPlace {
  OwnedPlace(Ino place_home, bool is_new, size_t& image_bytes);

  const Ino home;
  const bool is_inherited;
  PlaceImage image;
  lease::LeasePtr lease;  // null if it is inherited, or if the store has no leases
  bool is_parent = false;
  bool is_ending = false;    // nothing is read from it or added to it any more
  uint64_t epoch = 0;        // changes whenever the image may forget a key; never repeats
  uint64_t first_batch = 0;  // inherited: the batch that creates it
  uint64_t last_batch = 0;
  int64_t since_ns = 0;
  int64_t used_ns = 0;  // by a change
};

// One caller.
class Ownership {
 public:
  // Places that are given up together. Retirements complete in the order of their numbers.
  struct Retirement {
    uint64_t number = 0;
    uint64_t after_batch = 0;
    std::vector<Ino> homes = {};
    std::vector<lease::LeasePtr> leases = {};
  };

  // Null if it is not owned. It may be ending.
  OwnedPlace* Find(Ino home);
  // The same, but first starts to retire a place whose lease is not valid.
  OwnedPlace* Check(Ino home, int64_t now_ns);
  std::optional<Covered> CoverageOf(Ino home, int64_t now_ns);

  // Whether its lease should be asked for now.
  bool MayAcquire(Ino home, int64_t now_ns) const;
  void HoldOff(Ino home, int64_t at_least_ns, int64_t now_ns);
  // False if it does not take the lease.
  bool Install(Ino home, const lease::LeasePtr& lease, int64_t now_ns);
  // Whether the lease is installed or waits for its release.
  bool Has(Ino home, const lease::LeasePtr& lease) const;

  // Whether `homes` can all be parents or inherited places. If not, EndInherited makes room.
  bool HasRoomForParents(const std::vector<Ino>& homes);
  // Makes the leased ones among `homes` parents.
  void AddParents(const std::vector<Ino>& homes);
  OwnedPlace& Inherit(Ino home, uint64_t batch);
  // A change of the place goes into the open batch, which gets the leases that guard it as fences.
  void Fence(OwnedPlace& place, BatchQueue& queue);
  void NoteUse(OwnedPlace& place, int64_t now_ns);
  void RenewEpoch(OwnedPlace& place) { place.epoch = ++last_epoch_; }
  void EvictCleanEntries(uint64_t done_number);

  void Retire(OwnedPlace& place);
  void EndInherited();
  // Also drops hold-offs that have long ended.
  void RetireUnusedSince(int64_t since_ns);
  // Drops the places whose batches are done, and returns their homes.
  std::vector<Ino> DropRetired(uint64_t done_number);
  // The next retirement whose places are dropped. NoteReleased answers it.
  std::optional<Retirement> TakeDropped();
  void NoteReleased(const Retirement& retirement);

  // The batch that retirements wait for.
  uint64_t awaited_batch() const { return awaited_batch_; }
  // The last retirement with inherited places.
  uint64_t last_inherited_retirement() const { return last_inherited_retirement_; }
  uint64_t released_retirement() const { return released_retirement_; }
  bool is_retiring() const { return released_retirement_ != last_retirement_; }
  bool is_idle() const { return places_.empty() && !is_retiring(); }
  size_t size() const { return places_.size(); }
  size_t inherited() const { return inherited_.size(); }
  size_t image_bytes() const { return image_bytes_; }

 private:
  struct Delay {
    int64_t length_ns = 0;
    int64_t until_ns = 0;
  };

  void End(OwnedPlace& place, Retirement& retirement);
  void EndInherited(Retirement& retirement);
  void Push(Retirement retirement);

  size_t image_bytes_ = 0;
  std::unordered_map<Ino, OwnedPlace> places_;
  std::vector<OwnedPlace*> parents_;    // none is ending
  std::vector<OwnedPlace*> inherited_;  // none is ending
  int64_t inherited_used_ns_ = 0;
  uint64_t last_epoch_ = 0;
  std::unordered_map<Ino, Delay> hold_offs_;

  std::deque<Retirement> ending_;
  std::deque<Retirement> dropped_;
  std::unordered_map<Ino, lease::LeasePtr> releasing_;  // of dropped places
  uint64_t awaited_batch_ = 0;
  uint64_t last_retirement_ = 0;
  uint64_t last_inherited_retirement_ = 0;
  uint64_t released_retirement_ = 0;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_OWNERSHIP_H_
