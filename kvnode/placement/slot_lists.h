// SPDX-License-Identifier: Apache-2.0
//
// The form in which maps and reports store and send a ByKeyspace. Every number is a varint.
//
//   list  = group...
//   group = count keyspace... count slot...
//   slot  = id                      in a list of SlotSet
//         | id count node...        in a list of SlotNodes
//
// Example: slots 3 and 7 of keyspace 1, as a SlotSet, are 01 01 | 02 03 07.
#ifndef METARING_KVNODE_PLACEMENT_SLOT_LISTS_H_
#define METARING_KVNODE_PLACEMENT_SLOT_LISTS_H_

#include <string_view>

#include "kvnode/base/bytes.h"
#include "kvnode/base/result.h"
#include "kvnode/placement/by_keyspace.h"

namespace metaring::placement {

Bytes EncodeSlotList(const ByKeyspace<SlotSet>& list);
Bytes EncodeSlotList(const ByKeyspace<SlotNodes>& list);

// kInvalidArgument, naming `field`, if the bytes are malformed, a group is empty, or a keyspace or
// a slot is listed twice.
Result<ByKeyspace<SlotSet>> DecodeSlotSets(std::string_view field, ByteView bytes);
Result<ByKeyspace<SlotNodes>> DecodeSlotNodes(std::string_view field, ByteView bytes);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_SLOT_LISTS_H_
