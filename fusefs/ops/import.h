// SPDX-License-Identifier: Apache-2.0
//
// Import: creates or updates many objects in few transactions, with the attributes of a source.
//
// Each entry is applied atomically, and applying it again changes nothing. An import differs from
// the single operations in three ways. Nothing is inherited from the parent directory. Adding an
// entry does not change the directory's times, so a directory can be imported before its children.
// Usage is counted in the volume's own counters, which therefore stay exact if the importer dies.
//
// An import removes only what is in the way: an object of another type, or an empty directory.
// An entry of any type with kOmit is refused if it would replace a file that has content.
// Xattrs that the source lacks are kept, also if the name gets another inode of the same type. ACLs
// and file capabilities are not.
#ifndef METARING_FUSEFS_OPS_IMPORT_H_
#define METARING_FUSEFS_OPS_IMPORT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

inline constexpr size_t kImportEntriesMax = 1000;
inline constexpr size_t kImportDataBytesMax = 256 << 10;  // of one entry
inline constexpr size_t kImportBytesMax = 4 << 20;        // of one call, by ImportEntry::Size

// Where the content of a regular file comes from. The values are those of files.thrift.
enum class ImportContent : uint8_t {
  kCompare = 0,  // none is given: kNeedsContent unless size and mtime already match
  kData = 1,     // ImportEntry::data
  kOmit = 2,     // the file is catalogued (Inode::content_absent) unless size and mtime match
  kStage = 3,    // creates an empty staging file in the same directory, for the caller to fill
  kPublish = 4,  // the staging file takes the entry's name and attributes
  kDiscard = 5,  // the staging file is removed
};

struct ImportEntry {
  // Relative, without "." and "..". Symbolic links are not followed. Empty: the root of the import.
  std::string path = {};
  uint32_t mode = 0;  // with the type
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t nlink = 1;  // in the source; a file with more names in the volume is split from them
  uint64_t rdev = 0;
  int64_t size = 0;
  Time atime = {};  // stored, but never a reason for an update
  Time mtime = {};
  std::string symlink_target = {};
  std::vector<std::pair<std::string, Bytes>> xattrs = {};
  ImportContent content = ImportContent::kCompare;
  Bytes data = {};
  std::string link_to = {};  // not empty: a hard link to that path; attributes are not stored
  Ino staged = {};           // for kPublish and kDiscard: the file that kStage created
  bool may_defer = false;    // allows kDeferred

  // The bytes of its strings.
  size_t Size() const;
};

// The values are those of files.thrift.
enum class ImportOutcome : uint8_t {
  kFailed = 0,
  kCreated = 1,
  kUpdated = 2,
  kUnchanged = 3,
  kNeedsContent = 4,
  kDeferred = 5,  // not applied, because a hard-linked file would lose the name; never on the wire
};

struct ImportResult {
  ImportOutcome outcome = ImportOutcome::kFailed;
  std::optional<Error> error = {};  // why it failed; with another outcome, why an xattr is missing
  InodeRef object = {};             // after kStage: the staging file
  std::string staging_path = {};    // after kStage
};

// Applies the entries in order below the directory `root`, and returns one result for each. Once
// the volume is full, all remaining entries fail with kNoSpace. If the call itself fails, a prefix
// of the entries may have been applied.
Result<std::vector<ImportResult>> Import(const Context& ctx, Ino root,
                                         std::span<const ImportEntry> entries);

// The outcomes that Import would have, each as if its entry were the only one and its parents
// existed. It changes nothing, and has kCreated or kUpdated in place of kNeedsContent.
Result<std::vector<ImportResult>> PreviewImport(const Context& ctx, Ino root,
                                                std::span<const ImportEntry> entries);

inline bool IsHardLinked(const Inode& inode) {
  return !inode.IsDirectory() && inode.nlink > 1;
}

// kUnsupported unless the volume may hold files without content.
Status CheckIsCatalog(const Volume& volume);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_IMPORT_H_
