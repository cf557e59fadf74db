// SPDX-License-Identifier: Apache-2.0
//
// TailGuards: keeps the dirty last page of a mapping from erasing bytes that were appended to it.
//
// The kernel keeps zeros beyond the end of a file in its last page. If the file grows past the page
// cache, by a direct append or by another client, those zeros stand where the new bytes are. A
// mapping can dirty the page again at any moment, so no invalidation before the growth is enough,
// and the kernel then writes the whole page. A *guard* marks the old end. Until the kernel has read
// the page again, a write of that page leaves out its trailing zeros beyond the guard.
#ifndef METARING_FUSEFS_CACHE_TAIL_GUARDS_H_
#define METARING_FUSEFS_CACHE_TAIL_GUARDS_H_

#include <cstdint>
#include <vector>

#include "kvnode/base/bytes.h"

namespace metaring::fusefs {

// One caller.
class TailGuards {
 public:
  struct Part {
    int64_t offset = 0;
    ByteView data;
  };

  // The kernel's size is about to grow from `old_size` to `size`.
  void BeginRaise(int64_t old_size, int64_t size, int64_t page_bytes);
  // It is at least `size`. Several raises can overlap, and the first that ends counts.
  void EndRaise(int64_t size);
  // The kernel fills its pages of [begin, end) anew, by a READ or by write(2).
  void NoteFilled(int64_t begin, int64_t end);
  void Clear() { guards_.clear(); }

  // What may be stored of these written pages.
  std::vector<Part> Filter(Part pages) const;

  // Where each guard begins and ends. No raise may be running.
  std::vector<std::pair<int64_t, int64_t>> Save() const {
    std::vector<std::pair<int64_t, int64_t>> saved;
    saved.reserve(guards_.size());
    for (const Guard& guard : guards_) saved.emplace_back(guard.begin, guard.end);
    return saved;
  }
  void Restore(const std::vector<std::pair<int64_t, int64_t>>& saved) {
    for (const auto& [begin, end] : saved) guards_.push_back({begin, end, 0});
  }

 private:
  // Each growth drops its page soon afterwards, so older guards have done their work.
  static constexpr size_t kGuardsMax = 16;
  struct Guard {
    int64_t begin = 0;
    int64_t end = 0;      // of its page
    int64_t awaited = 0;  // the size that the kernel must reach before a refill counts; 0: it has
  };

  std::vector<Guard> guards_;  // ascending, at most one per page
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_TAIL_GUARDS_H_
