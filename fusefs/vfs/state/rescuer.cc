// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/rescuer.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::vfs {

// The store may be unreachable, so this uses only what the mount has in memory.
std::string Rescuer::PathOf(Ino ino, Place place, const LostFiles* lost) const {
  std::string path;
  while (ino != locator_.root()) {
    if (place.name.empty() && lost != nullptr && lost->changed.contains(ino)) {
      place = lost->changed.at(ino).place;
    }
    if (place.name.empty()) place = inodes_.Find(ino).value_or(InodeRef{}).place;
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
  files.push_back({PathOf(ino, place, nullptr), std::move(changes.node.inode)});
  RescuedFile& file = files.back();
  for (BlockRange& range : changes.ranges) {
    const auto offset = static_cast<int64_t>(range.index * block_bytes_ + range.begin);
    file.ranges.push_back({offset, std::move(range.data)});
  }
  file.appended = std::move(changes.appended);
  SaveAll(files, why);
}

void Rescuer::Save(LostFiles& lost, const Error& why) {
  std::vector<RescuedFile> files;
  const auto add = [&](Ino ino, LostFiles::File& file) {
    file.content.path = PathOf(ino, file.place, &lost);
    files.push_back(std::move(file.content));
  };
  for (auto& [ino, file] : lost.changed) add(ino, file);
  for (LostFiles::File& file : lost.removed) add(file.content.inode.ino, file);
  std::ranges::stable_sort(files, {}, &RescuedFile::path);
  if (!files.empty()) SaveAll(files, why);
}

void Rescuer::SaveAll(const std::vector<RescuedFile>& files, const Error& why) {
  if (IsPlanted(Plant::kLossNotRescued)) return;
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
