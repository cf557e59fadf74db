// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/batch.h"

#include "fusefs/meta/keys.h"
#include "kvnode/state/contradiction.h"

namespace metaring::fusefs {

Result<client::TransactReply> Batch::Commit(client::Kv& kv) const {
  auto reply = kv.Transact(transaction_);
  if (reply || reply.error().code != ErrorCode::kInvalidArgument) return reply;
  const auto both = state::FindContradiction(transaction_.compares);
  if (!both) return reply;
  // A record was read twice and changed in between: no mistake, but a lost race. If all before the
  // second of the two hold, that one is the first to fail.
  client::Transaction before;
  before.compares = transaction_.compares;
  before.compares.resize(both->second);
  reply = kv.Transact(before);
  if (reply && reply->succeeded)
    return client::TransactReply{false, reply->version, both->second, {}};
  return reply;
}

void Batch::Count(Counting counting, const Place& place, Usage change) {
  AddUsage(counting, place, change, change);
}

void Batch::TakeCounts(Counting counting, const Place& place, Usage counts) {
  AddUsage(counting, place, counts, {});
}

void Batch::AddUsage(Counting counting, const Place& place, Usage change, Usage noted) {
  if (change == Usage{}) return;
  // What has a place of its own would leave its count there when it goes.
  const bool in_volume = counting == Counting::kInVolume || place.own();
  const auto key = [&](keys::Used what) {
    return in_volume ? keys::UsedInVolume(what) : keys::UsedInDirectory(place.parent, what);
  };
  Add(key(keys::Used::kInodes), change.inodes);
  Add(key(keys::Used::kBytes), change.bytes);
  if (!in_volume) counted_.emplace_back(place.parent, noted);
}

}  // namespace metaring::fusefs
