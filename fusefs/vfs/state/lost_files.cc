// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/lost_files.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs::vfs {
namespace {

using writeback::Step;
using writeback::Value;
using writeback::Write;

// What the steps leave of the keys that they write.
class LossDecoder {
 public:
  void Add(const Step& step);
  LostFiles Finish(uint32_t block_bytes);

 private:
  struct Name {
    Place place = {};
    std::optional<EntryRecord> before = {};
    std::optional<EntryRecord> after = {};
  };

  void Touch(Ino ino, const Step& step);
  void NoteState(const Inode& inode, bool is_stored);
  void NoteStoredStates(const Step& step);
  void AddEntry(const Step& step, const Write& write, Place place);
  void AddRecord(const Step& step, const Write& write, const keys::Under& under);
  // The blocks that were written or deleted, by index. Small content counts as block 0.
  std::map<uint64_t, Value> ChangedBlocks(Ino ino, const Inode& inode) const;
  void AddContent(Ino ino, RescuedFile& file, uint32_t block_bytes);

  // How much of a file's stored content its changes build on.
  struct Base {
    uint64_t generation = 0;
    int64_t bytes = 0;
  };

  LostFiles lost_;
  std::map<Ino, Base> bases_;
  std::map<Bytes, Name> names_;
  std::map<Ino, Inode> own_records_;  // of directories, and of files with several links
  std::map<Ino, Inode> unnamed_;      // open files without a name
  std::map<std::pair<Ino, Ino>, Value> small_content_;           // by file and home
  std::map<std::tuple<Ino, uint64_t, uint64_t>, Value> blocks_;  // by file, generation and index
  std::map<Ino, std::map<std::string, Value>> large_xattrs_;
};

std::optional<EntryRecord> EntryOf(const Value& value) {
  auto entry = value ? DecodeEntry(*value) : Fail(ErrorCode::kNotFound, "");
  return entry ? std::optional(*std::move(entry)) : std::nullopt;
}

// The inode in the record of an open file that has no name.
std::optional<Inode> UnnamedOf(const keys::Under& under, ByteView key, const Value& value) {
  const auto ino = keys::ParseBeside(under.rest);
  if (!ino || !value || key != keys::Leftover(under.ino, *ino)) return std::nullopt;
  const Result<LeftoverRecord> record = DecodeLeftover(*value);
  return record && record->was_open ? record->inode : std::nullopt;
}

Inode InodeOfHeader(Ino ino, DirectoryHeader header) {
  Inode inode;
  inode.ino = ino;
  inode.mode = S_IFDIR | header.mode;
  inode.uid = header.uid;
  inode.gid = header.gid;
  inode.mtime = header.mtime;
  inode.xattrs = std::move(header.xattrs);
  return inode;
}

void LossDecoder::Touch(Ino ino, const Step& step) {
  lost_.inodes.insert(ino);
  if (!step.is_background) lost_.requested.insert(ino);
}

// A file that is first seen in a write is new.
void LossDecoder::NoteState(const Inode& inode, bool is_stored) {
  Base& base = bases_.try_emplace(inode.ino, Base{inode.generation, is_stored ? inode.size : 0})
                   .first->second;
  base.bytes = base.generation == inode.generation ? std::min(base.bytes, inode.size) : 0;
}

void LossDecoder::NoteStoredStates(const Step& step) {
  for (const writeback::Condition& condition : step.conditions) {
    const auto under = condition.value ? keys::ParseUnder(condition.key) : std::nullopt;
    if (!under) continue;
    if (condition.key == keys::OwnInode(under->ino)) {
      if (const auto inode = DecodeInode(*condition.value)) NoteState(*inode, /*is_stored=*/true);
    } else if (keys::ParseEntry(under->ino, condition.key)) {
      const auto entry = EntryOf(condition.value);
      if (entry && entry->inode) NoteState(*entry->inode, /*is_stored=*/true);
    } else if (const auto unnamed = UnnamedOf(*under, condition.key, condition.value)) {
      NoteState(*unnamed, /*is_stored=*/true);
    }
  }
}

void LossDecoder::AddEntry(const Step& step, const Write& write, Place place) {
  const std::optional<EntryRecord> after = EntryOf(write.value);
  if (after) Touch(after->ino, step);
  if (after && after->inode) NoteState(*after->inode, /*is_stored=*/false);
  lost_.names.push_back(place);
  if (step.is_background) return;
  const auto [name, is_new] = names_.try_emplace(write.key, Name{std::move(place)});
  for (const writeback::Condition& condition : step.conditions) {
    if (is_new && condition.key == write.key) name->second.before = EntryOf(condition.value);
  }
  name->second.after = after;
}

void LossDecoder::AddRecord(const Step& step, const Write& write, const keys::Under& under) {
  if (auto unnamed = UnnamedOf(under, write.key, write.value)) {
    NoteState(*unnamed, /*is_stored=*/false);
    const Ino ino = unnamed->ino;
    unnamed_[ino] = *std::move(unnamed);
  }
  if (const auto beside = keys::ParseBeside(under.rest)) {
    Touch(*beside, step);
    const auto name = keys::ParseLargeXattr(keys::LargeXattrPrefix(under.ino, *beside), write.key);
    if (write.key == keys::SmallContent(under.ino, *beside))
      small_content_[{*beside, under.ino}] = write.value;
    if (name && write.value) large_xattrs_[*beside][*name] = write.value;
  } else if (keys::ParseUsedInDirectory(under.rest)) {
    lost_.counted.insert(under.ino);
  } else if (step.is_background) {
    return;
  } else if (write.key == keys::OwnInode(under.ino) || write.key == keys::Header(under.ino)) {
    own_records_.erase(under.ino);
    if (!write.value) return;
    if (write.key == keys::OwnInode(under.ino)) {
      auto inode = DecodeInode(*write.value);
      if (!inode) return;
      NoteState(*inode, /*is_stored=*/false);
      own_records_[under.ino] = *std::move(inode);
    } else if (auto header = DecodeDirectory(*write.value)) {
      own_records_[under.ino] = InodeOfHeader(under.ino, *std::move(header));
    }
  }
}

void LossDecoder::Add(const Step& step) {
  NoteStoredStates(step);
  for (const Write& write : step.writes) {
    const auto under = keys::ParseUnder(write.key);
    if (!under || under->rest.empty()) continue;
    Touch(under->ino, step);
    if (const auto entry = keys::ParseEntry(under->ino, write.key)) {
      AddEntry(step, write, {under->ino, std::string(entry->name)});
    } else if (const auto index = keys::ParseBlock(write.key);
               index && write.key == keys::Block(under->ino, under->generation, *index)) {
      blocks_[{under->ino, under->generation, *index}] = write.value;
    } else {
      AddRecord(step, write, *under);
    }
  }
}

std::map<uint64_t, Value> LossDecoder::ChangedBlocks(Ino ino, const Inode& inode) const {
  std::map<uint64_t, Value> blocks;
  const auto small_end = small_content_.lower_bound({Ino{ino.value() + 1}, Ino{}});
  for (auto at = small_content_.lower_bound({ino, Ino{}}); at != small_end; ++at) {
    if (!blocks[0]) blocks[0] = at->second;
  }
  if (inode.small_content) return blocks;
  const auto end = blocks_.lower_bound({ino, inode.generation + 1, 0});
  for (auto at = blocks_.lower_bound({ino, inode.generation, 0}); at != end; ++at)
    blocks[std::get<2>(at->first)] = at->second;
  return blocks;
}

void LossDecoder::AddContent(Ino ino, RescuedFile& file, uint32_t block_bytes) {
  if (const auto base = bases_.find(ino); base != bases_.end())
    file.notes.base_bytes = base->second.bytes;
  for (const auto& [name, value] : large_xattrs_[ino]) file.inode.xattrs[name] = *value;
  // Each value replaces a whole block, so the rest of that block reads as zeros.
  for (const auto& [index, value] : ChangedBlocks(ino, file.inode)) {
    const auto offset = static_cast<int64_t>(index * block_bytes);
    const int64_t length = value ? std::ssize(*value) : 0;
    if (length > 0) file.ranges.push_back({offset, *value});
    const ByteSpan rest{offset + length, std::min(offset + block_bytes, file.notes.base_bytes)};
    if (rest.begin >= rest.end) continue;
    std::vector<ByteSpan>& zeroed = file.notes.zeroed;
    if (zeroed.empty() || zeroed.back().end != rest.begin) zeroed.push_back(rest);
    zeroed.back().end = rest.end;
  }
}

LostFiles LossDecoder::Finish(uint32_t block_bytes) {
  for (auto& [ino, inode] : own_records_) lost_.changed[ino].content.inode = std::move(inode);
  std::unordered_set<Ino> renamed;  // the files that have a new name
  for (auto& [key, name] : names_) {
    if (name.after) {
      LostFiles::File& file = lost_.changed[name.after->ino];
      const bool is_new = !name.before || name.before->ino != name.after->ino;
      if (is_new && !renamed.insert(name.after->ino).second) {
        file.links.push_back(name.place);
      } else if (is_new || file.place.own()) {
        file.place = name.place;
      }
      if (name.after->inode) file.content.inode = *name.after->inode;
      file.content.inode.ino = name.after->ino;
      file.content.inode.mode |= name.after->type;
    } else if (name.before) {
      LostFiles::File& file = lost_.removed.emplace_back(LostFiles::File{name.place});
      file.content.inode.ino = name.before->ino;
      file.content.inode.mode = name.before->type;
      file.content.is_removal = true;
    }
    if (!name.before) continue;
    lost_.inodes.insert(name.before->ino);
    lost_.stored_places.try_emplace(name.before->ino, name.place);
  }
  for (auto& [ino, file] : lost_.changed) AddContent(ino, file.content, block_bytes);
  for (auto& [ino, inode] : unnamed_) {
    LostFiles::File file;
    file.content.inode = std::move(inode);
    AddContent(ino, file.content, block_bytes);
    if (!file.content.ranges.empty()) lost_.changed.try_emplace(ino, std::move(file));
  }
  return std::move(lost_);
}

}  // namespace

LostFiles LostFilesOf(std::span<const Step> steps, uint32_t block_bytes) {
  LossDecoder decoder;
  for (const Step& step : steps) decoder.Add(step);
  return decoder.Finish(block_bytes);
}

}  // namespace metaring::fusefs::vfs
