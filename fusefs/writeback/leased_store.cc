// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/leased_store.h"

#include <algorithm>
#include <utility>

namespace metaring::fusefs::writeback {

void LeasedStore::Attach(Buffer& buffer) {
  buffer_ = &buffer;
  leases_.SetPlaceOwner(this);
}

void LeasedStore::Detach() {
  leases_.session().Close();
  leases_.SetPlaceOwner(nullptr);
}

void LeasedStore::NoteChanged(Ino home) {
  // A read that began in this very nanosecond may be older than the last batch.
  changed_ns_[GroupOf(home)] = clock_.MonotonicNanos() + 1;
}

std::optional<Covered> LeasedStore::Of(ByteView key) const {
  auto covered = leases_.ReadLeaseOf(key);
  if (covered) {
    covered->since_ns = std::max(covered->since_ns, changed_ns_[GroupOf(*HomeOf(key))].load());
  }
  return covered;
}

Result<lease::LeasePtr> LeasedStore::Acquire(const Bytes& prefix) {
  // The recall of a file's lease must not wait for other clients (kvnode/client/lease_kv.h).
  if (leases_.IsFenced()) return nullptr;
  // A mount of release 0.1.0 must lose its delegation before a change is acknowledged.
  if (writer_ != nullptr) RETURN_IF_ERROR(writer_->Enter());
  // No lease is granted while a transaction is prepared in the place. Nearly each changes a counter
  // of the directory, and a read of that completes it.
  client::ScanRequest header;
  header.one_place = true;
  header.keys_only = true;
  header.keep_damaged = true;
  header.begin = prefix + 'h';
  client::LeaseUse use;
  use.wants.push_back({prefix, lease::Mode::kWrite});
  const auto page = leases_.session().Scan(header, use);
  // The write-through that follows a refusal reports a missing grant.
  if (!page && page.error().code != ErrorCode::kPermissionDenied) return Fail(page.error());
  return std::move(use.lease);
}

Result<client::TransactReply> LeasedStore::Commit(const client::Transaction& batch,
                                                  const std::vector<lease::LeasePtr>& fences) {
  if (writer_ != nullptr) RETURN_IF_ERROR(writer_->Enter());
  client::LeaseUse use;
  use.fences = fences;
  auto reply = leases_.session().Transact(batch, use);
  if (writer_ != nullptr && !reply && reply.error().code == ErrorCode::kUnknownOutcome) {
    writer_->Doubt();
  }
  return reply;
}

}  // namespace metaring::fusefs::writeback
