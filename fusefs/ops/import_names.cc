// SPDX-License-Identifier: Apache-2.0
#include "fusefs/ops/import_names.h"

#include <algorithm>
#include <utility>

namespace metaring::fusefs {

ImportNames::ImportNames(Ino root) {
  ImportName& top = by_path_[""];
  top.directory = root;
  levels_.push_back({&top});
  directories_ = {{root}, {&top}};
}

ImportName& ImportNames::Want(std::string path) {
  const std::string_view whole = paths_.emplace_back(std::move(path));
  std::vector<std::string_view> missing;  // the longest first
  std::string_view prefix = whole;
  auto known = by_path_.find(prefix);
  for (; known == by_path_.end(); known = by_path_.find(prefix)) {
    missing.push_back(prefix);
    const size_t slash = prefix.rfind('/');
    prefix = prefix.substr(0, slash == std::string_view::npos ? 0 : slash);
  }
  ImportName* last = &known->second;
  for (; !missing.empty(); missing.pop_back()) {
    ImportName& added = by_path_[missing.back()];
    added.parent = last;
    added.name = missing.back().substr(missing.back().rfind('/') + 1);
    added.depth = last->depth + 1;
    levels_.resize(std::max(levels_.size(), added.depth + 1));
    levels_[added.depth].push_back(&added);
    last = &added;
  }
  last->wants_object = true;
  return *last;
}

Status ImportNames::LoadEntries(const Context& ctx, std::span<ImportName* const> names) {
  std::vector<Bytes> wanted;
  wanted.reserve(names.size());
  for (const ImportName* name : names) {
    wanted.push_back(EntryKey(ctx, name->parent->directory, name->name));
  }
  ASSIGN_OR_RETURN(const auto records, ctx.kv.MultiGet(wanted));
  for (size_t i = 0; i < names.size(); ++i) {
    ASSIGN_OR_RETURN(std::optional<StoredEntry> entry, DecodeEntryRecord(records[i]));
    if (!entry) continue;
    ImportName& name = *names[i];
    name.entry_version = entry->version;
    if (entry->record.IsDirectory()) name.directory = entry->record.ino;
    if (!name.wants_object) continue;
    if (entry->record.inode) {
      ASSIGN_OR_RETURN(name.object,
                       LoadTarget(ctx, name.parent->directory, name.name, *std::move(entry)));
    } else {
      References& references = entry->record.IsDirectory() ? directories_ : linked_files_;
      references.inos.push_back(entry->record.ino);
      references.names.push_back(&name);
    }
  }
  return {};
}

bool ImportNames::Assign(const References& references, std::vector<std::optional<Stored>> objects) {
  for (size_t i = 0; i < objects.size(); ++i) {
    if (!objects[i]) return false;
    references.names[i]->object = std::move(objects[i]);
  }
  return true;
}

Result<bool> ImportNames::Load(const Context& ctx) {
  for (size_t depth = 1; depth < levels_.size(); ++depth) {
    std::vector<ImportName*>& level = levels_[depth];
    std::erase_if(level, [](const ImportName* name) { return name->parent->directory == Ino{}; });
    if (level.empty()) break;
    RETURN_IF_ERROR(LoadEntries(ctx, level));
  }
  ASSIGN_OR_RETURN(auto directories, LoadDirectories(ctx, directories_.inos));
  if (!directories.front()) return Fail(ErrorCode::kNotFound, "the directory was removed");
  ASSIGN_OR_RETURN(auto files, LoadOwns(ctx, linked_files_.inos));
  return Assign(directories_, std::move(directories)) && Assign(linked_files_, std::move(files));
}

}  // namespace metaring::fusefs
