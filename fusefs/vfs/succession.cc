// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/succession.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

namespace metaring::fusefs::vfs {

std::chrono::nanoseconds Succession::SuspendCaching() {
  if (grants_ == nullptr) return {};
  return std::chrono::nanoseconds(grants_->Suspend() - parts_.context.clock.MonotonicNanos());
}

void Succession::ResumeCaching() {
  if (grants_ != nullptr) grants_->Resume();
}

Status Succession::Flush() {
  for (const auto& file : parts_.unflushed.files().Pending()) {
    Status stored = file->WriteBack();
    if (stored || !file->HasPending()) continue;
    stored.error().message += fmt::format(" (inode {})", file->ino().value());
    return stored;
  }
  return parts_.unflushed.AwaitBuffer();
}

// In the order in which a change passes them.
bool Succession::IsClean() const {
  return !parts_.unflushed.files().AnyPending() &&
         (buffer_ == nullptr || buffer_->stats().dirty_bytes == 0);
}

bool Succession::AwaitsSecondPart() const {
  return std::ranges::any_of(parts_.unflushed.files().Pending(), &OpenFile::AwaitsSecondPart);
}

bool Succession::TryFreeze() {
  if (parts_.unflushed.files().AnyPending() || !parts_.doubts.empty()) return false;
  if (!parts_.invalidator.CloseIfIdle()) return false;
  parts_.locks.KeepWaiters();
  return true;
}

SavedCore Succession::Save() const {
  return {.root = parts_.locator.root(),
          .inodes = parts_.inodes.Save(),
          .opens = parts_.opens.Save(),
          .writers = parts_.unflushed.files().Save(),
          .directories = parts_.directories.Save(),
          .losses = parts_.losses.Save(),
          .rescued = rescuer_.counts(),
          .locks = parts_.locks.Save(),
          .session = {}};
}

void Succession::Restore(SavedCore saved) {
  parts_.inodes.Restore(std::move(saved.inodes));
  Node root;
  root.inode.ino = saved.root;
  root.inode.mode = S_IFDIR;
  parts_.locator.SetRoot(root);
  parts_.opens.Restore(saved.opens);
  for (const SavedWriters& each : saved.writers) {
    parts_.unflushed.files().Restore(each,
                                     parts_.inodes.Find(each.inode.ino).value_or(InodeRef{}).place);
  }
  parts_.directories.Restore(saved.directories);
  parts_.losses.Restore(saved.losses);
  rescuer_.Restore(saved.rescued);
  parts_.locks.Restore(saved.locks);
}

void Succession::CheckOpenFiles() {
  if (!parts_.has_leases) return;
  for (const Ino ino : parts_.opens.OpenInodes()) parts_.revalidator.Watch(ino);
}

void Succession::LearnAncestors(Ino ino) {
  if (!parts_.options.follows_crash) return;
  // Other clients' renames can leave a cycle in the table.
  std::unordered_set<Ino> seen;
  while (ino != Ino{} && ino != parts_.locator.root() && seen.insert(ino).second) {
    if (!parts_.inodes.Find(ino)) {
      const Result<Node> directory = GetAttr(parts_.context, {ino, {}, /*directory=*/true});
      if (!directory) return;
      // The kernel forgets the crashed daemon's references too, which ends this one.
      parts_.inodes.Remember(directory->ref());
    }
    ino = parts_.inodes.NameOf(ino).parent;
  }
}

void Succession::Notify(std::function<void()> send, std::chrono::nanoseconds timeout) {
  parts_.invalidator.Await(parts_.invalidator.Queue(std::move(send)), timeout);
}

}  // namespace metaring::fusefs::vfs
