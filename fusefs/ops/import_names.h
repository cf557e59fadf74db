// SPDX-License-Identifier: Apache-2.0
//
// ImportNames: what the paths of one import transaction refer to, read with one request for each
// level of the tree.
#ifndef METARING_FUSEFS_OPS_IMPORT_NAMES_H_
#define METARING_FUSEFS_OPS_IMPORT_NAMES_H_

#include <cstddef>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

struct ImportName {
  ImportName* parent = nullptr;  // null for the root of the import
  std::string_view name;
  size_t depth = 0;
  bool wants_object = false;

  uint64_t entry_version = 0;    // 0: the name does not exist
  std::optional<Stored> object;  // if it exists and was wanted

  // These three follow the transaction as it is built.
  Ino directory;         // zero unless the name is a directory
  bool is_new = false;   // the transaction creates that directory
  bool changed = false;  // the transaction writes the name or its object

  // What the entries of this directory inherit.
  const QuotaTags& quotas() const {
    const ImportName* stored = this;
    while (stored->is_new) stored = stored->parent;
    return stored->object->inode.quotas;
  }
  Place place() const { return {parent->directory, std::string(name)}; }
};

// One caller. Paths must be valid (ImportEntry::path). References stay valid while it lives.
class ImportNames {
 public:
  explicit ImportNames(Ino root);
  ~ImportNames() = default;
  ImportNames(const ImportNames&) = delete;
  ImportNames& operator=(const ImportNames&) = delete;

  // Before Load. Asks for the path's object and the directories above it.
  ImportName& Want(std::string path);
  size_t size() const { return by_path_.size(); }
  // False if an object was removed between two reads. kNotFound if the root is gone.
  Result<bool> Load(const Context& ctx);

 private:
  struct References {
    std::vector<Ino> inos;
    std::vector<ImportName*> names;
  };
  Status LoadEntries(const Context& ctx, std::span<ImportName* const> names);
  static bool Assign(const References& references, std::vector<std::optional<Stored>> objects);

  std::deque<std::string> paths_;  // the keys of by_path_ point into them
  std::unordered_map<std::string_view, ImportName> by_path_;
  std::vector<std::vector<ImportName*>> levels_;  // by depth
  References directories_;
  References linked_files_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_IMPORT_NAMES_H_
