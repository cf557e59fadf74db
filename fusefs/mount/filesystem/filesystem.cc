// SPDX-License-Identifier: Apache-2.0
//
// What the handlers share. See the header.
#include "fusefs/mount/filesystem/filesystem.h"

#include <algorithm>

namespace metaring::fusefs::mount {

Filesystem::Filesystem(const Context& ctx, FilesystemOptions opts, LeasedKv* leases,
                       fusefs::writeback::Buffer* buffer)
    : context(ctx),
      options(std::move(opts)),
      opens(options.wait_max),
      files(*this, ctx.clock, ctx.volume.options.block_bytes, options.wait_max),
      writeback(*this, buffer),
      write_leases(*this, leases),
      background(*this),
      doubts(*this),
      coherence(*this, leases) {}

Filesystem& FilesystemOf(fuse_req_t request) {
  return *static_cast<Filesystem*>(fuse_req_userdata(request));
}

// --- finding
// ---------------------------------------------------------------------------------------

Result<bool> Filesystem::MayHaveMoved(Ino ino, uint64_t moves_before) {
  if (inodes.FindErased(ino)) return false;
  if (moves.ended() != moves_before) return true;
  RETURN_IF_ERROR(moves.AwaitMoves(options.wait_max));
  return moves.ended() != moves_before;
}

Result<Node> Filesystem::Stored(Ino ino, uint32_t opening) {
  const auto get = [this](const InodeRef& ref) {
    Result<Node> node = GetAttr(context, ref);
    // Another mount has moved it.
    if (options.shared && node && node->place != ref.place && !ref.directory) {
      inodes.MoveFrom(ref.ino, ref.place, node->place);
    }
    return node;
  };
  return WithRef(ino, get, opening);
}

Result<Inode> Filesystem::Attributes(Ino ino) {
  const FlushMark mark = Mark();
  Result<Node> node = Stored(ino);
  if (!node) {
    if (auto erased = inodes.FindErased(ino)) return *std::move(erased);
    if (node.error().code == ErrorCode::kStale) {
      if (auto removed = directories.AsRemoved(ino)) return *std::move(removed);
    }
    return Fail(std::move(node).error());
  }
  return Current(std::move(node->inode), mark);
}

bool Filesystem::TryOverlay(Inode& inode, FlushMark mark) {
  if (const auto file = files.Find(inode.ino)) file->Refresh(inode, mark);
  return Overlay(inode) && !files.marks().FlushedSince(inode.ino, mark);
}

Result<Inode> Filesystem::Current(Inode stored, FlushMark mark) {
  Inode inode = std::move(stored);
  const Ino ino = inode.ino;
  bool current = TryOverlay(inode, mark);
  const auto read_again = [&]() -> Status {
    const FlushMark before = Mark();
    ASSIGN_OR_RETURN(Node node, Stored(ino));
    inode = std::move(node.inode);
    current = TryOverlay(inode, before);
    return {};
  };
  for (int attempt = 0; !current; ++attempt) {
    if (attempt == kAttemptsMax) {
      return Fail(ErrorCode::kConflict, "cannot read attributes: the file keeps changing");
    }
    // After one try, the file's turn keeps further flushes from overtaking the read.
    const auto file = attempt > 0 ? files.Find(ino) : nullptr;
    Status read = file ? file->InTurn(read_again) : read_again();
    // Removed meanwhile: no write can follow that depends on these attributes.
    if (!read && read.error().code == ErrorCode::kStale) break;
    if (!read) return Fail(std::move(read).error());
  }
  return inode;
}

void Filesystem::DropPagesBeforeGrowth(Ino ino) {
  const auto file = files.Find(ino);
  if (file && file->direct_appends() > 0) invalidator.ContentChanged(ino);
}

std::optional<Filesystem::KeptAttributes> Filesystem::RecentDirectory(Ino ino) {
  constexpr double kNanosPerSecond = 1e9;
  if (context.recent == nullptr || options.attr_timeout_seconds <= 0) return std::nullopt;
  if (coherence.has_leases()) return std::nullopt;
  const auto ref = inodes.Find(ino);
  if (ino != kRootIno && !(ref && ref->directory)) return std::nullopt;
  const double age_max_seconds =
      std::min(options.attr_timeout_seconds, RecentRecords::kAgeMaxNanos / kNanosPerSecond);
  auto known = RecallAttr(context, ino, static_cast<int64_t>(age_max_seconds * kNanosPerSecond));
  if (!known) return std::nullopt;
  Overlay(known->inode);
  const double age_seconds = static_cast<double>(known->age_nanos) / kNanosPerSecond;
  return KeptAttributes{std::move(known->inode), std::max(age_max_seconds - age_seconds, 0.0)};
}

bool Filesystem::Overlay(Inode& inode) const {
  const bool exact = files.Overlay(inode);
  atimes.Overlay(inode);
  return exact;
}

// --- replies
// ---------------------------------------------------------------------------------------

struct stat Filesystem::ToStat(const Inode& inode) const {
  struct stat st {};
  st.st_ino = inode.ino.value();
  st.st_mode = inode.mode;
  st.st_nlink = inode.nlink;
  st.st_uid = inode.uid;
  st.st_gid = inode.gid;
  st.st_rdev = inode.rdev;
  st.st_size = inode.size;
  st.st_blksize = static_cast<blksize_t>(context.volume.options.block_bytes);
  // tar --sparse takes a file without blocks for one hole, and does not read it.
  st.st_blocks = ((inode.content_absent ? inode.size : inode.bytes_allocated) + 511) / 512;
  st.st_atim = {inode.atime.seconds, inode.atime.nanos};
  st.st_mtim = {inode.mtime.seconds, inode.mtime.nanos};
  st.st_ctim = {inode.ctime.seconds, inode.ctime.nanos};
  return st;
}

Result<fuse_entry_param> Filesystem::GiveEntry(const Node& node, FlushMark mark,
                                               const Place& name) {
  inodes.Remember(node.ref());
  const Result<Inode> inode = Current(node.inode, mark);
  if (!inode) {
    TakeEntryBack(node.inode.ino);
    return Fail(inode.error());
  }
  DropPagesBeforeGrowth(node.inode.ino);
  fuse_entry_param entry{};
  entry.ino = node.inode.ino.value();
  entry.generation = 1;  // numbers are never reused
  entry.attr = ToStat(*inode);
  entry.attr_timeout = coherence.EntryAttributeTimeout(*inode, node.place);
  entry.entry_timeout = coherence.EntryTimeout(name);
  return entry;
}

// --- removal
// ---------------------------------------------------------------------------------------

Result<IfLast> Filesystem::BeginRemoval(Ino ino) {
  ASSIGN_OR_RETURN(const bool open, opens.BeginRemoval(ino));
  return open ? IfLast::kOrphan : IfLast::kErase;
}

void Filesystem::NoteRemoved(const Removed& removed) {
  const Ino ino = removed.inode.ino;
  if (!removed.erased) inodes.Move(ino, removed.place);
  // An orphan of a shared volume goes without further notice.
  if (removed.erased || (removed.orphaned && options.shared)) {
    inodes.MarkErased(ino, removed.inode);
  }
}

void Filesystem::EndRemoval(Ino ino, const Removed* removed) {
  const bool lost_name = removed != nullptr && (removed->erased || removed->orphaned);
  if (lost_name && (removed->erased || opens.handles(ino) == 0)) {
    atimes.Forget(ino);
    if (const auto file = files.Find(ino)) file->Discard();
  }
  if (removed != nullptr && removed->erased && removed->inode.IsRegular() &&
      removed->inode.bytes_allocated > 0) {
    background.Sweep();
  }
  // On a shared volume its session sees to the orphans (fusefs/session): to who reads and writes
  // them here, they are files like others.
  const bool orphaned = removed != nullptr && removed->orphaned && !options.shared;
  if (opens.EndRemoval(ino, orphaned)) background.Reclaim(ino);
}

bool Filesystem::AccessIsDue(const Inode& inode) const {
  if (!options.atime || options.read_only) return false;
  return options.strict_atime || AtimeIsDue(inode, Now());
}

void Filesystem::NoteAccess(const Inode& inode) {
  if (!AccessIsDue(inode)) return;
  const auto ref = inodes.Find(inode.ino);
  if (!ref) return;
  atimes.Note(*ref, Now());
  background.Wake();
}

// --- the store below the write-back cache
// ----------------------------------------------------------

Result<std::vector<Block>> Filesystem::ReadBlocks(const Node& node, uint64_t first,
                                                  uint64_t count) {
  auto blocks = fusefs::ReadBlocks(context, node, first, count);
  for (int attempt = 1; attempt < kPlaceAttemptsMax; ++attempt) {
    if (blocks || blocks.error().code != ErrorCode::kStale) break;
    ASSIGN_OR_RETURN(const Node fresh, Stored(node.inode.ino));
    blocks = fusefs::ReadBlocks(context, fresh, first, count);
  }
  return blocks;
}

// NOLINTNEXTLINE(readability-make-member-function-const): it changes the open file.
Status Filesystem::Flush(Ino ino) {
  const auto file = files.Find(ino);
  // What has no name any more does not outlive a crash, stored or not.
  if (!file || opens.IsOrphan(ino)) return {};
  // Who has this error to report leaves the earlier one to the next.
  RETURN_IF_ERROR(file->WriteBack());
  if (std::optional<Error> earlier = file->TakeError()) return Fail(*std::move(earlier));
  return {};
}

Status Filesystem::Sync(Ino ino) {
  RETURN_IF_ERROR(Flush(ino));
  return writeback.Barrier(ino);
}

Result<Node> Filesystem::WriteBack(WriteBackRequest& request, PendingAppend& append) {
  const InodeRef given = request.ref;
  const auto store = [&](const InodeRef& ref) {
    request.ref = inodes.Find(given.ino) ? ref : given;
    return Append(context, request, append);
  };
  return write_leases.Fenced(request, !append.data.empty(),
                             [&] { return WithRef(given.ino, store); });
}

}  // namespace metaring::fusefs::mount
