// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/counter_moves.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

struct PendingMove : CounterMove {
  Bytes ticket = {};
  uint64_t first_version = 0;   // of the counter
  uint64_t ticket_version = 0;  // 0: absent
  bool is_ticket_new = false;   // whoever uses it reads the counter after this move began
  bool is_done = false;
};
using PendingMoves = std::vector<PendingMove>;

Bytes TicketOf(ByteView counter) {
  Bytes key = "/~/0/g";
  AppendBase32Fixed(key, Xxh3(counter));
  return key;
}

Result<std::vector<std::optional<client::Record>>> ReadEach(client::Kv& kv,
                                                            const PendingMoves& moves,
                                                            Bytes PendingMove::*key) {
  std::vector<Bytes> wanted;
  wanted.reserve(moves.size());
  for (const PendingMove& move : moves) wanted.push_back(move.*key);
  return kv.MultiGet(wanted);
}

// Removes the moves that other clients have made.
Status ReadTickets(client::Kv& kv, PendingMoves& moves) {
  ASSIGN_OR_RETURN(const auto tickets, ReadEach(kv, moves, &PendingMove::ticket));
  for (size_t i = 0; i < moves.size(); ++i) {
    PendingMove& move = moves[i];
    const uint64_t version = tickets[i] ? tickets[i]->version : 0;
    const bool was_used = move.ticket_version != 0 && version != move.ticket_version;
    move.is_done = was_used && move.is_ticket_new;
    if (was_used || version == 0) move.is_ticket_new = true;
    move.ticket_version = version;
  }
  std::erase_if(moves, [](const PendingMove& move) { return move.is_done; });
  return {};
}

// False: one is still missing.
Result<bool> ProvideTickets(client::Kv& kv, PendingMoves& moves) {
  RETURN_IF_ERROR(ReadTickets(kv, moves));
  Batch batch;
  batch.FreesSpace();
  for (const PendingMove& move : moves) {
    if (move.ticket_version != 0) continue;
    batch.RequireAbsent(move.ticket);
    batch.Delete(move.ticket);  // a put alone would overtake the batches of a write-back buffer
    batch.Put(move.ticket, {});
  }
  if (batch.items() == 0) return true;
  RETURN_IF_ERROR(batch.Commit(kv));
  RETURN_IF_ERROR(ReadTickets(kv, moves));
  return std::ranges::count(moves, uint64_t{0}, &PendingMove::ticket_version) == 0;
}

// From the second attempt on, every move has a ticket.
Result<bool> TryMoves(client::Kv& kv, PendingMoves& moves, int attempt) {
  constexpr int kDeletingAttemptsMax = 4;
  if (moves.empty()) return true;
  ASSIGN_OR_RETURN(const auto records, ReadEach(kv, moves, &PendingMove::from));
  Batch batch;
  batch.FreesSpace();
  for (size_t i = 0; i < moves.size(); ++i) {
    PendingMove& move = moves[i];
    const std::optional<client::Record>& record = records[i];
    if (record || attempt > 0) batch.Delete(move.ticket);
    if (!record) continue;
    const auto value = state::DecodeI64(record->value);
    if (!value) {
      return Fail(ErrorCode::kCorrupt,
                  "a usage counter is not a number; run `fusefs check --repair`");
    }
    if (attempt == 0) move.first_version = record->version;
    if (record->version == move.first_version && attempt < kDeletingAttemptsMax) {
      batch.RequireVersion(move.from, record->version);
      batch.Delete(move.from);
    } else {
      batch.RequireExists(move.from);  // its directory may have been removed
      batch.Add(move.from, -*value);
    }
    batch.Add(move.to, *value);
  }
  // Last, so that the home is at a counter, whose writers then meet no lock.
  for (const PendingMove& move : moves) {
    if (attempt > 0) batch.RequireVersion(move.ticket, move.ticket_version);
  }
  if (batch.items() == 0) return true;
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(kv));
  return reply.succeeded;
}

}  // namespace

Result<bool> MoveCounters(client::Kv& kv, std::vector<CounterMove> moves) {
  constexpr int kMoveAttemptsMax = 64;
  PendingMoves pending;
  pending.reserve(moves.size());
  for (CounterMove& move : moves) {
    Bytes ticket = TicketOf(move.from);
    pending.push_back({std::move(move), std::move(ticket)});
  }
  for (int attempt = 0; attempt < kMoveAttemptsMax; ++attempt) {
    if (attempt > 0) {
      ASSIGN_OR_RETURN(const bool has_tickets, ProvideTickets(kv, pending));
      if (!has_tickets) continue;
    }
    ASSIGN_OR_RETURN(const bool moved, TryMoves(kv, pending, attempt));
    if (moved) return attempt == 0;
    std::erase_if(pending, [](const PendingMove& move) { return move.first_version == 0; });
  }
  return Fail(ErrorCode::kConflict,
              "cannot update the usage counters: too many conflicts with other clients");
}

}  // namespace metaring::fusefs
