// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/directory_history.h"

#include <algorithm>
#include <utility>

#include "fusefs/events/derive_events.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {

DirectoryHistory::DirectoryHistory(Ino directory, SlotId slot,
                                   const std::optional<client::Record>& header, uint64_t position)
    : directory_(directory), slot_(slot), version_(header ? header->version : 0), from_(position) {
  if (header) AppendHeader(stays_, {}, header->value);
}

void DirectoryHistory::Append(std::vector<Stay>& stays, Stay stay) {
  if (!stays.empty() && stays.back().place.parent == stay.place.parent) {
    stays.back().place = std::move(stay.place);
  } else {
    stays.push_back(std::move(stay));
  }
}

void DirectoryHistory::AppendHeader(std::vector<Stay>& stays, Stay stay, ByteView raw) {
  Result<DirectoryHeader> header = DecodeDirectory(raw);
  if (!header) return;
  stay.place = {header->parent, std::move(header->name)};
  Append(stays, std::move(stay));
}

std::optional<Place> DirectoryHistory::place() const {
  if (stays_.empty()) return std::nullopt;
  return stays_.back().place;
}

Status DirectoryHistory::ReadBackTo(watch::Watcher& watcher, uint64_t position) {
  const Bytes key = keys::Header(directory_);
  const watch::Filter filter{
      .prefixes = {key}, .value_bytes_max = kObjectRecordBytesMax, .previous_values = true};
  std::vector<Stay> earlier;
  bool has_creation = false;
  for (watch::Progress at{slot_, position, false}; !at.at_end && at.position < from_;) {
    ASSIGN_OR_RETURN(const watch::Batch page, watcher.ReadSlot(slot_, at.position, filter));
    for (const watch::Commit& commit : page.commits) {
      const auto change = std::ranges::find(commit.changes, key, &watch::Change::key);
      if (commit.position > from_ || change == commit.changes.end()) continue;
      has_creation = has_creation || !change->previous_value;
      if (change->previous_value) AppendHeader(earlier, {}, change->previous_value->value);
      if (!change->value) continue;
      AppendHeader(earlier, {commit.position, IsDecision(commit)}, change->value->value);
    }
    at = page.progress.empty() ? watch::Progress{} : page.progress.front();
  }
  // A read to the end of the list is newer than the header that the constructor got.
  if (from_ == UINT64_MAX && !earlier.empty()) stays_.clear();
  for (Stay& stay : stays_) Append(earlier, std::move(stay));
  stays_ = std::move(earlier);
  from_ = has_creation ? 0 : std::min(from_, position);
  return {};
}

std::vector<Ino> DirectoryHistory::Parents(uint64_t from, uint64_t to) const {
  auto stay = std::ranges::upper_bound(stays_, from, {}, &Stay::position);
  if (stay != stays_.begin()) --stay;
  std::vector<Ino> parents;
  for (; stay != stays_.end() && (parents.empty() || stay->position <= to); ++stay) {
    parents.push_back(stay->place.parent);
  }
  return parents;
}

uint64_t DirectoryHistory::NextMove(uint64_t position) const {
  const auto next = std::ranges::upper_bound(stays_, position, {}, &Stay::position);
  return next == stays_.end() ? UINT64_MAX : next->position;
}

// Only the next move can be under way, because it locks the header.
uint64_t DirectoryHistory::DecidedBy(uint64_t position) const {
  const auto next = std::ranges::upper_bound(stays_, position, {}, &Stay::position);
  return next == stays_.end() || next->is_decided_here ? position : next->position;
}

}  // namespace metaring::fusefs
