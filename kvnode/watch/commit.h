// SPDX-License-Identifier: Apache-2.0
//
// What a watcher asks for and what it receives, as plain values.
//
// Each slot of a watched keyspace numbers the commands that change it: 1, 2, 3, ... That number is
// the position of the command's Commit. Commits of one slot arrive in that order. There is no order
// across slots.
#ifndef METARING_KVNODE_WATCH_COMMIT_H_
#define METARING_KVNODE_WATCH_COMMIT_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/state/change_list.h"
#include "kvnode/state/codec.h"

namespace metaring::watch {

inline constexpr size_t kPrefixesMax = 16;
inline constexpr size_t kPrefixBytesMax = 4096;

struct Filter {
  std::vector<Bytes> prefixes{};  // a key must start with one of them; empty: every key
  // Values that take more bytes than this as stored are left out. Negative: all values are.
  int64_t value_bytes_max = state::kValueBytesMax;
  bool previous_values = false;
  // Deliver every part of a cross-slot transaction, even one without a matching change.
  bool all_parts = false;
  // A Watcher decompresses the values of a batch. If not, they stay in their codec.
  bool decoded = true;
};

using ChangeType = state::ChangeKind;

// The net effect of one command on one key. Deleting a missing key is no change.
struct Change {
  ChangeType type = ChangeType::kPut;
  uint32_t index = 0;  // among all changes of the commit, including those that do not match
  Bytes key{};
  uint64_t version = 0;
  // Of a put. It is absent if the filter left it out. A value over 8 KiB is also absent if the key
  // has changed again, in which case a later change follows.
  std::optional<state::Encoded> value{};
  uint64_t previous_version = 0;  // 0: the key did not exist
  // With Filter::previous_values. Absent over 8 KiB, and past 4 MiB of them in one commit.
  std::optional<state::Encoded> previous_value{};
};

using Part = state::TxnPart;
using ChainHash = state::ChainHash;  // identifies the history of a slot up to a position

// The matching changes of one command. A commit is never split across batches.
struct Commit {
  SlotId slot{};
  uint64_t position = 0;
  uint64_t version = 0;  // of the records that it wrote
  std::optional<Part> part{};
  std::vector<Change> changes{};  // in the order of the command's operations
  ChainHash previous_hash = 0;    // of the position before it
  ChainHash hash = 0;
};

// How far a slot was read.
struct Progress {
  SlotId slot{};
  uint64_t position = 0;  // every commit up to it was delivered or did not match
  bool at_end = true;     // the slot had no later commit when it was read
  ChainHash hash = 0;     // of `position`
};

struct SlotHash {
  SlotId slot{};
  uint64_t position = 0;
  ChainHash hash = 0;
};

struct Batch {
  std::vector<Commit> commits{};
  std::vector<Progress> progress{};  // of the slots that advanced; it applies after `commits`
  std::vector<SlotHash> starts{};    // where slots were read from, also those that did not advance
};

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_COMMIT_H_
