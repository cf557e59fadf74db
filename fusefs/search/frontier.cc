// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/frontier.h"

#include <fmt/format.h>

#include <utility>

#include "fusefs/meta/codec.h"

namespace metaring::fusefs::search {
namespace {

constexpr uint8_t kCursorFormat = 1;
constexpr size_t kFrontierSizeMax = kFrontierWidthMax + kRelativePathBytesMax / 2;

tl::unexpected<Error> NotACursor() {
  return Fail(ErrorCode::kInvalidArgument,
              "the cursor is not from this kind of search in this volume; start without a cursor");
}

bool ReadProgress(Reader& reader, Frontier::Directory& directory) {
  const uint8_t state = reader.U8();
  directory.bytes = static_cast<int64_t>(reader.Varint());
  if (state > static_cast<uint8_t>(Frontier::State::kListed) || directory.bytes < 0) return false;
  directory.state = static_cast<Frontier::State>(state);
  if (directory.state != Frontier::State::kOpen) return reader.ok();
  Position& after = directory.after;
  after.hash = reader.Varint();
  after.name = reader.LengthPrefixed();
  return reader.ok() && (after.name.empty() || IsEntryName(after.name));
}

}  // namespace

Frontier::Frontier(uint64_t tag, int64_t began_nanos, Ino root)
    : tag_(tag), began_nanos_(began_nanos), directories_{Directory{.ino = root}} {}

Result<Frontier> Frontier::Decode(uint64_t tag, ByteView cursor) {
  Reader reader(cursor);
  if (reader.U8() != kCursorFormat || reader.BigU64() != tag) return NotACursor();
  Frontier frontier(tag, static_cast<int64_t>(reader.BigU64()), Ino{});
  for (size_t index = 0; index == 0 || !reader.Done(); ++index) {
    const Ino ino(reader.Varint());
    const uint64_t up = reader.Varint();
    const ByteView name = reader.LengthPrefixed();
    if (ino == Ino{} || up > index || index >= kFrontierSizeMax) return NotACursor();
    if (index == 0) {
      if (!name.empty()) return NotACursor();
      frontier.at(0).ino = ino;
    } else if (up == 0 || !IsEntryName(name) || !frontier.Add(index - up, ino, std::string(name))) {
      return NotACursor();
    }
    if (!ReadProgress(reader, frontier.at(index))) return NotACursor();
  }
  return frontier;
}

Bytes Frontier::Encode() const {
  Bytes cursor;
  if (directories_.empty()) return cursor;
  AppendU8(cursor, kCursorFormat);
  AppendBigU64(cursor, tag_);
  AppendBigU64(cursor, static_cast<uint64_t>(began_nanos_));
  for (size_t index = 0; index < directories_.size(); ++index) {
    const Directory& directory = directories_[index];
    AppendVarint(cursor, directory.ino.value());
    AppendVarint(cursor, index - directory.parent);
    AppendLengthPrefixed(cursor, directory.name);
    AppendU8(cursor, static_cast<uint8_t>(directory.state));
    AppendVarint(cursor, static_cast<uint64_t>(directory.bytes));
    if (directory.state != State::kOpen) continue;
    AppendVarint(cursor, directory.after.hash);
    AppendLengthPrefixed(cursor, directory.after.name);
  }
  return cursor;
}

std::string Frontier::PathOf(size_t index, std::string_view root) const {
  std::vector<std::string_view> names(directories_[index].depth);
  for (; index != 0; index = directories_[index].parent) {
    names[directories_[index].depth - 1] = directories_[index].name;
  }
  std::string path(root);
  for (const std::string_view name : names) AppendName(path, name);
  return path;
}

Status Frontier::Add(size_t parent, Ino ino, std::string name) {
  const size_t path_bytes = directories_[parent].path_bytes + 1 + name.size();
  if (path_bytes > kRelativePathBytesMax) {
    return Fail(ErrorCode::kNameTooLong,
                fmt::format("a path that begins with \"{}\" has more than {} bytes; search that "
                            "tree through a mount",
                            Escaped(PathOf(parent, ".")), kRelativePathBytesMax));
  }
  const uint32_t depth = directories_[parent].depth + 1;
  directories_.push_back({.ino = ino,
                          .parent = parent,
                          .name = std::move(name),
                          .depth = depth,
                          .path_bytes = path_bytes});
  return {};
}

std::vector<size_t> Frontier::Unlisted(size_t count) const {
  std::vector<size_t> indexes;
  for (size_t index = directories_.size(); index-- > 0 && indexes.size() < count;) {
    if (directories_[index].state != State::kListed) indexes.push_back(index);
  }
  return indexes;
}

void Frontier::RemoveFinished(const std::function<bool(size_t index)>& take) {
  std::vector<bool> stays(directories_.size());
  for (size_t index = directories_.size(); index-- > 0;) {
    const Directory& directory = directories_[index];
    Directory& parent = directories_[directory.parent];
    if (stays[index] || directory.state != State::kListed || !take(index)) {
      stays[index] = true;
      stays[directory.parent] = true;
    } else if (index != 0) {
      parent.bytes = AddSizes(parent.bytes, directory.bytes);
    }
  }
  std::vector<size_t> moved_to(directories_.size());
  size_t kept = 0;
  for (size_t index = 0; index < directories_.size(); ++index) {
    if (!stays[index]) continue;
    moved_to[index] = kept;
    directories_[index].parent = moved_to[directories_[index].parent];
    if (kept != index) directories_[kept] = std::move(directories_[index]);
    ++kept;
  }
  directories_.resize(kept);
}

void AppendName(std::string& path, std::string_view name) {
  if (!path.ends_with('/')) path += '/';
  path += name;
}

}  // namespace metaring::fusefs::search
