// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/snapshot/snapshot_format.h"

#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/state/layout.h"
#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/ids.h"
#include "kvnode/strong/group/split_record.h"

namespace metaring::strong {
namespace {

constexpr size_t kPairBytesMax = store::kKeyBytesMax + store::kValueBytesMax + 16;

bool IsOutcomes(ByteView key) {
  return key.size() >= state::kScopePrefixBytes &&
         key[state::kScopePrefixBytes - 1] == static_cast<char>(state::KeyKind::kOutcomes);
}

Status CheckPair(ByteView key, ByteView value) {
  const bool is_of_engine = key.starts_with("\xff\xff");
  return is_of_engine ? Status() : state::Verify(key, value);
}

}  // namespace

Result<std::unique_ptr<SnapshotSource>> SnapshotSource::Open(const store::Store& store,
                                                             GroupId group) {
  std::unique_ptr<SnapshotSource> source(new SnapshotSource());
  ASSIGN_OR_RETURN(source->view_, store.NewView());
  const store::View& view = *source->view_;
  ASSIGN_OR_RETURN(const auto record, ReadGroupRecord(view, group));
  if (!record || record->state != GroupState::kNormal || record->incomplete) {
    return Fail(ErrorCode::kUnavailable, "the store has no complete state of the group");
  }
  ASSIGN_OR_RETURN(raft::ConfigurationEntry configuration, ReadAppliedConfiguration(view, group));
  source->head_ = {record->applied, record->applied_term, std::move(configuration.configuration)};
  source->prefixes_ = {ConfigurationKey(group), HistoryKey(group), SplitMarkerPrefix(group),
                       KeyspacePrefix(group)};
  ASSIGN_OR_RETURN(const std::vector<KeyspaceId> keyspaces, ReadKeyspaces(view, group));
  for (const KeyspaceId keyspace : keyspaces) {
    source->prefixes_.push_back(ScopePrefix(group, keyspace));
  }
  source->cursor_ = view.NewCursor();
  return source;
}

Result<Bytes> SnapshotSource::Next(uint64_t bytes_wanted) {
  Bytes out;
  while (at_ < prefixes_.size() && out.size() < bytes_wanted) {
    if (std::exchange(seek_, false)) cursor_->SeekPrefix(prefixes_[at_]);
    if (cursor_->Valid()) {
      RETURN_IF_ERROR(CheckPair(cursor_->key(), cursor_->value()));
      const bool left_out = IsPlanted(Plant::kOutcomesLeftOut) && IsOutcomes(cursor_->key());
      if (!left_out) AppendLengthPrefixed(out, cursor_->key());
      if (!left_out) AppendLengthPrefixed(out, cursor_->value());
      cursor_->Next();
      continue;
    }
    RETURN_IF_ERROR(cursor_->status());
    ++at_;
    seek_ = true;
  }
  return out;
}

bool IsSnapshotKey(GroupId group, ByteView key) {
  if (key == ConfigurationKey(group) || key == HistoryKey(group)) return true;
  if (key.starts_with(KeyspacePrefix(group))) return true;
  if (key.starts_with(kSplitMarkerPrefix)) return key.starts_with(SplitMarkerPrefix(group));
  Reader reader(key);
  return reader.BigU16() == SlotOf(group).value() && reader.ok();
}

Status PairParser::Feed(ByteView bytes, const Sink& sink) {
  rest_.append(bytes);
  Reader reader(rest_);
  size_t used = 0;
  for (;;) {
    const ByteView key = reader.LengthPrefixed();
    const ByteView value = reader.LengthPrefixed();
    if (!reader.ok()) break;
    const bool sizes =
        !key.empty() && key.size() <= store::kKeyBytesMax && value.size() <= store::kValueBytesMax;
    if (!sizes || !IsSnapshotKey(group_, key)) {
      return Fail(ErrorCode::kCorrupt, "the snapshot contains a key of another group");
    }
    if (key.starts_with(kSplitMarkerPrefix)) RETURN_IF_ERROR(DecodeSplitMarker(key, value));
    sink(key, value);
    used = rest_.size() - reader.rest().size();
  }
  rest_.erase(0, used);
  if (rest_.size() > kPairBytesMax) {
    return Fail(ErrorCode::kCorrupt, "the snapshot contains an oversized record");
  }
  return {};
}

Status EmptySpool(Disk& spool) {
  ASSIGN_OR_RETURN(const std::vector<std::string> names, spool.List());
  for (const std::string& name : names) RETURN_IF_ERROR(spool.Remove(name));
  return {};
}

}  // namespace metaring::strong
