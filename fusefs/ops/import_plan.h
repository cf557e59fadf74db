// SPDX-License-Identifier: Apache-2.0
//
// ImportPlan: builds one transaction of an import from entries whose names have been read.
#ifndef METARING_FUSEFS_OPS_IMPORT_PLAN_H_
#define METARING_FUSEFS_OPS_IMPORT_PLAN_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "fusefs/ops/import.h"
#include "fusefs/ops/import_names.h"
#include "fusefs/ops/xattr_set.h"

namespace metaring::fusefs {

// A valid entry, and what its paths refer to.
struct ImportStep {
  const ImportEntry& entry;
  ImportName& name;
  ImportName* source = nullptr;  // the target of a hard link, or the staging file
};

// The same for every import of that path, so that a later one replaces what an earlier one left.
std::string StagingPath(const Volume& volume, std::string_view path);

// One caller.
class ImportPlan {
 public:
  explicit ImportPlan(const Context& ctx);

  // False if the transaction is full, or has already changed something that the step has read.
  bool Accepts(const ImportStep& step);
  // An entry that is refused gets a result with kFailed and adds nothing to the transaction. After
  // an error the plan is unusable.
  Result<ImportResult> Add(const ImportStep& step);
  // As PreviewImport. The plan must not be committed afterwards.
  Result<ImportResult> Preview(const ImportStep& step);
  // False if another client has changed one of the records. kNoSpace.
  Result<bool> Commit();

 private:
  struct EntryCounts {
    int64_t entries = 0;
    int64_t subdirectories = 0;
  };

  bool IsPending(const ImportName& name) const;
  Status CheckReplaceable(const ImportName& name) const;
  Status CheckSubdirectories(const ImportName& parent) const;

  Result<ImportResult> AddObject(const ImportEntry& entry, ImportName& name);
  Result<ImportResult> AddLink(const ImportEntry& entry, ImportName& name, ImportName& target);
  Result<ImportResult> Stage(const ImportStep& step);
  Result<ImportResult> Publish(const ImportStep& step);
  Result<ImportResult> Discard(const ImportStep& step);
  Result<ImportResult> Create(const ImportEntry& entry, ImportName& name);
  Result<ImportResult> Update(const ImportEntry& entry, ImportName& name, bool with_content);
  Result<ImportResult> Insert(const ImportEntry& entry, ImportName& name, Stored object,
                              XattrSet xattrs);
  void Count(const Inode& inode, Usage change);
  void ReplaceContent(const ImportEntry& entry, Stored& file);

  // These keep the directory's counts and compare the version of the entry.
  Status Vacate(ImportName& name);
  void Occupy(ImportName& name, Bytes record, bool is_directory);
  void DeleteEntry(ImportName& name);
  EntryCounts& CountsOf(const ImportName& directory);
  void NoteChanged(ImportName& name);

  const Context& ctx_;
  const client::KeySlots slots_;
  const Time now_;
  Batch batch_;
  Usage usage_;
  std::map<Ino, EntryCounts> counts_;  // of the directories whose entries change
  std::set<Ino> changed_inodes_;       // by which other names of a hard-linked file are pending
  std::set<SlotId> used_slots_;
  size_t ops_seen_ = 0;  // of batch_, in used_slots_
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_IMPORT_PLAN_H_
