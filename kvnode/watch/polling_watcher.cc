// SPDX-License-Identifier: Apache-2.0
#include "kvnode/watch/polling_watcher.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"
#include "kvnode/watch/events.h"
#include "kvnode/watch/page.h"

namespace metaring::watch {
namespace {

using TimePoint = std::chrono::steady_clock::time_point;

constexpr std::chrono::milliseconds kProbePauseMin{10};
constexpr std::chrono::milliseconds kProbePauseMax{250};
constexpr size_t kPromptProbes = 3;  // that a slot gets without a pause
constexpr size_t kTriedPeersMax = 4;
constexpr size_t kPageBytesMin = 16 << 10;

struct Answer {
  uint64_t poll = 0;
  Result<PollReply> reply;
};

tl::unexpected<Error> WatchCancelled() {
  return Fail(ErrorCode::kCancelled, "the watch was cancelled");
}

// Thread-safe. Where replies wait for the watcher's caller. It outlives the polls in flight.
class Inbox {
 public:
  void Post(uint64_t poll, Result<PollReply> reply) {
    const MutexLock lock(mutex_);
    answers_.push_back({poll, std::move(reply)});
    changed_.NotifyAll();
  }
  void Cancel() {
    const MutexLock lock(mutex_);
    cancelled_ = true;
    changed_.NotifyAll();
  }
  Status CheckCancelled() {
    const MutexLock lock(mutex_);
    if (cancelled_) return WatchCancelled();
    return {};
  }
  // Waits for an answer until `end`, which may be TimePoint::max(). kCancelled.
  Result<std::vector<Answer>> Take(TimePoint end) {
    const MutexLock lock(mutex_);
    while (!cancelled_ && !fiber::Cancelled()) {
      const TimePoint now = fiber::Now();
      if (!answers_.empty() || now >= end) return std::exchange(answers_, {});
      changed_.WaitFor(mutex_, std::min<std::chrono::nanoseconds>(end - now, kPollWaitMax));
    }
    return WatchCancelled();
  }

 private:
  Mutex mutex_;
  fiber::CondVar changed_;
  std::vector<Answer> answers_ GUARDED_BY(mutex_);
  bool cancelled_ GUARDED_BY(mutex_) = false;
};

// The search for the leader of one slot.
struct Search {
  TimePoint since{};
  TimePoint probe_at{};
  size_t failures = 0;
  std::optional<Peer> named{};
  std::vector<Peer> tried{};
  bool probed = false;

  void Failed(Peer peer, std::optional<Peer> asked, TimePoint now) {
    probed = false;
    named = asked;
    if (tried.size() >= kTriedPeersMax) tried.clear();
    tried.push_back(peer);
    probe_at = now;
    if (++failures < kPromptProbes) return;
    const size_t doublings = std::min<size_t>(failures - kPromptProbes, 8);
    probe_at += std::min(kProbePauseMin * (1 << doublings), kProbePauseMax);
  }
  bool IsPrompt() const { return failures < kPromptProbes; }
};

bool HasSlot(const std::vector<SlotId>& ascending, SlotId slot) {
  return std::ranges::binary_search(ascending, slot);
}

tl::unexpected<Error> UnsoundReply() {
  return Fail(ErrorCode::kInternal, "a node's reply does not fit the watch request");
}

Status DecodeBatch(Batch& batch) {
  for (Commit& commit : batch.commits) {
    for (Change& change : commit.changes) RETURN_IF_ERROR(DecodeValues(change));
  }
  return {};
}

class PollingWatcher final : public Watcher {
 public:
  PollingWatcher(std::unique_ptr<PollLink> link, const PollingOptions& options, Filter filter,
                 std::optional<Cursor> cursor);
  ~PollingWatcher() override;
  PollingWatcher(const PollingWatcher&) = delete;
  PollingWatcher& operator=(const PollingWatcher&) = delete;

  // Finds the present position of every slot.
  Status Start();

  Result<Batch> Next(std::chrono::milliseconds wait) override;
  const Cursor& cursor() const override { return cursor_; }
  Result<Batch> ReadSlot(SlotId slot, uint64_t position, const Filter& filter) override;
  void Cancel() override { inbox_->Cancel(); }

 private:
  struct Sent {
    Peer peer = 0;
    std::vector<SlotId> slots{};  // ascending
    bool is_probe = false;
  };
  struct Node {
    std::vector<SlotId> slots{};  // placed there, ascending
    uint64_t poll = 0;            // its long poll; 0: none is in flight
  };

  uint64_t Send(Peer peer, const PollRequest& request);
  uint64_t SendPoll(Sent sent, size_t peers);
  // Returns when the next probe is due.
  TimePoint SendProbes();
  void SendLongPolls();
  // Waits until `end` for answers, and adds what they bring to `batch`.
  Status Receive(TimePoint end, Batch& batch);
  Status Handle(const Sent& sent, Result<PollReply> reply, Batch& batch);
  Status Accept(const Sent& sent, PollReply& reply, Batch& batch);
  bool IsSound(const Sent& sent, const PollReply& reply) const;
  void Place(const Sent& probe);
  void Unplace(Peer peer, const std::vector<SlotId>& slots, std::optional<Peer> named);
  Status CheckPatience();
  bool AwaitsLeader() const { return options_.awaits_leaders && !advanced_ && !searches_.empty(); }

  const std::unique_ptr<PollLink> link_;
  const PollingOptions options_;
  const Filter filter_;
  const std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();

  Cursor cursor_;
  bool starting_;
  bool knows_origin_;
  bool heard_all_ = false;
  bool advanced_ = false;  // Next has returned progress
  std::optional<Error> failed_;
  std::string last_failure_;
  uint64_t polls_ = 0;  // the number of the last one
  std::map<uint64_t, Sent> in_flight_;
  std::map<Peer, Node> nodes_;
  std::map<SlotId, Search> searches_;  // the slots that are not placed
};

PollingWatcher::PollingWatcher(std::unique_ptr<PollLink> link, const PollingOptions& options,
                               Filter filter, std::optional<Cursor> cursor)
    : link_(std::move(link)),
      options_(options),
      filter_(std::move(filter)),
      starting_(!cursor),
      knows_origin_(cursor.has_value()) {
  if (cursor) cursor_ = *std::move(cursor);
  cursor_.positions.resize(options_.slots);
  cursor_.hashes.resize(options_.slots);
  const TimePoint now = fiber::Now();
  for (uint32_t slot = 0; slot < options_.slots; ++slot) {
    if (options_.only_slot && options_.only_slot->value() != slot) {
      cursor_.hashes[slot] = 0;
      continue;
    }
    searches_.emplace_hint(searches_.end(), SlotId(static_cast<uint16_t>(slot)), Search{now, now});
  }
}

// An empty poll ends the one that waits on each node.
PollingWatcher::~PollingWatcher() {
  for (const auto& [peer, node] : nodes_) {
    if (node.poll == 0) continue;
    link_->Send(peer, {.origin = cursor_.origin, .watcher = options_.id},
                [](const Result<PollReply>&) {});
  }
}

// --- requests ------------------------------------------------------------------------------------

uint64_t PollingWatcher::Send(Peer peer, const PollRequest& request) {
  const uint64_t poll = ++polls_;
  link_->Send(peer, request, [inbox = inbox_, poll](Result<PollReply> reply) {
    inbox->Post(poll, std::move(reply));
  });
  return poll;
}

uint64_t PollingWatcher::SendPoll(Sent sent, size_t peers) {
  PollRequest request{.filter = filter_};
  if (!starting_) request.origin = cursor_.origin;
  request.slots.reserve(sent.slots.size());
  for (const SlotId slot : sent.slots) {
    request.slots.push_back({slot, cursor_.positions[slot.value()]});
  }
  if (!sent.is_probe) {
    request.wait = options_.poll_wait;
    request.watcher = options_.id;
  }
  const size_t share = std::max(options_.batch_bytes / peers, kPageBytesMin);
  request.bytes_max = std::min({share, options_.batch_bytes, kPageBytesMax});
  const uint64_t poll = Send(sent.peer, request);
  in_flight_.emplace(poll, std::move(sent));
  return poll;
}

TimePoint PollingWatcher::SendProbes() {
  const TimePoint now = fiber::Now();
  TimePoint next = TimePoint::max();
  std::map<Peer, std::vector<SlotId>> due;
  for (auto& [slot, search] : searches_) {
    if (search.probed) continue;
    if (search.probe_at > now) {
      next = std::min(next, search.probe_at);
      continue;
    }
    search.probed = true;
    due[search.named ? *search.named : link_->Choose(slot, search.tried)].push_back(slot);
  }
  const size_t peers = std::max(due.size(), nodes_.size());
  for (auto& [peer, slots] : due) SendPoll({peer, std::move(slots), true}, peers);
  return next;
}

void PollingWatcher::SendLongPolls() {
  for (auto& [peer, node] : nodes_) {
    if (node.poll == 0) node.poll = SendPoll({peer, node.slots, false}, nodes_.size());
  }
}

// --- replies -------------------------------------------------------------------------------------

Status PollingWatcher::Receive(TimePoint end, Batch& batch) {
  ASSIGN_OR_RETURN(std::vector<Answer> answers, inbox_->Take(end));
  for (Answer& answer : answers) {
    const auto sent = in_flight_.extract(answer.poll);
    if (sent) RETURN_IF_ERROR(Handle(sent.mapped(), std::move(answer.reply), batch));
  }
  return {};
}

Status PollingWatcher::Handle(const Sent& sent, Result<PollReply> reply, Batch& batch) {
  if (!sent.is_probe) nodes_.at(sent.peer).poll = 0;
  if (!reply) {
    if (reply.error().code != ErrorCode::kUnavailable) return Fail(std::move(reply).error());
    last_failure_ = reply.error().message;
    Unplace(sent.peer, sent.slots, std::nullopt);
    return {};
  }
  RETURN_IF_ERROR(Accept(sent, *reply, batch));
  for (const Move& move : reply->moves) {
    last_failure_ = "its replicas know no leader";
    Unplace(sent.peer, move.slots, link_->NoteMove(sent.peer, move));
  }
  if (sent.is_probe) Place(sent);
  return {};
}

bool PollingWatcher::IsSound(const Sent& sent, const PollReply& reply) const {
  std::map<SlotId, uint64_t> ends;
  for (const Progress& each : reply.batch.progress) {
    if (!HasSlot(sent.slots, each.slot) || each.position > kPositionMax) return false;
    if (each.position < cursor_.positions[each.slot.value()]) return false;
    if (!ends.emplace(each.slot, each.position).second) return false;
  }
  for (const SlotHash& start : reply.batch.starts) {
    if (!HasSlot(sent.slots, start.slot)) return false;
  }
  const Commit* before = nullptr;
  for (const Commit& commit : reply.batch.commits) {
    const auto end = ends.find(commit.slot);
    if (starting_ || end == ends.end() || commit.position > end->second) return false;
    const bool follows = before != nullptr && before->slot == commit.slot;
    const uint64_t floor = follows ? before->position : cursor_.positions[commit.slot.value()];
    if (commit.position <= floor) return false;
    before = &commit;
  }
  size_t moved = 0;
  for (const Move& move : reply.moves) {
    moved += move.slots.size();
    const auto was_asked = [&](SlotId slot) { return HasSlot(sent.slots, slot); };
    if (!std::ranges::all_of(move.slots, was_asked)) return false;
  }
  return !starting_ || ends.size() + moved >= sent.slots.size();
}

Status PollingWatcher::Accept(const Sent& sent, PollReply& reply, Batch& batch) {
  if (!IsSound(sent, reply)) return UnsoundReply();
  if (!std::exchange(knows_origin_, true)) cursor_.origin = reply.origin;
  if (reply.origin != cursor_.origin) {
    return Fail(ErrorCode::kTrimmed, "the cluster is being recovered; start a new watch");
  }
  // The caller's copy of the cursor needs the hashes that are new, and those that it moves from.
  std::set<SlotId> advanced;
  for (const Progress& each : reply.batch.progress) advanced.insert(each.slot);
  for (const SlotHash& start : reply.batch.starts) {
    if (!cursor_.hashes[start.slot.value()] || advanced.contains(start.slot)) {
      batch.starts.push_back(start);
    }
  }
  RETURN_IF_ERROR(cursor_.Check(reply.batch));
  for (Commit& commit : reply.batch.commits) {
    const auto partial = cursor_.partial.find(commit.slot);
    if (partial != cursor_.partial.end() &&
        commit.position == cursor_.positions[commit.slot.value()] + 1) {
      std::erase_if(commit.changes,
                    [&](const Change& change) { return change.index < partial->second; });
    }
    if (commit.changes.empty() && !(filter_.all_parts && commit.part)) continue;
    batch.commits.push_back(std::move(commit));
  }
  for (const Progress& each : reply.batch.progress) {
    cursor_.Advance(each.slot, each.position, each.hash);
    batch.progress.push_back(each);
  }
  return {};
}

// The slots of the probe that were not moved join the node's long poll, which is sent anew.
void PollingWatcher::Place(const Sent& probe) {
  std::vector<SlotId> found;
  for (const SlotId slot : probe.slots) {
    const auto search = searches_.find(slot);
    if (!search->second.probed) continue;
    if (search->second.failures > 0) link_->NoteLeads(slot, probe.peer);
    searches_.erase(search);
    found.push_back(slot);
  }
  if (found.empty()) return;
  Node& node = nodes_[probe.peer];
  const auto middle = node.slots.insert(node.slots.end(), found.begin(), found.end());
  std::inplace_merge(node.slots.begin(), middle, node.slots.end());
  in_flight_.erase(std::exchange(node.poll, 0));
}

void PollingWatcher::Unplace(Peer peer, const std::vector<SlotId>& slots,
                             std::optional<Peer> named) {
  const TimePoint now = fiber::Now();
  for (const SlotId slot : slots) {
    searches_.try_emplace(slot, Search{now, now}).first->second.Failed(peer, named, now);
  }
  const auto node = nodes_.find(peer);
  if (node == nodes_.end()) return;
  std::erase_if(node->second.slots, [this](SlotId slot) { return searches_.contains(slot); });
  if (node->second.slots.empty()) nodes_.erase(node);
}

// Reports a slot once for each period of patience.
Status PollingWatcher::CheckPatience() {
  const TimePoint now = fiber::Now();
  const auto overdue = std::ranges::find_if(searches_, [&](const auto& each) {
    return each.second.failures > 0 && now - each.second.since >= options_.patience;
  });
  if (overdue == searches_.end()) return {};
  for (auto& [slot, search] : searches_) search.since = now;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("cannot watch slot {} and {} more: {}", overdue->first.value(),
                          searches_.size() - 1, last_failure_));
}

// --- calls ---------------------------------------------------------------------------------------

Status PollingWatcher::Start() {
  while (!searches_.empty()) {
    Batch present;
    RETURN_IF_ERROR(Receive(SendProbes(), present));
    RETURN_IF_ERROR(CheckPatience());
  }
  starting_ = false;
  heard_all_ = true;
  return {};
}

Result<Batch> PollingWatcher::Next(std::chrono::milliseconds wait) {
  if (failed_) return Fail(*failed_);
  const TimePoint end = fiber::Now() + wait;
  const auto is_prompt = [](const auto& each) { return each.second.IsPrompt(); };
  Batch batch;
  Status status;
  while (status && !heard_all_) {
    status = Receive(SendProbes(), batch);
    heard_all_ = std::ranges::none_of(searches_, is_prompt);
  }
  while (status && batch.progress.empty()) {
    const TimePoint probe_at = SendProbes();
    SendLongPolls();
    const TimePoint until = AwaitsLeader() ? fiber::Now() + kProbePauseMax : end;
    status = Receive(std::min(until, probe_at), batch);
    if (status && batch.progress.empty()) RETURN_IF_ERROR(CheckPatience());
    if (fiber::Now() >= end && !AwaitsLeader()) break;
  }
  advanced_ = advanced_ || !batch.progress.empty();
  if (status && filter_.decoded) status = DecodeBatch(batch);
  if (status) return batch;
  failed_ = status.error();
  return Fail(*failed_);
}

Result<Batch> PollingWatcher::ReadSlot(SlotId slot, uint64_t position, const Filter& filter) {
  RETURN_IF_ERROR(Validate(filter));
  if (slot.value() >= options_.slots) return Fail(ErrorCode::kInvalidArgument, "no such slot");
  const PollRequest request{.filter = filter,
                            .origin = cursor_.origin,
                            .slots = {{slot, position}},
                            .linearizable = true};
  // An inbox of its own leaves the answers of the long polls where they are.
  const auto inbox = std::make_shared<Inbox>();
  for (Search search{fiber::Now(), fiber::Now()};
       fiber::Now() - search.since < options_.patience;) {
    const Peer peer = search.named ? *search.named : link_->Choose(slot, search.tried);
    link_->Send(peer, request, [inbox](Result<PollReply> got) { inbox->Post(0, std::move(got)); });
    std::vector<Answer> answers;
    while (answers.empty()) {
      ASSIGN_OR_RETURN(answers, inbox->Take(fiber::Now() + kProbePauseMax));
      RETURN_IF_ERROR(inbox_->CheckCancelled());
    }
    Result<PollReply>& reply = answers.front().reply;
    if (!reply && reply.error().code != ErrorCode::kUnavailable) return Fail(reply.error());
    if (reply && reply->moves.empty()) {
      if (reply->batch.progress.size() != 1) return UnsoundReply();
      if (filter.decoded) RETURN_IF_ERROR(DecodeBatch(reply->batch));
      return std::move(reply->batch);
    }
    const auto named = reply ? link_->NoteMove(peer, reply->moves.front()) : std::nullopt;
    search.Failed(peer, named, fiber::Now());
    fiber::SleepFor(search.probe_at - fiber::Now());
  }
  return Fail(ErrorCode::kUnavailable, fmt::format("slot {} has no leader", slot.value()));
}

}  // namespace

Result<std::unique_ptr<Watcher>> OpenPollingWatcher(std::unique_ptr<PollLink> link,
                                                    const PollingOptions& options,
                                                    const Filter& filter,
                                                    std::optional<Cursor> cursor) {
  RETURN_IF_ERROR(Validate(filter));
  const bool starts = !cursor;
  if (cursor && cursor->positions.size() != options.slots) {
    return Fail(ErrorCode::kTrimmed,
                "the cursor belongs to another cluster; start a new watch, then scan again");
  }
  auto watcher =
      std::make_unique<PollingWatcher>(std::move(link), options, filter, std::move(cursor));
  if (starts) RETURN_IF_ERROR(watcher->Start());
  return std::unique_ptr<Watcher>(std::move(watcher));
}

}  // namespace metaring::watch
