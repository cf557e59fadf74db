// SPDX-License-Identifier: Apache-2.0
#include "kvnode/watch/page.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/state/read.h"

namespace metaring::watch {
namespace {

constexpr size_t kFramingBytes = 64;  // of a change or a commit

bool Matches(const Filter& filter, ByteView key) {
  const auto has = [key](const Bytes& prefix) { return key.starts_with(prefix); };
  return filter.prefixes.empty() || std::ranges::any_of(filter.prefixes, has);
}

bool Admits(const Filter& filter, size_t value_bytes) {
  return static_cast<int64_t>(value_bytes) <= filter.value_bytes_max;
}

std::optional<state::Encoded> Admitted(const Filter& filter,
                                       const std::optional<state::ListedValue>& value) {
  if (!value || !Admits(filter, value->bytes.size())) return std::nullopt;
  return state::Encoded{Bytes(value->bytes), value->codec};
}

// A value that is too large for the list is taken from the key's record while that is current.
Result<std::optional<state::Encoded>> LargeValue(const store::View& view, state::Scope scope,
                                                 ByteView key, uint64_t version,
                                                 const Filter& filter) {
  if (!Admits(filter, state::kListedValueBytesMax + 1)) return std::nullopt;
  const store::ReadScope reading(view);
  const Bytes data_key = state::StoreKey(scope, state::KeyKind::kData, key);
  ASSIGN_OR_RETURN(const auto raw, view.Get(data_key));
  if (!raw) return std::nullopt;
  ASSIGN_OR_RETURN(const state::StoredRecord stored, state::DecodeStored(data_key, *raw));
  if (stored.version != version) return std::nullopt;
  ASSIGN_OR_RETURN(std::optional<state::Record> record, state::Read(view, scope, key));
  if (!record || !Admits(filter, record->value.size())) return std::nullopt;
  return state::Encoded{std::move(record->value), record->codec};
}

Result<Commit> Filtered(const store::View& view, state::Scope scope, state::ListedCommit listed,
                        const Filter& filter) {
  Commit commit{scope.slot, 0, listed.version, std::move(listed.part), {}};
  for (uint32_t index = 0; index < listed.changes.size(); ++index) {
    const state::ListedChange& each = listed.changes[index];
    if (!Matches(filter, each.key)) continue;
    Change& change = commit.changes.emplace_back();
    change.type = each.kind;
    change.index = index;
    change.key = each.key;
    change.version = each.version;
    change.value = Admitted(filter, each.value);
    if (each.kind == ChangeType::kPut && !each.value) {
      ASSIGN_OR_RETURN(change.value, LargeValue(view, scope, each.key, each.version, filter));
    }
    change.previous_version = each.previous_version;
    if (filter.previous_values) change.previous_value = Admitted(filter, each.previous_value);
  }
  return commit;
}

struct StoredCommit {
  state::ListedCommit listed{};  // points into the view
  size_t bytes = 0;
};

// The commit after `position`. At the end of the list it is empty but for the hash of `position`.
Result<StoredCommit> CommitAfter(const store::View& view, state::Scope scope,
                                 const state::ChangeList& list, uint64_t position) {
  if (position >= list.last) return StoredCommit{{.previous_hash = list.hash}, 0};
  const Bytes key = state::ListedCommitKey(scope, position + 1);
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (!raw) return state::Damaged(key, "is missing from its change list");
  ASSIGN_OR_RETURN(auto listed, state::Unseal(key, *raw, state::DecodeListedCommit));
  return StoredCommit{std::move(listed), raw->size()};
}

size_t SizeOf(const Commit& commit) {
  size_t bytes = kFramingBytes + (commit.part ? 4 * commit.part->others.size() : 0);
  for (const Change& change : commit.changes) {
    bytes += kFramingBytes + change.key.size();
    if (change.value) bytes += change.value->value.size();
    if (change.previous_value) bytes += change.previous_value->value.size();
  }
  return bytes;
}

}  // namespace

Status Validate(const Filter& filter) {
  if (filter.prefixes.size() > kPrefixesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("prefixes has {} elements; the limit is {}", filter.prefixes.size(),
                            kPrefixesMax));
  }
  for (const Bytes& prefix : filter.prefixes) {
    if (prefix.size() <= kPrefixBytesMax) continue;
    return Fail(ErrorCode::kInvalidArgument, fmt::format("the prefix has {} bytes; the limit is {}",
                                                         prefix.size(), kPrefixBytesMax));
  }
  return {};
}

Result<SlotPage> ReadSlotPage(const store::View& view, state::Scope scope,
                              const state::ChangeList& list, uint64_t position,
                              const Filter& filter, Room room) {
  if (IsPlanted(Plant::kTrimmedGapHidden)) position = std::max(position, list.dropped);
  if (position < list.dropped) {
    return Fail(ErrorCode::kTrimmed,
                fmt::format("the cursor is too old: slot {} has dropped changes that follow it; "
                            "start a new watch, then scan again",
                            scope.slot.value()));
  }
  SlotPage page;
  page.position = position;
  ASSIGN_OR_RETURN(StoredCommit next, CommitAfter(view, scope, list, position));
  page.start_hash = page.hash = next.listed.previous_hash.value_or(0);
  while (page.position < list.last && page.read_bytes < room.read_bytes) {
    ASSIGN_OR_RETURN(Commit commit, Filtered(view, scope, std::move(next.listed), filter));
    const bool matches = !commit.changes.empty() || (filter.all_parts && commit.part);
    const size_t bytes = matches ? SizeOf(commit) : 0;
    if (matches && page.bytes + bytes > room.bytes &&
        !(room.at_least_one && page.commits.empty())) {
      break;
    }
    page.bytes += bytes;
    page.read_bytes += kFramingBytes + next.bytes;
    commit.position = ++page.position;
    ASSIGN_OR_RETURN(next, CommitAfter(view, scope, list, page.position));
    commit.previous_hash = page.hash;
    commit.hash = page.hash = next.listed.previous_hash.value_or(0);
    if (matches) page.commits.push_back(std::move(commit));
  }
  return page;
}

}  // namespace metaring::watch
