// SPDX-License-Identifier: Apache-2.0
//
// Cookies of a listing: 1 after ".", 2 after "..", then those of fusefs/ops. Entries with equal
// cookies must be in one reply, since the next request could not name a place between them.
#include "fusefs/vfs/operations/names.h"

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>

#include "fusefs/ops/read_dir.h"

namespace metaring::fusefs::vfs {
namespace {

constexpr Cookie kAfterDot = 1;
constexpr Cookie kAfterDotDot = 2;
constexpr size_t kMovesMax = 1024;

EntryReply BareEntry(Ino ino, uint32_t type) {
  EntryReply entry;
  entry.attributes.inode.ino = ino;
  entry.attributes.inode.mode = type;
  return entry;
}

// The leading entries that share a cookie.
std::span<const DirectoryEntry> FirstRun(std::span<const DirectoryEntry> entries) {
  size_t end = 1;
  while (end < entries.size() && entries[end].cookie == entries.front().cookie) ++end;
  return entries.first(end);
}

}  // namespace

// "." and ".." are asked for when the mount is exported by NFS.
Result<Node> Names::Find(Ino parent, std::string_view name) {
  if (name == ".") return parts_.locator.Load(parent);
  if (name == "..") return LookupParent(parts_.context, parent);
  return fusefs::Lookup(parts_.context, parent, name);
}

// The kernel moves its entry of a directory that another client has moved, but it needs the rename
// lock to change the parent (__d_unalias in fs/dcache.c). While any rename holds that lock, it
// fails with ESTALE and retries once. The retry succeeds if the old entry is gone.
void Names::NoteDirectoryFound(const Request& request, Ino parent, const Node& directory) {
  constexpr std::chrono::milliseconds kRenameWaitMax{20};
  const Ino ino = directory.inode.ino;
  const std::optional<Place> old_name = UpdatePlace(parent, directory);
  if (!old_name) return DropBeforeRetry(request, parent, ino);
  if (!parts_.kernel.IsRenaming(request)) return NoteMove(ino, {*old_name, request.thread});
  parts_.retries.BeginRename(request.thread);  // the kernel may use the one retry itself
  if (!IsOutdated(*old_name)) return;
  Invalidator::Ticket drop = QueueDrop(*old_name);
  // The rename may hold the old parent's lock, which the drop needs.
  if (parts_.invalidator.Await(drop, kRenameWaitMax)) return;
  const MutexLock lock(mutex_);
  if (late_drops_.size() >= kMovesMax) late_drops_.clear();
  late_drops_[request.thread] = {std::move(drop), old_name->parent, parent};
}

std::optional<Place> Names::UpdatePlace(Ino parent, const Node& directory) {
  auto known = parts_.inodes.Find(directory.inode.ino);
  if (!known || known->place == directory.place) return std::nullopt;
  parts_.inodes.MoveFrom(known->ino, known->place, directory.place);
  if (known->place.name.empty() || known->place.parent == parent) return std::nullopt;
  return std::move(known->place);
}

void Names::NoteMove(Ino directory, Move move) {
  const MutexLock lock(mutex_);
  if (moves_.size() >= kMovesMax) moves_.clear();
  moves_[directory] = std::move(move);
}

// Dropping a valid entry would break getcwd in it and detach the mounts below it.
bool Names::IsOutdated(const Place& name) {
  const Result<Node> successor = Find(name.parent, name.name);
  if (!successor) return successor.error().code == ErrorCode::kNotFound;
  const auto known = parts_.inodes.Find(successor->inode.ino);
  return !known || (known->directory && known->place != name);
}

Invalidator::Ticket Names::QueueDrop(const Place& name) {
  return parts_.invalidator.Queue([this, name] { parts_.kernel.DropEntry(name); });
}

// The retry of a rename looks up the path to its two directories again before it locks them. A
// lookup inside one of them may hold those locks, so it must not wait.
void Names::AwaitLateDrop(const Request& request, Ino parent) {
  Invalidator::Ticket drop;
  {
    const MutexLock lock(mutex_);
    const auto late = late_drops_.find(request.thread);
    if (late == late_drops_.end()) return;
    if (parent == late->second.old_parent || parent == late->second.new_parent) return;
    drop = std::move(late->second.drop);
    late_drops_.erase(late);
  }
  parts_.invalidator.Await(drop, Invalidator::kWaitMax);
}

void Names::DropBeforeRetry(const Request& request, Ino parent, Ino directory) {
  Place name;
  {
    const MutexLock lock(mutex_);
    const auto move = moves_.find(directory);
    if (move == moves_.end()) return;
    if (move->second.thread != request.thread) {
      if (!move->second.thread) move->second.thread = request.thread;  // its first attempt
      return;
    }
    name = std::move(move->second.old_name);
    moves_.erase(move);
  }
  // The drop needs the old parent's lock. A rename may hold it, and may be about to use the name.
  if (parts_.kernel.IsRenaming(request)) {
    parts_.retries.BeginRename(request.thread);
    return;
  }
  if (name.parent == parent) return;
  if (IsOutdated(name)) parts_.invalidator.Await(QueueDrop(name), Invalidator::kWaitMax);
}

Result<EntryReply> Names::Lookup(const Request& request, Ino parent, const std::string& name) {
  // An NFS file handle names a node id.
  if (name == ".") RETURN_IF_ERROR(CheckNotRetired(parts_, request, parent));
  if (parts_.options.shared) AwaitLateDrop(request, parent);
  const FlushMark mark = parts_.attributes.Mark();
  Result<Node> node = Find(parent, name);
  const Place place = name == "." || name == ".." ? Place{} : Place{parent, name};
  parts_.retries.NoteLookup(request.thread, node.has_value());
  if (node && parts_.options.shared && node->inode.IsDirectory() && !place.own()) {
    NoteDirectoryFound(request, parent, *node);
  }
  if (node) return parts_.coherence.GiveEntry(request, *node, mark, place);
  if (node.error().code == ErrorCode::kNotFound) {
    const double timeout = parts_.coherence.MissingEntryTimeout(request, place);
    if (timeout > 0) return EntryReply{{}, timeout};
  }
  return Fail(std::move(node).error());
}

Result<EntryReply> Names::Make(const Request& request, MakeRequest make) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, make.parent));
  make.caller = CallerOf(request);
  ASSIGN_OR_RETURN(const Node node, fusefs::Make(parts_.context, make));
  return parts_.coherence.GiveEntry(request, node, parts_.attributes.Mark(),
                                    {make.parent, make.name});
}

Result<Node> Names::LinkRecord(Ino ino, LinkRequest link) {
  return parts_.locator.WithRef(ino, [&](const InodeRef& ref) {
    // Inside, because WithRef may wait for moves in progress, which must not include this one.
    const MoveGate::Moving moving(parts_.moves);
    link.target = ref;
    Result<Node> linked = fusefs::Link(parts_.context, link);
    if (linked) parts_.inodes.Move(ino, linked->place);
    if (linked && link.unnamed) parts_.opens.NoteNamed(ino);
    return linked;
  });
}

Result<EntryReply> Names::Link(const Request& request, Ino ino, const Place& name) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, name.parent));
  LinkRequest link;
  link.new_parent = name.parent;
  link.new_name = name.name;
  link.unnamed = parts_.opens.IsUnnamed(ino);
  // An fsync of an orphan stores nothing, and the name must not appear before the content.
  if (const auto unnamed = link.unnamed ? parts_.unflushed.files().Find(ino) : nullptr) {
    RETURN_IF_ERROR(unnamed->WriteBack());
  }
  RETURN_IF_ERROR(parts_.unflushed.MakeComplete(ino));
  link.check = [this](Ino linked) { return parts_.unflushed.CheckComplete(linked); };
  // The record may move to a key of its own.
  parts_.unflushed.leases().Surrender(ino);
  const FlushMark mark = parts_.attributes.Mark();
  const Result<Node> node = LinkRecord(ino, std::move(link));
  parts_.unflushed.leases().Surrender(ino);
  if (!node) return Fail(node.error());
  RETURN_IF_ERROR(parts_.locks.StoreNewName(node->inode, {name}));
  ASSIGN_OR_RETURN(EntryReply entry, parts_.coherence.GiveEntry(request, *node, mark, name));
  // The kernel applies the reply to LINK even if an invalidation has overtaken it.
  if (parts_.has_leases) entry.attributes.timeout = 0;
  return entry;
}

Result<std::string> Names::ReadLink(Ino ino) {
  ASSIGN_OR_RETURN(Inode inode, parts_.attributes.Of(ino));
  if (!inode.IsSymlink()) return Fail(ErrorCode::kInvalidArgument, "not a symbolic link");
  NoteAccess(parts_, inode);
  return std::move(inode.symlink_target);
}

// --- directories ---------------------------------------------------------------------------------

// Other mounts change directories too, and strictatime must see each listing.
bool Names::opens_directories() const {
  return parts_.options.shared || (parts_.options.strict_atime && parts_.options.directory_atime);
}

Status Names::OpenDirectory(Ino ino) {
  if (!parts_.has_leases) return {};
  ASSIGN_OR_RETURN(Inode inode, parts_.attributes.Of(ino));
  parts_.directories.Open(std::move(inode));
  return {};
}

Ino Names::ParentOf(Ino directory) {
  if (directory == kRootIno) return kRootIno;
  // Another mount may have moved it.
  if (parts_.has_leases) {
    if (const auto node = parts_.locator.Load(directory)) return node->place.parent;
  }
  if (const auto ref = parts_.inodes.Find(directory)) return ref->place.parent;
  const auto parent = LookupParent(parts_.context, directory);
  return parent ? parent->inode.ino : directory;
}

void Names::AddDots(Ino directory, Cookie after, Listing& listing) {
  if (after < kAfterDot && listing.BytesOf(".") <= listing.free_bytes()) {
    listing.Add(".", BareEntry(directory, S_IFDIR), false, kAfterDot);
  }
  if (after < kAfterDotDot && listing.BytesOf("..") <= listing.free_bytes()) {
    listing.Add("..", BareEntry(ParentOf(directory), S_IFDIR), false, kAfterDotDot);
  }
}

void Names::AddEntry(const Request& request, Ino directory, const DirectoryEntry& entry,
                     FlushMark mark, Listing& listing) {
  if (listing.has_attributes() && entry.node) {
    // A listing moves the kernel's entry like a lookup, but a failure is left to the next lookup.
    if (parts_.options.shared && entry.node->inode.IsDirectory()) {
      if (auto old_name = UpdatePlace(directory, *entry.node))
        NoteMove(entry.ino, {std::move(*old_name), std::nullopt});
    }
    const auto full =
        parts_.coherence.GiveEntry(request, *entry.node, mark, {directory, entry.name});
    if (full) return listing.Add(entry.name, *full, true, entry.cookie);
  }
  listing.Add(entry.name, BareEntry(entry.ino, entry.type), false, entry.cookie);
}

Result<bool> Names::List(const Request& request, Ino directory, Cookie after, Listing& listing) {
  constexpr size_t kEntriesMax = 2048;
  if (after == 0 && parts_.options.atime && parts_.options.directory_atime) {
    if (const auto inode = parts_.attributes.Of(directory)) NoteAccess(parts_, *inode);
  }
  const size_t all_bytes = listing.free_bytes();
  AddDots(directory, after, listing);
  ReadDirRequest read;
  read.directory = directory;
  read.after = after <= kAfterDotDot ? 0 : after;
  // As many as fit if names have a common length.
  read.limit = std::clamp<size_t>(all_bytes / listing.BytesOf("sixteen bytes ok"), 1, kEntriesMax);
  read.attributes = listing.has_attributes();
  const FlushMark mark = parts_.attributes.Mark();
  ASSIGN_OR_RETURN(const ReadDirReply found, ReadDir(parts_.context, read, DamagedEntry::kList));
  for (std::span<const DirectoryEntry> rest = found.entries; !rest.empty();) {
    const auto run = FirstRun(rest);
    size_t bytes = 0;
    for (const DirectoryEntry& entry : run) bytes += listing.BytesOf(entry.name);
    if (bytes > listing.free_bytes()) return listing.free_bytes() < all_bytes;
    for (const DirectoryEntry& entry : run) AddEntry(request, directory, entry, mark, listing);
    rest = rest.subspan(run.size());
  }
  return true;
}

}  // namespace metaring::fusefs::vfs
