// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/directory_history.h"

#include <algorithm>
#include <utility>

#include "fusefs/events/derive_events.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

constexpr uint64_t kFirstStepBack = 64;  // commits

}  // namespace

DirectoryHistory::DirectoryHistory(Ino directory, SlotId slot,
                                   const std::optional<client::Record>& header, uint64_t position)
    : directory_(directory), slot_(slot), version_(header ? header->version : 0), from_(position) {
  if (header) AppendHeader(stays_, 0, header->value);
}

void DirectoryHistory::Append(std::vector<Stay>& stays, Stay stay) {
  if (!stays.empty() && stays.back().place.parent == stay.place.parent) {
    stays.back().place = std::move(stay.place);
  } else {
    stays.push_back(std::move(stay));
  }
}

void DirectoryHistory::AppendHeader(std::vector<Stay>& stays, uint64_t position, ByteView raw) {
  Result<DirectoryHeader> header = DecodeDirectory(raw);
  if (!header) return;
  Append(stays,
         {position, NanosFromTime(header->ctime), {header->parent, std::move(header->name)}});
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
      if (change->previous_value) AppendHeader(earlier, 0, change->previous_value->value);
      if (change->value) AppendHeader(earlier, commit.position, change->value->value);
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

Ino DirectoryHistory::ParentAfter(const std::function<bool(uint64_t)>& has_happened) const {
  if (stays_.empty()) return {};
  size_t last = stays_.size() - 1;
  while (last > 0 && !has_happened(stays_[last].position)) --last;
  return stays_[last].place.parent;
}

Result<std::optional<Ino>> DirectoryHistory::ParentAt(watch::Watcher& watcher, int64_t time) {
  // The start of the list is not known, so the step doubles until it passes it, and then halves.
  uint64_t step = kFirstStepBack;
  for (bool has_passed = false;;) {
    const auto began_before = [time](const Stay& stay) { return stay.time <= time; };
    const auto stay = std::find_if(stays_.rbegin(), stays_.rend(), began_before);
    if (stay != stays_.rend()) return stay->place.parent;
    if (from_ == 0) return stays_.empty() ? Ino{} : stays_.front().place.parent;
    if (is_trimmed_) return std::nullopt;
    const Status read = ReadBackTo(watcher, from_ - std::min(from_, step));
    if (!read && read.error().code != ErrorCode::kTrimmed) return Fail(read.error());
    has_passed = has_passed || !read;
    step = has_passed ? step / 2 : step * 2;
    is_trimmed_ = step == 0;
  }
}

}  // namespace metaring::fusefs
