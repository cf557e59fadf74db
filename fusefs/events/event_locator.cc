// SPDX-License-Identifier: Apache-2.0
#include "fusefs/events/event_locator.h"

#include <algorithm>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

tl::unexpected<Error> CursorOfAnotherCluster() {
  return Fail(ErrorCode::kTrimmed, "the cursor belongs to another cluster; start a new watch");
}

// Whether the operation excludes a move of its directory. An exchange between directories locks
// only one of them, and a whiteout, which is a character device, does not lock its own.
bool LocksParent(const FileEvent& event) {
  if (event.type == EventType::kCreate) return !S_ISCHR(event.file_type);
  return event.type == EventType::kRename && event.old_place.parent == event.place.parent;
}

}  // namespace

std::optional<Place> PlaceHints::Find(const watch::Origin& origin, Ino ino) const {
  const MutexLock lock(mutex_);
  const auto found = places_.find({origin.keyspace, ino});
  return found == places_.end() ? std::nullopt : std::optional(found->second);
}

void PlaceHints::Keep(const watch::Origin& origin, Ino ino, Place place) {
  const MutexLock lock(mutex_);
  if (places_.size() >= kHintsMax) places_.clear();
  places_[{origin.keyspace, ino}] = std::move(place);
}

std::optional<DirectoryHistory> PlaceHints::FindHistory(const watch::Origin& origin,
                                                        Ino directory) const {
  const MutexLock lock(mutex_);
  const auto found = histories_.find({origin.keyspace, directory});
  return found == histories_.end() ? std::nullopt : std::optional(found->second);
}

void PlaceHints::KeepHistory(const watch::Origin& origin, Ino directory,
                             const DirectoryHistory& history) {
  const MutexLock lock(mutex_);
  if (histories_.size() >= kHintsMax) histories_.clear();
  histories_.insert_or_assign({origin.keyspace, directory}, history);
}

Result<std::vector<uint64_t>> PageSource::ReadEnds() const {
  ASSIGN_OR_RETURN(const auto present, open_watcher(FileFilter(), std::nullopt));
  if (present->cursor().positions.size() != cursor.keyspace.positions.size()) {
    return CursorOfAnotherCluster();
  }
  return present->cursor().positions;
}

EventLocator::EventLocator(const PageSource& source, const EventPage& page)
    : source_(source),
      cursor_(source.cursor),
      page_(page),
      slots_(source.ctx.kv.slots()),
      page_starts_(cursor_.keyspace.positions),
      is_irregular_(!cursor_.ahead.empty() ||
                    std::ranges::any_of(page.transactions, &MergedCommits::is_split)),
      page_ends_(page_starts_) {
  for (const MergedCommits& transaction : page.transactions) {
    for (size_t i = 0; i < transaction.commits.size(); ++i) {
      const watch::Commit& commit = transaction.commits[i];
      if (transaction.is_ahead[i]) continue;
      page_ends_[commit.slot.value()] = commit.position;
      versions_[commit.slot] = std::max(versions_[commit.slot], commit.version);
    }
  }
  for (const auto& [transaction, move] : page.moves) moved_.insert(move.directory);
  for (const FileEvent& event : page.events) {
    if (event.type == EventType::kRemove && S_ISDIR(event.file_type)) {
      places_[event.ino] = event.place;
    }
  }
}

// --- reading directories -------------------------------------------------------------------------

Status EventLocator::LoadDirectory(Ino directory, const std::optional<client::Record>& header) {
  if (header && cursor_.root == kRootIno) {  // everything is inside, so only the path is needed
    const std::optional<Place> place = DirectoryHistory(directory, {}, header).place();
    if (place) places_[directory] = *place;
    return {};
  }
  const bool may_move_in_page = is_irregular_ || moved_.contains(directory);
  if (!header && !may_move_in_page && places_.contains(directory)) return {};
  const SlotId slot = slots_.Of(keys::Header(directory));
  if (slot.value() >= page_ends_.size()) return CursorOfAnotherCluster();
  const watch::Origin& origin = cursor_.keyspace.origin;
  std::optional<DirectoryHistory> history = source_.hints.FindHistory(origin, directory);
  if (!history || history->version() != (header ? header->version : 0)) {
    const bool ends_in_page = header && header->version <= versions_[slot];
    history.emplace(directory, slot, header, ends_in_page ? page_ends_[slot.value()] : UINT64_MAX);
  }
  const std::vector<uint64_t>& from = header && !may_move_in_page ? page_ends_ : page_starts_;
  RETURN_IF_ERROR(history->ReadBackTo(source_.watcher, from[slot.value()]));
  source_.hints.KeepHistory(origin, directory, *history);
  if (const std::optional<Place> place = history->place()) places_[directory] = *place;
  histories_.emplace(directory, *std::move(history));
  return {};
}

Status EventLocator::LoadAncestors(std::set<Ino> directories) {
  while (!directories.empty()) {
    std::vector<Ino> level;
    std::vector<Bytes> wanted;
    while (!directories.empty() && level.size() < state::kMultiGetKeysMax) {
      const Ino directory = directories.extract(directories.begin()).value();
      if (!loaded_.insert(directory).second) continue;
      level.push_back(directory);
      wanted.push_back(keys::Header(directory));
    }
    if (level.empty()) break;
    ASSIGN_OR_RETURN(const auto records, source_.ctx.kv.MultiGet(wanted));
    for (size_t i = 0; i < level.size(); ++i) {
      RETURN_IF_ERROR(LoadDirectory(level[i], records[i]));
      const auto place = places_.find(level[i]);
      if (place != places_.end()) directories.insert(place->second.parent);
    }
  }
  return {};
}

Status EventLocator::Prefetch() {
  std::set<Ino> directories;
  for (const FileEvent& event : page_.events) {
    directories.insert({event.place.parent, event.old_place.parent});
  }
  return LoadAncestors(std::move(directories));
}

Result<std::string> EventLocator::PathOf(const Place& place) {
  RETURN_IF_ERROR(LoadAncestors({place.parent}));
  std::vector<std::string_view> names = {place.name};
  for (Ino directory = place.parent; directory != kRootIno;) {
    const auto above = places_.find(directory);
    if (above == places_.end() || names.size() > places_.size()) return std::string();
    names.push_back(above->second.name);
    directory = above->second.parent;
  }
  std::string path;
  for (; !names.empty(); names.pop_back()) path.append("/").append(names.back());
  return path;
}

// --- judging -------------------------------------------------------------------------------------

// The transaction's commit in the slot that lists the directory's moves, or null.
const watch::Commit* EventLocator::CommitBeside(Ino directory,
                                                const MergedCommits* transaction) const {
  if (transaction == nullptr || transaction->is_split) return nullptr;
  const SlotId slot = slots_.Of(keys::Header(directory));
  const auto commit = std::ranges::find(transaction->commits, slot, &watch::Commit::slot);
  return commit == transaction->commits.end() ? nullptr : &*commit;
}

// Leaves out the parents from before the cursor. Empty: they are not known.
Result<std::vector<Ino>> EventLocator::ParentsAt(Ino directory, const MergedCommits* transaction,
                                                 bool is_locked) {
  RETURN_IF_ERROR(LoadAncestors({directory}));
  const auto found = histories_.find(directory);
  if (found == histories_.end()) {
    const auto place = places_.find(directory);
    return place == places_.end() ? std::vector<Ino>() : std::vector{place->second.parent};
  }
  const DirectoryHistory& history = found->second;
  uint64_t from = cursor_.keyspace.positions[history.slot().value()];
  if (const watch::Commit* const commit = CommitBeside(directory, transaction)) {
    return history.Parents(from,
                           is_locked ? commit->position : history.DecidedBy(commit->position));
  }
  // A move that was delivered ahead of the cursor is in the departures too.
  while (transaction != nullptr &&
         cursor_.ahead.contains({history.slot(), history.NextMove(from)})) {
    from = history.NextMove(from);
  }
  return history.Parents(from, UINT64_MAX);
}

// `is_ordered`: the transaction follows the directory's own moves before the cursor.
bool EventLocator::MayHaveLeftAfter(Ino directory, const MergedCommits* transaction,
                                    bool is_ordered) const {
  const Departures& departures = cursor_.departures;
  // A part without the rest of its transaction may be older than any fence.
  if (transaction != nullptr && transaction->is_split) return departures.has_any;
  if (is_ordered && !departures.IsCoarse()) return false;
  if (departures.waiting.contains(directory)) return true;
  if (!departures.fenced.contains(directory)) return false;
  return transaction == nullptr ||
         std::ranges::none_of(transaction->commits, [&](const watch::Commit& commit) {
           return IsDecision(commit) && departures.IsBeyondFence(commit.slot, commit.position);
         });
}

Result<bool> EventLocator::MayBeInside(Ino directory, const MergedCommits* transaction,
                                       bool is_locked) {
  if (cursor_.root == kRootIno) return true;
  std::set<Ino> seen;
  for (std::vector<Ino> open = {directory}; !open.empty(); is_locked = false) {
    const Ino next = open.back();
    open.pop_back();
    if (next == cursor_.root) return true;
    if (!seen.insert(next).second) continue;
    const watch::Commit* const commit = CommitBeside(next, transaction);
    const bool is_ordered = commit != nullptr && IsDecision(*commit);
    if (MayHaveLeftAfter(next, transaction, is_ordered)) return true;
    if (next == kRootIno) continue;
    ASSIGN_OR_RETURN(const std::vector<Ino> parents, ParentsAt(next, transaction, is_locked));
    if (parents.empty()) return true;
    open.insert(open.end(), parents.begin(), parents.end());
  }
  return false;
}

Result<bool> EventLocator::StaysInside(Ino directory) {
  for (std::set<Ino> seen = {kRootIno}; directory != cursor_.root;) {
    if (!seen.insert(directory).second) return false;
    ASSIGN_OR_RETURN(const std::vector<Ino> parents, ParentsAt(directory, nullptr, false));
    if (parents.size() != 1) return false;
    directory = parents.front();
  }
  return true;
}

Result<bool> EventLocator::IsWatched(const FileEvent& event, const MergedCommits& transaction) {
  if (event.ino == cursor_.root) return true;
  ASSIGN_OR_RETURN(const bool is_inside,
                   MayBeInside(event.place.parent, &transaction, LocksParent(event)));
  if (is_inside || event.old_place.own() || event.old_place.parent == event.place.parent) {
    return is_inside;
  }
  return MayBeInside(event.old_place.parent, &transaction);
}

Status EventLocator::Pass(size_t index) {
  Departures& departures = cursor_.departures;
  const auto [begin, end] = page_.moves.equal_range(index);
  for (auto each = begin; each != end && cursor_.root != kRootIno; ++each) {
    const DirectoryMove& move = each->second;
    ASSIGN_OR_RETURN(const bool was_inside, MayBeInside(move.from));
    ASSIGN_OR_RETURN(const bool stays_inside, StaysInside(move.to));
    if (was_inside && !stays_inside) departures.Add(move.directory, move.to);
  }
  page_.transactions[index].Advance(cursor_);
  departures.Pass(cursor_.keyspace.positions);
  if (!departures.NeedsFence()) return {};
  if (fence_.empty()) {
    ASSIGN_OR_RETURN(fence_, source_.ReadEnds());
  }
  departures.SetFence(fence_, cursor_.keyspace.positions);
  return {};
}

}  // namespace metaring::fusefs
