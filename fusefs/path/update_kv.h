// SPDX-License-Identifier: Apache-2.0
//
// UpdateKv: the Kv on which one update by path runs. It adds two guarantees to an operation of
// fusefs/ops without changing that operation.
//
// A version condition. Every operation compares the version of the record that it changes. A
// transaction that does not compare the version which the caller expects is not sent.
//
// At most once. The store remembers the outcome of a transaction under its request id, in the slot
// of its first key. A repeated request is planned again, perhaps on another node and for another
// directory, so each transaction starts with a compare of an *anchor* key that depends only on the
// request id and is never written. An operation that loses a race needs another transaction, so
// attempt n uses an id derived from the request id and n. All executions of a request go through
// the same attempts in order, and stop at the first that succeeded or was closed. An execution
// that ends in an error *closes* the next attempt with a transaction that cannot succeed. That
// either reveals an earlier success or prevents a later one.
//
// A long truncation commits in steps. The attempt before its first step announces that by failing
// at its last compare. The last step is an attempt too, so a repeat can tell whether it finished.
#ifndef METARING_FUSEFS_PATH_UPDATE_KV_H_
#define METARING_FUSEFS_PATH_UPDATE_KV_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/ops/file_version.h"
#include "fusefs/ops/ops.h"
#include "fusefs/path/contended_keys.h"
#include "kvnode/client/passing_kv.h"

namespace metaring::fusefs {

struct UpdateOptions {
  // kStale unless the object has this FileVersion.
  std::optional<uint64_t> if_version = {};
  // The update is applied at most once under this id.
  std::optional<client::RequestId> request_id = {};
  // For updates of content and attributes: kConflict if the path leads to another file.
  std::optional<Ino> if_ino = {};
  // Set by Files::SetAttr: the requested size.
  std::optional<int64_t> final_size = {};
};

// One caller.
class UpdateKv final : public client::PassingKv {
 public:
  UpdateKv(client::Kv& kv, const UpdateOptions& options, ContendedKeys& contended)
      : PassingKv(kv), options_(options), contended_(contended) {}

  // Checks the version condition on the object that the update is about, now and at the commit.
  Status Require(const Context& ctx, const Node& node);

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;

  // Whether this or an earlier execution has changed something.
  bool committed() const { return committed_; }
  bool condition_failed() const { return condition_failed_; }
  // The record version of `node` if it is stored exactly as this execution wrote it, else 0.
  uint64_t WrittenVersion(const Context& ctx, const Node& node);

  // For an execution that has failed without a commit. True: an earlier one was applied. False:
  // none was, and none will be.
  Result<bool> Close();
  // For an update that was applied, perhaps by an earlier execution. kUnknownOutcome if it is a
  // long truncation that has not reached its last step.
  Status CheckFinished();

 private:
  struct Expected {
    Bytes key;
    uint64_t version = 0;
  };
  Error ConditionFailed();
  bool MeetsCondition(const client::Transaction& transaction) const;
  bool AwaitsTurn(const client::Transaction& transaction) const;
  Result<client::TransactReply> TransactOnce(const client::Transaction& transaction);
  Result<client::TransactReply> SendAttempt(client::Transaction transaction, bool closes);
  uint64_t VersionIfAsWritten(const Bytes& key);

  const UpdateOptions options_;
  ContendedKeys& contended_;
  std::optional<Expected> expected_;
  std::vector<client::Op> written_;  // the object records of the last commit
  uint64_t attempt_ = 0;             // the first whose outcome is unknown
  bool has_steps_ = false;           // a long truncation was announced, and is not known to be over
  bool committed_ = false;
  bool is_own_commit_ = false;  // known not to be the outcome of an earlier execution
  bool condition_failed_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_PATH_UPDATE_KV_H_
