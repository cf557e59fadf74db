// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/metadata.h"

#include <utility>

#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/posix_acl.h"
#include "fusefs/ops/space.h"
#include "fusefs/vfs/operations/permission_rules.h"
#include "fusefs/vfs/operations/write_rollback.h"

namespace metaring::fusefs::vfs {

// A read from cached pages, or at the end of the file, sends no other request that could fail.
Status Metadata::AdmitGet(const Request& request, const Inode& inode,
                          std::optional<Handle> reader) {
  const Ino ino = inode.ino;
  if (!reader) RETURN_IF_ERROR(CheckNotRetired(parts_, request, ino));
  RETURN_IF_ERROR(parts_.locks.AdmitSize(inode));
  if (!reader) return {};
  if (!parts_.locks.AreAttributesVerified(ino)) RETURN_IF_ERROR(parts_.locks.VerifyLocks(ino));
  RETURN_IF_ERROR(parts_.locks.AdmitRead(ino, *reader));
  return parts_.losses.CheckHandle(ino, reader->id());
}

Result<AttributeReply> Metadata::Get(const Request& request, Ino ino,
                                     std::optional<Handle> reader) {
  const bool before_read = reader.has_value();
  if (auto known = parts_.attributes.OfRecentDirectory(ino)) {
    return AttributeReply{std::move(known->inode), known->timeout_seconds};
  }
  const auto load = [&]() -> Result<AttributeReply> {
    ASSIGN_OR_RETURN(Inode inode, parts_.attributes.Of(ino));
    RETURN_IF_ERROR(AdmitGet(request, inode, reader));
    return parts_.coherence.GiveAttributes(request, std::move(inode), before_read);
  };
  if (before_read) parts_.pages.NoteAskBegins(ino);
  Result<AttributeReply> reply = load();
  if (before_read) parts_.pages.NoteAskEnds(ino);
  return reply;
}

// --- setattr -------------------------------------------------------------------------------------

bool Metadata::MayBuffer(const Request& request, OpenFile& file, const PendingAttributes& change,
                         bool by_handle) {
  Unflushed& unflushed = parts_.unflushed;
  if (parts_.options.sync) return false;
  if (unflushed.is_writeback() && !unflushed.leases().IsValid(file.ino())) return false;
  if (!by_handle && (change.size || !parts_.kernel.CallsThroughDescriptor(request))) return false;
  if (!unflushed.MayBuffer(file, 0, change.size.value_or(0))) return false;
  if (change.size.value_or(0) == 0) return true;
  if (file.HasPendingAppend()) return false;
  const Result<Inode> current = parts_.attributes.Of(file.ino());
  return current && *change.size >= current->size && !current->content_absent;
}

std::optional<Status> Metadata::TryToBuffer(const Request& request, OpenFile& file,
                                            PendingAttributes change, bool by_handle) {
  if (!MayBuffer(request, file, change, by_handle)) return std::nullopt;
  change.ctime = Now();
  if (change.size && !change.mtime) change.mtime = change.ctime;
  if (change.size == 0) {
    change.size.reset();
    if (!file.ForgetUnsaved(change)) return std::nullopt;
  } else {
    file.Change(change);
  }
  parts_.background.Wake();
  return parts_.unflushed.Publish(file, /*may_buffer=*/true);
}

Result<Node> Metadata::Store(const Request& request, Ino ino, const PendingAttributes& change) {
  SetAttrRequest set;
  set.mode = change.mode;
  set.uid = change.uid;
  set.gid = change.gid;
  set.atime = change.atime;
  set.mtime = change.mtime;
  set.size = change.size;
  set.clear_suid_sgid = change.clear_suid_sgid;
  set.clear_sgid = change.clear_sgid;
  set.caller = CallerOf(request);
  const auto store = [&] {
    return parts_.locator.WithRef(ino, [&](const InodeRef& ref) {
      set.ref = ref;
      return SetAttr(parts_.context, set);
    });
  };
  const auto file = parts_.unflushed.files().Find(ino);
  if (!file) return store();
  PendingAttributes stored = change;
  stored.ctime = Now();
  const bool write_back_first = change.size || change.mode || change.uid || change.gid;
  // Writes usually follow a truncation.
  if (change.size && !parts_.options.sync) file->wants_lease() = true;
  return file->Alter(write_back_first, stored,
                     [&] { return parts_.unflushed.leases().Acquiring(ino, store); });
}

// The inode was unlinked after the caller had resolved its path. Only its attributes in memory are
// left, and a local filesystem would change those.
Result<Inode> Metadata::ChangeErased(Ino ino, const PendingAttributes& change, Error error) {
  auto erased = parts_.locator.FindDiscarded(ino);
  if (error.code != ErrorCode::kStale || !erased) return Fail(std::move(error));
  change.ApplyTo(*erased);
  erased->ctime = Now();
  if (change.size) erased->size = *change.size;
  parts_.inodes.MarkErased(ino, *erased);
  return *std::move(erased);
}

Result<Inode> Metadata::Change(const Request& request, Ino ino, PendingAttributes change,
                               bool by_handle) {
  change.clear_suid_sgid = request.kill_suidgid;
  if (change.clear_suid_sgid && request.uid != 0) {
    ASSIGN_OR_RETURN(const Inode before, parts_.attributes.Of(ino));
    change.clear_sgid = ClearsPlainSgid(parts_.kernel, request, before);
  }
  if (change.atime) parts_.atimes.Drop(ino);
  if (const auto file = parts_.unflushed.files().Find(ino)) {
    if (const auto buffered = TryToBuffer(request, *file, change, by_handle)) {
      RETURN_IF_ERROR(*buffered);
      return parts_.attributes.Of(ino);
    }
  }
  const FlushMark mark = parts_.attributes.Mark();
  Result<Node> node = Store(request, ino, change);
  if (!node) return ChangeErased(ino, change, std::move(node).error());
  if (change.size) parts_.background.Sweep();
  return parts_.attributes.Current(std::move(node->inode), mark);
}

// Changes nothing, and so succeeds only if the file has that size already.
Result<Inode> Metadata::SkipRollback(Ino ino, int64_t size) {
  ASSIGN_OR_RETURN(Inode inode, parts_.attributes.Of(ino));
  if (inode.size == size) return inode;
  return Fail(ErrorCode::kConflict, "the kernel may be rolling back a failed direct write");
}

Result<AttributeReply> Metadata::Set(const Request& request, Ino ino, PendingAttributes change,
                                     std::optional<Handle> handle) {
  const bool may_be_rollback =
      handle && change.size && MayBeWriteRollback(parts_, request, ino, *handle, *change.size);
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, ino));
  const HandleId id = handle ? handle->id() : kNoHandle;
  RETURN_IF_ERROR(parts_.losses.CheckHandle(ino, id));
  RETURN_IF_ERROR(CheckNotRetired(parts_, request, ino));
  ASSIGN_OR_RETURN(Inode inode, may_be_rollback ? SkipRollback(ino, *change.size)
                                                : Change(request, ino, change, handle.has_value()));
  RETURN_IF_ERROR(parts_.losses.CheckHandle(ino, id));
  return parts_.coherence.GiveSetattrReply(request, std::move(inode), change.size.has_value());
}

// --- xattrs --------------------------------------------------------------------------------------

// A pending chmod must reach the store before an ACL changes the mode. Later writes then build on
// the changed record.
Status Metadata::ChangeXattr(const Request& request, Ino ino,
                             const std::function<Result<Node>(const InodeRef&)>& change) {
  ASSIGN_OR_RETURN(const auto admission, parts_.locks.AdmitChange(request, ino));
  RETURN_IF_ERROR(CheckNotRetired(parts_, request, ino));
  const auto store = [&] { return parts_.locator.WithRef(ino, change); };
  const auto file = parts_.unflushed.files().Find(ino);
  RETURN_IF_ERROR(file ? file->Alter(/*write_back_first=*/true, {}, store) : store());
  return {};
}

Status Metadata::SetXattr(const Request& request, Ino ino, SetXattrRequest set) {
  return ChangeXattr(request, ino, [&](const InodeRef& ref) {
    set.ref = ref;
    return fusefs::SetXattr(parts_.context, set);
  });
}

Status Metadata::RemoveXattr(const Request& request, Ino ino, const std::string& name) {
  return ChangeXattr(request, ino, [&](const InodeRef& ref) {
    return fusefs::RemoveXattr(parts_.context, ref, name);
  });
}

Result<Bytes> Metadata::GetXattr(Ino ino, const std::string& name) {
  // An access ACL shows the mode, so a pending chmod must reach the store before it is read.
  const auto file = name == kAccessAclName ? parts_.unflushed.files().Find(ino) : nullptr;
  if (file && file->ModeIsPending()) RETURN_IF_ERROR(file->WriteBack());
  return parts_.locator.WithRef(
      ino, [&](const InodeRef& ref) { return fusefs::GetXattr(parts_.context, ref, name); });
}

Result<std::vector<std::string>> Metadata::ListXattrs(const Request& request, Ino ino) {
  auto names = parts_.locator.WithRef(
      ino, [&](const InodeRef& ref) { return ListXattr(parts_.context, ref); });
  // trusted.* is for the superuser alone, also in lists (xattr(7)).
  if (names && request.uid != 0) {
    std::erase_if(*names, [](const std::string& name) { return name.starts_with("trusted."); });
  }
  return names;
}

Result<Space> Metadata::StatVolume(Ino ino) {
  ASSIGN_OR_RETURN(const VolumeUsage used, fusefs::StatVolume(parts_.context));
  Space space{used, LimitsOf(parts_.context)};
  const Result<Inode> inode = parts_.attributes.Of(ino);
  if (!inode && inode.error().code == ErrorCode::kStale) return space;
  RETURN_IF_ERROR(inode);
  const auto narrow = [](uint64_t& shown, int64_t& shown_limit, int64_t counted, int64_t limit) {
    counted = std::max<int64_t>(counted, 0);
    if (limit == 0) return;
    if (shown_limit != 0 && shown_limit - static_cast<int64_t>(shown) < limit - counted) return;
    shown = static_cast<uint64_t>(counted);
    shown_limit = limit;
  };
  for (const Ino tag : inode->quotas) {
    ASSIGN_OR_RETURN(const DirectoryQuota quota, parts_.context.directory_quotas->Load(tag));
    narrow(space.used.bytes_used, space.limits.bytes, quota.used.bytes, quota.limits().bytes);
    narrow(space.used.inodes_used, space.limits.inodes, quota.used.inodes, quota.limits().inodes);
  }
  return space;
}

}  // namespace metaring::fusefs::vfs
