// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/lease/direct_cluster.h"

#include <utility>

#include "kvnode/state/machine.h"

namespace metaring::lease {

DirectCluster::Client& DirectCluster::AddClient(bool may_write, const HolderOptions& options) {
  const Applicant applicant{{clients_.size() + 1, 7}, options.term_ms, may_write};
  Routes& routes = *this;
  return *clients_.emplace_back(std::make_unique<Client>(applicant, options, routes));
}

Table& DirectCluster::TableOf(SlotId slot) {
  std::unique_ptr<Table>& table = tables_[slot];
  if (table != nullptr) return *table;
  table = std::make_unique<Table>(slot, raft_term_, LoggedSessions(slot), now_ns, usage);
  return *table;
}

LeasePtr DirectCluster::Acquire(Client& client, ByteView key, const Want& want, SlotId slot) {
  if (client.holder.Join(slot, now_ns)) Exchange(client);
  const Holder::Ticket ticket =
      client.holder.Begin(slot, std::span(&want, 1), Holder::Request::kRead, now_ns);
  Access access = ReadOf(key);
  access.claim = {client.applicant.caller, client.holder.epoch(), ticket.raft_term, ticket.asks};
  Table& table = TableOf(slot);
  uint64_t granted = 0;
  if (table.Check(access, now_ns) == Table::Verdict::kGo || Try(access) == Table::Verdict::kGo) {
    granted = table.Grant(access.claim, now_ns, [](ByteView /*prefix*/) { return false; });
  }
  if (granted != 0 && want.mode == Mode::kWrite) {
    table.Log(access.claim.caller, granted, Reach::kDirectory, now_ns);  // as for a create
    Drain(slot);
    if (table.LogStateOf(access.claim.caller, granted) != LogState::kLogged) {
      table.Withdraw(access.claim.caller, std::exchange(granted, 0), now_ns);
    }
  }
  LeasePtr lease = client.holder.End(ticket, granted, now_ns);
  if (client.holder.wake_at_ns() <= now_ns) Exchange(client);
  return lease;
}

Access DirectCluster::WriteOf(ByteView key, const Client* client) {
  Access access{.writes = {Span::Key(key)}};
  if (client != nullptr) access.claim = {client->applicant.caller, client->holder.epoch()};
  return access;
}

Access DirectCluster::ReadOf(ByteView key) {
  return {.reads = {Span::Key(key)}};
}

Table::Verdict DirectCluster::Try(const Access& access) {
  const Table::Verdict first = TableOf({}).Check(access, now_ns);
  Drain({});
  for (const auto& client : clients_) Exchange(*client);
  return first == Table::Verdict::kWait ? TableOf({}).Check(access, now_ns) : first;
}

uint64_t DirectCluster::Apply(SlotId slot, const state::LeaseSession& command) {
  const Bytes raw = state::EncodeCommand({slot, KeyspaceId(1)}, 0, command);
  const auto txn = store_->Begin().value();
  state::Machine().Apply(*txn, ++version_, state::DecodeCommand(raw).value()).value();
  txn->Commit(version_);
  return version_;
}

std::vector<state::LeaseSession> DirectCluster::LoggedSessions(SlotId slot) const {
  return state::ReadLeaseSessions(*store_->NewView().value(), {slot, KeyspaceId(1)}).value();
}

void DirectCluster::Drain(SlotId slot) {
  Table& table = TableOf(slot);
  for (Table::Output output = table.Take(); output.has_commands || !output.notices.empty();
       output = table.Take()) {
    for (const Table::Command& command : table.TakeCommands()) {
      table.Logged(command,
                   refuses_commands ? std::nullopt : std::optional(Apply(slot, command.record)));
    }
    for (const auto& [to, notice] : output.notices) {
      Client& client = *clients_.at(to.session - 1);
      if (!client.paused) client.holder.Woken(0, std::vector{notice}, now_ns);
    }
  }
}

void DirectCluster::Exchange(Client& client) {
  while (!client.paused && client.holder.wake_at_ns() <= now_ns) {
    const Holder::Output output = client.holder.Take(now_ns);
    for (const LeasePtr& lease : output.recalled) {
      if (client.releases) client.holder.Release(lease->id(), now_ns);
      if (!client.releases) client.recalled.push_back(lease);
    }
    for (const Holder::Renewal& renewal : output.renewals) {
      std::vector<Answer> answers;
      for (const Report& report : renewal.reports) {
        Table& table = TableOf(report.slot);
        Answer& answer = answers.emplace_back(table.Renew(client.applicant, report, now_ns));
        Drain(report.slot);
        if (answer.outcome != Answer::Outcome::kRetry) continue;
        answer = table.Renew(client.applicant, report, now_ns);
      }
      client.holder.Renewed(renewal, answers, now_ns);
    }
  }
}

void DirectCluster::Advance(int64_t ms) {
  for (int64_t passed = 0; passed < ms; passed += 100) {
    now_ns += 100 * kNanosPerMs;
    for (const auto& [slot, table] : tables_) {
      table->Tick(now_ns);
      Drain(slot);
    }
    for (const auto& client : clients_) Exchange(*client);
  }
}

void DirectCluster::ChangeLeader() {
  ++raft_term_;
  for (auto& [slot, table] : tables_) {
    table = nullptr;
    TableOf(slot);
  }
}

}  // namespace metaring::lease
