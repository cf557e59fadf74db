// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/cluster/messages.h"

#include <fmt/format.h>

#include "kvnode/base/check.h"

namespace metaring::cluster {
namespace {

using raft::LogIndex;
using raft::Term;
using strong::EntryKind;

strong::Entry EntryOf(EntryKind kind, Bytes payload) {
  return {kind, std::make_shared<const Bytes>(std::move(payload))};
}

raft::InstallSnapshot SnapshotOf(uint64_t index) {
  raft::Configuration members({{NodeId(1), raft::MemberRole::kVoter, true},
                               {NodeId(2), raft::MemberRole::kVoter, false},
                               {NodeId(3), raft::MemberRole::kLearner, true}});
  return {LogIndex(index), Term(6), std::move(members)};
}

struct BodyText {
  std::string operator()(const raft::VoteRequest& vote) const {
    return fmt::format("vote? {} {} {} {}", vote.pre_vote, vote.transfer, vote.last_index.value(),
                       vote.last_term.value());
  }
  std::string operator()(const raft::VoteReply& reply) const {
    return fmt::format("vote {} {} {} {} {}", reply.pre_vote, reply.granted, reply.left_at.value(),
                       reply.old_copy, reply.left_term.value());
  }
  std::string operator()(const raft::AppendRequest& append) const {
    std::string text =
        fmt::format("append last {} commit {} repair {} runs", append.entries.last_index().value(),
                    append.commit.value(), append.repair.value());
    for (const raft::TermRun& run : append.entries.runs()) {
      text += fmt::format(" ({},{})", run.first.value(), run.term.value());
    }
    return text;
  }
  std::string operator()(const raft::AppendReply& reply) const {
    return fmt::format("ack {} {} {} {} {} {} {} {} {} {}", reply.rejected, reply.match.value(),
                       reply.rejected_base.value(), reply.hint_term.value(), reply.commit.value(),
                       reply.support.value(), reply.damage.value(), reply.forgot, reply.damaged,
                       reply.old_copy);
  }
  std::string operator()(const raft::InstallSnapshot& snapshot) const {
    return fmt::format("install {} {} [{}]", snapshot.index.value(), snapshot.term.value(),
                       Describe(snapshot.configuration));
  }
  std::string operator()(const raft::TimeoutNow&) const { return "timeout-now"; }
  std::string operator()(const raft::LeadershipEnded&) const { return "ended"; }
};

std::string Text(const strong::Confirmation& confirmation) {
  std::string text = fmt::format("round {}", confirmation.round.value());
  for (const raft::GroupTerm& group : confirmation.groups) {
    text += fmt::format(" {}:{}", group.group.value(), group.term.value());
  }
  return text + "\n";
}

}  // namespace

strong::GroupMessage OfGroup(NodeId from, NodeId to, decltype(raft::Message::body) body) {
  return {{GroupId(0xFFFF0102), from, to, Term(9), std::move(body)}, {}};
}

strong::PeerMessage Append(NodeId from, NodeId to, uint64_t index, Bytes payload) {
  raft::AppendRequest append;
  append.entries = *raft::LogView::FromRuns({{LogIndex(index - 1), Term(3)}}, LogIndex(index));
  strong::PeerMessage message;
  message.groups.push_back(OfGroup(from, to, std::move(append)));
  message.groups.back().entries.push_back(EntryOf(EntryKind::kCommand, std::move(payload)));
  return message;
}

strong::PeerMessage Beat(uint64_t sequence) {
  strong::PeerMessage message;
  message.heartbeat = strong::Heartbeat{1, sequence};
  return message;
}

strong::PeerMessage FullMessage(NodeId from, NodeId to) {
  strong::PeerMessage message;
  message.heartbeat = strong::Heartbeat{11, 12};
  message.heartbeat_reply =
      strong::HeartbeatReply{13, 14, raft::SupportEpoch(15), strong::DiskState::kHangs};
  const auto add = [&](auto body) { message.groups.push_back(OfGroup(from, to, std::move(body))); };
  add(raft::VoteRequest{true, false, LogIndex(21), Term(5)});
  add(raft::VoteRequest{false, true, LogIndex(22), Term(4)});
  add(raft::VoteReply{true, false, LogIndex(23), false, raft::Term(2)});
  add(raft::VoteReply{false, true, {}, true});
  raft::AppendRequest append;
  append.entries =
      *raft::LogView::FromRuns({{LogIndex(30), Term(2)}, {LogIndex(32), Term(3)}}, LogIndex(33));
  append.commit = LogIndex(29);
  append.repair = raft::RepairId(34);
  add(append);
  message.groups.back().entries = {EntryOf(EntryKind::kNoOp, ""),
                                   EntryOf(EntryKind::kCommand, Bytes("a\0b", 3)),
                                   EntryOf(EntryKind::kConfiguration, "members")};
  message.groups.back().history = Bytes("h\0", 2);
  add(raft::AppendReply{true, LogIndex(41), LogIndex(42), Term(7), LogIndex(43),
                        raft::SupportEpoch(44), raft::RepairId(45), true, true, true});
  add(SnapshotOf(51));
  add(raft::TimeoutNow{});
  add(raft::LeadershipEnded{});
  message.questions.push_back(
      {raft::RoundId(61), {{GroupId(62), Term(63)}, {GroupId(0xFFFFFFFF), Term(64)}}});
  message.questions.push_back({raft::RoundId(65), {}});
  message.confirmations.push_back({raft::RoundId(66), {{GroupId(67), Term(68)}}});
  message.chunks.push_back({GroupId(71),
                            {72, 73},
                            Term(74),
                            SnapshotOf(75),
                            100,
                            0xFEDCBA9876543210,
                            76,
                            std::make_shared<const Bytes>("chunk")});
  message.snapshot_replies.push_back(
      {GroupId(81), {82, 83}, strong::SnapshotAnswer::kContinue, 84});
  message.snapshot_replies.push_back({GroupId(85), {86, 87}, strong::SnapshotAnswer::kRefused, 0});
  message.mark = strong::LogMark{91, 92, 93, 94, "starts"};
  message.rollback = strong::RollbackNotice{{95, 96, 97, 98}, 99, 103};
  message.mark_query = true;
  message.wants_heartbeat = true;
  message.heartbeat->sleep_leases = 90;
  message.mark_accepted = 100;
  message.reports.push_back({GroupId(101), strong::ReportKind::kDigest, raft::LogIndex(102),
                             0xFEDCBA9876543210, 0x8000000000000001});
  CHECK(IsSane(message));
  return message;
}

std::string Text(const strong::PeerMessage& message) {
  std::string text;
  if (message.heartbeat) {
    text +=
        fmt::format("beat {} {}\n", message.heartbeat->incarnation, message.heartbeat->sequence);
  }
  if (const auto& reply = message.heartbeat_reply) {
    text += fmt::format("beaten {} {} {} {}\n", reply->incarnation, reply->sequence,
                        reply->epoch.value(), static_cast<int>(reply->disk));
  }
  for (const strong::GroupMessage& group : message.groups) {
    const raft::Message& raft = group.message;
    text += fmt::format("g{} {}>{} t{} {}", raft.group.value(), raft.from.value(), raft.to.value(),
                        raft.term.value(), std::visit(BodyText{}, raft.body));
    for (const strong::Entry& entry : group.entries) {
      text += fmt::format(" {}\"{}\"", static_cast<int>(entry.kind), Escaped(*entry.payload));
    }
    if (!group.history.empty()) text += " history " + Escaped(group.history);
    text += "\n";
  }
  for (const auto& question : message.questions) text += "? " + Text(question);
  for (const auto& confirmation : message.confirmations) text += "! " + Text(confirmation);
  for (const strong::SnapshotChunk& chunk : message.chunks) {
    text += fmt::format("chunk g{} {}/{} t{} {} {} {:x} {} \"{}\"\n", chunk.group.value(),
                        chunk.transfer.incarnation, chunk.transfer.number, chunk.term.value(),
                        BodyText()(chunk.snapshot), chunk.bytes_total, chunk.checksum, chunk.offset,
                        Escaped(*chunk.data));
  }
  const auto mark_text = [](const strong::LogMark& mark) {
    return fmt::format("{} {} {} {} {}\n", mark.era, mark.process, mark.opened, mark.durable,
                       mark.starts);
  };
  if (message.mark) text += "mark " + mark_text(*message.mark);
  if (message.wants_heartbeat) text += "wants heartbeat\n";
  if (message.heartbeat) text += fmt::format("sleep {}\n", message.heartbeat->sleep_leases);
  if (message.mark_query) text += "mark query\n";
  if (message.mark_accepted) text += fmt::format("mark accepted {}\n", *message.mark_accepted);
  if (message.rollback) {
    text += fmt::format("rollback {} {} {}", message.rollback->era_heard,
                        message.rollback->durable_heard, mark_text(message.rollback->about));
  }
  for (const strong::ReplicaReport& report : message.reports) {
    text +=
        fmt::format("report g{} {} {} {} {}\n", report.group.value(), static_cast<int>(report.kind),
                    report.index.value(), report.hash, report.scope);
  }
  for (const strong::SnapshotReply& reply : message.snapshot_replies) {
    text += fmt::format("reply g{} {}/{} {} {}\n", reply.group.value(), reply.transfer.incarnation,
                        reply.transfer.number, static_cast<int>(reply.answer), reply.offset);
  }
  return text;
}

}  // namespace metaring::cluster
