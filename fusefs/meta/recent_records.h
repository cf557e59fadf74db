// SPDX-License-Identifier: Apache-2.0
//
// RecentRecords: the Kv of a volume behind a network, which remembers the records of names, inodes
// and directories that went through it.
//
// Where a lease covers a place (coverage.h) it answers for the nodes: cached records and listings
// are current, a name that a known directory lacks does not exist, and names that are looked up
// one by one are read ahead. A key that is being changed is read from a node all the same, because
// another request may already have seen the new value there.
//
// Else reads are asked; but a change may be tried with what is remembered (Guess), since its
// transaction compares the versions of what it has read: it is either right, or not done, and then
// tried again with what is so. That spares each change the reads before it.
//
// Only records whose version such a transaction compares are remembered: content and counters,
// which are read under the version of another record, are not. Directories are remembered with the
// numbers beside them (recent_directories.h), also for who wants to know how they were.
#ifndef METARING_FUSEFS_META_RECENT_RECORDS_H_
#define METARING_FUSEFS_META_RECENT_RECORDS_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "fusefs/meta/coverage.h"
#include "fusefs/meta/known_names.h"
#include "fusefs/meta/listings.h"
#include "fusefs/meta/moment.h"
#include "fusefs/meta/recent_directories.h"
#include "fusefs/meta/record_memory.h"
#include "kvnode/base/clock.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Thread-safe. All that it is given outlives it. When `kv` returns from a change with an unknown
// outcome, the coverage of its keys has ended.
class RecentRecords final : public client::Kv {
 public:
  // So long a change may be tried with it.
  static constexpr int64_t kAgeMaxNanos = 10'000'000'000;

  // Without coverage it never answers for a node.
  RecentRecords(client::Kv& kv, const Clock& clock, const Coverage* coverage = nullptr)
      : kv_(kv), clock_(clock), coverage_(coverage) {}

  Result<std::optional<client::Record>> Get(ByteView key) override;
  Result<std::vector<std::optional<client::Record>>> MultiGet(std::span<const Bytes> keys) override;
  Result<client::ScanPage> Scan(const client::ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, ByteView value) override;
  Result<bool> Delete(ByteView key) override;
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
  client::KeySlots slots() override { return kv_.slots(); }

  // The directory with that header, as it was not longer than `age_max_nanos` ago, with all that
  // was changed through this since.
  std::optional<RecentDirectories::Seen> FindDirectory(ByteView header, int64_t age_max_nanos);

  // How often a record was known here when it was needed, and how often not.
  std::pair<uint64_t, uint64_t> lookups() const { return {hits_, misses_}; }

  // One attempt: reads are answered from memory where all of them can be. One caller.
  class Guess final : public client::Kv {
   public:
    explicit Guess(RecentRecords& records) : records_(records) {}

    // Something was read that may be old.
    bool guessed() const { return guessed_; }
    // A transaction was made, so all that it compares was so.
    bool committed() const { return committed_; }

    Result<std::optional<client::Record>> Get(ByteView key) override;
    Result<std::vector<std::optional<client::Record>>> MultiGet(
        std::span<const Bytes> keys) override;
    Result<client::ScanPage> Scan(const client::ScanRequest& request) override {
      return records_.Scan(request);
    }
    Result<uint64_t> Put(ByteView key, ByteView value) override { return records_.Put(key, value); }
    Result<bool> Delete(ByteView key) override { return records_.Delete(key); }
    Result<client::TransactReply> Transact(const client::Transaction& transaction) override;
    client::KeySlots slots() override { return records_.slots(); }

    // What begins with the header's key, from memory. Nothing: it is not known, and to be read.
    std::optional<std::vector<client::ScanItem>> Directory(ByteView header);
    // The caller takes something for granted that the transaction compares.
    void Suppose() { guessed_ = true; }

   private:
    RecentRecords& records_;
    bool guessed_ = false;
    bool committed_ = false;
  };

 private:
  using MaybeRecord = RecordMemory::MaybeRecord;

  // Reads of the key's place that began at this time or later are current. Nothing: none is.
  std::optional<int64_t> CertainSince(ByteView key) const {
    const auto covered = coverage_ != nullptr ? coverage_->Of(key) : std::nullopt;
    return covered ? std::optional(covered->since_ns) : std::nullopt;
  }

  // What a node would answer now. Nothing: it has to be asked.
  std::optional<MaybeRecord> Known(ByteView key);
  std::optional<MaybeRecord> Known(ByteView key, int64_t since_ns);
  std::optional<RecentDirectories::Seen> KnownDirectory(ByteView header);
  std::optional<MaybeRecord> KnownCounter(ByteView key);
  std::optional<client::ScanPage> KnownListing(Ino directory, const client::ScanRequest& request,
                                               int64_t since_ns);
  // What it would have answered a while ago.
  std::optional<MaybeRecord> Recall(ByteView key);

  Result<client::ScanPage> ScanDirectory(const client::ScanRequest& request);
  // Of the names of a directory, in the order of their hashes.
  Result<client::ScanPage> ScanNames(const client::ScanRequest& request,
                                     const KnownNames::Page& page, int64_t since_ns);
  // Names of a directory are looked up one by one: reads many of them, if that is worth it.
  bool LookAhead(ByteView key, int64_t since_ns);

  // A directory that a transaction makes: nothing is beside its header then.
  struct Made {
    const client::Op* header = nullptr;  // null: it makes none
    EventNumber begun = 0;
  };
  struct Changing {
    RecordMemory::Change records;
    EventNumber directories = 0;
    Made made;
  };
  Changing Begin(const client::Transaction& transaction);
  // It was made.
  void Learn(const client::Transaction& transaction, const client::TransactReply& reply,
             const Changing& changing);
  // `is_alone`: no other change of the key was under way.
  void LearnNames(const client::Transaction& transaction, const client::Op& op,
                  const Changing& changing, bool is_alone);
  // It was not made, or nobody knows.
  void Unlearn(const client::Transaction& transaction, const Result<client::TransactReply>& reply);
  void Forget(ByteView key);
  // Around a change of one key, of which nothing is learned.
  template <typename Change>
  auto ChangeOne(ByteView key, const Change& change) -> decltype(change());

  client::Kv& kv_;
  const Clock& clock_;
  const Coverage* const coverage_;
  std::atomic<uint64_t> hits_{0};
  std::atomic<uint64_t> misses_{0};
  Moments moments_{clock_};
  RecordMemory records_{moments_};
  KnownNames names_{moments_};
  Listings listings_{moments_};
  RecentDirectories directories_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_RECENT_RECORDS_H_
