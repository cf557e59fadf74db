// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/snapshot.h"

#include "kvnode/store/key_tree.h"
#include "kvnode/store/merge_cursor.h"

namespace metaring::store {
namespace {

// What a View gives when LMDB had no cursor for it.
class FailedCursor : public Cursor {
 public:
  explicit FailedCursor(Error error) : error_(std::move(error)) {}
  void Seek(ByteView, Bytes) override {}
  void Next() override {}
  bool Valid() const override { return false; }
  ByteView key() const override { return {}; }
  ByteView value() const override { return {}; }
  Status status() const override { return Fail(error_); }

 private:
  const Error error_;
};

}  // namespace

// First the layers, then LMDB, then the sequence number. LMDB may be ahead of the layers by then:
// by one commit (layers.h), which changes nothing, or by later ones, which hold
// versions newer than the snapshot's and cannot be told from it any more; then the board has newer
// layers. The number may be ahead of the layers too: then the snapshot is as of the last commit
// that the layers hold.
Result<Snapshot> Snapshot::Take(const LayerBoard& board, const std::atomic<uint64_t>& sequence) {
  for (;;) {
    auto layers = board.Get();
    ASSIGN_OR_RETURN(ReadTxn base, layers->env->BeginRead());
    if (base.id() > layers->base_commit_max()) continue;
    return Snapshot(std::move(layers), std::move(base), sequence.load(std::memory_order_acquire));
  }
}

Result<std::optional<ByteView>> Snapshot::GetStored(ByteView key) const {
  for (const Overlay* overlay : {layers_->active.get(), layers_->frozen.get()}) {
    if (overlay == nullptr) continue;
    if (const auto write = overlay->Find(key, sequence_)) {
      if (write->deleted) return std::nullopt;
      return write->value;
    }
  }
  return KeyTreeGet(base_, layers_->is_indexed, key);
}

Result<std::optional<ByteView>> Snapshot::Get(ByteView key) const {
  ASSIGN_OR_RETURN(const std::optional<ByteView> stored, GetStored(key));
  const std::optional<ValueReference> reference = stored ? ParseReference(*stored) : std::nullopt;
  if (!reference) return stored;
  RETURN_IF_ERROR(layers_->value_files->Load(*reference, loaded_.emplace_back()));
  return ByteView(loaded_.back());
}

Result<bool> Snapshot::Contains(ByteView key) const {
  ASSIGN_OR_RETURN(const std::optional<ByteView> stored, GetStored(key));
  return stored.has_value();
}

std::unique_ptr<Cursor> Snapshot::NewCursor() const {
  auto base = CheckedCursor::Open(base_, layers_->is_indexed);
  if (!base) return std::make_unique<FailedCursor>(std::move(base).error());
  return std::make_unique<MergeCursor>(*layers_->active, layers_->frozen.get(), sequence_,
                                       std::move(*base), *layers_->value_files);
}

}  // namespace metaring::store
