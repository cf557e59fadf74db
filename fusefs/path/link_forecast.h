// SPDX-License-Identifier: Apache-2.0
//
// LinkForecast corrects the previews of a dry run for hard-linked files of the volume.
//
// An import gives a file a new inode if it has more names in the volume than in the source. By
// then the import may have deleted or replaced some of those names. A preview still sees them, so
// this class counts them. Its memory grows with the number of hard-linked files that change.
#ifndef METARING_FUSEFS_PATH_LINK_FORECAST_H_
#define METARING_FUSEFS_PATH_LINK_FORECAST_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "fusefs/ops/import.h"

namespace metaring::fusefs {

// One caller, who follows the order of a real import.
class LinkForecast {
 public:
  void NoteDeleted(const Inode& stored);
  // The result of an entry whose preview `replaced` takes its name away from `stored`. `kept` is
  // its preview with an unlimited nlink.
  ImportResult Predict(const ImportEntry& entry, const Inode& stored, ImportResult replaced,
                       ImportResult kept);
  void EndBatch();

 private:
  std::map<Ino, uint32_t> names_lost_;
  std::vector<Ino> awaiting_content_;  // each loses a name at the end of the batch
  std::map<std::string, Ino> kept_;    // first names that keep their inode
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_LINK_FORECAST_H_
