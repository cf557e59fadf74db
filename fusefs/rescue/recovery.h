// SPDX-License-Identifier: Apache-2.0
//
// Recovery: writes the files of a rescue entry into a directory tree, usually the mount.
//
// It never changes or removes an existing file, because that may hold another client's work. If a
// path exists, the result is a copy of it with the rescued changes, named PATH.rescued. A file
// that is incomplete, or that was written under locks, gets such a name too.
#ifndef METARING_FUSEFS_RESCUE_RECOVERY_H_
#define METARING_FUSEFS_RESCUE_RECOVERY_H_

#include <functional>
#include <string>
#include <vector>

#include "fusefs/rescue/manifest.h"

namespace metaring::fusefs::rescue {

Result<Manifest> ReadManifest(const std::string& entry);

struct Recovered {
  enum class Outcome : uint8_t {
    kWhole,    // all of its content is there
    kCopy,     // the rescued changes over a copy of the existing file
    kPartial,  // only the rescued ranges; the rest reads as zeros
    kSkipped,  // a removal, a special file, a directory that exists, or no content at all
  };
  std::string path;  // that was written, relative to the tree
  Outcome outcome = Outcome::kWhole;
  bool has_gap = false;  // kCopy: the existing file was too short, so some bytes read as zeros
  bool may_lack_stored_bytes = false;   // it was merged from several items
  bool lacks_attributes = false;        // its owner, mode, mtime or an xattr could not be set
  std::vector<std::string> links = {};  // further hard links that were created
};

// Reports each item, and goes on after an error. Follows no symbolic link below `tree`. Fails only
// if it cannot start, or cannot make its results durable.
Status Recover(const std::string& entry, const std::string& tree,
               const std::function<void(const Item&, const Result<Recovered>&)>& report);

}  // namespace metaring::fusefs::rescue

#endif  // METARING_FUSEFS_RESCUE_RECOVERY_H_
