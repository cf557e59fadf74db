// SPDX-License-Identifier: Apache-2.0
//
// LeasedKv: a volume's Kv over a lease session. It is the only place that maps the filesystem to
// leases:
//  - A read of an entry, inode or directory asks for a read lease on its place, "/HOME/0/". Content
//    and large xattrs need none, because they change only together with their inode's record.
//  - A mkdir asks for the new directory's read lease in its transaction.
//  - A write lease covers the key of one file's record. Write leases on whole places belong to a
//    PlaceOwner (fusefs/writeback).
#ifndef METARING_FUSEFS_SESSION_LEASED_KV_H_
#define METARING_FUSEFS_SESSION_LEASED_KV_H_

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <unordered_map>

#include "fusefs/meta/coverage.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/lease_kv.h"

namespace metaring::fusefs {

// Thread-safe. `clock` outlives it.
class LeasedKv final : public client::Kv, public Coverage {
 public:
  using Opener = std::function<Result<std::unique_ptr<client::LeaseKv>>(client::LeaseOptions)>;
  using RecallHandler = std::function<void(const lease::LeasePtr&)>;

  // `open` gets `options` with this object's recall callback. Returns its errors.
  static Result<std::unique_ptr<LeasedKv>> Open(const Opener& open, client::LeaseOptions options,
                                                const Clock& clock);
  ~LeasedKv() override;
  LeasedKv(const LeasedKv&) = delete;
  LeasedKv& operator=(const LeasedKv&) = delete;

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override { return session_->Put(key, value); }
  Result<bool> Delete(ByteView key) override { return session_->Delete(key); }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return session_->slots(); }

  // By a read lease, or else by the PlaceOwner.
  std::optional<Covered> Of(ByteView key) const override;
  std::optional<Covered> ReadLeaseOf(ByteView key) const;

  class PlaceOwner {
   public:
    virtual ~PlaceOwner() = default;
    virtual std::optional<Covered> Covers(ByteView key) = 0;
    // As a RecallHandler.
    virtual void Recall(const lease::LeasePtr& lease) = 0;
  };
  // `owner` is used until session().Close().
  void SetPlaceOwner(PlaceOwner* owner) { owner_ = owner; }
  // Whether the caller's Scope has a fence.
  bool IsFenced();

  // The handler gets each lease that was recalled or lost. It must not block, and must see to it
  // that the lease is released. Without one, leases are released at once. A handler may still run
  // after it was replaced; none runs after session().Close().
  void SetRecallHandler(RecallHandler handler);
  client::LeaseKv& session() { return *session_; }
  // Read requests that were sent to nodes, other than those for the volume's own keys.
  uint64_t reads() const { return reads_; }

  // Applies to the transactions that the calling task or thread sends while the scope lives, so
  // that fusefs/ops needs to know nothing of leases. One per task at a time.
  class Scope {
   public:
    explicit Scope(LeasedKv& kv);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

    // A transaction that compares this record asks for its write lease.
    void WantWrite(Bytes record_key) { wanted_ = std::move(record_key); }
    const lease::LeasePtr& granted() const { return granted_; }
    // Transactions fail with kIo unless the leader still knows this lease.
    void FenceBy(lease::LeasePtr lease) { fence_ = std::move(lease); }
    bool was_fenced() const { return was_fenced_; }

   private:
    friend class LeasedKv;

    LeasedKv& kv_;
    const void* const caller_;
    Bytes wanted_;
    lease::LeasePtr granted_;
    lease::LeasePtr fence_;
    bool was_fenced_ = false;
  };

 private:
  static constexpr size_t kShards = 16;

  struct ReadLease {
    lease::LeasePtr lease;
    int64_t since_ns = 0;
  };
  struct Shard {
    mutable Mutex mutex;
    std::unordered_map<Ino, ReadLease> leases GUARDED_BY(mutex);  // by home
  };

  explicit LeasedKv(const Clock& clock) : clock_(clock) {}

  static size_t ShardIndex(Ino home) { return (home.value() * 0x9E3779B97F4A7C15) >> 60; }
  // Calls `read(LeaseUse&)`, asking for the read lease of `key` if its kind is cached.
  template <typename Read>
  auto ReadWithLease(ByteView key, const Read& read);
  void Install(const lease::LeasePtr& lease, int64_t since_ns);
  void OnRecall(const lease::LeasePtr& lease);
  Scope* CurrentScope();
  Result<client::TransactReply> TransactFenced(const client::Transaction& transaction,
                                               Scope& scope);

  const Clock& clock_;
  std::unique_ptr<client::LeaseKv> session_;
  std::atomic<uint64_t> reads_{0};
  std::atomic<PlaceOwner*> owner_{nullptr};
  std::array<Shard, kShards> shards_;
  Mutex mutex_;
  RecallHandler handler_ GUARDED_BY(mutex_);
  std::unordered_map<const void*, Scope*> scopes_ GUARDED_BY(mutex_);  // by caller
};

// The inode number in the place of a key or lease prefix. Nothing for volume keys.
std::optional<Ino> HomeOf(ByteView key);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_SESSION_LEASED_KV_H_
