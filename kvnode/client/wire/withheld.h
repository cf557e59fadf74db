// SPDX-License-Identifier: Apache-2.0
//
// Merged replicas can give a key more bytes of siblings than fit into one reply. The node then
// withholds the newest, and lists each as an entry of Versions::others with version 0. A read of
// such a record fails unless its caller has asked for a partial one.
#ifndef METARING_KVNODE_CLIENT_WIRE_WITHHELD_H_
#define METARING_KVNODE_CLIENT_WIRE_WITHHELD_H_

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/state/versions.h"

namespace metaring::client {

inline bool IsWithheld(const state::Record& sibling) {
  return sibling.version == 0;
}

// `record` is as a node sent it.
inline bool HasWithheld(const state::Record& record) {
  return record.versions && std::ranges::any_of(record.versions->others, IsWithheld);
}

// kTooBig if siblings were withheld. `subject` names the key in the message.
inline Status CheckNoneWithheld(const state::Record& record, std::string_view subject) {
  if (!HasWithheld(record)) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("{} has {} concurrent values, which exceed 16 MiB together; read the "
                          "oldest with `kvctl get --partial` or GetPartialSiblings, save them, and "
                          "delete them with the context of that read",
                          subject, record.versions->others.size() + 1));
}

inline Status CheckNoneWithheld(const state::ScanItem& item) {
  if (!HasWithheld(item.record)) return {};
  return CheckNoneWithheld(item.record, fmt::format("key '{}'", Escaped(item.key)));
}

// Leaves the values that the record's context covers.
inline void DropWithheld(state::Record& record) {
  if (!HasWithheld(record)) return;
  auto versions = std::make_shared<state::Versions>(*record.versions);
  std::erase_if(versions->others, IsWithheld);
  record.versions = std::move(versions);
}

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_WIRE_WITHHELD_H_
