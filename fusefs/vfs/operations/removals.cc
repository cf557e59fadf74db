// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/removals.h"

#include <memory>
#include <optional>
#include <utility>

#include "fusefs/vfs/operations/permission_rules.h"

namespace metaring::fusefs::vfs {
namespace {

// It may be applied although it has failed.
template <typename T>
bool IsInDoubt(const Result<T>& result) {
  return !result && result.error().code == ErrorCode::kUnknownOutcome;
}

// An attempt fails with kStale if a name refers to another inode than it did.
template <typename Attempt>
Status WhileNamesChange(const Attempt& attempt) {
  for (int attempts = 1;; ++attempts) {
    Status status = attempt();
    if (status || status.error().code != ErrorCode::kStale || attempts == kAttemptsMax)
      return status;
  }
}

}  // namespace

Status Removals::UnlinkOnce(const Place& name, const EntryCheck& check) {
  ASSIGN_OR_RETURN(std::optional<Ino> known, Recall(parts_.context, name.parent, name.name));
  if (!known) {
    // Only the store can say that there is no such name.
    ASSIGN_OR_RETURN(const Node node, Lookup(parts_.context, name.parent, name.name));
    known = node.inode.ino;
  }
  const Ino ino = *known;
  UnlinkRequest unlink;
  unlink.parent = name.parent;
  unlink.name = name.name;
  unlink.expected = ino;
  unlink.check = check;
  parts_.unflushed.leases().Surrender(ino);
  ASSIGN_OR_RETURN(unlink.if_last, parts_.orphans.BeginRemoval(ino, name.parent));

  auto moving = std::make_unique<MoveGate::Moving>(parts_.moves);
  const Result<Removed> removed = fusefs::Unlink(parts_.context, unlink);
  if (IsInDoubt(removed)) {
    parts_.doubts.Add({std::move(moving), name, {}, false, ino});
    return Fail(removed.error());
  }
  if (removed) parts_.orphans.NoteRemoved(*removed);
  moving.reset();
  parts_.orphans.EndRemoval(ino, removed ? &*removed : nullptr);
  parts_.unflushed.leases().Surrender(ino);
  RETURN_IF_ERROR(removed);
  parts_.inodes.DropName(ino, name);
  return {};
}

Status Removals::Unlink(const Request& request, const Place& name) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, name.parent));
  const EntryCheck check = EntryCheckFor(parts_, request);
  parts_.unflushed.StoreLeasedData();
  return WhileNamesChange([&] { return UnlinkOnce(name, check); });
}

Status Removals::Rmdir(const Request& request, const Place& name) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, name.parent));
  ASSIGN_OR_RETURN(const Removed removed, fusefs::Rmdir(parts_.context, name.parent, name.name,
                                                        EntryCheckFor(parts_, request)));
  parts_.orphans.NoteRemoved(removed);
  parts_.atimes.Forget(removed.inode.ino);
  return {};
}

// --- rename --------------------------------------------------------------------------------------

// The kernel keeps a cached entry's timeout when it moves the entry. After ESTALE it looks the
// names up again, and those lookups leave no timeout.
bool Removals::NeedsFreshLookup(const Request& request, const Place& from, const Place& to,
                                bool exchange) {
  const bool escapes = parts_.coherence.WouldEscapeLease(from, to) ||
                       (exchange && parts_.coherence.WouldEscapeLease(to, from));
  if (escapes && parts_.retries.BeginRename(request.thread)) return true;
  parts_.retries.End(request.thread);
  return false;
}

Status Removals::PrepareRename(const Place& from, const Place& to, bool exchange) {
  Unflushed& unflushed = parts_.unflushed;
  const bool crosses = unflushed.is_writeback() && from.parent != to.parent;
  for (const Place* const name : {&from, &to}) {
    if ((!crosses && !unflushed.MayBeIncomplete()) || (name == &to && !exchange)) continue;
    ASSIGN_OR_RETURN(const auto ino, Recall(parts_.context, name->parent, name->name));
    if (!ino) continue;
    // Such a move waits for the buffer anyway, and has to see what that flush loses.
    if (const auto moved = parts_.inodes.Find(*ino); crosses && moved && moved->directory) {
      unflushed.StoreLeasedData();
      RETURN_IF_ERROR(unflushed.AwaitBuffer());
    }
    RETURN_IF_ERROR(unflushed.MakeComplete(*ino));
  }
  unflushed.StoreLeasedData();
  // A quota of the new directory must count what is buffered.
  for (const Place* const name : {&from, &to}) {
    if (from.parent == to.parent || unflushed.files().dirty_bytes() == 0) break;
    if (name == &to && !exchange) continue;
    const auto ino = Recall(parts_.context, name->parent, name->name);
    const auto file = ino && *ino ? unflushed.files().Find(**ino) : nullptr;
    if (file) static_cast<void>(file->WriteBack());  // the file reports its own errors
  }
  // A write lease covers the key of a record, which the rename changes.
  for (const Place* const name : {&from, &to}) {
    if (unflushed.leases().empty()) break;
    const auto ino = Recall(parts_.context, name->parent, name->name);
    if (ino && *ino) unflushed.leases().Surrender(**ino);
  }
  return {};
}

void Removals::NoteRenamed(const Renamed& renamed) {
  parts_.inodes.Move(renamed.moved.inode.ino, renamed.moved.place);
  if (const auto& other = renamed.exchanged) parts_.inodes.Move(other->inode.ino, other->place);
  if (renamed.replaced) parts_.orphans.NoteRemoved(*renamed.replaced);
  if (!parts_.options.name_removed) return;
  parts_.options.name_removed(renamed.moved.inode.ino);
  if (renamed.exchanged) parts_.options.name_removed(renamed.exchanged->inode.ino);
}

// For what was leased or cached between PrepareRename and the commit.
void Removals::FollowRename(const Request& request, const Place& from, const Place& to,
                            const Node& moved) {
  parts_.unflushed.leases().Surrender(moved.inode.ino);
  const auto file = parts_.unflushed.files().Find(moved.inode.ino);
  // In the file's turn, because a flush would bring back the old quotas.
  if (file && file->Attributes().quotas != moved.inode.quotas)
    static_cast<void>(file->InTurn([&] { return file->RefreshQuotas(); }));
  parts_.recalls.NoteRenamed(request, from, to, moved);
  if (moved.place.own() && !moved.inode.IsDirectory()) {
    parts_.inodes.DropName(moved.inode.ino, from);
    parts_.inodes.NoteName(moved.inode.ino, to);
  }
  // The kernel's listing of a directory has the old "..".
  if (moved.inode.IsDirectory() && from.parent != to.parent) {
    parts_.invalidator.Await(parts_.invalidator.Queue(moved.inode.ino, Stale::kContent),
                             parts_.options.wait_max);
  }
}

Status Removals::RenameOnce(const Request& request, RenameRequest rename) {
  const Place from{rename.old_parent, rename.old_name};
  const Place to{rename.new_parent, rename.new_name};
  RETURN_IF_ERROR(PrepareRename(from, to, rename.exchange));
  std::optional<Ino> target;  // which is about to be replaced
  if (!rename.no_replace && !rename.exchange) {
    ASSIGN_OR_RETURN(target, Recall(parts_.context, to.parent, to.name));
    rename.expected_target = target.value_or(Ino{});
  }
  if (target) {
    ASSIGN_OR_RETURN(rename.if_last, parts_.orphans.BeginRemoval(*target, to.parent));
  }

  auto moving = std::make_unique<MoveGate::Moving>(parts_.moves);
  const Result<Renamed> renamed = fusefs::Rename(parts_.context, rename);
  if (IsInDoubt(renamed)) {
    parts_.doubts.Add({std::move(moving), from, to, rename.exchange, target});
    return Fail(renamed.error());
  }
  if (renamed) NoteRenamed(*renamed);
  moving.reset();
  const Removed* const replaced = renamed && renamed->replaced ? &*renamed->replaced : nullptr;
  if (target) parts_.orphans.EndRemoval(*target, replaced);
  if (!renamed) return Fail(renamed.error());
  FollowRename(request, from, to, renamed->moved);
  if (renamed->exchanged) FollowRename(request, to, from, *renamed->exchanged);
  if (replaced != nullptr) {
    parts_.unflushed.leases().Surrender(replaced->inode.ino);
    parts_.inodes.DropName(replaced->inode.ino, to);
  }
  RETURN_IF_ERROR(parts_.locks.StoreNewName(renamed->moved.inode, {from, to}));
  if (renamed->exchanged) return parts_.locks.StoreNewName(renamed->exchanged->inode, {from, to});
  return {};
}

Status Removals::Rename(const Request& request, const Place& from, const Place& to,
                        RenameFlags flags) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, from.parent));
  RenameRequest rename;
  rename.old_parent = from.parent;
  rename.old_name = from.name;
  rename.new_parent = to.parent;
  rename.new_name = to.name;
  rename.no_replace = flags.no_replace;
  rename.exchange = flags.exchange;
  if (flags.whiteout) rename.whiteout = CallerOf(request);
  rename.check = EntryCheckFor(parts_, request);
  // A file whose content is lost must not replace one that is whole.
  rename.check_moved = [this](Ino moved) { return parts_.unflushed.CheckComplete(moved); };
  if (NeedsFreshLookup(request, from, to, flags.exchange)) {
    return Fail(ErrorCode::kStale, "the names must be looked up again");
  }
  return WhileNamesChange([&] { return RenameOnce(request, rename); });
}

}  // namespace metaring::fusefs::vfs
