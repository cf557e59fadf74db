// SPDX-License-Identifier: Apache-2.0
//
// Holder: the client's side of one lease session. Replies and the time go in; heartbeats, long
// polls and recalled leases come out.
//
// The holder names each lease before it asks for it. A recall that overtakes the grant therefore
// finds the lease pending and cancels it, and the recall of an unknown lease is released at once.
#ifndef METARING_KVNODE_LEASE_HOLDER_H_
#define METARING_KVNODE_LEASE_HOLDER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "kvnode/lease/protocol.h"

namespace metaring::lease {

// A node, as the driver numbers them.
using Peer = size_t;

class Routes {
 public:
  virtual ~Routes() = default;
  // The likely leader of the slot, preferably none of `tried`.
  virtual Peer Choose(SlotId slot, std::span<const Peer> tried) = 0;
  // Nothing if the node at HOST:PORT is not worth asking.
  virtual std::optional<Peer> Find(const std::string& address) = 0;
};

// Also keeps a reclaim within one frame.
inline constexpr size_t kHolderBytesMax = size_t{16} << 20;

struct HolderOptions {
  int64_t term_ms = 20'000;
  size_t bytes_max = kHolderBytesMax;
  int64_t idle_ms = 300'000;  // unused leases and slots are given up after one to two of these
};

// One caller.
class Holder {
 public:
  enum class Request : uint8_t { kRead, kTransaction };
  // One request that may bring a lease.
  struct Ticket {
    SlotId slot = {};
    uint64_t raft_term = 0;
    std::vector<Terms> asks = {};
    LeasePtr held = nullptr;  // then nothing is asked
    // Of a read: until when a read lease that it brings is valid without being logged.
    std::optional<int64_t> provisional_until_ns = std::nullopt;
  };
  struct Renewal {
    Peer peer = 0;
    int64_t sent_ns = 0;
    std::vector<Report> reports = {};
  };
  struct Output {
    std::vector<Renewal> renewals = {};   // each is answered by Renewed
    std::vector<Peer> waits = {};         // each is answered by Woken
    std::vector<LeasePtr> recalled = {};  // each is answered by Release
  };
  struct Counts {
    uint64_t granted = 0;
    uint64_t refused = 0;
    uint64_t recalled = 0;
    uint64_t lost = 0;
  };

  // `routes` outlives it.
  Holder(const HolderOptions& options, Routes& routes);

  // --- Requests ---

  // Starts to register in the slot, unless that is done. Returns until when a request should wait
  // for the registration; nothing if it should not.
  std::optional<int64_t> Join(SlotId slot, int64_t now_ns);
  // Call it before the request is sent.
  Ticket Begin(SlotId slot, std::span<const Want> wants, Request request, int64_t now_ns);
  // `granted`: from the reply; nothing if there was none, or if a new lease is of no use. Returns
  // the lease that covers the request, or null.
  LeasePtr End(const Ticket& ticket, std::optional<uint64_t> granted, int64_t now_ns);
  // A write of `key` may still be applied. Recalls the leases on it and starts a new epoch.
  void Doubt(SlotId slot, ByteView key);
  uint64_t epoch() const { return epoch_; }
  // The longest held prefix of `key` with at least `prefix_bytes_min` bytes, or null.
  LeasePtr Find(SlotId slot, ByteView key, size_t prefix_bytes_min, Mode mode) const;
  void Release(uint64_t id, int64_t now_ns);
  // Releases everything and leaves all slots; `slots()` is 0 when that is over.
  void Close(int64_t now_ns);

  // --- Nodes ---

  Output Take(int64_t now_ns);
  // When Take has something next, at the latest.
  int64_t wake_at_ns() const { return wake_at_ns_; }
  // `answers` is empty if the call failed.
  void Renewed(const Renewal& renewal, std::span<const Answer> answers, int64_t now_ns);
  // Nothing: the call failed.
  void Woken(Peer peer, const std::optional<std::vector<Notice>>& notices, int64_t now_ns);

  size_t leases() const { return records_.size(); }
  size_t bytes() const { return bytes_; }
  size_t slots() const { return slots_.size(); }
  const Counts& counts() const { return counts_; }
  // The smallest grant of space among the leaders of its slots; 0 before the first renewal.
  uint64_t granted_bytes() const;

 private:
  static constexpr int64_t kNever = INT64_MAX;

  struct Record {
    std::shared_ptr<Lease> lease = nullptr;
    uint64_t epoch = 0;
    int askers = 0;        // requests in flight that ask for it
    bool doubted = false;  // the leader may have granted it without the holder knowing
  };
  enum class Phase : uint8_t { kJoining, kReclaiming, kLive, kLeaving, kRefused };
  struct Slot {
    Phase phase = Phase::kJoining;
    int64_t since_ns = 0;  // of kJoining, kLeaving and kRefused
    uint64_t serial = 0;
    uint64_t token = 0;
    uint64_t raft_term = 0;  // grants of other terms are ignored
    Lease::Deadline deadline = nullptr;
    std::array<std::map<ByteView, Record*>, 2> by_prefix = {};  // read leases, write leases
    std::vector<uint64_t> released = {};                        // not reported yet
    std::set<uint64_t> provisional = {};  // held leases that are not known to be logged
    bool used = true;

    std::optional<Peer> peer = std::nullopt;
    std::vector<Peer> tried = {};
    std::optional<int64_t> failing_since_ns = std::nullopt;
    bool in_flight = false;  // one report at a time, so that answers arrive in order
    int64_t due_ns = 0;
    std::optional<int64_t> granted_bytes = std::nullopt;  // as of the last renewal
  };
  struct Poll {
    bool in_flight = false;
    int64_t not_before_ns = 0;
  };
  // Allows the clocks of holder and leader to differ in rate by an eighth.
  static int64_t SafelyValidNs(int64_t valid_ns) { return valid_ns / 8 * 7; }
  static size_t ModeIndex(Mode mode) { return mode == Mode::kWrite ? 1 : 0; }

  void Due(Slot& slot, int64_t at_ns);
  int64_t provisional_ns() const { return ProvisionalMs(options_.term_ms) * kNanosPerMs; }
  void ConfirmSoon(Slot& slot, int64_t now_ns);
  void Confirmed(Slot& slot, std::span<const uint64_t> ids, int64_t now_ns);
  void Hold(Record& record, const Ticket& ticket, int64_t now_ns);
  Record* Ask(SlotId id, Slot& slot, const Want& want);
  // Forgets the lease. `tell_at_ns`: when the leader hears of it at the latest; nothing: never.
  void Drop(Record& record, std::optional<int64_t> tell_at_ns);
  void Recall(Record& record);
  void DropPending(Slot& slot);
  void Recalled(SlotId id, Slot& slot, std::span<const uint64_t> ids);
  void Lose(SlotId id, Slot& slot);
  void MakeRoom();
  void GiveUpIdle(int64_t now_ns);

  Report ReportOf(SlotId id, Slot& slot) const;
  void Answered(const Renewal& renewal, SlotId id, Slot& slot, const Answer& answer,
                int64_t now_ns);
  void TryElsewhere(Slot& slot, Peer failed, const std::string& ask, int64_t now_ns);
  void StartPolls(int64_t now_ns, Output& output);

  const HolderOptions options_;
  Routes& routes_;
  uint64_t last_id_ = 0;  // of leases and serials
  uint64_t epoch_ = 0;
  bool closed_ = false;
  std::map<uint64_t, Record> records_;
  std::map<SlotId, Slot> slots_;
  std::map<Peer, Poll> polls_;
  std::vector<LeasePtr> recalled_;
  size_t bytes_ = 0;
  size_t recalled_bytes_ = 0;  // the part of `bytes_` that is about to be released
  int64_t beat_at_ns_ = 0;
  int64_t sweep_at_ns_ = 0;
  int64_t wake_at_ns_ = kNever;
  Counts counts_;
};

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_HOLDER_H_
