// SPDX-License-Identifier: Apache-2.0
//
// Finds the slots that lost rows when a damaged store was replaced by a copy of its readable pages.
// They become unfilled, so that a lost key is an error and never "not found". The other slots go on
// serving, which matters where they are the only replica.
#ifndef METARING_KVNODE_EVENTUAL_LOST_ROWS_H_
#define METARING_KVNODE_EVENTUAL_LOST_ROWS_H_

#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// Call it with the first map, before any replica serves.
void UnfillLostSlots(Context& context, const std::vector<store::LostRange>& lost);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_LOST_ROWS_H_
