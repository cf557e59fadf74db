// SPDX-License-Identifier: Apache-2.0
//
// A file's record moves with a rename or a link. If the slot that it has left goes back to an older
// state, the file has two records. They share its blocks, so removing one name would erase the
// content of the other.
#ifndef METARING_FUSEFS_CHECK_DUPLICATE_INODES_H_
#define METARING_FUSEFS_CHECK_DUPLICATE_INODES_H_

#include <vector>

#include "fusefs/check/survey.h"

namespace metaring::fusefs {

// Of records that share blocks, the repair keeps the newest that has a name. Others are left to the
// operator: they are different files if the inode number counter has gone back.
std::vector<Problem> FindDuplicateInodes(const Survey& survey, bool with_mends);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CHECK_DUPLICATE_INODES_H_
