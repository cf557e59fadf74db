// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/shared.h"

#include <iterator>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/random.h"

namespace metaring::strong {
namespace {

const std::shared_ptr<const Bytes>& NoPayload() {
  static const auto kNone = std::make_shared<const Bytes>();
  return kNone;
}

}  // namespace

Shared::Shared(const EngineOptions& engine_options, const World& engine_world,
               const NodeRecord& found)
    : options(engine_options),
      world(engine_world),
      host{options.self, options.raft, options.seed,
           raft::SupportGiven(options.lease, found.support, Now()),
           raft::SupportReceived(options.lease)},
      stage(world.log, options.staged_bytes_max),
      payloads(options.payload_bytes_max, options.payloads_max),
      outbox(world.peers),
      table(world.clock, options.lease),
      node(found),
      store_txns(world.store.applied()),
      reader(world.log.NewReader()) {
  host.term_seed = Random(options.seed).Next() ^ static_cast<uint64_t>(Now());
  UpdateTermIds();
}

Shared::~Shared() {
  if (scheduled_) world.timers.Cancel(round_timer_);
  if (retrying_) world.timers.Cancel(retry_timer_);
}

Group* Shared::Find(GroupId group) {
  const auto at = groups.find(group);
  return at == groups.end() ? nullptr : &at->second;
}

bool Shared::ChecksAllowed() {
  const auto& peers_take_part = options.integrity.peers_take_part;
  checks_allowed = checks_allowed || (peers_take_part && peers_take_part());
  return checks_allowed;
}

void Shared::StageNode() {
  node_at = stage.end();
  stage.Add(GroupId(), RecordType::kNode, EncodeNode(node));
}

void Shared::RestageNode() {
  node_at = stage.end();
  stage.AddDispensable(RecordType::kNode, EncodeNode(node));
}

void Shared::UpdateValueFiles() {
  if (uses_value_files || !options.allows_value_files || !options.allows_value_files()) return;
  uses_value_files = true;
  world.store.EnableValueFiles();
}

void Shared::UpdateTermIds() {
  const auto& accepted = options.integrity.peers_accept_term_ids;
  host.uses_term_ids = host.uses_term_ids || (accepted && accepted());
}

DiskState Shared::DiskOf(NodeId of) const {
  const auto at = disks.find(of);
  return at == disks.end() ? DiskState::kWell : at->second;
}

// The only entry that a core adds by itself is a new leader's no-op.
void Shared::AddNoOps(Group& group, raft::LogIndex last) {
  while (group.entries.last() < last) {
    group.entries.Append(payloads, group.id(), {EntryKind::kNoOp, NoPayload()});
  }
}

void Shared::AppendOwn(Group& group, raft::LogIndex index, Entry entry) {
  AddNoOps(group, raft::Previous(index));
  CHECK(group.entries.last() == raft::Previous(index));
  group.entries.Append(payloads, group.id(), std::move(entry));
  Touch(group);
}

void Shared::Touch(Group& group) {
  group.entries.TruncateFrom(payloads, raft::Next(group.core.log().last_index()));
  AddNoOps(group, group.core.log().last_index());
  if (group.touched) return;
  group.touched = true;
  touched.push_back(&group);
  Schedule();
}

void Shared::Schedule() {
  if (scheduled_ || failed) return;
  scheduled_ = true;
  round_timer_ = world.timers.RunAt(Now(), [this] {
    scheduled_ = false;
    run_round();
  });
}

void Shared::RetryLater() {
  if (retrying_ || failed) return;
  retrying_ = true;
  retry_timer_ = world.timers.RunAt(Now() + kRetryNanos, [this] {
    retrying_ = false;
    Schedule();
  });
}

void Shared::Answer(std::function<void()> answer) {
  answers.push_back(std::move(answer));
  Schedule();
}

// A callback resumes its request on this thread, which may then read and encode megabytes.
void Shared::RunAnswers() {
  if (answers.empty()) return;
  const int64_t end_ns = Now() + options.work_slice_ns;
  std::vector<std::function<void()>> due = std::exchange(answers, {});
  auto next = due.begin();
  while (next != due.end()) {
    std::exchange(*next++, nullptr)();
    if (Now() >= end_ns && !failed) break;
  }
  if (next == due.end()) return;
  answers.insert(answers.begin(), std::make_move_iterator(next),
                 std::make_move_iterator(due.end()));
  Schedule();
}

Waiting& Shared::WaitingOf(Group& group) {
  if (group.waiting && group.waiting->term != group.core.term()) EndWaiting(group);
  if (!group.waiting) group.waiting = std::make_unique<Waiting>();
  group.waiting->term = group.core.term();
  return *group.waiting;
}

void Shared::EndWaiting(Group& group) {
  const std::unique_ptr<Waiting> ended = std::move(group.waiting);
  if (!ended) return;
  for (Proposal& proposal : ended->proposals) {
    Answer([done = std::move(proposal.done)] {
      Error unknown{ErrorCode::kUnknownOutcome,
                    "leadership was lost before the entry was committed"};
      unknown.retry_settles = true;
      done(Fail(std::move(unknown)));
    });
  }
  for (HeldProposal& held : ended->held) Answer(std::move(held.again));
  for (WaitingRead& read : ended->reads) {
    Answer([done = std::move(read.done)] {
      done(Fail(ErrorCode::kUnavailable, "leadership was lost before the read was served"));
    });
  }
}

void Shared::Tick(Group& group) {
  if (group.ticking) return;
  group.ticking = true;
  ticking.insert(group.id());
}

void Shared::Rank(Group& group) {
  if (!options.election_rank) return;
  const auto rank_of = [&](NodeId member) {
    return options.election_rank(group.id(), group.core.leader(), member);
  };
  if (group.Leads()) return group.core.OrderMembers(rank_of);
  group.core.SetElectionRank(rank_of(host.self));
}

void Shared::Fatal(const Error& error) {
  if (failed) return;
  failed = true;
  world.fatal(error);
}

void Shared::StageEntries(Group& group, raft::LogIndex from) {
  for (raft::LogIndex i = from; i <= group.core.log().last_index(); i = raft::Next(i)) {
    const auto payload = Payload(group, i);
    if (!payload) return Fatal(payload.error());
    Entry& entry = group.entries.Find(i)->entry;
    if (!entry.payload && i > group.applied) {  // the copy cannot be read until it is durable
      entry.payload = *payload;
      payloads.Added(group.id(), i, entry.payload->size());
    }
    const EntryRecord record{i, *group.core.log().TermAt(i), group.commit, entry.kind, **payload};
    stage.Add(group.id(), RecordType::kEntry, EncodeEntry(record), i);
  }
}

Result<std::shared_ptr<const Bytes>> Shared::Payload(Group& group, raft::LogIndex index) {
  const Entries::Slot* slot = group.entries.Find(index);
  if (slot == nullptr)
    return Fail(ErrorCode::kNotFound, "the entry has been truncated from the log");
  if (slot->entry.payload) return slot->entry.payload;
  CHECK(slot->placed);
  ASSIGN_OR_RETURN(const log::OwnedRecord record, reader->ReadAt(slot->position));
  const auto entry = DecodeEntry(record.payload);
  const bool same = entry && record.group == group.id() && entry->index == index &&
                    record.type == static_cast<uint8_t>(RecordType::kEntry) &&
                    group.core.log().TermAt(index) == entry->term;
  if (!same)
    return Fail(ErrorCode::kCorrupt,
                "the log record does not match the entry expected at its position");
  ++counters.entries_read_back;
  read_back_bytes += slot->bytes;
  return std::make_shared<const Bytes>(entry->payload);
}

void Shared::Compact(Group& group, raft::LogIndex index) {
  CHECK(index <= group.flushed.index);
  if (index <= group.core.log().base()) return;
  group.core.Compacted(index);
  group.entries.CompactTo(payloads, index);
}

}  // namespace metaring::strong
