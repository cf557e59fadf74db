// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/transactions.h"

#include <algorithm>
#include <chrono>
#include <memory>

#include "kvnode/base/check.h"
#include "kvnode/base/random.h"
#include "kvnode/state/read.h"

namespace metaring::server {

using cluster::SlotStep;
using state::Applied;
using state::Transaction;
using state::TransactReply;
using state::TxnId;
using state::TxnState;
using txn::Coordinator;
using txn::Message;

namespace {

// Between two attempts of a transaction; doubles.
constexpr uint64_t kLostPauseNanosMin = 1'000'000;
constexpr uint64_t kLostPauseNanosMax = 32'000'000;

void SleepUntil(const Clock& clock, std::optional<int64_t> at_ns) {
  const int64_t left = at_ns.value_or(0) - clock.MonotonicNanos();
  fiber::SleepFor(std::chrono::nanoseconds(std::max<int64_t>(left, 0)));
}

// Makes the decision fail at compare `place`, unless an earlier compare of the home fails. The home
// has compare 0. Replicas apply the verdict kFailed without evaluating locked keys, and that cannot
// change while released nodes replay the same log. So this asks for a commit, which waits for the
// locks, and adds a compare that never holds.
void FailAt(uint32_t place, state::Decide& decide) {
  decide.verdict = state::Decide::Verdict::kCommit;
  decide.part.then_ops.clear();
  decide.places.erase(std::ranges::upper_bound(decide.places, place), decide.places.end());
  std::vector<state::Compare>& compares = decide.part.compares;
  compares.resize(decide.places.size());
  CHECK(!compares.empty());
  state::Compare never;
  never.kind = state::Compare::Kind::kVersion;
  never.key = compares.front().key;
  never.version = UINT64_MAX;
  compares.push_back(std::move(never));
  decide.places.push_back(place);
}

}  // namespace

// -------------------------------------------------------------------------------------------------
// Attempts: one transaction until it is settled everywhere, on a fiber of its own. Answers come on
// any thread into a list, from which the fiber takes them.

class Transactions::Attempts : public std::enable_shared_from_this<Attempts> {
 public:
  Attempts(Transactions& all, const TransactionGround& ground, std::vector<TransactionPart> parts,
           TransactionBudget::Share share)
      : all_(all), ground_(ground), parts_(std::move(parts)), share_(std::move(share)) {}

  void ReturnShare() { all_.budget_.Return(share_); }

  Result<TransactReply> Await() {
    answered_.Wait();
    return std::move(reply_);
  }

  void Go() {
    const int64_t began_ns = Now();
    const auto born = static_cast<uint64_t>(all_.parts_.clock.WallNanos());
    id_ = all_.NewId(born);
    while (const std::optional<TxnId> floor = Try()) {
      if (Now() - began_ns >= all_.Limits().patience_ns) {
        return Answer(Fail(ErrorCode::kBusy,
                           "the transaction kept conflicting with other transactions and was not "
                           "applied; try again"));
      }
      // As old as before, unless that is too old.
      id_ = all_.NewId(std::max(id_.born, floor->born + 1));
      LetOthersPass();
    }
  }

 private:
  struct Arrived {
    size_t lane = 0;
    SlotId from;
    Result<Applied> answer;
    std::optional<int64_t> logged_since_ns;
  };

  int64_t Now() const { return all_.parts_.clock.MonotonicNanos(); }

  // The older transaction that aborted this one needs a few steps to take the locks and decide.
  void LetOthersPass() {
    const auto step_ns = static_cast<uint64_t>(all_.step_nanos_.load());
    pause_ns_ = std::clamp(2 * pause_ns_, std::max(kLostPauseNanosMin, 4 * step_ns),
                           std::max(kLostPauseNanosMax, 8 * step_ns));
    fiber::SleepFor(std::chrono::nanoseconds(pause_ns_ / 2 + id_.unique % (pause_ns_ / 2)));
  }

  // Nothing: it is answered. Else another one has aborted this attempt; the next is above that.
  std::optional<TxnId> Try() {
    std::vector<Coordinator::Participant> others;
    for (size_t i = 1; i < parts_.size(); ++i) others.push_back({parts_[i].slot, parts_[i].places});
    Coordinator coordinator({id_, parts_.front().slot}, std::move(others), Now(), all_.Limits(),
                            met_);
    bool told = false;
    const auto tell = [&] {
      const auto& outcome = coordinator.outcome();
      if (told || !outcome || outcome->lost) return;
      told = true;
      Answer(outcome->reply);
    };
    while (!coordinator.over()) {
      tell();
      const std::vector<txn::Task> tasks = coordinator.Take(Now());
      in_flight_ += tasks.size();
      for (const txn::Task& task : tasks) Send(task);
      if (in_flight_ == 0) {
        SleepUntil(all_.parts_.clock, coordinator.wake_at_ns());
        continue;
      }
      for (Arrived& each : TakeArrived()) {
        --in_flight_;
        if (each.answer && each.logged_since_ns) all_.NoteStep(Now() - *each.logged_since_ns);
        if (!each.answer && each.answer.error().code == ErrorCode::kUnavailable) {
          all_.budget_.NoteStalled(share_, ground_.GroupOf(each.from));
        }
        coordinator.Answered(Now(), each.lane, std::move(each.answer));
      }
    }
    tell();
    if (told) return std::nullopt;
    return coordinator.outcome()->floor;
  }

  void Answer(Result<TransactReply> reply) {
    reply_ = std::move(reply);
    answered_.Post();
    fiber::SleepFor(std::chrono::nanoseconds(0));  // who waits for it goes first
  }

  void Send(const txn::Task& task) {
    const bool is_logged = task.message.kind == Message::Kind::kOwn &&
                           task.command.kind != txn::Command::Kind::kForget;
    const auto since_ns = is_logged ? std::optional(Now()) : std::nullopt;
    const auto done = [self = shared_from_this(), lane = task.lane, slot = task.message.to,
                       since_ns](Result<Applied> answer) {
      self->Arrive({lane, slot, std::move(answer), since_ns});
    };
    const SlotSteps& steps = all_.parts_.steps;
    if (task.message.kind != Message::Kind::kOwn) {
      if (IsFollowedAtOnce(task)) {
        steps.Do(all_.StepOf(ground_, task.message), [](const Result<Applied>& /*answer*/) {});
        return done(Applied());
      }
      return steps.Do(all_.StepOf(ground_, task.message), done);
    }
    const int64_t log_time_nanos = steps.WallNanos();
    const TransactionPart& part = parts_[task.lane];
    const auto step_of = [&](const auto& body) {
      return CommandOf(ground_, part.slot, log_time_nanos, body);
    };
    switch (task.command.kind) {
      case txn::Command::Kind::kPrepare: {
        SlotStep step = step_of(state::Prepare{id_, parts_.front().slot, part.part});
        step.uses_reserve = state::MayUseReserve(part.part);
        if (part.claim) step.leases = lease::AccessOf(part.part, *part.claim);
        return steps.Do(std::move(step), done);
      }
      case txn::Command::Kind::kDecide: {
        SlotStep step = step_of(DecideOf(task.command));
        step.uses_reserve = state::MayUseReserve(part.part);
        const bool commits = task.command.verdict == state::Decide::Verdict::kCommit;
        return steps.Propose(std::make_shared<const SlotStep>(std::move(step)), done,
                             commits ? part.proof : LeaseProof());
      }
      case txn::Command::Kind::kSettle:
        return steps.Do(step_of(state::Settle{id_, task.command.commit}), done);
      case txn::Command::Kind::kForget:
        all_.ForgetSoon(ground_, part.slot, id_);
        return done(Applied());
    }
  }

  // The lane's own command directly follows the Settle of a transaction that it has aborted. If it
  // waited for the reply, a younger transaction would take the freed locks each time. Should that
  // Settle fail, the locks are met again, and the next one is awaited.
  bool IsFollowedAtOnce(const txn::Task& task) {
    const std::pair victim(task.lane, task.message.txn);
    if (task.message.kind == Message::Kind::kInquire) {
      if (task.message.flag) settles_of_victims_.try_emplace(victim, 0);
      return false;
    }
    const auto settles = settles_of_victims_.find(victim);
    return settles != settles_of_victims_.end() && ++settles->second == 1;
  }

  state::Decide DecideOf(const txn::Command& command) const {
    state::Decide decide;
    decide.id = id_;
    decide.verdict = command.verdict;
    for (size_t i = 1; i < parts_.size(); ++i) decide.others.push_back(parts_[i].slot);
    decide.places = parts_.front().places;
    decide.part = parts_.front().part;
    if (command.verdict == state::Decide::Verdict::kFailed) FailAt(command.failed_compare, decide);
    return decide;
  }

  void Arrive(Arrived arrived) {
    fiber::Baton* waiter = nullptr;
    {
      const MutexLock lock(mutex_);
      arrived_.push_back(std::move(arrived));
      waiter = std::exchange(waiter_, nullptr);
    }
    if (waiter != nullptr) waiter->Post();
  }

  // At least one.
  std::vector<Arrived> TakeArrived() {
    fiber::Baton baton;
    bool waits = false;
    {
      const MutexLock lock(mutex_);
      waits = arrived_.empty();
      if (waits) waiter_ = &baton;
    }
    if (waits) baton.Wait();
    const MutexLock lock(mutex_);
    return std::exchange(arrived_, {});
  }

  Transactions& all_;
  const TransactionGround ground_;
  const std::vector<TransactionPart> parts_;
  TransactionBudget::Share share_;
  TxnId id_;  // of this attempt
  txn::Meetings met_;
  std::map<std::pair<size_t, TxnId>, int> settles_of_victims_;  // by lane and victim
  uint64_t pause_ns_ = 0;
  size_t in_flight_ = 0;
  Result<TransactReply> reply_;  // before answered_
  fiber::Baton answered_;

  Mutex mutex_;
  std::vector<Arrived> arrived_ GUARDED_BY(mutex_);
  fiber::Baton* waiter_ GUARDED_BY(mutex_) = nullptr;
};

// -------------------------------------------------------------------------------------------------
// Transactions

// It rises slowly and falls quickly, so that a failover, which does leave abandoned locks, hardly
// delays their removal. A sample that a race loses does not matter.
void Transactions::NoteStep(int64_t nanos) {
  constexpr int64_t kStepNanosMax = 250'000'000;
  const int64_t before = step_nanos_.load();
  const int64_t change = std::min(nanos, kStepNanosMax) - before;
  step_nanos_.store(before + change / (change > 0 ? 8 : 2));
}

// A transaction needs several steps to clear its way. If younger ones took it for abandoned
// meanwhile, they would all abort each other for ever.
txn::ErrandLimits Transactions::Limits() const {
  constexpr int64_t kStepsUntilOrphan = 20;
  constexpr int64_t kStepsUntilBusy = 100;  // a client's retry loses the transaction's age
  txn::ErrandLimits limits;
  limits.orphan_ns = std::max(limits.orphan_ns, kStepsUntilOrphan * step_nanos_);
  limits.patience_ns = std::max(limits.patience_ns, kStepsUntilBusy * step_nanos_);
  return limits;
}

TxnId Transactions::NewId(uint64_t born) {
  return {born, Random(parts_.seed + ++ids_).Next()};
}

SlotStep Transactions::StepOf(const TransactionGround& ground, const Message& message) const {
  const int64_t log_time_nanos = parts_.steps.WallNanos();
  if (message.kind == Message::Kind::kSettle) {
    return CommandOf(ground, message.to, log_time_nanos, state::Settle{message.txn, message.flag});
  }
  if (message.flag) {
    return CommandOf(ground, message.to, log_time_nanos, state::Resolve{message.txn});
  }
  SlotStep step;
  step.group = ground.GroupOf(message.to);
  step.keyspace = ground.keyspace;
  step.inquired = message.txn;
  return step;
}

Result<TransactReply> Transactions::Run(const TransactionGround& ground,
                                        std::vector<TransactionPart> parts) {
  const std::optional<state::RequestId> id = parts.front().part.request_id;
  if (!id) return Coordinate(ground, std::move(parts));
  const RequestKey key{ground, parts.front().slot, id->client, id->sequence};
  Repeated self;
  bool is_first = false;
  {
    const MutexLock lock(mutex_);
    const auto [at, added] = under_way_.try_emplace(key);
    is_first = added;
    if (!is_first) at->second.push_back(&self);
  }
  if (!is_first) {
    self.answered.Wait();
    return std::move(self.reply);
  }
  Result<TransactReply> reply = Coordinate(ground, std::move(parts));
  std::vector<Repeated*> repeated;
  {
    const MutexLock lock(mutex_);
    repeated = std::move(under_way_.extract(key).mapped());
  }
  for (Repeated* const each : repeated) {
    each->reply = reply;
    each->answered.Post();
  }
  return reply;
}

Result<TransactReply> Transactions::Coordinate(const TransactionGround& ground,
                                               std::vector<TransactionPart> parts) {
  std::vector<GroupId> groups;
  groups.reserve(parts.size());
  for (const TransactionPart& part : parts) groups.push_back(ground.GroupOf(part.slot));
  ASSIGN_OR_RETURN(TransactionBudget::Share share, budget_.Admit(groups));
  const auto attempts =
      std::make_shared<Attempts>(*this, ground, std::move(parts), std::move(share));
  // It is under way until it is settled.
  const WriteGate::Pass pass(parts_.steps.gate(), ground.keyspace);
  parts_.fibers.Spawn([attempts, pass] {
    attempts->Go();
    attempts->ReturnShare();
  });
  return attempts->Await();
}

Result<Applied> Transactions::Clear(const TransactionGround& ground, SlotId slot,
                                    Result<Applied> first, const CommandFunction& command) const {
  txn::ErrandLimits limits = Limits();
  limits.repeats = false;  // who asks for it knows whether it may be
  txn::Meetings met;
  txn::Errand errand(slot, std::nullopt, parts_.clock.MonotonicNanos(), limits, met);
  std::optional<Result<Applied>> known = std::move(first);
  while (!errand.outcome()) {
    const std::optional<Message> message = errand.Take(parts_.clock.MonotonicNanos());
    if (!message) {
      SleepUntil(parts_.clock, errand.wake_at_ns());
      continue;
    }
    Result<Applied> answer;
    if (message->kind != Message::Kind::kOwn) {
      answer = parts_.steps.DoOne(StepOf(ground, *message));
    } else if (known) {
      answer = *std::exchange(known, std::nullopt);
    } else {
      answer = command();
    }
    errand.Answered(parts_.clock.MonotonicNanos(), std::move(answer));
  }
  return *errand.outcome();
}

bool Transactions::Finish(const TransactionGround& ground, SlotId slot,
                          const state::Leftover& leftover) {
  const TxnId id = leftover.txn.id;
  const int64_t log_time_nanos = parts_.steps.WallNanos();
  if (leftover.others.empty()) {
    const auto resolved = parts_.steps.DoOne(
        CommandOf(ground, leftover.txn.home, log_time_nanos, state::Resolve{id}));
    if (!resolved) return false;  // the next look finds it again
    const bool commit = resolved->state == TxnState::kCommitted;
    return parts_.steps.DoOne(CommandOf(ground, slot, log_time_nanos, state::Settle{id, commit}))
        .has_value();
  }
  std::vector<SlotStep> steps;
  for (const SlotId other : leftover.others) {
    steps.push_back(CommandOf(ground, other, log_time_nanos, state::Settle{id, true}));
  }
  const auto answers = parts_.steps.DoAll(std::move(steps));
  const bool settled = std::all_of(answers.begin(), answers.end(),
                                   [](const Result<Applied>& each) { return each.has_value(); });
  if (settled) ForgetSoon(ground, slot, id);
  return settled;
}

void Transactions::ForgetSoon(const TransactionGround& ground, SlotId home, TxnId id) {
  std::vector<TxnId> ids;
  {
    const MutexLock lock(mutex_);
    std::vector<TxnId>& together = forgotten_[{ground, home}];
    together.push_back(id);
    if (together.size() < kForgottenTogether) return;
    ids.swap(together);
  }
  Forget(ground, home, std::move(ids));
}

void Transactions::FlushForgotten() {
  decltype(forgotten_) all;
  {
    const MutexLock lock(mutex_);
    all.swap(forgotten_);
  }
  for (auto& [where, ids] : all) {
    if (!ids.empty()) Forget(where.first, where.second, std::move(ids));
  }
}

// What is lost on the way is found by whoever looks for leftovers.
void Transactions::Forget(const TransactionGround& ground, SlotId home,
                          std::vector<TxnId> ids) const {
  SlotStep step = CommandOf(ground, home, parts_.steps.WallNanos(), state::Forget{std::move(ids)});
  parts_.steps.Do(std::move(step), [](const Result<Applied>& /*answer*/) {});
}

}  // namespace metaring::server
