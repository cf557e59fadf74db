// SPDX-License-Identifier: Apache-2.0
//
// LinkNames finds the names that the hard-linked files of a page had when they changed. Such a file
// does not record its names. A name that was inside the watched tree is in one of three places:
//
//   - It is still in the tree, which is searched.
//   - It was removed or renamed, which the page or the change lists after it show.
//   - It is below a directory that has moved, which they show too. That directory is searched.
#ifndef METARING_FUSEFS_EVENTS_LINK_NAMES_H_
#define METARING_FUSEFS_EVENTS_LINK_NAMES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "fusefs/events/event_locator.h"

namespace metaring::fusefs {

// For one page.
inline constexpr size_t kLinkSearchEntriesMax = 100'000;
inline constexpr size_t kLinkSearchListingsMax = 2000;
inline constexpr size_t kLinkSearchCommitsMax = 20'000;

// For one page. One caller. All arguments outlive it.
class LinkNames {
 public:
  LinkNames(const PageSource& source, EventLocator& locator, const EventPage& page);

  // Call it once, while the cursor is before the page.
  Status Search();
  // A name of the file of event `index` that may have been inside. A Place without a parent: the
  // search reached a limit. Nothing: the file was outside.
  Result<std::optional<Place>> NameAt(size_t index, const MergedCommits& transaction);

 private:
  // A name, and the index of the event that gave or took it. SIZE_MAX: no event of the page did.
  struct Name {
    Place place;
    size_t index = SIZE_MAX;
  };

  bool WasGained(Ino file, const Place& place, size_t from, size_t to) const;
  void NoteLoss(const FileEvent& event, size_t index);
  Status NoteMove(Ino directory, Ino old_parent);
  Status NoteCommit(const watch::Commit& commit);
  void NoteEntry(Ino file, const Place& place, bool is_inside);
  Status CheckHint(Ino file);
  Status SearchBelow(Ino top);
  Status ReadAhead();

  const PageSource& source_;
  EventLocator& locator_;
  const EventPage& page_;
  std::set<Ino> wanted_;         // files that are not in `inside_`
  std::map<Ino, Place> inside_;  // a name in the present tree that the page did not give
  std::multimap<Ino, Name> candidates_;
  std::multimap<Ino, Name> gained_;
  std::set<Ino> tops_;  // directories to search, including those in `searched_`
  std::set<Ino> searched_;
  std::vector<uint64_t> read_to_;  // by slot
  size_t entries_ = 0;
  size_t listings_ = 0;
  uint64_t commits_ = 0;
  bool is_cut_short_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_LINK_NAMES_H_
