// SPDX-License-Identifier: Apache-2.0
//
// Coordinates gets and scans. A request may span slots, and it is answered when each of them has
// met the level. All reachable replicas are asked at once, so a slow one delays nobody; at ONE, a
// node that holds the slot asks only itself.
//
// Read repair follows a get: the local replica merges every answer, and then sends its record to
// the replicas whose answers differed.
#ifndef METARING_KVNODE_EVENTUAL_READS_H_
#define METARING_KVNODE_EVENTUAL_READS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "kvnode/eventual/votes.h"

namespace metaring::eventual {

struct ReadResult {
  quorum::Record record{};
  quorum::Stamp settled = 0;
  bool is_damaged = false;  // GetRemains only: values may be missing
};

struct ScanResult {
  std::map<Bytes, quorum::Record> records{};  // with tombstones; all are below `next`
  Bytes next{};                               // empty: the range is exhausted
};

// One caller. Callbacks may start further requests.
class Reads {
 public:
  explicit Reads(Context& context) : context_(context) {}

  // The arguments are valid, and `keys` and `slots` are not empty.
  void Get(const KeyspaceLayout& keyspace, placement::Consistency level, std::vector<Bytes> keys,
           Done<std::vector<ReadResult>> done, bool with_history = false);
  // As Get, but damaged records do not fail it once every replica has answered. The result then has
  // all values of the key that are left.
  void GetRemains(const KeyspaceLayout& keyspace, placement::Consistency level, Bytes key,
                  Done<std::vector<ReadResult>> done);
  // `range` has no slots yet.
  void Scan(KeyspaceId keyspace, placement::Consistency level, const std::vector<SlotId>& slots,
            ReadRequest range, Done<ScanResult> done);

  void Tick();
  // Answers that were given under another epoch no longer count.
  void OnLayout(bool epoch_changed);
  size_t size() const { return requests_.size(); }

 private:
  // The share of one slot in a request.
  struct Part {
    Scope scope{};
    std::vector<size_t> keys{};  // indexes into Request::keys
    Votes votes{};
    bool asks_all = false;
    uint64_t generation = 0;   // of the answers in `votes`
    quorum::Stamp purged = 0;  // in that generation
    quorum::Stamp settled = 0;
    std::map<NodeId, std::vector<uint64_t>> digests{};  // of the answers, for read repair
  };
  struct Request {
    placement::Consistency level = placement::Consistency::kOne;
    std::vector<Part> parts{};
    std::vector<Bytes> keys{};
    std::vector<ReadResult> results{};
    ReadRequest range{};
    ScanResult scan{};
    Done<std::vector<ReadResult>> got{};
    Done<ScanResult> scanned{};
    bool accepts_damage = false;
    bool answered = false;  // it only waits for further replies to repair
    Timer timer{};
    size_t timed_bytes = 0;  // the size of the replies that the timer allows for
    std::vector<CallId> calls{};
  };

  void Start(Request request);
  void Restart(uint64_t id, Request& request);
  void Ask(uint64_t id, Request& request);
  void AllowForOthers(Request& request, const ReadReply& reply, int64_t local_ms) const;
  void OnReply(uint64_t id, NodeId node, const std::vector<size_t>& parts, ReadReply& reply);
  void TakeAnswer(Request& request, Part& part, NodeId node, SlotAnswer& answer);
  void Decide(uint64_t id);
  Error Explain(const Request& request, const Part& part, const quorum::Tally& tally) const;
  void Answer(Request& request, std::optional<Error> error);
  void Finish(uint64_t id);
  void Repair(const Request& request, const Part& part);

  Context& context_;
  uint64_t next_id_ = 0;
  std::map<uint64_t, Request> requests_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_READS_H_
