// SPDX-License-Identifier: Apache-2.0
#include "kvnode/watch/events.h"

#include <utility>

namespace metaring::watch {

std::string_view ChangeTypeName(ChangeType type) {
  switch (type) {
    case ChangeType::kPut:
      return "put";
    case ChangeType::kDelete:
      return "delete";
    case ChangeType::kExpire:
      return "expire";
  }
  return "unknown";
}

Status DecodeValues(Change& change) {
  for (std::optional<state::Encoded>* const each : {&change.value, &change.previous_value}) {
    if (!*each || (*each)->codec == state::Codec::kNone) continue;
    state::Encoded& encoded = **each;
    ASSIGN_OR_RETURN(encoded.value, state::Decode(encoded.codec, encoded.value));
    encoded.codec = state::Codec::kNone;
  }
  return {};
}

Result<EventStream> EventStream::Open(const OpenWatcher& open, Filter filter,
                                      std::string_view cursor) {
  filter.all_parts = false;
  filter.decoded = false;
  std::optional<Cursor> from;
  if (!cursor.empty()) {
    ASSIGN_OR_RETURN(from, ParseCursor(cursor));
  }
  ASSIGN_OR_RETURN(std::unique_ptr<Watcher> watcher, open(filter, std::move(from)));
  return EventStream(std::move(watcher));
}

Status EventStream::Fill(std::chrono::milliseconds wait) {
  if (Peek() != nullptr) return {};
  ASSIGN_OR_RETURN(Batch batch, watcher_->Next(wait));
  RETURN_IF_ERROR(cursor_.Check(batch));
  batch_ = std::move(batch);
  FinishBatchIfTaken();
  return {};
}

const Change* EventStream::Peek() const {
  return commit_ < batch_.commits.size() ? &batch_.commits[commit_].changes[change_] : nullptr;
}

Change EventStream::Take() {
  Commit& commit = batch_.commits[commit_];
  Change event = std::move(commit.changes[change_++]);
  if (change_ < commit.changes.size()) {
    cursor_.Advance(commit.slot, commit.position - 1, commit.previous_hash);
    cursor_.Pin(commit);
    cursor_.partial[commit.slot] = event.index + 1;
    return event;
  }
  cursor_.Advance(commit.slot, commit.position, commit.hash);
  ++commit_;
  change_ = 0;
  FinishBatchIfTaken();
  return event;
}

Result<Change> EventStream::TakeDecoded() {
  RETURN_IF_ERROR(DecodeValues(batch_.commits[commit_].changes[change_]));
  return Take();
}

void EventStream::FinishBatchIfTaken() {
  if (commit_ < batch_.commits.size()) return;
  for (const Progress& each : batch_.progress) cursor_.Advance(each.slot, each.position, each.hash);
  batch_ = {};
  commit_ = 0;
}

}  // namespace metaring::watch
