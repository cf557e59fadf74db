// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/stored.h"

#include <algorithm>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/meta/quota_ledger.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {
namespace {

using client::Record;

// Directories that a file may have left one after the other since somebody has looked for it.
constexpr int kForwardsMax = 64;

// The header and the keys beside it.
constexpr size_t kDirectoryKeys = 5;
constexpr keys::Counter kCounters[] = {keys::Counter::kAccessed, keys::Counter::kChanged,
                                       keys::Counter::kEntries, keys::Counter::kSubdirectories};

Status SetCounter(DirectoryCounters& counters, keys::Counter which, ByteView raw) {
  const auto value = state::DecodeI64(raw);
  if (!value)
    return Fail(ErrorCode::kCorrupt, "a directory counter is corrupt: it is not 8 bytes long");
  switch (which) {
    case keys::Counter::kAccessed:
      counters.accessed = *value;
      break;
    case keys::Counter::kChanged:
      counters.changed = *value;
      break;
    case keys::Counter::kEntries:
      counters.entries = *value;
      break;
    case keys::Counter::kSubdirectories:
      counters.subdirectories = *value;
      break;
  }
  return {};
}

Result<Stored> MakeDirectory(Ino ino, const Record& header, const DirectoryCounters& counters) {
  Stored stored;
  ASSIGN_OR_RETURN(stored.header, DecodeDirectory(header.value));
  const bool is_root = ino == kRootIno;
  if (is_root != stored.header->name.empty() || is_root != (stored.header->parent == ino)) {
    return Fail(ErrorCode::kCorrupt, "a directory header has an invalid parent or name");
  }
  stored.version = header.version;
  stored.counters = counters;
  stored.inode = DirectoryInode(ino, *stored.header, counters);
  if (!is_root) stored.place = {stored.header->parent, stored.header->name};
  return stored;
}

Result<Stored> MakeOwn(Ino ino, const Record& record) {
  Stored stored;
  ASSIGN_OR_RETURN(stored.inode, DecodeInode(record.value));
  if (stored.inode.ino != ino)
    return Fail(ErrorCode::kCorrupt, "an inode is stored under the key of another inode");
  stored.version = record.version;
  return stored;
}

// Where there are several slots to choose from.
void NoteDirectories(const Context& ctx, const Batch& batch) {
  if (batch.directories().empty()) return;
  const client::KeySlots slots = ctx.kv.slots();
  if (slots.count <= 1) return;
  for (const auto& [directory, change] : batch.directories()) {
    ctx.usage.directories().Note(slots.Of(keys::Header(directory)), change);
  }
}

Result<client::TransactReply> CommitUnderQuotas(const Context& ctx, Batch& batch) {
  if (batch.charges().empty() && batch.quota_holder() == 0) return batch.Commit(ctx.kv);
  if (ctx.directory_quotas != nullptr) return ctx.directory_quotas->Commit(ctx.kv, batch);
  return QuotaLedger(ctx.kv, ctx.clock, Counting::kInVolume).Commit(ctx.kv, batch);
}

tl::unexpected<Error> Gone() {
  return Fail(ErrorCode::kStale, "the file or directory no longer exists");
}

// The ways to an object whose ref no longer leads to it: a moved directory, a place of its own.
Result<Stored> LoadByNumber(const Context& ctx, const InodeRef& ref) {
  ASSIGN_OR_RETURN(auto own, LoadOwn(ctx, ref.ino));
  if (own && ref.closed && own->inode.nlink == 0) return Gone();
  if (own) return std::move(*own);
  ASSIGN_OR_RETURN(auto directory, LoadDirectory(ctx, ref.ino));
  if (directory) return std::move(*directory);
  return Gone();
}

}  // namespace

Status CheckName(std::string_view name) {
  if (IsEntryName(name)) return {};
  if (name.size() > kNameBytesMax) {
    return Fail(ErrorCode::kNameTooLong, "a name must not exceed 255 bytes");
  }
  return Fail(ErrorCode::kInvalidArgument,
              "a name must not be empty, . or .., or contain a slash or NUL");
}

Bytes EntryKey(const Context& ctx, Ino directory, std::string_view name) {
  return keys::Entry(directory, keys::EntryHash(ctx.volume.hash_seed, name), name);
}

Bytes EntryKey(const Context& ctx, const Place& place) {
  return EntryKey(ctx, place.parent, place.name);
}

Bytes RecordKey(const Context& ctx, const Stored& stored) {
  if (stored.header) return keys::Header(stored.inode.ino);
  if (stored.place.own()) return keys::OwnInode(stored.inode.ino);
  if (stored.place.nameless()) return keys::Leftover(stored.place.parent, stored.inode.ino);
  return EntryKey(ctx, stored.place);
}

Bytes EncodeRecord(const Stored& stored) {
  if (stored.place.own()) return EncodeInode(stored.inode);
  if (!stored.place.nameless()) return EncodeEntry(stored.inode);
  // Only a mount that has an orphan open changes it.
  return EncodeLeftover({stored.inode.ino, stored.inode, {}, stored.epoch, /*was_open=*/true});
}

Result<std::optional<StoredEntry>> DecodeEntryRecord(const std::optional<Record>& record) {
  if (!record) return std::nullopt;
  StoredEntry entry;
  ASSIGN_OR_RETURN(entry.record, DecodeEntry(record->value));
  entry.version = record->version;
  return entry;
}

Result<std::optional<StoredEntry>> LoadEntry(const Context& ctx, Ino directory,
                                             std::string_view name) {
  ASSIGN_OR_RETURN(const auto record, ctx.kv.Get(EntryKey(ctx, directory, name)));
  return DecodeEntryRecord(record);
}

Result<std::optional<Stored>> LoadTarget(const Context& ctx, Ino directory, std::string_view name,
                                         StoredEntry entry) {
  if (entry.record.IsDirectory()) return RecallDirectory(ctx, entry.record.ino);
  if (entry.record.RefersToOwn()) return LoadOwn(ctx, entry.record.ino);
  Stored stored;
  stored.inode = std::move(*entry.record.inode);
  stored.place = {directory, std::string(name)};
  stored.version = entry.version;
  return stored;
}

Result<std::optional<Stored>> LoadDirectory(const Context& ctx, Ino ino) {
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::Header(ino);
  scan.limit = kDirectoryKeys + 3;
  ASSIGN_OR_RETURN(const client::ScanPage page, ctx.kv.Scan(scan));
  return DirectoryFrom(ino, page.items);
}

Result<std::optional<Stored>> RecallDirectory(const Context& ctx, Ino ino) {
  const auto known = ctx.guess != nullptr ? ctx.guess->Directory(keys::Header(ino)) : std::nullopt;
  return known ? DirectoryFrom(ino, *known) : LoadDirectory(ctx, ino);
}

Result<std::optional<Stored>> DirectoryFrom(Ino ino, const std::vector<client::ScanItem>& items) {
  const Bytes header_key = keys::Header(ino);
  const Record* header = nullptr;
  DirectoryCounters counters;
  for (const client::ScanItem& item : items) {
    if (item.key == header_key) {
      header = &item.record;
    } else if (const auto counter = keys::ParseDirectoryCounter(ino, item.key)) {
      RETURN_IF_ERROR(SetCounter(counters, *counter, item.record.value));
    }
  }
  if (header == nullptr) return std::nullopt;
  return MakeDirectory(ino, *header, counters);
}

Result<std::vector<std::optional<Stored>>> LoadDirectories(const Context& ctx,
                                                           std::span<const Ino> inos) {
  constexpr size_t kBatch = state::kMultiGetKeysMax / kDirectoryKeys;
  std::vector<std::optional<Stored>> found;
  found.reserve(inos.size());
  for (size_t begin = 0; begin < inos.size(); begin += kBatch) {
    const auto batch = inos.subspan(begin, std::min(kBatch, inos.size() - begin));
    std::vector<Bytes> wanted;
    wanted.reserve(batch.size() * kDirectoryKeys);
    for (const Ino ino : batch) {
      wanted.push_back(keys::Header(ino));
      for (const auto counter : kCounters) wanted.push_back(keys::DirectoryCounter(ino, counter));
    }
    ASSIGN_OR_RETURN(const auto records, ctx.kv.MultiGet(wanted));
    for (size_t i = 0; i < batch.size(); ++i) {
      const auto* of = &records[i * kDirectoryKeys];
      found.emplace_back();
      if (!of[0]) continue;
      DirectoryCounters counters;
      for (size_t c = 0; c < std::size(kCounters); ++c) {
        if (of[c + 1]) RETURN_IF_ERROR(SetCounter(counters, kCounters[c], of[c + 1]->value));
      }
      ASSIGN_OR_RETURN(found.back(), MakeDirectory(batch[i], *of[0], counters));
    }
  }
  return found;
}

Result<std::optional<Stored>> LoadOwn(const Context& ctx, Ino ino) {
  ASSIGN_OR_RETURN(const auto record, ctx.kv.Get(keys::OwnInode(ino)));
  if (!record) return std::nullopt;
  return MakeOwn(ino, *record);
}

Result<std::vector<std::optional<Stored>>> LoadOwns(const Context& ctx, std::span<const Ino> inos) {
  std::vector<std::optional<Stored>> found;
  found.reserve(inos.size());
  for (size_t begin = 0; begin < inos.size(); begin += state::kMultiGetKeysMax) {
    const auto batch = inos.subspan(begin, std::min(state::kMultiGetKeysMax, inos.size() - begin));
    std::vector<Bytes> wanted;
    for (const Ino ino : batch) wanted.push_back(keys::OwnInode(ino));
    ASSIGN_OR_RETURN(const auto records, ctx.kv.MultiGet(wanted));
    for (size_t i = 0; i < batch.size(); ++i) {
      found.emplace_back();
      if (records[i]) {
        ASSIGN_OR_RETURN(found.back(), MakeOwn(batch[i], *records[i]));
      }
    }
  }
  return found;
}

Result<Stored> LoadByName(const Context& ctx, Ino directory, std::string_view name) {
  RETURN_IF_ERROR(CheckName(name));
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    if (attempt > 1 && attempt < kLagAttemptsMax) BackOff(attempt);
    ASSIGN_OR_RETURN(auto entry, LoadEntry(ctx, directory, name));
    if (!entry) return Fail(ErrorCode::kNotFound, "no such file or directory");
    ASSIGN_OR_RETURN(auto stored, LoadTarget(ctx, directory, name, std::move(*entry)));
    if (stored) return std::move(*stored);
  }
  return Fail(ErrorCode::kCorrupt,
              "a directory entry refers to an inode that does not exist; run `fusefs check`");
}

Result<Stored> LoadByRef(const Context& ctx, const InodeRef& ref) {
  if (ref.directory || ref.ino == kRootIno) {
    ASSIGN_OR_RETURN(auto directory, LoadDirectory(ctx, ref.ino));
    if (!directory) return Gone();
    return std::move(*directory);
  }
  Place place = ref.place;
  for (int step = 0; !place.own() && step <= kForwardsMax; ++step) {
    if (!place.nameless()) {
      RETURN_IF_ERROR(CheckName(place.name));
      ASSIGN_OR_RETURN(auto entry, LoadEntry(ctx, place.parent, place.name));
      if (entry && entry->record.ino == ref.ino) {
        ASSIGN_OR_RETURN(auto stored, LoadTarget(ctx, place.parent, place.name, std::move(*entry)));
        if (stored) return std::move(*stored);
      }
    }
    if (ref.closed) break;
    ASSIGN_OR_RETURN(auto leftover, LoadLeftover(ctx, place.parent, ref.ino));
    if (!leftover) break;
    if (leftover->record.inode) return OrphanOf(place.parent, *std::move(leftover));
    place = std::move(leftover->record.moved_to);
  }
  return LoadByNumber(ctx, ref);
}

Result<std::string> PathOfPlace(client::Kv& kv, Place place) {
  std::string path;
  while (!place.own() && !place.nameless() && path.size() <= kPathBytesMax) {
    path.insert(0, '/' + place.name);
    if (place.parent == kRootIno) return path;
    ASSIGN_OR_RETURN(const auto raw, kv.Get(keys::Header(place.parent)));
    if (!raw) break;
    ASSIGN_OR_RETURN(DirectoryHeader header, DecodeDirectory(raw->value));
    place = {header.parent, std::move(header.name)};
  }
  return std::string();
}

void PutRecord(const Context& ctx, Batch& batch, const Stored& stored) {
  Bytes key = RecordKey(ctx, stored);
  batch.RequireVersion(key, stored.version);
  if (stored.header) {
    DirectoryHeader header = *stored.header;
    header.mode = stored.inode.mode;
    header.uid = stored.inode.uid;
    header.gid = stored.inode.gid;
    header.xattrs = stored.inode.xattrs;
    header.has_large_xattrs = stored.inode.has_large_xattrs;
    header.quotas = stored.inode.quotas;
    batch.Put(std::move(key), EncodeDirectory(header));
  } else {
    batch.Put(std::move(key), EncodeRecord(stored));
  }
}

Result<client::TransactReply> Commit(const Context& ctx, Batch& batch) {
  Result<client::TransactReply> reply = CommitUnderQuotas(ctx, batch);
  if (reply && !reply->succeeded) return reply;
  for (const auto& [home, erasable] : batch.left()) {
    if (reply) {
      ctx.epochs->Left(*batch.epoch(), home, erasable, Epoch::Certainty::kSurely);
    } else {
      ctx.epochs->Left(*batch.epoch(), home, {}, Epoch::Certainty::kMaybe);
    }
  }
  for (const auto& [directory, change] : batch.counted()) {
    ctx.usage.Note(directory, reply ? change : Usage{});
  }
  if (reply) NoteDirectories(ctx, batch);
  return reply;
}

void NoteEntryChange(Batch& batch, Ino directory, int64_t now_nanos, int64_t entries,
                     int64_t subdirectories) {
  batch.Max(keys::DirectoryCounter(directory, keys::Counter::kChanged), now_nanos);
  batch.Add(keys::DirectoryCounter(directory, keys::Counter::kEntries), entries);
  batch.Add(keys::DirectoryCounter(directory, keys::Counter::kSubdirectories), subdirectories);
}

}  // namespace metaring::fusefs
