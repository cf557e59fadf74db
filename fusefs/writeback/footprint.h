// SPDX-License-Identifier: Apache-2.0
//
// Footprint: which kinds of keys a transaction uses, and whether a buffer can decide it alone.
#ifndef METARING_FUSEFS_WRITEBACK_FOOTPRINT_H_
#define METARING_FUSEFS_WRITEBACK_FOOTPRINT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/inode.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs::writeback {

enum class KeyKind : uint8_t {
  kPlace,   // under "/HOME/0/"; a write lease on that prefix covers it
  kBlock,   // covered by the lease on its file's record, where every access starts
  kShared,  // the volume's own keys, and any others; never leased
};

struct KeyClass {
  KeyKind kind = KeyKind::kShared;
  Ino home = {};  // kPlace
};
KeyClass Classify(ByteView key);

// One of the volume's two usage counters.
bool IsUsageKey(ByteView key);

// A compare of a key that never exists. It only selects a transaction's home slot.
bool IsAnchor(const client::Compare& compare);

// The size of a transaction's writes.
struct Extent {
  size_t bytes = 0;
  size_t ops = 0;
  size_t guards = 0;  // compares that go into the batch or into its replay
  size_t places = 0;  // an upper limit on its slots and fences
};

struct Footprint {
  std::vector<Ino> homes = {};      // the existing places that it compares or writes
  std::optional<Ino> created = {};  // the directory that it creates; not in `homes`
  Extent extent = {};
  // It writes, uses a place, and compares only keys of places.
  bool is_bufferable = false;
  bool counts_usage = false;
  // It only updates shared keys, as a session's renewal does, and so depends on no other change.
  bool is_independent = false;
};
Footprint FootprintOf(const client::Transaction& transaction);

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_FOOTPRINT_H_
