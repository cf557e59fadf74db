// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/snapshot/snapshot_copy.h"

#include "kvnode/strong/group/peer_message.h"

namespace metaring::strong {

Status SnapshotCopy::Write(ByteView chunk) {
  if (progress_.bytes + chunk.size() > bytes_max_) {
    return Fail(ErrorCode::kTooBig, "the snapshot exceeds the size limit");
  }
  RETURN_IF_ERROR(file_->WriteAt(progress_.bytes, chunk));
  progress_.checksum = ChainChecksum(progress_.checksum, chunk);
  progress_.bytes += chunk.size();
  return {};
}

Result<SnapshotCopy::Progress> SnapshotCopy::CopySome() {
  if (file_ == nullptr) {
    ASSIGN_OR_RETURN(file_, spool_.Create(name_));
  }
  ASSIGN_OR_RETURN(const Bytes more, source_->Next(kSnapshotChunkBytesMax));
  tail_.append(more);
  size_t used = 0;
  for (; tail_.size() - used >= kSnapshotChunkBytesMax; used += kSnapshotChunkBytesMax) {
    RETURN_IF_ERROR(Write(ByteView(tail_).substr(used, kSnapshotChunkBytesMax)));
  }
  tail_.erase(0, used);
  if (more.size() >= kSnapshotChunkBytesMax) return progress_;
  if (!tail_.empty()) RETURN_IF_ERROR(Write(std::exchange(tail_, {})));
  source_.reset();
  progress_.whole = true;
  return progress_;
}

Result<Bytes> SnapshotCopy::Read(uint64_t offset) const {
  return file_->ReadAt(offset, kSnapshotChunkBytesMax);
}

void SnapshotCopy::Discard() {
  source_.reset();
  file_.reset();
  // Scratch: what stays behind goes at the next start.
  (void)spool_.Remove(name_);
}

}  // namespace metaring::strong
