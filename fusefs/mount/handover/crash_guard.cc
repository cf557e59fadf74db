// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/crash_guard.h"

#include <linux/fuse.h>

#include <set>

#include "fusefs/locks/lock_admin.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/logging.h"
#include "kvnode/client/remote/lease_session.h"

namespace metaring::fusefs::mount {
namespace {

bool ChangesVolume(uint32_t opcode) {
  constexpr std::array<uint32_t, 15> kChanges{
      FUSE_WRITE, FUSE_CREATE,   FUSE_SETATTR,     FUSE_SYMLINK,   FUSE_MKNOD,
      FUSE_MKDIR, FUSE_UNLINK,   FUSE_RMDIR,       FUSE_RENAME,    FUSE_RENAME2,
      FUSE_LINK,  FUSE_SETXATTR, FUSE_REMOVEXATTR, FUSE_FALLOCATE, FUSE_COPY_FILE_RANGE};
  return std::ranges::find(kChanges, opcode) != kChanges.end();
}

}  // namespace

Status EndCrashedSession(const CrashJournal& journal, const OpenedVolume& opened) {
  if (!opened.cluster) return {};
  if (journal.lease_session() != 0) {
    const auto evicted = client::EvictLeaseSession(*opened.cluster, opened.kv->slots().keyspace,
                                                   journal.lease_session());
    // Without a write grant it has only read leases, which expire.
    if (!evicted && evicted.error().code != ErrorCode::kPermissionDenied)
      return Fail(evicted.error());
  }
  if (journal.session() != SessionId{})
    RETURN_IF_ERROR(EvictSession(*opened.kv, journal.session()));
  return {};
}

Status NoteStoredAncestors(CrashJournal& journal, client::Kv& kv, Ino root) {
  constexpr size_t kHeadersAtOnce = 500;
  std::vector<Ino> pending = journal.changes();
  std::unordered_set<Ino> noted(pending.begin(), pending.end());
  while (!pending.empty()) {
    std::vector<Bytes> headers;
    for (; !pending.empty() && headers.size() < kHeadersAtOnce; pending.pop_back()) {
      if (pending.back() != root) headers.push_back(keys::Header(pending.back()));
    }
    if (headers.empty()) break;
    const auto records = kv.MultiGet(headers);
    if (!records) {
      // One damaged header must not end the mount. The root reports the loss in any case.
      if (records.error().code != ErrorCode::kCorrupt) return Fail(records.error());
      LogError("mount", "cannot find all directories above lost changes: {}",
               records.error().message);
      continue;
    }
    for (const auto& record : *records) {
      if (!record) continue;
      const Result<DirectoryHeader> header = DecodeDirectory(record->value);
      if (!header || !noted.insert(header->parent).second) continue;
      journal.NoteLoss(header->parent);
      pending.push_back(header->parent);
    }
  }
  return {};
}

Handover StateAfterCrash(CrashJournal& journal, const MountRecord& record) {
  constexpr int kIdBitsPerDaemon = 40;
  constexpr int kRevivalBitsPerDaemon = 16;
  Handover state;
  vfs::SavedCore& core = state.core;
  core.root = record.root;
  core.inodes.aliases_used = core.losses.next_handle = record.crashes << kIdBitsPerDaemon;
  journal.ReviveRemovedDirectories(static_cast<uint32_t>(record.crashes << kRevivalBitsPerDaemon));
  for (const auto& each : journal.revivals()) core.inodes.revivals.emplace_back(each);
  core.losses.marks = journal.changes();
  if (core.losses.marks.empty()) return state;
  LogError("mount", "{} files and directories may have lost buffered changes in the crash",
           core.losses.marks.size());
  constexpr size_t kInodesPerLine = 32;
  const std::vector<Ino>& marks = core.losses.marks;
  for (size_t next = 0; next < marks.size();) {
    std::string numbers;
    for (const size_t end = std::min(next + kInodesPerLine, marks.size()); next < end; ++next)
      numbers += ' ' + std::to_string(marks[next].value());
    LogError("mount", "check the content of these inodes:{}", numbers);
  }
  core.rescued.unsaved = marks.size();
  core.losses.marks.push_back(record.root);
  core.losses.last_loss = {ErrorCode::kIo,
                           "buffered changes may have been lost when the daemon crashed"};
  return state;
}

CrashGuard::CrashGuard(CrashJournal& journal, vfs::Filesystem& filesystem,
                       const std::vector<uint64_t>& dead_nodes)
    : journal_(journal),
      filesystem_(filesystem),
      dead_nodes_(dead_nodes.begin(), dead_nodes.end()) {
  if (!dead_nodes_.empty()) FenceLockers();
}

void CrashGuard::FenceOpenFiles(FuseKernel& kernel) {
  // A drop can wait for a request that is still queued in the kernel.
  constexpr std::chrono::milliseconds kDropWaitMax{200};
  std::set<Ino> files;
  for (const CrashJournal::OpenHandle& open : journal_.handles()) {
    dead_nodes_.insert(open.node_id);
    if (files.insert(open.ino).second) filesystem_.succession().ReplaceInode(open.ino);
  }
  FenceLockers();
  if (files.empty()) return;
  LogWarn("mount", "{} files were open at the crash; their descriptors fail with ESTALE",
          files.size());
  const auto drop = [this, &kernel] {
    for (const uint64_t node_id : dead_nodes_) kernel.DropNode(node_id);
  };
  filesystem_.succession().Notify(drop, kDropWaitMax);
}

void CrashGuard::FenceLockers() {
  const MutexLock lock(lockers_mutex_);
  std::vector<LockHolder> writers;
  for (const CrashJournal::OpenHandle& open : journal_.handles()) {
    if (open.locker && dead_nodes_.contains(open.node_id))
      writers.push_back({open.ino, *open.locker, open.node_id});
  }
  filesystem_.locks().SetCrashedWriters(std::move(writers));
}

bool CrashGuard::Refuses(const RequestExtras& request) {
  const bool had_locker =
      request.opcode == FUSE_RELEASE && journal_.NoteRelease(request.released_handle);
  if (dead_nodes_.empty() ||
      !(dead_nodes_.contains(request.inode) || dead_nodes_.contains(request.other_inode)))
    return false;
  if (had_locker) FenceLockers();
  return true;
}

void CrashGuard::NoteChange(Ino ino, const std::function<Ino(Ino)>& parent_of) {
  journal_.NoteChange(ino, parent_of, [this](Ino each) {
    return filesystem_.succession().HasUnreportedLoss(each);
  });
}

// NoteReply notes the directories.
void CrashGuard::NoteRemovedName(Ino ino) {
  NoteChange(ino, [](Ino /*child*/) { return Ino{}; });
}

// In the default mode only open files have unflushed changes.
void CrashGuard::NoteReply(const RequestExtras& request) {
  if (!filesystem_.options().writeback) return;
  if (request.opcode == FUSE_FSYNC || request.opcode == FUSE_FSYNCDIR) ForgetStoredChanges();
  if (!ChangesVolume(request.opcode)) return;
  const auto note = [this, &request](uint64_t node_id) {
    const Ino changed = filesystem_.aliases().InoOf(node_id);
    const auto note_with_ancestors = [this](Ino first) {
      filesystem_.succession().LearnAncestors(first);
      NoteChange(first, [this](Ino ino) { return filesystem_.inodes().NameOf(ino).parent; });
    };
    note_with_ancestors(changed);
    // A lost link takes nothing from the directories of the other links.
    if (request.opcode == FUSE_LINK) return;
    const std::vector<Place> links = filesystem_.inodes().NamesOf(changed);
    for (size_t i = 1; i < links.size(); ++i) {
      if (links[i].parent != links[i - 1].parent) note_with_ancestors(links[i].parent);
    }
  };
  if (request.opcode != FUSE_COPY_FILE_RANGE) note(request.inode);
  if (request.other_inode != 0) note(request.other_inode);
}

void CrashGuard::ForgetStoredChanges() {
  const vfs::Succession& core = filesystem_.succession();
  journal_.ForgetChangesIf([&core] { return core.IsClean(); },
                           [&core](Ino ino) { return core.HasUnreportedLoss(ino); });
}

}  // namespace metaring::fusefs::mount
