// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/derive_events.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

template <typename Record>
std::optional<Record> Decoded(const std::optional<state::Encoded>& value,
                              Result<Record> (*decode)(ByteView)) {
  if (!value) return std::nullopt;
  Result<Record> record = decode(value->value);
  if (!record) return std::nullopt;
  return *std::move(record);
}

// An object before or after the transaction.
struct ObjectState {
  std::optional<Inode> inode;
  Ino home;                  // of its small content and large xattrs
  Place place;               // zero for a file with a record of its own
  int64_t mtime_set_at = 0;  // directories
  std::vector<Place> names;  // that it has only in this state
};

struct ObjectChange {
  uint32_t file_type = 0;
  ObjectState before;
  ObjectState after;
  bool wrote_blocks = false;
  bool wrote_small_content = false;
  bool wrote_large_xattrs = false;
};

// Groups the changes of records by the object that they are about.
class ObjectChanges {
 public:
  void Add(const watch::Change& change) {
    const std::optional<keys::Under> under = keys::ParseUnder(change.key);
    if (!under || under->rest.empty()) return;
    const std::optional<Ino> beside = keys::ParseBeside(under->rest);
    const char kind = under->rest.front();
    if (kind == 'b') {
      Of(under->ino).wrote_blocks = true;
    } else if (kind == 'd' && beside) {
      Of(*beside).wrote_small_content = true;
    } else if (kind == 'x' && beside) {
      Of(*beside).wrote_large_xattrs = true;
    } else if (under->rest == "i") {
      AddOwn(under->ino, change.previous_value, Of(under->ino).before);
      AddOwn(under->ino, change.value, Of(under->ino).after);
    } else if (under->rest == "h") {
      AddHeader(under->ino, change.previous_value, Of(under->ino).before);
      AddHeader(under->ino, change.value, Of(under->ino).after);
    } else if (const auto entry = keys::ParseEntry(under->ino, change.key)) {
      AddEntry({under->ino, std::string(entry->name)}, change);
    }
  }

  // In the order in which the transaction first touched them.
  const std::vector<std::pair<Ino, ObjectChange>>& all() const { return objects_; }

 private:
  ObjectChange& Of(Ino ino) {
    const auto [index, is_new] = index_.try_emplace(ino, objects_.size());
    if (is_new) objects_.emplace_back(ino, ObjectChange{});
    return objects_[index->second].second;
  }

  static void AddOwn(Ino ino, const std::optional<state::Encoded>& value, ObjectState& state) {
    if (std::optional<Inode> inode = Decoded(value, DecodeInode)) {
      state.inode = std::move(inode);
      state.home = ino;
    }
  }

  static void AddHeader(Ino ino, const std::optional<state::Encoded>& value, ObjectState& state) {
    if (const std::optional<DirectoryHeader> header = Decoded(value, DecodeDirectory)) {
      state.inode = DirectoryInode(ino, *header, {});
      state.home = ino;
      state.place = {header->parent, header->name};
      state.mtime_set_at = header->mtime_set_at;
    }
  }

  void AddEntry(const Place& place, const watch::Change& change) {
    const std::optional<EntryRecord> before = Decoded(change.previous_value, DecodeEntry);
    const std::optional<EntryRecord> after = Decoded(change.value, DecodeEntry);
    const bool keeps_name = before && after && before->ino == after->ino;
    const auto add = [&](const EntryRecord& entry, ObjectState ObjectChange::*side) {
      ObjectChange& object = Of(entry.ino);
      object.file_type = entry.type;
      ObjectState& state = object.*side;
      if (!keeps_name) state.names.push_back(place);
      if (!entry.inode) return;
      state.inode = entry.inode;
      state.home = place.parent;
      state.place = place;
    };
    if (before) add(*before, &ObjectChange::before);
    if (after) add(*after, &ObjectChange::after);
  }

  std::map<Ino, size_t> index_;
  std::vector<std::pair<Ino, ObjectChange>> objects_;
};

// Link counts, access times and change times are left out.
std::vector<std::string> ChangedParts(const ObjectChange& object, bool is_split) {
  std::vector<std::string> changed;
  if (!object.before.inode || !object.after.inode || object.after.inode->nlink == 0) return changed;
  const Inode& a = *object.before.inode;
  const Inode& b = *object.after.inode;
  // What lies beside a record is written again when the record moves.
  const bool stayed = object.before.home == object.after.home;
  const bool may_have_written = is_split && b.IsRegular() && b.size > 0 && a.ctime != b.ctime &&
                                a.nlink == b.nlink && object.before.names.empty();
  if (may_have_written || a.size != b.size || a.generation != b.generation ||
      a.content_absent != b.content_absent || object.wrote_blocks ||
      (object.wrote_small_content && (stayed || a.mtime != b.mtime))) {
    changed.emplace_back("content");
  }
  if (a.mode != b.mode) changed.emplace_back("mode");
  if (a.uid != b.uid || a.gid != b.gid) changed.emplace_back("owner");
  if (a.mtime != b.mtime || object.before.mtime_set_at != object.after.mtime_set_at) {
    changed.emplace_back("mtime");
  }
  if (a.xattrs != b.xattrs || a.has_large_xattrs != b.has_large_xattrs ||
      (object.wrote_large_xattrs && stayed)) {
    changed.emplace_back("xattrs");
  }
  return changed;
}

void AddNameEvents(Ino ino, const ObjectChange& object, std::vector<FileEvent>& events) {
  const std::vector<Place>& lost = object.before.names;
  const std::vector<Place>& gained = object.after.names;
  for (size_t i = 0; i < std::max(lost.size(), gained.size()); ++i) {
    if (i >= gained.size()) {
      events.push_back({EventType::kRemove, ino, object.file_type, lost[i]});
    } else if (i >= lost.size()) {
      events.push_back({EventType::kCreate, ino, object.file_type, gained[i]});
    } else {
      events.push_back({EventType::kRename, ino, object.file_type, gained[i], lost[i]});
    }
  }
}

// For each event, those that must come before it.
std::vector<std::vector<size_t>> Prerequisites(const std::vector<FileEvent>& events) {
  std::map<Ino, std::map<std::string_view, size_t>> vacated;  // by parent and name
  std::map<Ino, size_t> created;
  for (size_t i = 0; i < events.size(); ++i) {
    const FileEvent& event = events[i];
    const Place& left = event.type == EventType::kRename ? event.old_place : event.place;
    if (event.type == EventType::kCreate) {
      created[event.ino] = i;
    } else {
      vacated[left.parent][left.name] = i;
    }
  }
  std::vector<std::vector<size_t>> before(events.size());
  for (size_t i = 0; i < events.size(); ++i) {
    const FileEvent& event = events[i];
    if (event.type == EventType::kRemove) {
      for (const auto& [name, child] : vacated[event.ino]) before[i].push_back(child);
      continue;
    }
    const auto& siblings = vacated[event.place.parent];
    if (const auto old = siblings.find(event.place.name); old != siblings.end()) {
      before[i].push_back(old->second);
    }
    if (const auto parent = created.find(event.place.parent); parent != created.end()) {
      before[i].push_back(parent->second);
    }
  }
  return before;
}

// A depth-first topological sort. It has no recursion, because it may run on a small stack.
std::vector<FileEvent> InCausalOrder(std::vector<FileEvent> events) {
  if (events.size() < 2) return events;
  std::vector<std::vector<size_t>> before = Prerequisites(events);
  std::vector<bool> seen(events.size());
  std::vector<size_t> stack;
  std::vector<FileEvent> ordered;
  ordered.reserve(events.size());
  const auto visit = [&](size_t i) {
    if (!seen[i]) stack.push_back(i);
    seen[i] = true;
  };
  for (size_t first = 0; first < events.size(); ++first) {
    for (visit(first); !stack.empty();) {
      std::vector<size_t>& waiting = before[stack.back()];
      if (waiting.empty()) {
        ordered.push_back(std::move(events[stack.back()]));
        stack.pop_back();
      } else {
        visit(waiting.back());
        waiting.pop_back();
      }
    }
  }
  return ordered;
}

int64_t ChangeTimeOf(const watch::Change& change, ByteView rest) {
  std::optional<Inode> inode;
  if (rest == "h") {
    const std::optional<DirectoryHeader> header = Decoded(change.value, DecodeDirectory);
    return header ? NanosFromTime(header->ctime) : 0;
  }
  if (rest == "i") {
    inode = Decoded(change.value, DecodeInode);
  } else if (std::optional<EntryRecord> entry = Decoded(change.value, DecodeEntry)) {
    inode = std::move(entry->inode);
  }
  return inode ? NanosFromTime(inode->ctime) : 0;
}

}  // namespace

int64_t SlimCommit(watch::Commit& commit) {
  int64_t time = 0;
  std::vector<watch::Change> kept;
  for (watch::Change& change : commit.changes) {
    const std::optional<keys::Under> under = keys::ParseUnder(change.key);
    if (!under || under->rest.empty()) continue;
    const ByteView rest = under->rest;
    if (rest == "hm" && change.value) {
      time = std::max(time, state::DecodeI64(change.value->value).value_or(0));
    } else if (rest == "h" || rest == "i" || rest.front() == 'e') {
      if (time == 0) time = ChangeTimeOf(change, rest);
      kept.push_back(std::move(change));
    } else if (rest.front() == 'b' || rest.front() == 'd' || rest.front() == 'x') {
      kept.push_back({.type = change.type, .key = std::move(change.key)});
    }
  }
  commit.changes = std::move(kept);
  return time;
}

std::vector<FileEvent> DeriveEvents(std::span<const watch::Commit> commits, bool is_split) {
  ObjectChanges objects;
  for (const watch::Commit& commit : commits) {
    for (const watch::Change& change : commit.changes) objects.Add(change);
  }
  std::vector<FileEvent> events;
  for (const auto& [ino, object] : objects.all()) AddNameEvents(ino, object, events);
  events = InCausalOrder(std::move(events));
  for (const auto& [ino, object] : objects.all()) {
    std::vector<std::string> changed = ChangedParts(object, is_split);
    if (changed.empty()) continue;
    const uint32_t file_type = object.after.inode->mode & S_IFMT;
    events.push_back({EventType::kChange, ino, file_type, object.after.place, object.before.place,
                      std::move(changed)});
  }
  return events;
}

bool LacksOldRecords(const watch::Commit& commit) {
  return std::ranges::any_of(commit.changes, [](const watch::Change& change) {
    if (change.previous_version == 0 || change.previous_value) return false;
    const std::optional<keys::Under> under = keys::ParseUnder(change.key);
    return under && (under->rest == "h" || under->rest.starts_with('e') ||
                     (under->rest == "i" && change.value));
  });
}

std::vector<DirectoryMove> DeriveMoves(std::span<const watch::Commit> commits) {
  std::vector<DirectoryMove> moves;
  for (const watch::Commit& commit : commits) {
    for (const watch::Change& change : commit.changes) {
      const std::optional<keys::Under> under = keys::ParseUnder(change.key);
      if (!under || under->rest != "h") continue;
      const auto before = Decoded(change.previous_value, DecodeDirectory);
      const auto after = Decoded(change.value, DecodeDirectory);
      if (!before || !after || before->parent == after->parent) continue;
      moves.push_back({under->ino, before->parent, after->parent});
    }
  }
  return moves;
}

}  // namespace metaring::fusefs
