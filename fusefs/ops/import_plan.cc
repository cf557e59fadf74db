// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/import_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>
#include <vector>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/attributes.h"
#include "fusefs/ops/content.h"
#include "fusefs/ops/link.h"
#include "fusefs/ops/make.h"
#include "fusefs/ops/posix_acl.h"
#include "fusefs/ops/quota_rules.h"
#include "fusefs/ops/removal.h"
#include "fusefs/ops/space.h"

namespace metaring::fusefs {
namespace {

// What one entry can add: two directories, two inodes, old and new blocks, and the volume.
constexpr size_t kSlotsOfEntryMax = 8;
constexpr size_t kItemsOfDirectory = 2;  // its counters

// These grant access, so they must not outlive their source.
constexpr std::array<std::string_view, 3> kAccessXattrs = {kAccessAclName, kDefaultAclName,
                                                           "security.capability"};

ImportResult Refused(Error error) {
  return {.outcome = ImportOutcome::kFailed, .error = std::move(error)};
}

ImportResult Outcome(ImportOutcome outcome, const Stored& object) {
  return {.outcome = outcome,
          .object = {object.inode.ino, object.place, object.inode.IsDirectory(), true}};
}

// Whether the object can become the entry without a new inode.
bool IsSameObject(const std::optional<Stored>& object, const ImportEntry& entry) {
  if (!object) return false;
  const Inode& inode = object->inode;
  if ((inode.mode & S_IFMT) != (entry.mode & S_IFMT)) return false;
  if (inode.IsDirectory()) return true;
  if (inode.nlink > std::max<uint32_t>(entry.nlink, 1)) return false;
  if (inode.IsSymlink()) return inode.symlink_target == entry.symlink_target;
  return !(S_ISCHR(inode.mode) || S_ISBLK(inode.mode)) || inode.rdev == entry.rdev;
}

bool IsContentCurrent(const std::optional<Stored>& object, const ImportEntry& entry) {
  if (!S_ISREG(entry.mode)) return true;
  if (!IsSameObject(object, entry) || entry.content == ImportContent::kData) return false;
  const Inode& inode = object->inode;
  return inode.size == entry.size && inode.mtime == entry.mtime &&
         (!inode.content_absent || entry.content == ImportContent::kOmit);
}

bool DefersReplacing(const std::optional<Stored>& old, const ImportEntry& entry) {
  return entry.may_defer && old && IsHardLinked(old->inode);
}

// An entry without content must not replace stored content, which may be the only copy.
Status CheckKeepsContent(const std::optional<Stored>& old, const ImportEntry& entry,
                         bool links_to_absent = false) {
  const bool has_content = entry.content != ImportContent::kOmit && !links_to_absent;
  if (has_content || !old || !old->inode.IsRegular() || old->inode.content_absent ||
      old->inode.size == 0) {
    return {};
  }
  return Fail(ErrorCode::kExists,
              "the volume has a different file of this name, with content; remove or rename it, "
              "or import with content");
}

// If the first name has vanished from the source or could not be read, the volume may still have an
// unrelated file there. The attributes of a link's entry are optional.
Status CheckIsLinkTarget(const Inode& target, const ImportEntry& entry) {
  if (entry.mode == 0 || entry.mtime == Time{}) return {};
  if ((target.mode & S_IFMT) == (entry.mode & S_IFMT) &&
      (!target.IsRegular() || (target.size == entry.size && target.mtime == entry.mtime))) {
    return {};
  }
  return Fail(
      ErrorCode::kConflict,
      "the first name of this hard link has changed or was not imported; run the import again");
}

bool AreEqual(const XattrSet& a, const XattrSet& b) {
  const std::vector<std::string> names = a.Names();
  return names.size() == b.Names().size() &&
         std::all_of(names.begin(), names.end(), [&](const std::string& name) {
           const Bytes* const other = b.Find(name);
           return other != nullptr && *other == *a.Find(name);
         });
}

// Sets everything but the times. Returns the error of the first xattr that cannot be stored.
std::optional<Error> TakeAttributes(const ImportEntry& entry, Stored& object, XattrSet& xattrs) {
  object.inode.mode = S_ISLNK(entry.mode) ? S_IFLNK | 0777 : entry.mode;
  object.inode.uid = entry.uid;
  object.inode.gid = entry.gid;
  for (const std::string_view name : kAccessXattrs) {
    if (xattrs.Find(name) != nullptr) xattrs.Remove(std::string(name));
  }
  std::optional<Error> first;
  for (const auto& [name, value] : entry.xattrs) {
    SetXattrRequest request;
    request.name = name;
    request.value = value;
    const Status applied = ApplyXattr(request, object, xattrs);
    if (applied || first) continue;
    first = Error{applied.error().code, fmt::format("imported without xattr {}: {}", Escaped(name),
                                                    applied.error().message)};
  }
  return first;
}

bool HasSameType(const std::optional<Stored>& old, const Inode& inode) {
  return old && (old->inode.mode & S_IFMT) == (inode.mode & S_IFMT);
}

// A file that replaces another one keeps the xattrs that users have added in the volume.
Status CarryXattrs(const Context& ctx, const std::optional<Stored>& old, const Inode& inode,
                   XattrSet& xattrs) {
  if (!old || !HasSameType(old, inode)) return {};
  ASSIGN_OR_RETURN(const XattrSet carried, XattrSet::Load(ctx, *old));
  for (const std::string& name : carried.Names()) {
    (void)xattrs.Set(name, *carried.Find(name));  // fails only if a staging file was given some
  }
  return {};
}

// The same for a name that becomes a link to `file`, which may have xattrs of its own. Returns the
// error of the first xattr that is lost.
Result<std::optional<Error>> MergeXattrs(const Context& ctx, Batch& batch, const Stored& old,
                                         const ImportEntry& entry, Stored& file) {
  ASSIGN_OR_RETURN(const XattrSet carried, XattrSet::Load(ctx, old));
  ASSIGN_OR_RETURN(XattrSet xattrs, XattrSet::Load(ctx, file));
  std::optional<Error> first;
  for (const std::string& name : carried.Names()) {
    const auto is_named = [&name](const auto& each) { return each.first == name; };
    if (std::ranges::count(kAccessXattrs, name) > 0 ||
        std::ranges::any_of(entry.xattrs, is_named)) {
      continue;
    }
    const Bytes& value = *carried.Find(name);
    const Bytes* const own = xattrs.Find(name);
    const bool is_kept = own == nullptr ? xattrs.Set(name, value).has_value() : *own == value;
    if (is_kept || first) continue;
    first =
        Error{ErrorCode::kExists,
              fmt::format("it is now a hard link to {}, which cannot take its xattr {} with the "
                          "value \"{}\"",
                          Escaped(entry.link_to, kPathBytesMax), Escaped(name), Escaped(value))};
  }
  xattrs.Store(batch, file.inode.ino, file.inode);
  return first;
}

}  // namespace

std::string StagingPath(const Volume& volume, std::string_view path) {
  const size_t name_begin = path.rfind('/') + 1;
  return fmt::format("{}.metaring-import-{:016x}", path.substr(0, name_begin),
                     keys::EntryHash(volume.hash_seed, path.substr(name_begin)));
}

ImportPlan::ImportPlan(const Context& ctx)
    : ctx_(ctx), slots_(ctx.kv.slots()), now_(TimeFromNanos(ctx.clock.WallNanos())) {}

// --- limits and dependencies ---------------------------------------------------------------------

bool ImportPlan::IsPending(const ImportName& name) const {
  return name.changed || (name.object && changed_inodes_.contains(name.object->inode.ino));
}

bool ImportPlan::Accepts(const ImportStep& step) {
  const std::vector<client::Op>& ops = batch_.transaction().then_ops;
  for (; slots_.count > 1 && ops_seen_ < ops.size(); ++ops_seen_) {
    used_slots_.insert(slots_.Of(ops[ops_seen_].key));
  }
  return used_slots_.size() + kSlotsOfEntryMax <= kBatchPlacesMax &&
         batch_.bytes() + step.entry.data.size() < kBatchBytesMax &&
         batch_.items() + kItemsOfDirectory * counts_.size() < kBatchItemsMax &&
         !IsPending(step.name) && (step.source == nullptr || !IsPending(*step.source));
}

Status ImportPlan::CheckReplaceable(const ImportName& name) const {
  if (name.directory == Ino{}) return {};
  if (name.object->inode.size == 0 && !counts_.contains(name.directory)) return {};
  return Fail(ErrorCode::kNotEmpty,
              "the volume has a directory of this name that is not empty; remove or rename it");
}

Status ImportPlan::CheckSubdirectories(const ImportName& parent) const {
  int64_t links = parent.is_new ? 2 : parent.object->inode.nlink;
  const auto counts = counts_.find(parent.directory);
  if (counts != counts_.end()) links += counts->second.subdirectories;
  if (links < kLinksMax) return {};
  return Fail(ErrorCode::kTooManyLinks, "the limit of 65000 links is reached");
}

// --- entries -------------------------------------------------------------------------------------

ImportPlan::EntryCounts& ImportPlan::CountsOf(const ImportName& directory) {
  const auto [counts, is_first] = counts_.try_emplace(directory.directory);
  if (is_first && !directory.is_new) {
    batch_.RequireVersion(keys::Header(directory.directory), directory.object->version);
  }
  return counts->second;
}

void ImportPlan::NoteChanged(ImportName& name) {
  name.changed = true;
  if (name.object && name.object->place.own()) changed_inodes_.insert(name.object->inode.ino);
}

// The caller replaces or deletes the entry.
Status ImportPlan::Vacate(ImportName& name) {
  EntryCounts& counts = CountsOf(*name.parent);
  NoteChanged(name);
  if (!name.object) {
    if (!name.parent->is_new) batch_.RequireAbsent(EntryKey(ctx_, name.place()));
    return {};
  }
  batch_.RequireVersion(EntryKey(ctx_, name.place()), name.entry_version);
  --counts.entries;
  if (name.directory == Ino{}) {
    RETURN_IF_ERROR(DropLink(ctx_, batch_, *name.object, IfLast::kErase, now_));
    return {};
  }
  --counts.subdirectories;
  name.directory = {};
  RETURN_IF_ERROR(EraseDirectory(ctx_, batch_, *name.object, now_));
  return {};
}

void ImportPlan::Occupy(ImportName& name, Bytes record, bool is_directory) {
  EntryCounts& counts = CountsOf(*name.parent);
  ++counts.entries;
  if (is_directory) ++counts.subdirectories;
  batch_.Put(EntryKey(ctx_, name.place()), std::move(record));
}

// Of a file that gets another name.
void ImportPlan::DeleteEntry(ImportName& name) {
  NoteChanged(name);
  --CountsOf(*name.parent).entries;
  batch_.RequireVersion(EntryKey(ctx_, name.place()), name.entry_version);
  batch_.Delete(EntryKey(ctx_, name.place()));
}

// --- objects -------------------------------------------------------------------------------------

void ImportPlan::Count(const Inode& inode, Usage change) {
  usage_ += change;
  batch_.Charge(inode, change);
}

void ImportPlan::ReplaceContent(const ImportEntry& entry, Stored& file) {
  Inode& inode = file.inode;
  Count(inode, {.bytes = -inode.bytes_allocated});
  TruncateToNothing(ctx_, batch_, file);
  inode.size = entry.size;
  if (entry.size == 0) return;
  if (entry.content == ImportContent::kOmit) {
    inode.content_absent = true;
  } else if (entry.size <= ctx_.volume.options.small_bytes_max) {
    batch_.Put(keys::SmallContent(file.home(), inode.ino), entry.data);
    inode.bytes_allocated = entry.size;
  } else {
    inode.small_content = false;
    inode.data_end = static_cast<int64_t>(entry.data.find_last_not_of('\0') + 1);
    for (BlockRange& block : RangesOf(0, entry.data, ctx_.volume.options.block_bytes)) {
      if (block.data.find_first_not_of('\0') == Bytes::npos) continue;  // stays a hole
      inode.bytes_allocated += std::ssize(block.data);
      batch_.Put(keys::Block(inode.ino, inode.generation, block.index), std::move(block.data));
    }
  }
  Count(inode, {.bytes = inode.bytes_allocated});
}

// Gives a new or staged object its attributes and puts it in place of whatever has the name.
Result<ImportResult> ImportPlan::Insert(const ImportEntry& entry, ImportName& name, Stored object,
                                        XattrSet xattrs) {
  Inode& inode = object.inode;
  RETURN_IF_ERROR(CarryXattrs(ctx_, name.object, inode, xattrs));
  RETURN_IF_ERROR(Vacate(name));
  object.place = name.place();
  ImportResult result =
      Outcome(name.object ? ImportOutcome::kUpdated : ImportOutcome::kCreated, object);
  result.error = TakeAttributes(entry, object, xattrs);
  inode.atime = entry.atime;
  inode.mtime = entry.mtime;
  inode.ctime = now_;
  xattrs.Store(batch_, inode.IsDirectory() ? inode.ino : object.place.parent, inode);
  if (!inode.IsDirectory()) {
    Occupy(name, EncodeEntry(inode), false);
    return result;
  }
  Occupy(name, EncodeReference(inode.ino, S_IFDIR), true);
  batch_.Put(keys::Header(inode.ino), EncodeDirectory(NewHeader(inode, object.place)));
  batch_.CountDirectory(inode.ino, 1);
  name.directory = inode.ino;
  name.is_new = true;
  return result;
}

Result<ImportResult> ImportPlan::Create(const ImportEntry& entry, ImportName& name) {
  Stored object;
  object.place = name.place();
  Inode& inode = object.inode;
  inode.mode = entry.mode;
  inode.quotas = name.parent->quotas();
  if (inode.IsDirectory()) {
    if (Status room = CheckSubdirectories(*name.parent); !room) return Refused(room.error());
  }
  ASSIGN_OR_RETURN(inode.ino, inode.IsDirectory() ? NumberDirectory(ctx_, object.place.parent)
                                                  : ctx_.inos.Next());
  if (S_ISCHR(inode.mode) || S_ISBLK(inode.mode)) inode.rdev = entry.rdev;
  if (inode.IsSymlink()) {
    inode.symlink_target = entry.symlink_target;
    inode.size = std::ssize(entry.symlink_target);
  }
  if (inode.IsRegular()) ReplaceContent(entry, object);
  Count(inode, {.inodes = 1});
  return Insert(entry, name, std::move(object), {});
}

Result<ImportResult> ImportPlan::Update(const ImportEntry& entry, ImportName& name,
                                        bool with_content) {
  const Inode& old = name.object->inode;
  Stored object = *name.object;
  Inode& inode = object.inode;
  ASSIGN_OR_RETURN(const XattrSet old_xattrs, XattrSet::Load(ctx_, object));
  XattrSet xattrs = old_xattrs;
  ImportResult result = Outcome(ImportOutcome::kUnchanged, object);
  result.error = TakeAttributes(entry, object, xattrs);
  if (!with_content && inode.mode == old.mode && inode.uid == old.uid && inode.gid == old.gid &&
      entry.mtime == old.mtime && AreEqual(xattrs, old_xattrs)) {
    return result;
  }
  if (with_content) ReplaceContent(entry, object);
  xattrs.Store(batch_, object.home(), inode);
  AttributeChange times;
  times.atime = entry.atime;
  times.mtime = entry.mtime;
  times.ctime = now_;
  RETURN_IF_ERROR(ApplyAttributes(ctx_, batch_, object, times));
  PutRecord(ctx_, batch_, object);
  NoteChanged(name);
  result.outcome = ImportOutcome::kUpdated;
  return result;
}

Result<ImportResult> ImportPlan::AddObject(const ImportEntry& entry, ImportName& name) {
  const bool is_same = IsSameObject(name.object, entry);
  if (!is_same) {
    if (Status free = CheckReplaceable(name); !free) return Refused(free.error());
  }
  const bool is_current = IsContentCurrent(name.object, entry);
  if (!is_same || !is_current) {
    if (DefersReplacing(name.object, entry)) {
      return ImportResult{.outcome = ImportOutcome::kDeferred};
    }
    if (Status kept = CheckKeepsContent(name.object, entry); !kept) return Refused(kept.error());
  }
  if (!is_current && entry.content == ImportContent::kCompare && entry.size > 0) {
    return ImportResult{.outcome = ImportOutcome::kNeedsContent};
  }
  // The other names of a hard-linked file may be other files in the source, so new content gets a
  // new inode. The names that still belong to it follow as links.
  const bool in_place = is_same && (is_current || name.object->inode.nlink == 1);
  return in_place ? Update(entry, name, !is_current) : Create(entry, name);
}

Result<ImportResult> ImportPlan::AddLink(const ImportEntry& entry, ImportName& name,
                                         ImportName& target) {
  if (!target.object) {
    return Refused({ErrorCode::kNotFound, "the first name of this hard link was not imported"});
  }
  Stored file = *target.object;
  if (name.object && name.object->inode.ino == file.inode.ino) {
    if (Status same = CheckIsLinkTarget(file.inode, entry); !same) return Refused(same.error());
    return Outcome(ImportOutcome::kUnchanged, file);
  }
  Status allowed = CheckLinkable(file);
  if (allowed) allowed = CheckReplaceable(name);
  if (allowed) allowed = CheckKeepsContent(name.object, entry, file.inode.content_absent);
  if (allowed) allowed = CheckIsLinkTarget(file.inode, entry);
  if (allowed) allowed = TagForCopiedLink(batch_, file.inode, name.parent->quotas());
  if (!allowed) return Refused(allowed.error());
  ImportResult result =
      Outcome(name.object ? ImportOutcome::kUpdated : ImportOutcome::kCreated, file);
  if (name.object && HasSameType(name.object, file.inode)) {
    ASSIGN_OR_RETURN(result.error, MergeXattrs(ctx_, batch_, *name.object, entry, file));
  }
  RETURN_IF_ERROR(Vacate(name));
  RETURN_IF_ERROR(MoveToOwnPlace(ctx_, batch_, file, now_));
  NoteChanged(target);
  Occupy(name, EncodeReference(file.inode.ino, file.inode.mode & S_IFMT), false);
  return result;
}

// --- staging files -------------------------------------------------------------------------------

Result<ImportResult> ImportPlan::Stage(const ImportStep& step) {
  Status free = CheckReplaceable(step.name);
  if (free) free = CheckReplaceable(*step.source);
  if (!free) return Refused(free.error());
  const ImportEntry empty{.mode = S_IFREG | 0600,
                          .uid = step.entry.uid,
                          .gid = step.entry.gid,
                          .atime = now_,
                          .mtime = now_};
  ASSIGN_OR_RETURN(ImportResult result, Create(empty, *step.source));
  result.outcome = ImportOutcome::kNeedsContent;
  result.staging_path = StagingPath(ctx_.volume, step.entry.path);
  return result;
}

Result<ImportResult> ImportPlan::Publish(const ImportStep& step) {
  const ImportEntry& entry = step.entry;
  const std::optional<Stored>& staged = step.source->object;
  if (!staged || staged->inode.ino != entry.staged || staged->place.own() ||
      !staged->inode.IsRegular() || staged->inode.content_absent) {
    // This is a repeated request, or another import has finished first.
    if (IsContentCurrent(step.name.object, entry)) return Update(entry, step.name, false);
    return Refused({ErrorCode::kStale, "another client removed or replaced the staging file"});
  }
  if (staged->inode.size > entry.size) {
    return Refused({ErrorCode::kInvalidArgument, "the staging file is longer than the size"});
  }
  if (Status free = CheckReplaceable(step.name); !free) return Refused(free.error());
  Stored file = *staged;
  ASSIGN_OR_RETURN(XattrSet xattrs, XattrSet::Load(ctx_, file));
  DeleteEntry(*step.source);
  if (file.inode.size < entry.size) RETURN_IF_ERROR(GrowTo(ctx_, batch_, file, entry.size));
  Count(file.inode, {.bytes = file.inode.bytes_allocated - staged->inode.bytes_allocated});
  return Insert(entry, step.name, std::move(file), std::move(xattrs));
}

Result<ImportResult> ImportPlan::Discard(const ImportStep& step) {
  ImportName& staging = *step.source;
  if (!staging.object || staging.object->inode.ino != step.entry.staged ||
      !staging.object->inode.IsRegular()) {
    return ImportResult{.outcome = ImportOutcome::kUnchanged};
  }
  RETURN_IF_ERROR(Vacate(staging));
  batch_.Delete(EntryKey(ctx_, staging.place()));
  return ImportResult{.outcome = ImportOutcome::kUpdated};
}

// --- the transaction -----------------------------------------------------------------------------

Result<ImportResult> ImportPlan::Add(const ImportStep& step) {
  const ImportName* const parent = step.name.parent;
  if (parent != nullptr && parent->directory == Ino{}) {
    if (parent->entry_version == 0 && !parent->changed) {
      return Refused({ErrorCode::kNotFound, "the parent directory does not exist in the volume"});
    }
    return Refused({ErrorCode::kNotDirectory, "the parent is not a directory in the volume"});
  }
  if (step.source == nullptr) return AddObject(step.entry, step.name);
  if (!step.entry.link_to.empty()) return AddLink(step.entry, step.name, *step.source);
  if (step.entry.content == ImportContent::kStage) return Stage(step);
  return step.entry.content == ImportContent::kPublish ? Publish(step) : Discard(step);
}

Result<ImportResult> ImportPlan::Preview(const ImportStep& step) {
  const ImportEntry& entry = step.entry;
  const std::optional<Stored>& old = step.name.object;
  if (!old) return ImportResult{.outcome = ImportOutcome::kCreated};
  const bool is_link = !entry.link_to.empty();
  const bool is_linked =
      !is_link || (step.source->object && step.source->object->inode.ino == old->inode.ino);
  if (is_linked && IsSameObject(old, entry) && IsContentCurrent(old, entry)) {
    return is_link ? Outcome(ImportOutcome::kUnchanged, *old) : Update(entry, step.name, false);
  }
  if (DefersReplacing(old, entry)) return ImportResult{.outcome = ImportOutcome::kDeferred};
  Status allowed = CheckReplaceable(step.name);
  if (allowed) allowed = CheckKeepsContent(old, entry);
  if (!allowed) return Refused(allowed.error());
  ImportResult result{.outcome = ImportOutcome::kUpdated};
  if (!is_linked && HasSameType(step.source->object, old->inode) &&
      (old->inode.mode & S_IFMT) == (entry.mode & S_IFMT)) {
    Stored file = *step.source->object;
    ASSIGN_OR_RETURN(result.error, MergeXattrs(ctx_, batch_, *old, entry, file));
  }
  return result;
}

Result<bool> ImportPlan::Commit() {
  if (batch_.items() == 0) return true;
  RETURN_IF_ERROR(CheckSpace(ctx_, usage_));
  for (const auto& [directory, counts] : counts_) {
    batch_.Add(keys::DirectoryCounter(directory, keys::Counter::kEntries), counts.entries);
    batch_.Add(keys::DirectoryCounter(directory, keys::Counter::kSubdirectories),
               counts.subdirectories);
  }
  batch_.Count(Counting::kInVolume, {}, usage_);
  ASSIGN_OR_RETURN(const client::TransactReply reply, fusefs::Commit(ctx_, batch_));
  return reply.succeeded;
}

}  // namespace metaring::fusefs
