// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/attributes.h"

#include <algorithm>

#include "fusefs/ops/seek_content.h"

namespace metaring::fusefs::vfs {

std::optional<Inode> Attributes::OfRemoved(Ino ino, const Error& error) const {
  if (auto erased = parts_.locator.FindDiscarded(ino)) return erased;
  if (error.code != ErrorCode::kStale) return std::nullopt;
  if (auto link = parts_.inodes.FindSymlink(ino)) return link;
  return parts_.directories.AsRemoved(ino);
}

Result<Inode> Attributes::Of(Ino ino) {
  const FlushMark mark = Mark();
  Result<Node> node = parts_.locator.Load(ino);
  if (node) return Current(std::move(node->inode), mark);
  if (auto removed = OfRemoved(ino, node.error())) return *std::move(removed);
  return Fail(std::move(node).error());
}

bool Attributes::Overlay(Inode& inode) const {
  const bool is_exact = parts_.files.Overlay(inode);
  parts_.atimes.Overlay(inode);
  return is_exact;
}

bool Attributes::TryOverlay(Inode& inode, FlushMark mark) const {
  if (const auto file = parts_.files.Find(inode.ino)) file->Refresh(inode, mark);
  return Overlay(inode) && !parts_.files.marks().FlushedSince(inode.ino, mark);
}

Result<Inode> Attributes::Current(Inode stored, FlushMark mark) {
  Inode inode = std::move(stored);
  const Ino ino = inode.ino;
  bool is_current = TryOverlay(inode, mark);
  const auto read_again = [&]() -> Status {
    const FlushMark before = Mark();
    ASSIGN_OR_RETURN(Node node, parts_.locator.Load(ino));
    inode = std::move(node.inode);
    is_current = TryOverlay(inode, before);
    return {};
  };
  for (int attempt = 0; !is_current; ++attempt) {
    if (attempt == kAttemptsMax) {
      return Fail(ErrorCode::kConflict, "cannot read attributes: the file keeps changing");
    }
    // After one try, the file's turn keeps further flushes from overtaking the read.
    const auto file = attempt > 0 ? parts_.files.Find(ino) : nullptr;
    Status read = file ? file->InTurn(read_again) : read_again();
    // Removed meanwhile: no write can follow that depends on these attributes.
    if (!read && read.error().code == ErrorCode::kStale) break;
    if (!read) return Fail(std::move(read).error());
  }
  return inode;
}

std::optional<Attributes::Recent> Attributes::OfRecentDirectory(Ino ino) const {
  constexpr double kNanosPerSecond = 1e9;
  const double timeout_seconds = parts_.options.attr_timeout_seconds;
  if (parts_.context.recent == nullptr || timeout_seconds <= 0 || parts_.has_leases) {
    return std::nullopt;
  }
  const auto ref = parts_.inodes.Find(ino);
  if (ino != kRootIno && !(ref && ref->directory)) return std::nullopt;
  const double age_max_seconds =
      std::min(timeout_seconds, RecentRecords::kAgeMaxNanos / kNanosPerSecond);
  auto known =
      RecallAttr(parts_.context, ino, static_cast<int64_t>(age_max_seconds * kNanosPerSecond));
  if (!known) return std::nullopt;
  Overlay(known->inode);
  const double age_seconds = static_cast<double>(known->age_nanos) / kNanosPerSecond;
  return Recent{std::move(known->inode), std::max(age_max_seconds - age_seconds, 0.0)};
}

bool Attributes::MayHideHoles(const Inode& inode) const {
  return fusefs::MayHideHoles(parts_.context, inode);
}

bool Attributes::IsAccessDue(const Inode& inode) const {
  if (!parts_.options.atime || parts_.options.read_only) return false;
  return parts_.options.strict_atime || AtimeIsDue(inode, Now());
}

bool Attributes::NoteAccess(const Inode& inode) {
  const auto ref = IsAccessDue(inode) ? parts_.inodes.Find(inode.ino) : std::nullopt;
  if (ref) parts_.atimes.Note(*ref, Now());
  return ref.has_value();
}

}  // namespace metaring::fusefs::vfs
