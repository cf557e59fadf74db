// SPDX-License-Identifier: Apache-2.0
//
// Store: what a Buffer needs of the volume below it. leased_store.h has the one for a cluster.
#ifndef METARING_FUSEFS_WRITEBACK_STORE_H_
#define METARING_FUSEFS_WRITEBACK_STORE_H_

#include <functional>
#include <utility>
#include <vector>

#include "fusefs/meta/inode.h"
#include "kvnode/client/kv.h"
#include "kvnode/lease/lease.h"

namespace metaring::fusefs::writeback {

// Thread-safe.
class Store {
 public:
  virtual ~Store() = default;

  // False: no other client uses the volume, so nothing needs a lease.
  virtual bool has_leases() const = 0;
  // For places that the buffer does not own, and for transactions that it writes through.
  virtual client::Kv& cached() = 0;
  // For places that it owns. Never answers from a cache.
  virtual client::Kv& direct() = 0;
  // Batches have changed this place, which cached() did not see. Does not block.
  virtual void NoteChanged(Ino home) = 0;

  // A write lease on `prefix`, or null if it is refused. May wait for other clients.
  virtual Result<lease::LeasePtr> Acquire(const Bytes& prefix) = 0;
  // Does not block.
  virtual void Release(const lease::LeasePtr& lease) = 0;
  // How many bytes may be buffered now (kvnode/lease/space_grants.h). Does not block.
  virtual uint64_t granted_bytes() = 0;
  // kStale if one of `fences` has ended.
  virtual Result<client::TransactReply> Commit(const client::Transaction& batch,
                                               const std::vector<lease::LeasePtr>& fences) = 0;
};

// An embedded volume. `kv` outlives it.
class LocalStore final : public Store {
 public:
  LocalStore(client::Kv& kv, std::function<uint64_t()> granted_bytes)
      : kv_(kv), granted_bytes_(std::move(granted_bytes)) {}

  bool has_leases() const override { return false; }
  client::Kv& cached() override { return kv_; }
  client::Kv& direct() override { return kv_; }
  void NoteChanged(Ino /*home*/) override {}
  Result<lease::LeasePtr> Acquire(const Bytes& /*prefix*/) override { return nullptr; }
  void Release(const lease::LeasePtr& /*lease*/) override {}
  uint64_t granted_bytes() override { return granted_bytes_(); }
  Result<client::TransactReply> Commit(const client::Transaction& batch,
                                       const std::vector<lease::LeasePtr>& /*fences*/) override {
    return kv_.Transact(batch);
  }

 private:
  client::Kv& kv_;
  const std::function<uint64_t()> granted_bytes_;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_STORE_H_
