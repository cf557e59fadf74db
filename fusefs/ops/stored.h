// SPDX-License-Identifier: Apache-2.0
//
// Stored: an object as it was read, with what a transaction needs to change it: the version of its
// record, and of a directory the header. And how objects are found: by name, by ref, by number.
#ifndef METARING_FUSEFS_OPS_STORED_H_
#define METARING_FUSEFS_OPS_STORED_H_

#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/records.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// One object. `version` is of the record that has its attributes: the entry, the record at its own
// place or beside the directory that it has left, or the directory's header.
struct Stored {
  Inode inode;
  Place place;
  uint64_t version = 0;
  std::optional<DirectoryHeader> header;  // directories
  DirectoryCounters counters;             // directories
  uint64_t epoch = 0;                     // of what has no name any more: LeftoverRecord

  Node node() const { return {inode, place, version}; }
  // The ino beside whose keys small content and large xattrs lie (P of keys.h).
  Ino home() const { return header || place.own() ? inode.ino : place.parent; }
};

// An entry as it was read.
struct StoredEntry {
  EntryRecord record;
  uint64_t version = 0;
};

// kNameTooLong, kInvalidArgument.
Status CheckName(std::string_view name);

Bytes EntryKey(const Context& ctx, Ino directory, std::string_view name);
Bytes EntryKey(const Context& ctx, const Place& place);
// Of the record that has the object's attributes.
Bytes RecordKey(const Context& ctx, const Stored& stored);
// That record, of anything but a directory.
Bytes EncodeRecord(const Stored& stored);

// Nothing when there is no such name.
Result<std::optional<StoredEntry>> LoadEntry(const Context& ctx, Ino directory,
                                             std::string_view name);
Result<std::optional<StoredEntry>> DecodeEntryRecord(const std::optional<client::Record>& record);

// What an entry stands for. Nothing when it is a reference whose object is gone: the entry was read
// before it went, so the caller reads it again.
Result<std::optional<Stored>> LoadTarget(const Context& ctx, Ino directory, std::string_view name,
                                         StoredEntry entry);

// By number: one read each. Nothing when there is none.
Result<std::optional<Stored>> LoadDirectory(const Context& ctx, Ino ino);
// The same for a change that compares the version of the header: a guess may know it.
Result<std::optional<Stored>> RecallDirectory(const Context& ctx, Ino ino);
// From all records whose keys begin with that of the header.
Result<std::optional<Stored>> DirectoryFrom(Ino ino, const std::vector<client::ScanItem>& items);
// For each ino a directory, or nothing. In batches of one read each.
Result<std::vector<std::optional<Stored>>> LoadDirectories(const Context& ctx,
                                                           std::span<const Ino> inos);
Result<std::optional<Stored>> LoadOwn(const Context& ctx, Ino ino);
Result<std::vector<std::optional<Stored>>> LoadOwns(const Context& ctx, std::span<const Ino> inos);

// By name, as Lookup; and by ref, kStale when it is gone. A ref whose entry has become a reference,
// or whose object was moved, is followed as far as leftovers lead: the result has the place of now.
Result<Stored> LoadByName(const Context& ctx, Ino directory, std::string_view name);
Result<Stored> LoadByRef(const Context& ctx, const InodeRef& ref);

// Empty if the place has no name, or one of its directories is gone.
Result<std::string> PathOfPlace(client::Kv& kv, Place place);

// Adds the changed record to a batch, with the compare that it is still the one that was read. A
// directory's mode, owner and xattrs are taken from `inode`, its times and names from `header`.
void PutRecord(const Context& ctx, Batch& batch, const Stored& stored);

// Ends an operation. Checks directory quotas, and notes its counts in the ledgers. Once per batch.
Result<client::TransactReply> Commit(const Context& ctx, Batch& batch);

// What every entry change does to the directory it is in: its times and counts.
void NoteEntryChange(Batch& batch, Ino directory, int64_t now_nanos, int64_t entries,
                     int64_t subdirectories);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_STORED_H_
