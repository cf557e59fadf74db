// SPDX-License-Identifier: Apache-2.0
//
// EmbeddedKv: one keyspace of the embedded form. Reads go to a View of the store; writes are
// checked against the current state, then committed through the CommitQueue.
#ifndef METARING_KVNODE_CLIENT_EMBEDDED_EMBEDDED_KV_H_
#define METARING_KVNODE_CLIENT_EMBEDDED_EMBEDDED_KV_H_

#include <atomic>
#include <functional>
#include <map>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/embedded/commit_queue.h"
#include "kvnode/client/encoded_kv.h"
#include "kvnode/state/log_time.h"
#include "kvnode/state/machine.h"

namespace metaring::client {

// What the keyspaces of one embedded form share. Thread-safe, but for `machine`, which is used by
// whoever applies (the CommitQueue sees to it that this is one thread at a time).
struct EmbeddedCore {
  EmbeddedCore(log::Log& log_in, store::Store& store_in, const Clock& clock_in,
               uint64_t truncate_bytes, CommitLeader leader)
      : log(log_in),
        store(store_in),
        clock(clock_in),
        truncate_every_bytes(truncate_bytes),
        queue(log_in, store_in, leader) {}

  log::Log& log;
  store::Store& store;
  const Clock& clock;
  state::Machine machine;
  state::LogTimes log_times;
  const uint64_t truncate_every_bytes;
  std::atomic<bool> truncating{false};
  std::atomic<uint64_t> next_upload{FirstUploadId()};
  Mutex pace_mutex;
  state::LogPace pace GUARDED_BY(pace_mutex);
  // Makes the directory one that may hold history and TTLs; null without a directory.
  std::function<Status()> extend_directory;
  std::atomic<bool> is_extended{false};  // commands carry WriteTerms
  Mutex extend_mutex;                    // held while the directory is extended
  // A keyspace has no timer that is due before `due_ms`.
  struct NextTimer {
    int64_t due_ms = 0;
    uint64_t changes = 0;  // counts the commands that have set a timer
  };
  Mutex timers_mutex;
  std::map<KeyspaceId, NextTimer> next_timers GUARDED_BY(timers_mutex);
  CommitQueue queue;  // last: its thread uses the others

  // Random, so that the ids of different processes do not overlap. Two values with one id would
  // share their chunks.
  static uint64_t FirstUploadId();
  // Lets go of the part of the log that the store has flushed, when it is worth a few file
  // operations.
  void TruncateLog();
  Status Extend();
};

// Thread-safe. There is no background thread: each call first logs the expiries that are due.
class EmbeddedKv : public EncodedKv {
 public:
  EmbeddedKv(EmbeddedCore& core, KeyspaceId keyspace, bool is_restored = false)
      : core_(core), scope_{SlotId{0}, keyspace}, is_restored_(is_restored) {}

  Result<std::optional<Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<ScanPage> Scan(const ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, state::Encoded value,
                       const std::optional<RequestId>& request_id) override;
  Result<bool> Delete(ByteView key, const std::optional<RequestId>& request_id) override;
  Result<TransactReply> Transact(const Transaction& transaction) override;

  // In embedded_history.cc.
  Result<uint64_t> PutExpiring(ByteView key, state::Encoded&& value, int64_t ttl_ms) override;
  Result<HistoryPage> History(const HistoryRequest& request) override;
  Result<state::ExportPage> ExportVersions(const state::ExportRequest& request) override;
  Status ImportVersions(std::vector<KeyVersion>&& versions) override;
  // Makes it the policy of later writes and trims to it, unless a newer one is in force.
  Status AdoptPolicy(const HistoryPolicy& policy);

 private:
  template <typename Body>
  Result<TransactReply> Commit(const Body& body, log::SpaceUse use);
  Result<TransactReply> CommitValid(const Transaction& transaction);
  // The answer to a transaction whose compare fails now: a read, with no need for the log.
  Result<std::optional<TransactReply>> AnswerIfFailed(const Transaction& transaction);
  Result<uint64_t> Store(ByteView key, state::Encoded value,
                         const std::optional<RequestId>& request_id, int64_t ttl_ms);
  Result<state::ChunkedHead> Upload(ByteView value);

  // The time alone, since the policy is in the store. Empty until the directory is extended.
  state::WriteTerms Terms() const;
  Result<state::WriteTerms> TermsOfReads(const store::View& view) const;
  // Logs the expiries and trims that are due.
  Status CatchUp();
  void SetTtl(Record& record) const;

  EmbeddedCore& core_;
  const state::Scope scope_;
  const bool is_restored_;  // a restore is filling it, so nothing is trimmed
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EMBEDDED_EMBEDDED_KV_H_
