// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/staging.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/client/compression.h"

namespace metaring::client {
namespace {

// Other clients' writes queue behind what is in flight, because a node has one log.
constexpr size_t kPieceBytesMax = 256 << 10;
constexpr size_t kPiecesInFlightMax = 4;

bool IsToBeStaged(const Op& op) {
  return op.may_stage && !op.value.empty();
}

// Stages the values of one transaction. One caller.
class Stager {
 public:
  Stager(const Transaction& transaction, const KeyspaceOptions& options, const StageCall& stage)
      : transaction_(transaction), options_(options), stage_(stage) {}

  // Returns the transaction with ids in place of values. No request is in flight afterwards.
  Result<Transaction> Run() {
    while (outcome_ && ops_.size() < transaction_.then_ops.size()) {
      SendPiece();
      if (in_flight_.size() == kPiecesInFlightMax) AwaitOldest();
    }
    while (!in_flight_.empty()) AwaitOldest();
    RETURN_IF_ERROR(outcome_);
    return Transaction{transaction_.compares, std::move(ops_), transaction_.else_reads,
                       transaction_.request_id, transaction_.frees_space};
  }

  // If this request fails, the leader drops the values later.
  void Drop() {
    if (ids_.empty()) return;
    stage_({.key = key_, .dropped = std::move(ids_)}, [](const Result<uint64_t>& /*outcome*/) {});
  }

 private:
  struct Piece {
    std::vector<size_t> ops;
    std::shared_ptr<fiber::Cancellable> call;
    Result<uint64_t> first;  // set before `ended`
    fiber::Baton ended;
  };

  void SendPiece() {
    state::StageRequest request{.frees_space = transaction_.frees_space};
    std::vector<size_t> ops;
    for (size_t bytes = 0; ops_.size() < transaction_.then_ops.size();) {
      const Op& op = transaction_.then_ops[ops_.size()];
      if (!IsToBeStaged(op)) {
        ops_.push_back(op);
        continue;
      }
      bytes += op.value.size();
      if (bytes > kPieceBytesMax && !ops.empty()) break;
      request.values.push_back(EncodedFor(options_, op.value));
      ops.push_back(ops_.size());
      key_ = ops_.emplace_back().key = op.key;
    }
    request.key = key_;
    Piece& piece = in_flight_.emplace_back();
    piece.ops = std::move(ops);
    piece.call = stage_(std::move(request), [&piece](Result<uint64_t> first) {
      piece.first = std::move(first);
      piece.ended.Post();
    });
  }

  void AwaitOldest() {
    Piece& piece = in_flight_.front();
    {
      std::optional<fiber::CancelScope> scope;
      if (piece.call != nullptr) scope.emplace(*piece.call);
      piece.ended.Wait();
    }
    if (piece.first) {
      uint64_t id = *piece.first;
      for (const size_t op : piece.ops) ops_[op].staged = ids_.emplace_back(id++);
    } else if (outcome_) {
      outcome_ = Fail(piece.first.error());
    }
    in_flight_.pop_front();
  }

  const Transaction& transaction_;
  const KeyspaceOptions& options_;
  const StageCall& stage_;
  Bytes key_;            // of any staged value
  std::vector<Op> ops_;  // the transaction's, as far as they are sent
  std::deque<Piece> in_flight_;
  std::vector<uint64_t> ids_;
  Status outcome_;
};

}  // namespace

void StagingPace::Note(const Transaction& transaction, const Result<TransactReply>& reply,
                       TimePoint began, TimePoint now) {
  constexpr std::chrono::seconds kPause{30};
  constexpr size_t kMeasuredBytesMin = 512 << 10;
  size_t bytes = 0;
  for (const Op& op : transaction.then_ops) bytes += op.value.size();
  if (bytes < kMeasuredBytesMin) return;
  const auto millis = static_cast<size_t>((now - began) / std::chrono::milliseconds(1)) + 1;
  const MutexLock lock(mutex_);
  bytes_per_second_ = reply ? 1000 * bytes / millis : 0;
  measured_at_ = now;
  if (!reply && WantsStaging(transaction)) paused_until_ = now + kPause;
}

StagingLimits StagingPace::LimitsAt(TimePoint now) const {
  constexpr std::chrono::seconds kRateAgeMax{10};
  constexpr size_t kStagedBytesMin = 2 << 20;
  constexpr size_t kStagedBytesMax = 16 << 20;
  const MutexLock lock(mutex_);
  const bool is_fast = now - measured_at_ < kRateAgeMax && bytes_per_second_ >= 2 * kStagedBytesMin;
  if (!is_fast || now < paused_until_) return {};
  return {.bytes_min = kStagedBytesMin, .bytes_max = std::min(bytes_per_second_, kStagedBytesMax)};
}

bool WantsStaging(const Transaction& transaction) {
  return std::ranges::any_of(transaction.then_ops, IsToBeStaged);
}

Result<TransactReply> TransactStaged(const Transaction& transaction, const KeyspaceOptions& options,
                                     const StageCall& stage, const CommitCall& commit) {
  Stager stager(transaction, options, stage);
  const Result<Transaction> staged = stager.Run();
  Result<TransactReply> reply =
      staged ? commit(*staged) : Result<TransactReply>(Fail(staged.error()));
  if (!reply || !reply->succeeded) stager.Drop();
  return reply;
}

}  // namespace metaring::client
