// SPDX-License-Identifier: Apache-2.0
//
// Contention: the prefixes of one slot on which no lease is granted for now.
//
// A prefix that is recalled again soon after a grant is held off, for a time that grows. A
// request that stopped waiting for a recall reserves its keys until its retry, so that no holder
// can starve it. Both only affect speed and fairness, never safety.
#ifndef METARING_KVNODE_LEASE_CONTENTION_H_
#define METARING_KVNODE_LEASE_CONTENTION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "kvnode/lease/access.h"

namespace metaring::lease {

// One caller.
class Contention {
 public:
  void NoteGrant(ByteView prefix);
  void NoteRecall(const Bytes& prefix, int64_t now_ns);
  void Reserve(const Access& access, int64_t now_ns);
  bool Allows(const Caller& caller, const Want& want, int64_t now_ns) const;
  // Drops what has ended.
  void Prune(int64_t now_ns);

 private:
  static constexpr size_t kPrefixesMax = 512;
  static constexpr size_t kReservedMax = 64;

  struct Recalls {
    int count = 0;  // one write that recalls many holders counts once
    bool granted_since = true;
    int64_t last_ns = 0;
  };
  struct Reserved {
    Span span = {};
    bool is_write = false;
    Caller caller = {};
    int64_t until_ns = 0;
  };

  void ReserveSpan(Reserved reserved);

  std::map<Bytes, Recalls, std::less<>> recalls_;
  std::vector<Reserved> reserved_;
  int64_t all_reserved_until_ns_ = 0;  // when `reserved_` overflows
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_CONTENTION_H_
