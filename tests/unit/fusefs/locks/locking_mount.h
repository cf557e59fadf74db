// SPDX-License-Identifier: Apache-2.0
//
// A model of a mount around MountLocks, with faults that a test can inject.
#ifndef METARING_TESTS_UNIT_FUSEFS_LOCKS_LOCKING_MOUNT_H_
#define METARING_TESTS_UNIT_FUSEFS_LOCKS_LOCKING_MOUNT_H_

#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <utility>

#include "fusefs/locks/mount_locks.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {

inline constexpr int64_t kSecondNanos = 1'000'000'000;
inline constexpr int64_t kTestLeaseNanos = 20 * kSecondNanos;

// Counts requests, and loses or delays transactions.
class UnreliableKv : public client::PassingKv {
 public:
  enum class Fault { kNone, kRefused, kAppliedUnknown, kDelayed };
  using PassingKv::PassingKv;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    ++reads;
    return PassingKv::Get(key);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    ++writes;
    const Fault now = std::exchange(fault, Fault::kNone);
    if (now == Fault::kNone) return PassingKv::Transact(transaction);
    if (now == Fault::kRefused) return Fail(ErrorCode::kUnavailable, "no leader");
    delayed_ = transaction;
    if (now == Fault::kAppliedUnknown) Deliver();
    return Fail(ErrorCode::kUnknownOutcome, "no reply");
  }
  // Whether the delayed transaction is applied.
  bool Deliver() {
    const auto transaction = std::exchange(delayed_, std::nullopt);
    return transaction && PassingKv::Transact(*transaction)->succeeded;
  }
  client::KeySlots slots() override {
    client::KeySlots one;
    one.keyspace.id = keyspace;
    return one;
  }

  Fault fault = Fault::kNone;
  KeyspaceId keyspace;
  int reads = 0;
  int writes = 0;

 private:
  std::optional<client::Transaction> delayed_;
};

// A mount with one file, of which it may have buffered content.
class LockingMount : private LockHost {
 public:
  LockingMount(TestVolume& volume, Node file, uint64_t session)
      : kv(volume.kv()),
        locks(kv, volume.clock(), *this, std::chrono::milliseconds(1)),
        volume_(volume),
        file_(std::move(file)) {
    Renew(session);
  }

  void Renew(uint64_t session) {
    const SessionRecord record{"host", "/mnt", {}, kTestLeaseNanos / 1'000'000, ++renewals_, 0};
    if (session != 0) {
      EXPECT_TRUE(volume_.kv().Put(keys::Session(SessionId{session}), EncodeSession(record)));
    }
    locks.SetSession(SessionId{session}, volume_.clock().MonotonicNanos() + kTestLeaseNanos);
  }
  // Without `waits` the request does not block. The handle is the owner's number.
  Result<LockOutcome> Lock(const FileLock& lock, const std::function<bool()>& waits = {}) {
    volume_.clock().Advance(1);
    const auto keep_waiting = [&] {
      volume_.clock().Advance(1);
      return waits && waits();
    };
    return locks.Lock(ino(), {lock, lock.owner.id, waits != nullptr}, keep_waiting);
  }
  void FailToLock(const FileLock& lock) {
    can_revalidate = false;
    EXPECT_FALSE(Lock(lock));
    can_revalidate = true;
  }
  Result<LockOutcome> Unlock(const FileLock& range) { return locks.Unlock(ino(), range); }
  Context Fenced() {
    Context ctx = volume_.ctx().Over(kv);
    ctx.fence = &locks;
    return ctx;
  }
  Result<Node> Write(const Bytes& content) { return WriteAt(Fenced(), file_, 0, content); }
  InodeRef ref() const { return file_.ref(); }
  Ino ino() const { return file_.inode.ino; }

  UnreliableKv kv;
  MountLocks locks;
  Bytes buffered;
  std::optional<Error> flush_error;
  bool has_dirty_pages = false;
  bool can_revalidate = true;
  std::function<void()> at_next_revalidation;
  int revalidations = 0;

 private:
  Status FlushFile(Ino /*file*/) override {
    if (buffered.empty()) return {};
    if (flush_error) return Fail(*flush_error);
    RETURN_IF_ERROR(Write(buffered));
    buffered.clear();
    return {};
  }
  Status RevalidateFile(Ino /*file*/) override {
    ++revalidations;
    if (at_next_revalidation) std::exchange(at_next_revalidation, nullptr)();
    return can_revalidate ? Status{} : Fail(ErrorCode::kDeadlineExceeded, "stale pages");
  }
  Status AbandonFile(Ino /*file*/, const Error& why) override { return AbandonAll(why); }
  Status AbandonAll(const Error& /*why*/) override {
    buffered.clear();
    return has_dirty_pages ? Fail(ErrorCode::kDeadlineExceeded, "dirty pages") : Status{};
  }
  Place PlaceOfFile(Ino /*file*/) override { return file_.place; }
  void Wake() override {}

  TestVolume& volume_;
  const Node file_;
  uint64_t renewals_ = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_UNIT_FUSEFS_LOCKS_LOCKING_MOUNT_H_
