// SPDX-License-Identifier: Apache-2.0
//
// Marks let nodes notice that a peer runs on an old copy of its disk. Such a peer has forgotten
// what it acknowledged, and cannot tell by itself. Both engines send a Mark with every message, and
// keep a HeardMark for every peer.
//
// Within an era a log only grows, and each position is written by one process. So a peer is an old
// copy if its log was shorter at its start than it was heard to be, or if its list of starts names
// another writer for the position that was heard.
//
//   starts     = (process(u64 LE) opened(u64 LE))*                   oldest first
//   heard mark = era process opened durable writer, each a varint
//
// Example: a node heard process 7 at position 500. The starts (7, 100) (8, 500) (9, 900) agree with
// that. The starts (7, 100) (8, 300) (9, 900) show that process 8 began on an old copy.
#ifndef METARING_KVNODE_LOG_MARK_H_
#define METARING_KVNODE_LOG_MARK_H_

#include <cstddef>
#include <cstdint>
#include <tuple>

#include "kvnode/base/bytes.h"

namespace metaring::log {

inline constexpr size_t kStartBytes = 16;
inline constexpr size_t kStartsBytesMax = 64 * kStartBytes;

// How far the sender's log has come.
struct Mark {
  uint64_t era = 0;      // rises whenever the node learns that it has lost data
  uint64_t process = 0;  // random
  uint64_t opened = 0;   // the end of the log when this process started
  uint64_t durable = 0;  // stays at `opened` until this process's start is durable
  Bytes starts{};        // from cluster version 3 on, until the receiver has accepted a mark

  auto Fields() { return std::tie(era, process, opened, durable, starts); }
};

// Appends a start, and drops the oldest one beyond kStartsBytesMax.
void AddStart(Bytes& starts, uint64_t process, uint64_t opened);

enum class MarkVerdict : uint8_t {
  kKnown,
  kAdvanced,
  // Behind an earlier mark of the same process: a late message, or a virtual machine that was
  // reverted with its memory. Only the sender can tell which.
  kBehind,
  kOldCopy,  // or a late message of an earlier process
};

// The furthest that a peer's log is known to have come. One caller.
class HeardMark {
 public:
  // Only kAdvanced changes it.
  MarkVerdict Hear(const Mark& mark);

  uint64_t era() const { return era_; }
  uint64_t durable() const { return durable_; }
  // The process that wrote the log up to durable(); 0: unknown.
  uint64_t writer() const { return writer_; }

  void AppendTo(Bytes& out) const;
  static HeardMark Parse(Reader& reader);

 private:
  bool IsContinuedBy(const Mark& mark) const;

  uint64_t era_ = 0;
  uint64_t process_ = 0;
  uint64_t opened_ = 0;
  uint64_t durable_ = 0;
  uint64_t writer_ = 0;
};

}  // namespace metaring::log

#endif  // METARING_KVNODE_LOG_MARK_H_
