// SPDX-License-Identifier: Apache-2.0
//
// The part of Buffer that writes a transaction through, after all that was buffered before it.
//
// Meanwhile its places take no buffered changes and learn no records, and they have forgotten its
// keys. A recall does not wait for it, since it may itself be waiting for another client's lease.
#include <utility>

#include "fusefs/meta/keys.h"
#include "fusefs/writeback/buffer.h"
#include "kvnode/base/plant.h"

namespace metaring::fusefs::writeback {

Result<client::TransactReply> Buffer::WriteThrough(const client::Transaction& transaction,
                                                   const Footprint& footprint, Role role) {
  {
    const MutexLock lock(mutex_);
    for (const Ino home : footprint.homes) ++passing_[home];
    if (footprint.counts_usage) {
      ++usage_.writers;
      DropUsage();
    }
  }
  Result<client::TransactReply> reply = FlushAndSend(transaction, footprint, role);
  const bool is_in_doubt = !reply && reply.error().code == ErrorCode::kUnknownOutcome;

  const MutexLock lock(mutex_);
  for (const Ino home : footprint.homes) {
    if (--passing_[home] == 0) passing_.erase(home);
    OwnedPlace* const place = owned_.Find(home);
    if (place == nullptr) continue;
    owned_.RenewEpoch(*place);
    // If it arrives late, it recalls the next lease on the place, but not the present one.
    if (is_in_doubt) owned_.Retire(*place);
  }
  if (footprint.counts_usage) {
    --usage_.writers;
    DropUsage();
  }
  if (!reply && reply.error().code == ErrorCode::kNoSpace) {
    full_until_ns_ = std::max(full_until_ns_.value_or(0), Now());
  }
  if (footprint.homes.empty()) return reply;
  if (reply && reply->succeeded) {
    ++stats_.written_through;
    if (!transaction.frees_space && full_until_ns_ <= Now()) full_until_ns_.reset();
  }
  Advance();
  changed_.NotifyAll();
  return reply;
}

Result<client::TransactReply> Buffer::FlushAndSend(const client::Transaction& transaction,
                                                   const Footprint& footprint, Role role) {
  {
    const MutexLock lock(mutex_);
    const uint64_t failures = stats_.failures;
    if (footprint.is_independent) {
      for (const client::Op& op : transaction.then_ops) {
        RETURN_IF_ERROR(AwaitSharedKeys(op.key, op.key + '\0'));
      }
    } else if (!IsPlanted(Plant::kWriteThroughOvertakes)) {
      RETURN_IF_ERROR(AwaitBatch(queue_.newest_number()));
    }
    if (stats_.failures != failures && role == Role::kBackground && !footprint.is_independent) {
      return Fail(ErrorCode::kConflict, "buffered changes were lost; try again");
    }
  }
  const bool links_places = footprint.homes.size() > 1 || footprint.created;
  if (store_.has_leases() && role == Role::kRequest && links_places) {
    RETURN_IF_ERROR(EndInheritance(footprint));
  }
  {
    const MutexLock lock(mutex_);
    if (const auto outdated = ForgetKeysOf(transaction)) {
      client::TransactReply reply;
      reply.failed_compare = *outdated;
      return reply;
    }
  }
  return store_.cached().Transact(transaction);
}

// The transaction may make inherited places reachable without a parent's lease.
Status Buffer::EndInheritance(const Footprint& footprint) {
  std::vector<Ino> inherited;
  {
    const MutexLock lock(mutex_);
    for (const Ino home : footprint.homes) {
      const OwnedPlace* const place = owned_.Find(home);
      if (place != nullptr && place->is_inherited) inherited.push_back(home);
    }
  }
  // The kernel has locked these directories for this request, so their entries cannot be
  // invalidated now. A read lease, which this read brings, keeps them valid instead.
  for (const Ino home : inherited) {
    client::ScanRequest header;
    header.one_place = true;
    header.begin = keys::Header(home);
    RETURN_IF_ERROR(store_.direct().Scan(header));
  }
  const MutexLock lock(mutex_);
  if (MayExpose(footprint, Role::kRequest) && !inherited.empty()) owned_.EndInherited();
  Advance();
  const int64_t began_ns = Now();
  const uint64_t retirement = owned_.last_inherited_retirement();
  while (owned_.released_retirement() < retirement) RETURN_IF_ERROR(Wait(began_ns));
  return {};
}

// Returns the first compare with the version of a buffered record. The store would reject it, so
// the caller has to read the record again, which now gives the store's version.
std::optional<size_t> Buffer::ForgetKeysOf(const client::Transaction& transaction) {
  std::optional<size_t> outdated;
  std::vector<const Bytes*> forgotten;
  for (size_t i = 0; i < transaction.compares.size(); ++i) {
    const client::Compare& compare = transaction.compares[i];
    // A query for an outcome compares a higher version on purpose, and has to reach the store.
    const bool is_buffered = compare.kind == client::Compare::Kind::kVersion &&
                             compare.version >= kBufferedVersionMin &&
                             compare.version <= last_version_;
    if (!is_buffered) continue;
    outdated = outdated.value_or(i);
    forgotten.push_back(&compare.key);
  }
  for (const client::Op& op : transaction.then_ops) forgotten.push_back(&op.key);
  for (const Bytes* const key : forgotten) {
    const KeyClass of = Classify(*key);
    OwnedPlace* const place = of.kind == KeyKind::kPlace ? owned_.Find(of.home) : nullptr;
    if (place != nullptr) place->image.Forget(*key);
  }
  return outdated;
}

}  // namespace metaring::fusefs::writeback
