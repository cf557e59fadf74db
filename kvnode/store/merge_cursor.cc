// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/merge_cursor.h"

#include <utility>

namespace metaring::store {

MergeCursor::MergeCursor(const Overlay& active, const Overlay* frozen, uint64_t sequence,
                         CheckedCursor base, const ValueFiles& value_files)
    : active_(active, sequence), base_(std::move(base)), value_files_(value_files) {
  if (frozen != nullptr) frozen_.emplace(*frozen, sequence);
}

void MergeCursor::Seek(ByteView begin, Bytes end) {
  end_ = std::move(end);
  active_.Seek(begin);
  if (frozen_) frozen_->Seek(begin);
  base_.Seek(begin);
  Settle();
}

void MergeCursor::Next() {
  StepPastKey();
  Settle();
}

ByteView MergeCursor::value() const {
  if (std::exchange(is_resolved_, true)) return value_;
  if (const auto reference = ParseReference(value_)) {
    load_status_ = value_files_.Load(*reference, loaded_);
    value_ = loaded_;
  }
  return value_;
}

Status MergeCursor::status() const {
  if (base_.error()) return Fail(*base_.error());
  return load_status_;
}

// The source that has the smallest key; of equal ones, the newest.
void MergeCursor::Choose() {
  source_ = Source::kNone;
  if (active_.Valid()) {
    source_ = Source::kActive;
    key_ = active_.key();
  }
  if (FrozenValid() && (source_ == Source::kNone || frozen_->key() < key_)) {
    source_ = Source::kFrozen;
    key_ = frozen_->key();
  }
  if (base_.Valid() && (source_ == Source::kNone || base_.key() < key_)) {
    source_ = Source::kBase;
    key_ = base_.key();
  }
}

// The source that key_ points into moves last.
void MergeCursor::StepPastKey() {
  const Source source = source_;
  if (source == Source::kActive && FrozenValid() && frozen_->key() == key_) frozen_->Next();
  if (source != Source::kBase && base_.Valid() && base_.key() == key_) base_.Next();
  if (source == Source::kActive) active_.Next();
  if (source == Source::kFrozen) frozen_->Next();
  if (source == Source::kBase) base_.Next();
}

void MergeCursor::Settle() {
  is_resolved_ = false;
  for (;;) {
    Choose();
    const bool has_failed = base_.error() || !load_status_;
    if (has_failed || (Valid() && !end_.empty() && key_ >= end_)) source_ = Source::kNone;
    switch (source_) {
      case Source::kNone:
        return;
      case Source::kBase:
        value_ = base_.value();
        return;
      case Source::kActive:
        if (!active_.deleted()) {
          value_ = active_.value();
          return;
        }
        break;
      case Source::kFrozen:
        if (!frozen_->deleted()) {
          value_ = frozen_->value();
          return;
        }
        break;
    }
    StepPastKey();
  }
}

}  // namespace metaring::store
