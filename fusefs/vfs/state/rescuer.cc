// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/rescuer.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::vfs {

// The store may be unreachable, so this uses only what the mount has in memory.
std::string Rescuer::PathOf(Ino ino, Place place, const Places& places) const {
  std::string path;
  while (ino != locator_.root()) {
    if (place.name.empty() && places.contains(ino)) place = places.at(ino);
    if (place.name.empty()) place = inodes_.NameOf(ino);
    if (place.name.empty() || path.size() > kPathBytesMax) {
      return fmt::format("lost+found/inode-{}{}", ino.value(), path);
    }
    path.insert(0, '/' + place.name);
    ino = std::exchange(place, {}).parent;
  }
  return path.empty() ? "." : path.substr(1);
}

void Rescuer::Save(LostChanges changes, const Error& why) {
  const Ino ino = changes.node.inode.ino;
  const Place place = inodes_.Find(ino).value_or(changes.node.ref()).place;
  std::vector<RescuedFile> files;
  files.push_back({PathOf(ino, place, {}), std::move(changes.node.inode)});
  RescuedFile& file = files.back();
  for (BlockRange& range : changes.ranges) {
    const auto offset = static_cast<int64_t>(range.index * block_bytes_ + range.begin);
    file.ranges.push_back({offset, std::move(range.data)});
  }
  file.appended = std::move(changes.appended);
  file.notes.is_pages_only = changes.is_pages_only;
  SaveAll(files, why);
}

void Rescuer::Save(LostFiles& lost, const Error& why) {
  std::vector<RescuedFile> files;
  Places places = lost.stored_places;
  for (const auto& [ino, file] : lost.changed) {
    if (!file.place.name.empty()) places[ino] = file.place;
  }
  for (auto& [ino, file] : lost.changed) {
    RescuedFile& saved = files.emplace_back(std::move(file.content));
    saved.path = PathOf(ino, file.place, places);
    for (const Place& link : file.links) saved.notes.links.push_back(PathOf(ino, link, places));
    // The inode table has the buffered place of a new file, which is of no use here.
    if (!saved.inode.IsRegular() || saved.notes.base_bytes == 0) continue;
    const std::string old_path = PathOf(ino, {}, lost.stored_places);
    if (old_path != saved.path) saved.notes.old_path = old_path;
  }
  for (LostFiles::File& file : lost.removed) {
    file.content.path = PathOf(file.content.inode.ino, file.place, lost.stored_places);
    files.push_back(std::move(file.content));
  }
  std::ranges::stable_sort(files, {}, &RescuedFile::path);
  if (!files.empty()) SaveAll(files, why);
}

void Rescuer::SaveAll(std::vector<RescuedFile>& files, const Error& why) {
  if (IsPlanted(Plant::kLossNotRescued)) return;
  for (RescuedFile& file : files) file.notes.was_under_locks = uses_locks_();
  const Result<std::string> where = rescue_.Save(files, why.message);
  (where ? saved_ : unsaved_) += files.size();
  const std::string what =
      fmt::format("\"{}\"{}", Escaped(files.front().path, kPathBytesMax),
                  files.size() > 1 ? fmt::format(" and {} more", files.size() - 1) : "");
  if (where) {
    LogError("mount",
             "changes to {} could not be stored: {}; they are saved in {}, see `fusefs rescue`",
             what, why.message, Escaped(*where, kPathBytesMax));
  } else {
    LogError("mount", "changes to {} are lost: {}; saving them failed too: {}", what, why.message,
             where.error().message);
  }
}

}  // namespace metaring::fusefs::vfs
