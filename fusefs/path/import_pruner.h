// SPDX-License-Identifier: Apache-2.0
//
// ImportPruner deletes what the source of an import no longer has, as rsync --delete-during does.
//
// It lists a directory of the volume and looks up each name in the source, so its memory does not
// depend on the size of the directory. Only ENOENT counts as absent.
#ifndef METARING_FUSEFS_PATH_IMPORT_PRUNER_H_
#define METARING_FUSEFS_PATH_IMPORT_PRUNER_H_

#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/path/exclude_rules.h"
#include "fusefs/path/import_sender.h"

namespace metaring::fusefs {

// One caller. The parts outlive it.
class ImportPruner {
 public:
  struct Parts {
    Files& files;
    const LocalTree& tree;
    const ExcludeRules& excludes;
    const TreeImportOptions& options;
    ImportSender& sender;                   // counts and reports
    std::function<Status()> poll;           // called often; an error stops the import
    std::function<Status()> await_earlier;  // as for ImportSender::Send
  };
  explicit ImportPruner(Parts parts) : parts_(std::move(parts)) {}

  // Call it before any file of these directories is sent.
  Status Prune(const ImportBatch& directories);

 private:
  struct Directory {
    std::string path;
    LocalId id;
    Ino ino;
  };

  Result<std::vector<ReadDirReply>> FirstPages(std::span<const Directory> directories);
  Status PruneOne(const Directory& directory, ReadDirReply page);
  Result<bool> IsExtraneous(int source, const std::string& path, const DirectoryEntry& entry) const;
  Result<bool> Keeps(const std::string& path, const Inode& inode);
  Status Delete(const std::string& prefix, Ino directory, std::vector<DirectoryEntry> entries);

  const Parts parts_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_IMPORT_PRUNER_H_
