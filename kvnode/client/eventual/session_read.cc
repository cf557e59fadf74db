// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/eventual/session_read.h"

#include <numeric>
#include <utility>

#include "kvnode/client/eventual/call_chain.h"
#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {
namespace {

bool IsLwwVersion(const state::Record& record) {
  return record.version != 0 && (!record.versions || record.versions->dots.empty());
}

// Its steps follow each other, so its members need no lock.
class SessionRead final : public CallChain, public std::enable_shared_from_this<SessionRead> {
 public:
  using Answers = std::vector<std::optional<state::Record>>;

  SessionRead(std::shared_ptr<ReadSession> session, KeyspaceId keyspace, std::vector<Bytes> keys,
              ReadAtLevel read, RecordsDone done, Purges purges)
      : session_(std::move(session)),
        keyspace_(keyspace),
        keys_(std::move(keys)),
        read_(std::move(read)),
        done_(std::move(done)),
        purges_(purges),
        answers_(keys_.size()),
        pending_(keys_.size()) {
    std::iota(pending_.begin(), pending_.end(), size_t{0});
  }

  void ReadAt(Consistency level) {
    std::vector<Bytes> keys;
    keys.reserve(pending_.size());
    for (const size_t i : pending_) {
      keys.push_back(keys_[i]);
      if (level == Consistency::kAll)
        seen_before_.push_back(session_->SeenOf(KeyHash(keyspace_, keys_[i])));
    }
    Add(read_(std::move(keys), level, [self = shared_from_this(), level](Result<Answers> answers) {
      if (answers) return self->Answered(level, *std::move(answers));
      self->Failed(std::move(answers).error());
    }));
  }

 private:
  void Answered(Consistency level, Answers answers) {
    const std::vector<size_t> asked = std::exchange(pending_, {});
    quorum_suffices_ = level == Consistency::kQuorum && !session_->is_weak();
    for (size_t n = 0; n < asked.size(); ++n) {
      const size_t i = asked[n];
      answers_[i] = std::move(answers[n]);
      const state::Record absent;
      const state::Record& record = answers_[i] ? *answers_[i] : absent;
      if (level == Consistency::kAll) {
        const bool is_conclusive = purges_ == Purges::kReported || IsLwwVersion(record);
        if (!is_conclusive || seen_before_[n].IsIn(record)) continue;
        return done_(Fail(BehindSession({ErrorCode::kUnavailable, "no current replica has it"})));
      }
      const ReadSession::Verdict verdict = session_->Check(KeyHash(keyspace_, keys_[i]), record);
      if (verdict != ReadSession::Verdict::kCurrent) pending_.push_back(i);
      if (verdict == ReadSession::Verdict::kBehind) quorum_suffices_ = false;
    }
    if (pending_.empty()) return Finish();
    raised_ = true;
    ReadAt(level == Consistency::kOne ? Consistency::kQuorum : Consistency::kAll);
  }

  void Failed(Error error) {
    if (!raised_ || !IsLevelUnmet(error)) return done_(Fail(std::move(error)));
    if (quorum_suffices_) return Finish();
    done_(Fail(BehindSession(std::move(error))));
  }

  void Finish() {
    for (size_t i = 0; i < keys_.size(); ++i) {
      if (answers_[i]) session_->NoteRead(KeyHash(keyspace_, keys_[i]), *answers_[i]);
    }
    done_(std::move(answers_));
  }

  const std::shared_ptr<ReadSession> session_;
  const KeyspaceId keyspace_;
  const std::vector<Bytes> keys_;
  const ReadAtLevel read_;
  const RecordsDone done_;
  const Purges purges_;

  Answers answers_;
  std::vector<size_t> pending_;  // indexes of the keys without an accepted answer
  // From before they were read at `all`. Other threads can advance the session meanwhile.
  std::vector<ReadSession::Seen> seen_before_;
  bool raised_ = false;
  // The session has dropped all pending keys, and a quorum, which has all its writes, has answered.
  bool quorum_suffices_ = false;
};

}  // namespace

std::shared_ptr<fiber::Cancellable> ReadInSession(std::shared_ptr<ReadSession> session,
                                                  KeyspaceId keyspace, std::vector<Bytes> keys,
                                                  Consistency level, ReadAtLevel read,
                                                  RecordsDone done, Purges purges) {
  auto steps = std::make_shared<SessionRead>(std::move(session), keyspace, std::move(keys),
                                             std::move(read), std::move(done), purges);
  steps->ReadAt(level);
  return steps;
}

Error BehindSession(Error unmet) {
  unmet.message =
      "the reachable replicas may lack a version that this session has seen; wait for the missing "
      "nodes, or read without the session (" +
      unmet.message.substr(0, unmet.message.find(';')) + ")";
  return unmet;
}

}  // namespace metaring::client
