// SPDX-License-Identifier: Apache-2.0
//
// FlushMarks: detects that a flush overtook a read of attributes.
//
// Attributes are answered in two steps: read the record, then overlay what is still pending. If a
// flush ends between the two, its changes are in neither, and the kernel would get an old size. So
// a request takes a mark before it reads, and reads again if the inode was flushed since.
//
// Inodes share a fixed number of slots. A collision costs one extra read, and the record of a flush
// outlives the open file that made it.
#ifndef METARING_FUSEFS_CACHE_FLUSH_MARKS_H_
#define METARING_FUSEFS_CACHE_FLUSH_MARKS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

using FlushMark = StrongId<struct FlushMarkTag>;

// Thread-safe.
class FlushMarks {
 public:
  FlushMark Now() const { return FlushMark{last_.load()}; }

  // Call after the store has the changes and before they stop being pending.
  void NoteFlush(Ino ino) {
    const uint64_t mark = ++last_;
    std::atomic<uint64_t>& slot = slots_[SlotOf(ino)];
    uint64_t seen = slot.load();
    while (seen < mark && !slot.compare_exchange_weak(seen, mark)) {
    }
  }

  // Call after the overlay. May be true because of another inode.
  bool FlushedSince(Ino ino, FlushMark mark) const {
    return slots_[SlotOf(ino)].load() > mark.value();
  }

 private:
  static constexpr int kSlotBits = 13;
  static size_t SlotOf(Ino ino) { return (ino.value() * 0x9E3779B97F4A7C15) >> (64 - kSlotBits); }

  std::atomic<uint64_t> last_{0};
  std::array<std::atomic<uint64_t>, size_t{1} << kSlotBits> slots_{};
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_FLUSH_MARKS_H_
