// SPDX-License-Identifier: Apache-2.0
//
// ReadSession remembers which version of each key a client has read or written, so that a read can
// be checked for read-your-writes and monotonic reads (Terry et al., 1994).
//
// It is bounded. When it is full, the keys with the oldest stamps are dropped and `floor` rises to
// their stamp. A read of a key that it does not know must then include every write up to `floor`.
//
// A token is the session as ASCII text. The Python client uses the same format.
//
//   token = "1." floor "." weak ("." key)*        numbers are lowercase hexadecimal
//   key   = hash "-" stamp ("-" actor "-" counter)*
//   weak  = "1" if the session has written at level one, else "0"
//   hash  = xxh3 of the key, with the keyspace's id as the seed
//
// Example, with one key of an lww keyspace: 1.0.1.9e3779b97f4a7c15-6245f1c3a2b10
#ifndef METARING_KVNODE_CLIENT_EVENTUAL_READ_SESSION_H_
#define METARING_KVNODE_CLIENT_EVENTUAL_READ_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/state/versions.h"

namespace metaring::client {

inline constexpr size_t kSessionKeysMax = 16'384;
inline constexpr size_t kSessionTokenBytesMax = 4096;

inline uint64_t KeyHash(KeyspaceId keyspace, ByteView key) {
  return Xxh3(key, keyspace.value());
}

// Thread-safe.
class ReadSession {
 public:
  enum class Verdict : uint8_t {
    kCurrent,  // the record includes everything that the session has seen of the key
    kBehind,   // it lacks a version that the session has seen
    kUnknown,  // the session may have seen the key, but has dropped it
  };
  // What the session has seen of one key.
  struct Seen {
    uint64_t stamp = 0;
    std::vector<state::Dot> dots = {};

    bool IsIn(const state::Record& record) const;
  };
  Verdict Check(uint64_t key_hash, const state::Record& record) const;
  // Empty if it does not know the key.
  Seen SeenOf(uint64_t key_hash) const;

  void NoteRead(uint64_t key_hash, const state::Record& record);
  void NoteWrite(uint64_t key_hash, const state::Written& written, bool at_level_one);

  bool empty() const;
  // Whether it has made a write that a quorum read may miss.
  bool is_weak() const;
  // No lower than any stamp that the session has seen of the key.
  uint64_t StampOf(uint64_t key_hash) const;

  // At most kSessionTokenBytesMax: the newest keys that fit, and a floor for the others.
  std::string Token() const;
  // Adds what another session has seen. kInvalidArgument, and nothing changes, if it is no token.
  Status Merge(std::string_view token);

 private:
  void Note(uint64_t key_hash, uint64_t stamp, const std::vector<state::Dot>& dots)
      REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::unordered_map<uint64_t, Seen> keys_ GUARDED_BY(mutex_);
  std::set<std::pair<uint64_t, uint64_t>> by_stamp_ GUARDED_BY(mutex_);  // stamp and hash of each
  uint64_t floor_ GUARDED_BY(mutex_) = 0;
  bool weak_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EVENTUAL_READ_SESSION_H_
