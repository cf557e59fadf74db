// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/link_forecast.h"

namespace metaring::fusefs {

void LinkForecast::NoteDeleted(const Inode& stored) {
  if (IsHardLinked(stored)) ++names_lost_[stored.ino];
}

ImportResult LinkForecast::Predict(const ImportEntry& entry, const Inode& stored,
                                   ImportResult replaced, ImportResult kept) {
  const bool is_link = !entry.link_to.empty();
  if (is_link) {
    const auto first = kept_.find(entry.link_to);
    if (first != kept_.end() && first->second == stored.ino) {
      return {.outcome = ImportOutcome::kUnchanged};
    }
  } else if (kept.object.ino == stored.ino &&
             stored.nlink <= entry.nlink + names_lost_[stored.ino]) {
    kept_[entry.path] = stored.ino;
    return kept;
  }
  if (replaced.outcome == ImportOutcome::kFailed) {
    kept_[entry.path] = stored.ino;
  } else if (!is_link && S_ISREG(entry.mode) && entry.size > 0 &&
             entry.content == ImportContent::kCompare) {
    awaiting_content_.push_back(stored.ino);
  } else {
    ++names_lost_[stored.ino];
  }
  return replaced;
}

void LinkForecast::EndBatch() {
  for (const Ino ino : awaiting_content_) ++names_lost_[ino];
  awaiting_content_.clear();
}

}  // namespace metaring::fusefs
