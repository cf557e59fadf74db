// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/overlay.h"

namespace metaring::fusefs::writeback {

Overlay::Overlay(const Entries& entries, ByteView begin, ByteView end, size_t limit) {
  for (auto at = entries.lower_bound(begin); at != entries.end() && at->first < end; ++at) {
    if (entries_.size() - deletions_ == limit) {
      is_cut_ = true;
      return;
    }
    entries_.emplace_back(*at);
    if (!at->second.value) ++deletions_;
  }
}

client::ScanPage Overlay::Apply(client::ScanPage stored, const client::ScanRequest& request) const {
  client::ScanPage page;
  auto item = stored.items.begin();
  auto entry = entries_.begin();
  for (Bytes last;;) {
    const bool has_item = item != stored.items.end();
    const bool has_entry = entry != entries_.end();
    const bool needs_next_page = (!has_item && !stored.cursor.empty()) || (!has_entry && is_cut_);
    if (!needs_next_page && !has_item && !has_entry) return page;
    if (needs_next_page || page.items.size() == request.limit) {
      page.cursor = std::move(last);
      return page;
    }
    if (!has_entry || (has_item && item->key < entry->first)) {
      last = item->key;
      page.items.push_back(std::move(*item++));
      continue;
    }
    if (has_item && item->key == entry->first) ++item;
    last = entry->first;
    if (entry->second.value) {
      client::ScanItem& added = page.items.emplace_back();
      added.key = entry->first;
      added.record.version = entry->second.version;
      if (!request.keys_only) added.record.value = *entry->second.value;
    }
    ++entry;
  }
}

}  // namespace metaring::fusefs::writeback
