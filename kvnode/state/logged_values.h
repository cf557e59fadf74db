// SPDX-License-Identifier: Apache-2.0
//
// Tells the store where the log holds the large values of a command (store::Txn::NoteLogged).
#ifndef METARING_KVNODE_STATE_LOGGED_VALUES_H_
#define METARING_KVNODE_STATE_LOGGED_VALUES_H_

#include <type_traits>
#include <vector>

#include "kvnode/base/disk.h"
#include "kvnode/state/machine.h"

namespace metaring::state {

// In the order in which they are encoded.
template <typename Body>
std::vector<ByteView> ValuesOf(const Body& body) {
  std::vector<ByteView> values;
  if constexpr (std::is_same_v<Body, Transaction>) {
    for (const Op& op : body.then_ops) values.emplace_back(op.value);
  } else if constexpr (std::is_same_v<Body, Prepare> || std::is_same_v<Body, Decide>) {
    values = ValuesOf(body.part);
  } else if constexpr (std::is_same_v<Body, StageChunk>) {
    values.emplace_back(body.data);
  } else if constexpr (std::is_same_v<Body, StageValues>) {
    for (const Encoded& each : body.values) values.emplace_back(each.value);
  } else if constexpr (std::is_same_v<Body, Restore>) {
    for (const KeyVersion& each : body.versions) values.emplace_back(each.value);
  }
  return values;
}

// `encoded` is the command that has `values`, and ends at `end` in the log.
void NoteLoggedValues(store::Txn& txn, ByteView encoded, const FilePlace& end,
                      const std::vector<ByteView>& values);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_LOGGED_VALUES_H_
