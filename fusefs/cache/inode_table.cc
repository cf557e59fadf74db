// SPDX-License-Identifier: Apache-2.0
//
// The sharded hash map behind InodeTable.
#include "fusefs/cache/inode_table.h"

#include <algorithm>
#include <utility>

namespace metaring::fusefs {
namespace {

// Else it is final.
bool IsName(const Place& place) {
  return !place.own() && !place.nameless();
}

}  // namespace

InodeTable::InodeTable() {
  Remember({kRootIno, Place{kRootIno, ""}, true});
}

void InodeTable::Remember(const InodeRef& ref) {
  Shard& s = shard(ref.ino);
  MutexLock lock(s.mutex);
  auto [it, fresh] = s.entries.try_emplace(ref.ino);
  Entry& entry = it->second;
  ++entry.references;
  entry.directory = ref.directory;
  if (fresh) {
    entry.place = ref.place;
    if (auto kept = s.forgotten.extract(ref.ino); kept && ref.place.own() && !ref.directory)
      s.names[ref.ino] = std::move(kept.mapped().names);
  } else if (std::exchange(entry.is_distrusted, false)) {
    entry.place = ref.place;
    if (s.erased.erase(ref.ino) > 0 && ref.directory) ++s.revivals[ref.ino];
  } else if (IsName(entry.place) && !ref.directory && ref.place != entry.place) {
    s.seen[ref.ino] = ref.place;
  } else if (!s.seen.empty()) {
    s.seen.erase(ref.ino);
  }
}

void InodeTable::Forget(Ino ino, uint64_t count, bool is_open) {
  if (ino == kRootIno) return;
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return;
  if (it->second.references > count) {
    it->second.references -= count;
    return;
  }
  if (is_open) return;
  if (keeps_names_ && !s.erased.contains(ino)) {
    const std::span<const Place> names = NamesIn(s, ino);
    if (IsName(names.front())) s.forgotten[ino] = {{names.begin(), names.end()}, round_};
  }
  s.entries.erase(it);
  s.purged.erase(ino);
  s.erased.erase(ino);
  s.symlinks.erase(ino);
  s.pages.erase(ino);
  s.seen.erase(ino);
  s.names.erase(ino);
  aliases_.Forget(ino);
}

std::optional<InodeRef> InodeTable::Find(Ino ino) const {
  const Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return std::nullopt;
  return InodeRef{ino, it->second.place, it->second.directory};
}

void InodeTable::SetPlace(Shard& s, Ino ino, Entry& entry, const Place& place) {
  if (place.own() && !entry.directory) AddName(s, ino, entry.place);
  entry.place = place;
}

void InodeTable::Move(Ino ino, const Place& place) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  // A file of O_TMPFILE gets a place of its own with its first name.
  if (it != s.entries.end() && (IsName(it->second.place) || place.own()))
    SetPlace(s, ino, it->second, place);
}

void InodeTable::MoveFrom(Ino ino, const Place& from, const Place& to) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it != s.entries.end() && it->second.place == from) SetPlace(s, ino, it->second, to);
}

bool InodeTable::TryLastSeen(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto seen = s.seen.extract(ino);
  const auto it = s.entries.find(ino);
  if (seen.empty() || it == s.entries.end() || !IsName(it->second.place)) return false;
  SetPlace(s, ino, it->second, seen.mapped());
  return true;
}

void InodeTable::Distrust(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it != s.entries.end() && ino != kRootIno) it->second.is_distrusted = true;
}

void InodeTable::AddName(Shard& s, Ino ino, const Place& name) {
  if (!IsName(name)) return;
  std::vector<Place>& names = s.names[ino];
  if (std::ranges::find(names, name) == names.end()) names.push_back(name);
}

void InodeTable::NoteName(Ino ino, const Place& name) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  if (s.entries.contains(ino)) AddName(s, ino, name);
}

void InodeTable::DropName(Ino ino, const Place& name) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  if (const auto names = s.names.find(ino); names != s.names.end()) std::erase(names->second, name);
}

std::span<const Place> InodeTable::NamesIn(const Shard& s, Ino ino) {
  const auto entry = s.entries.find(ino);
  if (entry == s.entries.end()) {
    const auto kept = s.forgotten.find(ino);
    if (kept == s.forgotten.end()) return {};
    return kept->second.names;
  }
  const Place& place = entry->second.place;
  const auto names = s.names.find(ino);
  if (place.own() && names != s.names.end() && !names->second.empty()) return names->second;
  return {&place, 1};
}

Place InodeTable::NameOf(Ino ino) const {
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const std::span<const Place> names = NamesIn(s, ino);
  return names.empty() ? Place{} : names.front();
}

std::vector<Place> InodeTable::NamesOf(Ino ino) const {
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const std::span<const Place> names = NamesIn(s, ino);
  return {names.begin(), names.end()};
}

size_t InodeTable::CountKeptNames() const {
  size_t count = 0;
  for (const Shard& s : shards_) {
    const MutexLock lock(s.mutex);
    count += s.forgotten.size();
  }
  return count;
}

void InodeTable::DropKeptNamesAfter(const std::function<bool()>& flush) {
  const uint64_t round = ++round_;
  if (!flush()) return;
  for (Shard& s : shards_) {
    const MutexLock lock(s.mutex);
    std::erase_if(s.forgotten, [round](const auto& each) { return each.second.round < round; });
  }
}

void InodeTable::Retire(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  if (const auto it = s.entries.find(ino); it != s.entries.end()) it->second.is_retired = true;
}

void InodeTable::Unretire(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  if (const auto it = s.entries.find(ino); it != s.entries.end()) it->second.is_retired = false;
}

void InodeTable::Replace(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end() || !std::exchange(it->second.is_retired, false)) return;
  aliases_.Add(ino);
  it->second.digest = 0;
  s.pages.erase(ino);
}

void InodeTable::ReplaceForGood(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  s.entries[ino] = {.place = {}, .references = INT64_MAX, .is_distrusted = true};
  aliases_.Add(ino);
}

std::optional<uint64_t> InodeTable::UsableNodeId(Ino ino) const {
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it != s.entries.end() && it->second.is_retired) return std::nullopt;
  return aliases_.NodeIdOf(ino);
}

uint32_t InodeTable::RevivalsOf(Ino directory) const {
  const Shard& s = shard(directory);
  const MutexLock lock(s.mutex);
  const auto it = s.revivals.find(directory);
  return it == s.revivals.end() ? 0 : it->second;
}

void InodeTable::MarkErased(Ino ino, const Inode& last) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  if (!s.entries.contains(ino)) return;
  auto kept = std::make_unique<Inode>(last);
  kept->nlink = 0;
  s.erased[ino] = std::move(kept);
}

std::optional<Inode> InodeTable::FindErased(Ino ino) const {
  const Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.erased.find(ino);
  if (it == s.erased.end()) return std::nullopt;
  return *it->second;
}

void InodeTable::KeepSymlink(const Inode& link) {
  Shard& s = shard(link.ino);
  const MutexLock lock(s.mutex);
  if (s.entries.contains(link.ino)) s.symlinks[link.ino] = std::make_unique<Inode>(link);
}

std::optional<Inode> InodeTable::FindSymlink(Ino ino) const {
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.symlinks.find(ino);
  if (it == s.symlinks.end()) return std::nullopt;
  return *it->second;
}

bool InodeTable::ExchangeDigest(Ino ino, uint32_t digest) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return false;
  const uint32_t before = std::exchange(it->second.digest, digest);
  const bool differs = before != 0 && before != digest;
  if (differs) it->second.had_other_digest = true;
  return differs;
}

void InodeTable::TrackPages(Ino ino, const Observation& first, uint32_t digest) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return;
  const bool has_size = it->second.digest == digest;
  const auto [pages, is_new] = s.pages.try_emplace(ino, first, has_size);
  // The kernel may have discarded the latest reply.
  if (is_new && (!has_size || it->second.had_other_digest)) pages->second.DoubtSize();
}

size_t InodeTable::size() const {
  size_t total = 0;
  for (const Shard& s : shards_) {
    MutexLock lock(s.mutex);
    total += s.entries.size();
  }
  return total;
}

bool InodeTable::IsPurged(Ino ino) const {
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  return s.purged.contains(ino);
}

void InodeTable::NotePurged(Ino ino) {
  Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return;
  s.purged.insert(ino);
  it->second.had_other_digest = true;
}

SavedInodes InodeTable::Save() const {
  SavedInodes saved;
  saved.entries.reserve(size());
  for (const Shard& s : shards_) {
    const MutexLock lock(s.mutex);
    for (const auto& each : s.entries) saved.entries.emplace_back(each);
    for (const auto& each : s.seen) saved.seen.emplace_back(each);
    for (const auto& each : s.revivals) saved.revivals.emplace_back(each);
    for (const auto& each : s.names) saved.names.emplace_back(each);
    for (const auto& [ino, inode] : s.erased) saved.erased.push_back(*inode);
    for (const auto& [ino, inode] : s.symlinks) saved.symlinks.push_back(*inode);
    for (const auto& [ino, pages] : s.pages) saved.pages.emplace_back(ino, pages.Save());
  }
  aliases_.Save(saved);
  return saved;
}

void InodeTable::Restore(SavedInodes saved) {
  for (auto& [ino, entry] : saved.entries) {
    Shard& s = shard(ino);
    const MutexLock lock(s.mutex);
    if (s.entries.empty()) s.entries.reserve(saved.entries.size() / kShards * 9 / 8);
    s.entries.insert_or_assign(ino, std::move(entry));
  }
  for (auto& each : saved.seen) {
    Shard& s = shard(each.first);
    const MutexLock lock(s.mutex);
    s.seen.insert(std::move(each));
  }
  for (const auto& each : saved.revivals) {
    Shard& s = shard(each.first);
    const MutexLock lock(s.mutex);
    s.revivals.insert(each);
  }
  for (const auto& [ino, pages] : saved.pages) {
    Shard& s = shard(ino);
    const MutexLock lock(s.mutex);
    s.pages.try_emplace(ino, pages);
  }
  for (const auto& [ino, names] : saved.names) {
    for (const Place& name : names) NoteName(ino, name);
  }
  for (const Inode& inode : saved.erased) MarkErased(inode.ino, inode);
  for (const Inode& inode : saved.symlinks) KeepSymlink(inode);
  aliases_.Restore(saved);
}

}  // namespace metaring::fusefs
