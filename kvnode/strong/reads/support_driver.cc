// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/reads/support_driver.h"

#include <algorithm>
#include <limits>
#include <utility>

namespace metaring::strong {
namespace {

// A node that is shutting down reports a hung disk. Leaders of every release then go on sending it
// entries, but transfer no leadership to it.
DiskState ReportedDisk(const Shared& shared) {
  const DiskState disk = shared.DiskOf(shared.host.self);
  return shared.shuts_down && disk == DiskState::kWell ? DiskState::kHangs : disk;
}

}  // namespace

SupportDriver::~SupportDriver() {
  if (timer_) shared_.world.timers.Cancel(*timer_);
}

void SupportDriver::Start() {
  ++shared_.node.incarnation;
  restarting_ = shared_.host.given.Restarting();
  Advance();
  Arm();
}

void SupportDriver::StartAbove(uint64_t floor) {
  shared_.node.incarnation = std::max(shared_.node.incarnation, floor);
  shared_.host.given =
      raft::SupportGiven(shared_.options.lease,
                         std::max(shared_.node.support, raft::SupportEpoch(floor)), shared_.Now());
  Start();
}

// The one place where an epoch becomes durable before it counts. The node's incarnation stands in
// the same record, so the first one says both.
void SupportDriver::RaiseEpoch(raft::SupportEpoch epoch) {
  shared_.node.support = epoch;
  shared_.StageNode();
  shared_.stage.Mark([this, epoch] {
    started_ = true;
    shared_.host.given.Raised(epoch);
    TellGroups();
    shared_.heartbeats_stale = true;
    shared_.Schedule();
    Arm();
  });
  shared_.Schedule();
}

void SupportDriver::Advance() {
  const int64_t now_ns = shared_.Now();
  if (const auto epoch = shared_.host.given.Advance(now_ns)) RaiseEpoch(*epoch);
  const bool restarted = restarting_ && !shared_.host.given.Restarting();
  restarting_ = shared_.host.given.Restarting();
  const bool ended = !shared_.host.received.Advance(now_ns).empty();
  if (ended || restarted) TellGroups();
}

void SupportDriver::TellGroups() {
  for (auto& [id, group] : shared_.groups) {
    if (!group.core.NeedsTick()) continue;
    shared_.Tick(group);
    if (group.Leads()) continue;
    shared_.Rank(group);
    group.core.SupportChanged();
    shared_.Touch(group);
  }
  shared_.Schedule();
}

void SupportDriver::Receive(NodeId from, const Heartbeat& heartbeat) {
  const int64_t sleep_ns = static_cast<int64_t>(heartbeat.sleep_leases) * lease_ns();
  const auto epoch =
      shared_.host.given.Extend(from, heartbeat.incarnation, shared_.Now(), sleep_ns);
  if (const auto doubted = doubted_leaders_.extract(from);
      doubted && doubted.mapped().asked_at_ns) {
    congestion_.Note(shared_.Now() - *doubted.mapped().asked_at_ns, shared_.Now());
  }
  if (epoch && sleep_ns != 0) {
    sleeping_leaders_.insert(from);
  } else {
    sleeping_leaders_.erase(from);
  }
  shared_.table.PublishSleepingLeaders(!sleeping_leaders_.empty());
  shared_.outbox.To(from).heartbeat_reply =
      HeartbeatReply{heartbeat.incarnation, heartbeat.sequence,
                     epoch.value_or(raft::SupportEpoch()), ReportedDisk(shared_)};
  shared_.Schedule();
  Advance();
  Arm();
}

void SupportDriver::Receive(NodeId from, const HeartbeatReply& reply) {
  const auto at = followers_.find(from);
  if (at == followers_.end()) return;
  if (reply.sequence == 0) shared_.disks[from] = reply.disk;
  if (reply.incarnation != shared_.node.incarnation) return;
  Follower& follower = at->second;
  std::deque<Sent>& sent = follower.unanswered;
  const auto asked = std::ranges::find(sent, reply.sequence, &Sent::sequence);
  if (asked == sent.end()) return;
  shared_.disks[from] = reply.disk;
  congestion_.Note(shared_.Now() - asked->at_ns, shared_.Now());
  if (reply.epoch == raft::SupportEpoch()) {
    asked->is_refused = true;
    return;
  }
  raft::SupportReceived& received = shared_.host.received;
  const bool has_new_epoch = received.EpochOf(from) < reply.epoch;
  received.Granted(from, reply.epoch, asked->at_ns);
  if (asked->offers_sleep && shared_.Now() >= follower.awake_until_ns) {
    follower.asleep_since_ns = asked->at_ns;
    received.Assume(from, RenewalOf(follower) + lease_ns());
  }
  sent.erase(sent.begin(), asked + 1);
  Advance();
  // A promise that ended during a sleep has not run out here.
  if (has_new_epoch && may_sleep_) TellGroups();
  shared_.table.PublishSupport(received);
  Arm();
}

// A leader admits writes until it hears that its followers are full, so this cannot wait for its
// next heartbeat.
void SupportDriver::ReportDisk() {
  const DiskState disk = ReportedDisk(shared_);
  if (std::exchange(told_disk_, disk) == disk) return;
  for (const auto& [id, group] : shared_.groups) {
    const NodeId leader = group.core.leader();
    if (leader == NodeId() || group.Leads()) continue;
    std::optional<HeartbeatReply>& reply = shared_.outbox.To(leader).heartbeat_reply;
    if (!reply) reply.emplace();
    reply->disk = disk;
  }
}

void SupportDriver::Refresh() {
  ReportDisk();
  if (!started_ || !std::exchange(shared_.heartbeats_stale, false)) return;
  may_sleep_ = shared_.host.backs_off = shared_.MaySleep();
  std::set<NodeId> members;
  for (const auto& [id, group] : shared_.groups) {
    for (const raft::Progress& member : group.core.progress()) members.insert(member.node());
  }
  if (followers_.empty()) next_beat_ns_ = shared_.Now() + lease_ns() / 3;
  for (auto& [peer, follower] : followers_) {
    if (members.contains(peer) || !follower.asleep_since_ns) continue;
    // Its promise should run out, as that of a follower that is awake does.
    follower.awake_until_ns = INT64_MAX;
    EndSleep(peer, follower);
  }
  std::erase_if(followers_, [&](const auto& item) { return !members.contains(item.first); });
  for (const NodeId peer : members) {
    const auto [at, is_new] = followers_.try_emplace(peer);
    if (is_new) Beat(peer, at->second);
  }
  std::erase_if(shared_.disks, [&](const auto& item) {
    return item.first != shared_.host.self && !members.contains(item.first);
  });
  Arm();
}

// --- sleep ---------------------------------------------------------------------------------------

void SupportDriver::NoteRequests(const Group& group, uint32_t count) {
  if (!may_sleep_ || count == 0 || !group.Leads()) return;
  if (const int64_t now_ns = shared_.Now(); now_ns - requests_since_ns_ >= lease_ns()) {
    requests_.clear();
    requests_since_ns_ = now_ns;
  }
  uint32_t& requests = requests_[group.id()];
  const uint32_t busy = shared_.options.sleep.busy_requests;
  const bool was_busy = requests >= busy;
  requests += std::min(count, busy);
  if (!was_busy && requests >= busy) WakeFollowers(group);
}

void SupportDriver::WakeFollowers(const Group& group) {
  for (const raft::Progress& member : group.core.progress()) {
    const auto at = followers_.find(member.node());
    if (at == followers_.end()) continue;
    at->second.awake_until_ns = shared_.Now() + shared_.options.sleep.awake_leases * lease_ns();
    EndSleep(at->first, at->second);
  }
}

void SupportDriver::Renew(NodeId follower) {
  if (const auto at = followers_.find(follower); at != followers_.end()) {
    EndSleep(follower, at->second);
  }
}

void SupportDriver::RenewAll(int64_t leases) {
  const int64_t now_ns = shared_.Now();
  for (auto& [peer, follower] : followers_) {
    const int64_t slept_ns = now_ns - follower.asleep_since_ns.value_or(now_ns);
    if (slept_ns >= leases * lease_ns()) EndSleep(peer, follower);
  }
}

void SupportDriver::RenewFollowers(const Group& group) {
  for (const raft::Progress& member : group.core.progress()) RenewIfStale(member.node());
}

void SupportDriver::RenewIfStale(NodeId peer) {
  const auto at = followers_.find(peer);
  if (at == followers_.end() || !at->second.asleep_since_ns) return;
  if (shared_.Now() - *at->second.asleep_since_ns >= Stretched(lease_ns()))
    EndSleep(peer, at->second);
}

int64_t SupportDriver::CongestionNanos() const {
  return may_sleep_ ? congestion_.RoundTripNanos(shared_.Now()) : 0;
}

int64_t SupportDriver::Stretched(int64_t nanos) const {
  constexpr int64_t kRoundTrips = 4;
  return nanos + kRoundTrips * CongestionNanos();
}

// Its support now runs out unless it answers.
void SupportDriver::EndSleep(NodeId peer, Follower& follower) {
  if (!std::exchange(follower.asleep_since_ns, std::nullopt)) return;
  shared_.host.received.Assume(peer, shared_.Now() + Stretched(shared_.options.lease.usable_ns()));
  Beat(peer, follower);
  Arm();
}

int64_t SupportDriver::RenewalOf(const Follower& follower) const {
  if (!follower.asleep_since_ns) return next_beat_ns_;
  return *follower.asleep_since_ns +
         static_cast<int64_t>(shared_.options.sleep.sleep_leases) * lease_ns() / 3;
}

void SupportDriver::Doubt(NodeId peer) {
  RenewIfStale(peer);
  // That is enough to ask the leader twice.
  const int64_t grace_ns = Stretched(lease_ns() / 2);
  if (const auto ask_at_ns = shared_.host.given.Doubt(peer, shared_.Now(), grace_ns)) {
    doubted_leaders_.try_emplace(peer, Question{*ask_at_ns});
    Arm();
  }
}

bool SupportDriver::Sleeps(NodeId peer) const {
  const auto follower = followers_.find(peer);
  return (sleeping_leaders_.contains(peer) && !doubted_leaders_.contains(peer)) ||
         (follower != followers_.end() && follower->second.asleep_since_ns);
}

void SupportDriver::Suspect(NodeId peer) {
  if (!Sleeps(peer) || std::ranges::find(suspects_, peer) != suspects_.end()) return;
  suspects_.push_back(peer);
  Arm();
}

void SupportDriver::SuspectAll() {
  for (const auto& [peer, follower] : followers_) Suspect(peer);
  for (const NodeId leader : sleeping_leaders_) Suspect(leader);
}

void SupportDriver::CheckSuspects() {
  // Enough for the peers in a rack that has failed.
  constexpr int64_t kBurst = 16;
  const int64_t now_ns = shared_.Now();
  next_suspect_ns_ = std::max(next_suspect_ns_, now_ns - kBurst * lease_ns());
  for (; !suspects_.empty() && next_suspect_ns_ <= now_ns; suspects_.pop_front()) {
    Doubt(suspects_.front());
    next_suspect_ns_ += lease_ns();
  }
}

void SupportDriver::AskLeaders() {
  const int64_t now_ns = shared_.Now();
  for (auto at = doubted_leaders_.begin(); at != doubted_leaders_.end();) {
    auto& [leader, question] = *at;
    if (shared_.host.given.Current(leader) == raft::SupportEpoch()) {
      sleeping_leaders_.erase(leader);
      shared_.table.PublishSleepingLeaders(!sleeping_leaders_.empty());
      at = doubted_leaders_.erase(at);
      continue;
    }
    if (now_ns >= question.next_at_ns) {
      question = {now_ns + Stretched(lease_ns() / 3), question.asked_at_ns.value_or(now_ns)};
      shared_.outbox.To(leader).wants_heartbeat = true;
      shared_.Schedule();
    }
    ++at;
  }
}

// --- heartbeats ----------------------------------------------------------------------------------

void SupportDriver::Beat(NodeId peer, Follower& follower) {
  const bool offers_sleep = may_sleep_ && shared_.Now() >= follower.awake_until_ns;
  std::deque<Sent>& sent = follower.unanswered;
  sent.push_back({++sequence_, shared_.Now(), offers_sleep});
  if (sent.size() > kUnansweredMax) sent.pop_front();
  shared_.outbox.To(peer).heartbeat = Heartbeat{
      shared_.node.incarnation, sequence_, offers_sleep ? shared_.options.sleep.sleep_leases : 0};
  ++shared_.counters.heartbeats_sent;
  shared_.Schedule();
}

// A follower that is to sleep needs one heartbeat, so that is repeated with growing pauses.
bool SupportDriver::IsDue(const Follower& follower) const {
  constexpr size_t kDoublingsMax = 3;
  if (follower.unanswered.empty() || !may_sleep_) return true;
  const Sent& last = follower.unanswered.back();
  if (!last.offers_sleep || last.is_refused || shared_.Now() < follower.awake_until_ns) return true;
  const size_t doublings = std::min(follower.unanswered.size() - 1, kDoublingsMax);
  return shared_.Now() - last.at_ns >= Stretched((lease_ns() / 4) << doublings);
}

void SupportDriver::BeatAll() {
  may_sleep_ = shared_.host.backs_off = shared_.MaySleep();
  if (may_sleep_) {
    for (const auto& [id, group] : shared_.groups) {
      if (group.Leads()) NoteRequests(group, shared_.table.TakeLeaseReads(id));
    }
  }
  for (auto& [peer, follower] : followers_) {
    if (!follower.asleep_since_ns) {
      if (IsDue(follower)) Beat(peer, follower);
    } else if (!may_sleep_ || shared_.Now() >= RenewalOf(follower)) {
      EndSleep(peer, follower);
    }
  }
  next_beat_ns_ = shared_.Now() + lease_ns() / 3;
}

void SupportDriver::Arm() {
  int64_t at_ns = std::min(shared_.host.given.deadline(), shared_.host.received.deadline());
  for (const auto& [peer, follower] : followers_) {
    at_ns = std::min(at_ns, std::max(RenewalOf(follower), next_beat_ns_));
  }
  for (const auto& [leader, question] : doubted_leaders_)
    at_ns = std::min(at_ns, question.next_at_ns);
  if (!suspects_.empty()) at_ns = std::min(at_ns, std::max(next_suspect_ns_, shared_.Now()));
  if (at_ns == std::numeric_limits<int64_t>::max() || (timer_ && timer_at_ns_ <= at_ns)) return;
  if (timer_) shared_.world.timers.Cancel(*timer_);
  timer_at_ns_ = at_ns;
  timer_ = shared_.world.timers.RunAt(at_ns, [this] {
    timer_.reset();
    if (!followers_.empty() && shared_.Now() >= next_beat_ns_) BeatAll();
    Advance();
    CheckSuspects();
    AskLeaders();
    Arm();
  });
}

}  // namespace metaring::strong
