// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/scrubber.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/strong/integrity/divergence.h"

namespace metaring::strong {
namespace {

constexpr ByteView kBackgroundMarker{"\1\0", 2};
constexpr ByteView kUrgentMarker{"\1\1", 2};

// Compares each report with the leader's. `differs`: a node whose undamaged replica is different.
GroupCheck Compare(const raft::Configuration& members, NodeId leader,
                   const std::map<NodeId, ReplicaReport>& reports, NodeId& differs) {
  GroupCheck check;
  const auto own = reports.find(leader);
  const bool has_own = own != reports.end() && own->second.kind == ReportKind::kDigest;
  if (has_own) check.records = own->second.records;
  for (const raft::Member& member : members.members()) {
    const auto at = reports.find(member.node);
    const ReportKind kind = at == reports.end() ? ReportKind::kSkipped : at->second.kind;
    if (kind == ReportKind::kDamaged) {
      check.damaged.push_back(member.node);
    } else if (kind != ReportKind::kDigest || !has_own || at->second.scope != own->second.scope) {
      check.missing.push_back(member.node);
    } else if (at->second.hash != own->second.hash) {
      differs = member.node;
    }
  }
  if (!check.missing.empty()) check.outcome = CheckOutcome::kIncomplete;
  if (!check.damaged.empty()) check.outcome = CheckOutcome::kDamaged;
  return check;
}

}  // namespace

void Scrubber::Start() {
  const int64_t interval_ns = shared_.options.integrity.scrub_interval_ns;
  if (interval_ns == 0) return;
  pass_at_ns_ = shared_.Now() + std::min(interval_ns, kFirstPassWithinNanos);
  reader_.ReadAll();
}

void Scrubber::Verify(const std::vector<GroupId>& groups) {
  if (groups.empty()) results_.clear();
  for (const GroupId id : groups) results_.erase(id);
  const std::set<GroupId> wanted(groups.begin(), groups.end());
  for (const auto& [id, group] : shared_.groups) {
    if (group.Leads() && (wanted.empty() || wanted.contains(id))) urgent_.insert(id);
  }
  shared_.Schedule();
}

Verification Scrubber::verification() const {
  Verification verification{urgent_.size(), results_};
  for (const auto& [id, comparison] : comparisons_) {
    if (comparison.urgent) ++verification.pending;
  }
  return verification;
}

void Scrubber::Receive(NodeId from, const ReplicaReport& report) {
  const auto at = comparisons_.find(report.group);
  if (at == comparisons_.end() || at->second.index != report.index) return;
  Comparison& comparison = at->second;
  if (comparison.awaited.erase(from) == 0) return;
  comparison.reports.emplace(from, report);
  if (from == shared_.host.self) {
    // The others have as much to read, and may have to read other groups first.
    const int64_t now_ns = shared_.Now();
    comparison.deadline_ns = now_ns + kPatienceNanos + 3 * (now_ns - comparison.began_ns);
  }
  shared_.Schedule();
}

void Scrubber::ReadAtMarkers() {
  for (const auto& [id, marker] : std::exchange(shared_.markers, {})) {
    Group* const group = shared_.Find(id);
    // Nobody waits for the marker of an earlier leader.
    if (group == nullptr || group->applied_term != group->core.term()) continue;
    const NodeId leader = group->core.leader();
    if (leader == NodeId()) continue;
    const auto own = comparisons_.find(id);
    if (own != comparisons_.end() && own->second.index == group->applied) {
      own->second.deadline_ns.reset();
    }
    reader_.Read(*group, *marker == kUrgentMarker, [this, leader](const ReplicaReport& report) {
      if (leader == shared_.host.self) return Receive(leader, report);
      shared_.outbox.Add(leader, report);
      shared_.Schedule();
    });
  }
}

// The pause is at least as long as the check, so that a large group is not read all the time.
void Scrubber::RecheckUnreadable() {
  const int64_t began_ns = shared_.Now();
  if (rechecks_ > 0 || began_ns < recheck_at_ns_) return;
  recheck_at_ns_ = began_ns + kRecheckNanos;
  for (auto& [id, group] : shared_.groups) {
    if (!group.unreadable) continue;
    ++rechecks_;
    reader_.Read(group, false, [this, began_ns](const ReplicaReport&) {
      --rechecks_;
      recheck_at_ns_ = shared_.Now() + std::max(kRecheckNanos, shared_.Now() - began_ns);
    });
  }
}

std::optional<int64_t> Scrubber::Run() {
  ReadAtMarkers();
  RecheckUnreadable();
  std::optional<int64_t> next_ns = reader_.Run();
  if (!pass_at_ns_ && urgent_.empty() && comparisons_.empty()) return next_ns;
  const int64_t now_ns = shared_.Now();
  for (auto at = comparisons_.begin(); at != comparisons_.end();) {
    const Comparison& comparison = at->second;
    const Group* const group = shared_.Find(at->first);
    const bool leads = group != nullptr && group->Leads() && group->core.term() == comparison.term;
    const bool waits =
        !comparison.awaited.empty() && now_ns < comparison.deadline_ns.value_or(INT64_MAX);
    if (leads && waits) {
      ++at;
      continue;
    }
    const auto ended = comparisons_.extract(at++);
    if (group != nullptr) Finish(ended.key(), ended.mapped());
  }
  if (pass_at_ns_ && std::exchange(shared_.scrub_soon, false)) {
    pass_at_ns_ = std::min(*pass_at_ns_, now_ns + kSoonNanos);
  }
  if (pass_at_ns_ && now_ns >= *pass_at_ns_) BeginPass();
  BeginSome();
  const auto wake_at = [&](int64_t at_ns) { next_ns = std::min(next_ns.value_or(at_ns), at_ns); };
  if (pass_at_ns_) wake_at(*pass_at_ns_);
  for (const auto& [id, comparison] : comparisons_) {
    if (comparison.deadline_ns) wake_at(*comparison.deadline_ns);
  }
  return next_ns;
}

void Scrubber::BeginPass() {
  pass_at_ns_ = shared_.Now() + shared_.options.integrity.scrub_interval_ns;
  if (!background_.empty()) return;  // the last pass takes longer than the interval
  if (!shared_.ChecksAllowed()) {
    if (!reader_.ReadsAll()) reader_.ReadAll();
    return;
  }
  for (const auto& [id, group] : shared_.groups) {
    if (group.Leads()) background_.push_back(id);
  }
}

void Scrubber::BeginSome() {
  while (!urgent_.empty() && comparisons_.size() < kUrgentAtOnceMax) {
    Begin(urgent_.extract(urgent_.begin()).value(), true, false);
  }
  while (!background_.empty() && comparisons_.empty()) {
    Begin(background_.front(), false, false);
    background_.pop_front();
  }
}

bool Scrubber::Begin(GroupId id, bool urgent, bool confirms) {
  Group* const group = shared_.Find(id);
  if (group == nullptr || !shared_.ChecksAllowed()) return false;
  const auto proposed = group->core.Propose();
  if (!proposed) return false;
  const auto marker = std::make_shared<const Bytes>(urgent ? kUrgentMarker : kBackgroundMarker);
  shared_.AppendOwn(*group, proposed->index, {EntryKind::kNoOp, marker});
  const int64_t now_ns = shared_.Now();
  Comparison comparison{proposed->term,          proposed->index,     urgent, confirms, now_ns,
                        now_ns + kPatienceNanos, {shared_.host.self}, {}};
  for (const raft::Progress& member : group->core.progress()) {
    const bool follows = member.reachable && member.state() == raft::ProgressState::kReplicate &&
                         shared_.host.received.Stands(member.node(), member.support);
    if (follows) comparison.awaited.insert(member.node());
  }
  comparisons_.insert_or_assign(id, std::move(comparison));
  return true;
}

void Scrubber::Finish(GroupId id, const Comparison& comparison) {
  Group& group = *shared_.Find(id);
  NodeId differs;
  GroupCheck check =
      Compare(group.core.configuration(), shared_.host.self, comparison.reports, differs);
  if (differs != NodeId() && comparison.confirms) {
    check.outcome = CheckOutcome::kDiverged;
    Diverge(shared_, group,
            fmt::format("node {} has other data at entry {}", differs.value(),
                        comparison.index.value()));
  } else if (differs != NodeId()) {
    if (Begin(id, comparison.urgent, true)) return;
    check.outcome = CheckOutcome::kIncomplete;
    check.missing.push_back(differs);
    shared_.scrub_soon = true;
  }
  ++shared_.counters.scrubbed_groups;
  if (comparison.urgent) results_[id] = std::move(check);
}

}  // namespace metaring::strong
