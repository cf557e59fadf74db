// SPDX-License-Identifier: Apache-2.0
//
// LeasedStore: a cluster volume below a Buffer. It includes the mount's metadata cache, which
// serves the places that the buffer does not own.
//
//   LeasedStore store(leases, writer_kv, &writer, clock);
//   Buffer buffer(store, clock, options);
//   store.Attach(buffer);  // and Detach before the buffer ends
#ifndef METARING_FUSEFS_WRITEBACK_LEASED_STORE_H_
#define METARING_FUSEFS_WRITEBACK_LEASED_STORE_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/recent_records.h"
#include "fusefs/session/leased_kv.h"
#include "fusefs/session/writer.h"
#include "fusefs/writeback/buffer.h"

namespace metaring::fusefs::writeback {

// Thread-safe. All that it is given outlives it.
class LeasedStore final : public Store, private Coverage, private LeasedKv::PlaceOwner {
 public:
  // `kv` leads to `leases`. `writer` may be null.
  LeasedStore(LeasedKv& leases, client::Kv& kv, Writer* writer, const Clock& clock)
      : leases_(leases), kv_(kv), writer_(writer), clock_(clock), recent_(kv, clock, this) {}

  // Sends the recalls of directory write leases to `buffer`, and adds its places to LeasedKv::Of.
  void Attach(Buffer& buffer);
  // Closes the lease session, so that no recall reaches the buffer any more.
  void Detach();
  const RecentRecords& recent() const { return recent_; }

  bool has_leases() const override { return true; }
  client::Kv& cached() override { return recent_; }
  client::Kv& direct() override { return kv_; }
  void NoteChanged(Ino home) override;
  Result<lease::LeasePtr> Acquire(const Bytes& prefix) override;
  void Release(const lease::LeasePtr& lease) override { leases_.session().Release(lease); }
  uint64_t granted_bytes() override { return leases_.session().stats().granted_bytes; }
  Result<client::TransactReply> Commit(const client::Transaction& batch,
                                       const std::vector<lease::LeasePtr>& fences) override;

 private:
  static constexpr int kGroupBits = 16;
  static size_t GroupOf(Ino home) {
    return (home.value() * 0x9E3779B97F4A7C15) >> (64 - kGroupBits);
  }

  // For the cache: a read lease counts only from when batches last changed its place.
  std::optional<Covered> Of(ByteView key) const override;
  std::optional<Covered> Covers(ByteView key) override { return buffer_->Covers(key); }
  void Recall(const lease::LeasePtr& lease) override { buffer_->Recall(lease); }

  LeasedKv& leases_;
  client::Kv& kv_;
  Writer* const writer_;
  const Clock& clock_;
  Buffer* buffer_ = nullptr;
  // By GroupOf. Places of one group are taken for each other, which costs reads.
  std::vector<std::atomic<int64_t>> changed_ns_ =
      std::vector<std::atomic<int64_t>>(size_t{1} << kGroupBits);
  RecentRecords recent_;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_LEASED_STORE_H_
