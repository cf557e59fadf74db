// SPDX-License-Identifier: Apache-2.0
//
// DirtyBlocks over an ordered map.
#include "fusefs/cache/dirty_blocks.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace metaring::fusefs {

std::vector<BlockPart> SplitIntoBlocks(int64_t offset, size_t length, uint32_t block_bytes) {
  std::vector<BlockPart> parts;
  auto position = static_cast<uint64_t>(offset);
  while (length > 0) {
    const size_t begin = position % block_bytes;
    const size_t take = std::min<size_t>(length, block_bytes - begin);
    parts.push_back({position / block_bytes, begin, take});
    position += take;
    length -= take;
  }
  return parts;
}

void CopyOverlap(ByteView data, int64_t data_offset, Bytes& window, int64_t window_offset) {
  const int64_t begin = std::max(data_offset, window_offset);
  const int64_t end = std::min(data_offset + std::ssize(data), window_offset + std::ssize(window));
  if (begin >= end) return;
  data.copy(window.data() + (begin - window_offset), static_cast<size_t>(end - begin),
            static_cast<size_t>(begin - data_offset));
}

void DirtyBlocks::Write(int64_t offset, ByteView data) {
  while (!data.empty()) {
    const ByteView part = data.substr(0, static_cast<size_t>(block_bytes_ - offset % block_bytes_));
    WriteInBlock(offset, part);
    offset += std::ssize(part);
    data.remove_prefix(part.size());
  }
}

void DirtyBlocks::WriteInBlock(int64_t offset, ByteView data) {
  const int64_t block_begin = offset - offset % block_bytes_;
  auto range = ranges_.upper_bound(offset);
  const auto before = range == ranges_.begin() ? ranges_.end() : std::prev(range);
  const bool extends = before != ranges_.end() && before->first >= block_begin &&
                       before->first + std::ssize(before->second) >= offset;
  range = extends ? before : ranges_.emplace_hint(range, offset, Bytes());
  Bytes& content = range->second;
  bytes_ -= content.size();
  content.replace(static_cast<size_t>(offset - range->first), data.size(), data);
  // Absorbs the following ranges of the block that it now reaches.
  for (auto next = std::next(range); next != ranges_.end(); next = ranges_.erase(next)) {
    const int64_t covered = range->first + std::ssize(content) - next->first;
    if (covered < 0 || next->first >= block_begin + block_bytes_) break;
    if (covered < std::ssize(next->second)) {
      content.append(next->second, static_cast<size_t>(covered));
    }
    bytes_ -= next->second.size();
  }
  bytes_ += content.size();
}

void DirtyBlocks::CopyTo(Bytes& window, int64_t offset) const {
  const auto end = ranges_.lower_bound(offset + std::ssize(window));
  for (auto it = ranges_.lower_bound(offset - offset % block_bytes_); it != end; ++it) {
    CopyOverlap(it->second, it->first, window, offset);
  }
}

std::vector<BlockRange> DirtyBlocks::Take() {
  std::vector<BlockRange> taken;
  taken.reserve(ranges_.size());
  for (auto& [offset, content] : ranges_) {
    taken.push_back({static_cast<uint64_t>(offset / block_bytes_), std::move(content),
                     static_cast<size_t>(offset % block_bytes_)});
  }
  Clear();
  return taken;
}

void DirtyBlocks::PutBack(const std::vector<BlockRange>& older) {
  const std::map<int64_t, Bytes> newer = std::exchange(ranges_, {});
  bytes_ = 0;
  for (const BlockRange& range : older) {
    Write(static_cast<int64_t>(range.index) * block_bytes_ + static_cast<int64_t>(range.begin),
          range.data);
  }
  for (const auto& [offset, content] : newer) Write(offset, content);
}

void DirtyBlocks::CutTo(int64_t size) {
  for (auto it = ranges_.lower_bound(size - size % block_bytes_); it != ranges_.end();) {
    Bytes& content = it->second;
    const auto kept =
        static_cast<size_t>(std::clamp<int64_t>(size - it->first, 0, std::ssize(content)));
    bytes_ -= content.size() - kept;
    content.resize(kept);
    it = kept == 0 ? ranges_.erase(it) : std::next(it);
  }
}

void DirtyBlocks::Clear() {
  ranges_.clear();
  bytes_ = 0;
}

uint64_t DirtyBlocks::BytesFrom(uint64_t first) const {
  uint64_t total = 0;
  const int64_t offset = static_cast<int64_t>(first) * block_bytes_;
  for (auto it = ranges_.lower_bound(offset); it != ranges_.end(); ++it) total += it->second.size();
  return total;
}

}  // namespace metaring::fusefs
