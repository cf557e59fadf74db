// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/history.h"

#include <algorithm>
#include <iterator>

namespace metaring::strong {
namespace {

constexpr uint8_t kHistoryFormat = 1;

uint64_t FingerprintOf(ByteView command) {
  return std::max(Xxh3(command, 0), HistoryRun::kUnknown + 1);
}

// The term of an entry at or before `last`, if the history reaches back to it.
std::optional<raft::Term> TermIn(const History& history, EntryId last, raft::LogIndex index) {
  if (index == last.index) return last.term;
  const auto after = std::ranges::upper_bound(history, index, {}, &HistoryRun::first);
  if (after == history.begin()) return std::nullopt;
  return std::prev(after)->term;
}

// Whether two runs of one term come from different leaders.
bool Contradict(const HistoryRun& a, const HistoryRun& b) {
  if (a.fingerprint == HistoryRun::kUnknown || b.fingerprint == HistoryRun::kUnknown) return false;
  const bool both =
      a.fingerprint != HistoryRun::kNoCommand && b.fingerprint != HistoryRun::kNoCommand;
  return a.first != b.first || (both && a.fingerprint != b.fingerprint);
}

}  // namespace

Bytes HistoryKey(GroupId group) {
  Bytes key("\xff\xffh");
  AppendBigU32(key, group.value());
  return key;
}

Bytes EncodeHistory(GroupId group, const History& history) {
  Bytes body;
  AppendU8(body, kHistoryFormat);
  for (const HistoryRun& run : history) {
    AppendVarint(body, run.first.value());
    AppendVarint(body, run.term.value());
    AppendVarint(body, run.fingerprint);
  }
  Bytes raw;
  AppendLittleU64(raw, Xxh3(body, group.value()));
  raw.append(body);
  return raw;
}

History DecodeHistory(GroupId group, ByteView raw) {
  Reader reader(raw);
  const uint64_t checksum = reader.LittleU64();
  if (!reader.ok() || checksum != Xxh3(reader.rest(), group.value())) return {};
  if (reader.U8() != kHistoryFormat) return {};
  History history;
  while (reader.ok() && !reader.rest().empty()) {
    const HistoryRun run{raft::LogIndex(reader.Varint()), raft::Term(reader.Varint()),
                         reader.Varint()};
    const bool ascends =
        history.empty() || (history.back().first < run.first && history.back().term < run.term);
    if (!ascends || history.size() == kHistoryRunsMax) return {};
    history.push_back(run);
  }
  return reader.ok() ? history : History();
}

Result<History> ReadHistory(const store::View& view, GroupId group) {
  ASSIGN_OR_RETURN(const auto raw, view.Get(HistoryKey(group)));
  return raw ? DecodeHistory(group, *raw) : History();
}

Bytes EncodeLineage(EntryId last, ByteView stored) {
  Bytes raw;
  AppendVarint(raw, last.index.value());
  AppendVarint(raw, last.term.value());
  raw.append(stored);
  return raw;
}

std::optional<Lineage> DecodeLineage(GroupId group, ByteView raw) {
  Reader reader(raw);
  const EntryId last{raft::LogIndex(reader.Varint()), raft::Term(reader.Varint())};
  if (!reader.ok()) return std::nullopt;
  return Lineage{DecodeHistory(group, reader.rest()), last};
}

Status ExtendHistory(store::Txn& txn, GroupId group, const AppliedEntry& entry, bool may_start) {
  ASSIGN_OR_RETURN(const History before, ReadHistory(txn, group));
  if (before.empty() && !may_start) return {};
  History history = before;
  const raft::LogIndex previous = raft::Previous(entry.id.index);
  if (history.empty() && previous != raft::LogIndex()) {
    history.push_back({previous, entry.previous_term, HistoryRun::kUnknown});
  }
  if (history.empty() || history.back().term != entry.id.term) {
    if (history.size() == kHistoryRunsMax) history.erase(history.begin());
    history.push_back({entry.id.index, entry.id.term});
  }
  if (entry.command && history.back().fingerprint == HistoryRun::kNoCommand) {
    history.back().fingerprint = FingerprintOf(*entry.command);
  }
  if (history != before) txn.Put(HistoryKey(group), EncodeHistory(group, history));
  return {};
}

std::optional<raft::LogIndex> FindFork(const History& ours, EntryId our_last, const History& theirs,
                                       EntryId their_last) {
  for (const HistoryRun& run : ours) {
    const auto other = std::ranges::find(theirs, run.term, &HistoryRun::term);
    if (other == theirs.end()) continue;
    // A command on our side only is a fork if they have got at least as far.
    const bool they_lack = run.fingerprint > HistoryRun::kUnknown &&
                           other->fingerprint == HistoryRun::kNoCommand &&
                           their_last.index >= our_last.index;
    if (they_lack || Contradict(run, *other)) return std::min(run.first, other->first);
  }
  const raft::LogIndex common = std::min(our_last.index, their_last.index);
  const auto our_term = TermIn(ours, our_last, common);
  const auto their_term = TermIn(theirs, their_last, common);
  if (our_term && their_term && *our_term != *their_term) return common;
  return std::nullopt;
}

}  // namespace metaring::strong
