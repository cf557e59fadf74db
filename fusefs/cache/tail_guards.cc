// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/tail_guards.h"

#include <algorithm>

namespace metaring::fusefs {

void TailGuards::BeginRaise(int64_t old_size, int64_t size, int64_t page_bytes) {
  if (old_size % page_bytes == 0) return;
  const int64_t end = old_size - old_size % page_bytes + page_bytes;
  const auto at = std::ranges::lower_bound(guards_, end, {}, &Guard::end);
  if (at != guards_.end() && at->end == end) {
    at->begin = std::min(at->begin, old_size);
    at->awaited = std::max(at->awaited, std::min(size, end));
    return;
  }
  guards_.insert(at, {old_size, end, std::min(size, end)});
  if (guards_.size() > kGuardsMax) guards_.erase(guards_.begin());
}

void TailGuards::EndRaise(int64_t size) {
  for (Guard& guard : guards_) {
    if (guard.awaited <= size) guard.awaited = 0;
  }
}

// A page that is filled before the size has grown can still get zeros: writeback clears its tail.
void TailGuards::NoteFilled(int64_t begin, int64_t end) {
  std::erase_if(guards_, [&](const Guard& guard) {
    return guard.awaited == 0 && begin <= guard.begin && guard.begin < end;
  });
}

std::vector<TailGuards::Part> TailGuards::Filter(Part pages) const {
  std::vector<Part> parts;
  for (const Guard& guard : guards_) {
    if (guard.begin < pages.offset || guard.begin >= pages.offset + std::ssize(pages.data))
      continue;
    const ByteView page = pages.data.substr(0, static_cast<size_t>(guard.end - pages.offset));
    const size_t written = page.find_last_not_of('\0') + 1;  // npos + 1 is 0
    const size_t kept = std::max(written, static_cast<size_t>(guard.begin - pages.offset));
    if (kept > 0) parts.push_back({pages.offset, page.substr(0, kept)});
    pages = {pages.offset + std::ssize(page), pages.data.substr(page.size())};
  }
  if (!pages.data.empty()) parts.push_back(pages);
  return parts;
}

}  // namespace metaring::fusefs
