// SPDX-License-Identifier: Apache-2.0
//
// Files that lost content, and content that lost its file. A repair keeps the surviving bytes in
// the root, under a name that warns of them, so that no program reads them as the original file.
#ifndef METARING_FUSEFS_CHECK_LOST_CONTENT_H_
#define METARING_FUSEFS_CHECK_LOST_CONTENT_H_

#include <string>
#include <vector>

#include "fusefs/check/survey.h"

namespace metaring::fusefs {

// A new name in the root for what has lost its own.
std::string FoundName(Ino ino);

// The part of FindProblems that compares inodes with their content.
std::vector<Problem> FindLostContent(const Context& ctx, const Survey& survey, bool with_mends);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_LOST_CONTENT_H_
