// SPDX-License-Identifier: Apache-2.0
//
// A Transfer gives one peer everything that it lacks of one local slot. It is the one mechanism
// behind anti-entropy, `kvctl repair`, moves and the refill of a replaced disk. Records travel in
// one direction only; the peer runs its own transfer for the other.
//
// It narrows the difference step by step, and stops at the first step that finds none:
//
//   1. the roots of the two digest trees, which needs no data
//   2. their leaves
//   3. ranges of 32 keys from the leaves that differ
//   4. single keys of the ranges that differ
//   5. the records of the keys that differ
//
// Steps 3 to 5 repeat for one bounded batch of keys at a time.
#ifndef METARING_KVNODE_EVENTUAL_TRANSFER_H_
#define METARING_KVNODE_EVENTUAL_TRANSFER_H_

#include <cstdint>
#include <deque>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller. The slot must stay in the layout while it exists.
class Transfer {
 public:
  enum class State : uint8_t {
    kReady,    // Step has something to do
    kWaiting,  // for the peer
    kDone,     // the peer has on disk everything that the local replica had at the start
    kFailed,
  };

  Transfer(Context& context, Scope scope, NodeId peer)
      : context_(context), scope_(scope), peer_(peer) {}
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;
  ~Transfer() { context_.exchange.Cancel({call_}); }

  // Does a bounded amount of work.
  void Step();

  State state() const { return state_; }
  // Whether the next step sends records.
  bool HasRecordsToSend() const { return !to_send_.empty(); }
  size_t bytes_in_flight() const { return state_ == State::kWaiting ? last_bytes_ : 0; }
  uint64_t records_sent() const { return records_sent_; }
  uint64_t bytes_sent() const { return bytes_sent_; }

 private:
  SlotHead Head();
  void Compare();
  void OnCompared(const CompareReply& reply);
  void CollectBatch();
  void OfferRanges();
  void OnRangesCompared(const RangesReply& reply);
  void SendRecords();
  bool Accept(const SlotReply* reply);
  void Sent(size_t bytes);

  Context& context_;
  const Scope scope_;
  const NodeId peer_;
  State state_ = State::kReady;
  CallId call_ = 0;
  quorum::Stamp started_ = 0;  // 0 tells the peer that this replica is not intact
  std::vector<Leaf> leaves_at_start_;
  quorum::Actor peer_actor_ = 0;  // 0 until the first reply
  uint64_t leaves_ = 0;           // a bit for each leaf that differs; 0 once all were walked
  Bytes cursor_;                  // the key at which the next batch starts
  std::vector<KeyedDigest> batch_;
  uint64_t batch_leaves_ = 0;  // the leaves that batch_ was selected from
  size_t range_keys_ = 0;      // keys in each range that batch_ is offered in
  std::deque<Bytes> to_send_;
  bool was_refused_ = false;  // some records were; the others still go
  size_t last_bytes_ = 0;
  uint64_t records_sent_ = 0;
  uint64_t bytes_sent_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_TRANSFER_H_
