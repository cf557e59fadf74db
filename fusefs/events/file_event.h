// SPDX-License-Identifier: Apache-2.0
//
// FileEvent: one change of a volume's tree, as a plain value.
#ifndef METARING_FUSEFS_EVENTS_FILE_EVENT_H_
#define METARING_FUSEFS_EVENTS_FILE_EVENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// The values are those of files.thrift.
enum class EventType : uint8_t { kCreate = 1, kChange = 2, kRename = 3, kRemove = 4 };

struct FileEvent {
  EventType type = EventType::kCreate;
  Ino ino = {};
  uint32_t file_type = 0;  // S_IFMT bits
  // Parent and name at the time of the event. The root is its own parent and has no name. The
  // parent is zero for a change of a hard-linked file none of whose names was found.
  Place place = {};
  // Of a rename. Until it is located, a change has the place from before its transaction here.
  Place old_place = {};
  // Of a change: "content", "mode", "owner", "mtime" and "xattrs", in this order.
  std::vector<std::string> changed = {};

  // From the root of the volume, by where the parent is at delivery. Empty if that is unknown.
  std::string path = {};
  std::string old_path = {};
  std::string cursor = {};  // resumes after this event
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_EVENTS_FILE_EVENT_H_
