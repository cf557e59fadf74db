// SPDX-License-Identifier: Apache-2.0
//
// Terms with an id. Raft identifies an entry by its index and term, which is sound only if each
// term has one leader. A node that starts from an old copy of its disk has forgotten its votes, so
// it can help to elect a second one. A candidate therefore puts a random id into the low bits of
// its term. Two elections then have different terms whatever any disk has forgotten, except with a
// probability of 2^-28, and log matching tells their entries apart.
//
//   term = election << 28 | id
//
// Such a term is an ordinary Raft term: a candidate may choose any term above its current one.
// A term below 2^28 has no id and is the election's number. Releases up to 0.2.0 use only those.
#ifndef METARING_KVNODE_RAFT_TERM_H_
#define METARING_KVNODE_RAFT_TERM_H_

#include <cstdint>

#include "kvnode/base/random.h"
#include "kvnode/raft/ids.h"

namespace metaring::raft {

inline constexpr int kTermIdBits = 28;

constexpr bool HasId(Term term) {
  return term.value() >> kTermIdBits != 0;
}

// The number of the term's election, which operators see as the term.
constexpr uint64_t ElectionOf(Term term) {
  return HasId(term) ? term.value() >> kTermIdBits : term.value();
}

// A term of the election after that of `term`. Its id is a function of both arguments.
inline Term NextTermWithId(Term term, uint64_t seed) {
  const uint64_t id = Random(Random(seed).Next() ^ term.value()).Next() >> (64 - kTermIdBits);
  return Term((ElectionOf(term) + 1) << kTermIdBits | id);
}

}  // namespace metaring::raft

#endif  // METARING_KVNODE_RAFT_TERM_H_
