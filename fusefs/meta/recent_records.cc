// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/recent_records.h"

#include <algorithm>
#include <utility>

#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

using client::Compare;
using client::Op;
using client::Record;

const Bytes& FirstKey(const client::Transaction& transaction) {
  return transaction.compares.empty() ? transaction.then_ops.front().key
                                      : transaction.compares.front().key;
}

const Compare* CompareOf(const client::Transaction& transaction, ByteView key) {
  const auto it = std::find_if(transaction.compares.begin(), transaction.compares.end(),
                               [&](const Compare& compare) { return compare.key == key; });
  return it == transaction.compares.end() ? nullptr : &*it;
}

// Starts the cursor of a page that came from the cache. The page's last key follows.
constexpr ByteView kCachedCursor =
    "\xff\xff"
    "cached:";

bool IsHeader(ByteView key) {
  return !key.empty() && keys::HeaderOf(key).size() == key.size();
}

}  // namespace

// --- reads ---------------------------------------------------------------------------------------

// What is remembered is looked at after the coverage: it is how things were at that moment, or
// have become here since.
std::optional<RecentRecords::MaybeRecord> RecentRecords::Known(ByteView key) {
  if (!keys::IsOfObject(key)) return KnownCounter(key);
  const auto since = CertainSince(key);
  if (!since) return std::nullopt;
  return Known(key, *since);
}

std::optional<RecentRecords::MaybeRecord> RecentRecords::Known(ByteView key, int64_t since_ns) {
  RecordMemory::Found found = records_.Find(key, since_ns);
  if (found.changing) return std::nullopt;
  if (!found.record) {
    const auto name = keys::ParseEntryHash(key);
    if (name && names_.Lacks(name->directory, name->hash, since_ns)) found.record.emplace();
  }
  return std::move(found.record);
}

std::optional<RecentRecords::MaybeRecord> RecentRecords::Recall(ByteView key) {
  if (!keys::IsOfObject(key)) return std::nullopt;
  return records_.Find(key, clock_.MonotonicNanos() - kAgeMaxNanos).record;
}

Result<std::optional<Record>> RecentRecords::Get(ByteView key) {
  if (!keys::IsOfObject(key)) return kv_.Get(key);
  if (const auto since = CertainSince(key)) {
    auto known = Known(key, *since);
    if (!known && LookAhead(key, *since)) known = Known(key, *since);
    if (known) {
      ++hits_;
      return *std::move(known);
    }
  }
  ++misses_;
  const Moment asked = moments_.Now();
  auto record = kv_.Get(key);
  if (record) records_.Remember(key, *record, asked);
  return record;
}

Result<std::vector<std::optional<Record>>> RecentRecords::MultiGet(std::span<const Bytes> keys) {
  std::vector<std::optional<Record>> all;
  for (const Bytes& key : keys) {
    auto known = Known(key);
    if (!known) break;
    all.push_back(*std::move(known));
  }
  if (all.size() == keys.size()) return all;
  const Moment asked = moments_.Now();
  auto records = kv_.MultiGet(keys);
  if (!records) return records;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (keys::IsOfObject(keys[i])) records_.Remember(keys[i], (*records)[i], asked);
  }
  return records;
}

Result<client::ScanPage> RecentRecords::Scan(const client::ScanRequest& request) {
  if (request.cursor.starts_with(kCachedCursor)) {
    client::ScanRequest rest = request;
    rest.begin = request.cursor.substr(kCachedCursor.size()) + '\0';
    rest.cursor.clear();
    return kv_.Scan(rest);
  }
  if (!request.cursor.empty() || request.keys_only) return kv_.Scan(request);
  if (request.end.empty() && IsHeader(request.begin)) return ScanDirectory(request);
  const auto since = request.end.empty() ? std::nullopt : CertainSince(request.begin);
  const auto first = since ? keys::ParseEntryHash(request.begin) : std::nullopt;
  const bool is_listing = first &&
                          request.begin == keys::EntriesFrom(first->directory, first->hash) &&
                          request.end == PrefixEnd(keys::EntryPrefix(first->directory));
  if (!is_listing) return kv_.Scan(request);
  // The kernel asks on until it gets nothing.
  if (names_.EndsBefore(first->directory, first->hash, *since)) return client::ScanPage{};
  if (auto known = KnownListing(first->directory, request, *since)) return *std::move(known);
  return ScanNames(request, names_.BeginPage(first->directory, first->hash, *since), *since);
}

std::optional<client::ScanPage> RecentRecords::KnownListing(Ino directory,
                                                            const client::ScanRequest& request,
                                                            int64_t since_ns) {
  auto listed = listings_.Find(directory, request, since_ns);
  if (!listed) return std::nullopt;
  client::ScanPage page;
  page.items.reserve(listed->keys.size());
  for (Bytes& key : listed->keys) {
    RecordMemory::Found found = records_.Find(key, since_ns);
    if (found.changing || !found.record || !*found.record) return std::nullopt;
    page.items.push_back({std::move(key), **std::move(found.record)});
  }
  if (!listed->is_last) page.cursor = Bytes(kCachedCursor) + page.items.back().key;
  return page;
}

// --- directories ---------------------------------------------------------------------------------

std::optional<RecentDirectories::Seen> RecentRecords::KnownDirectory(ByteView header) {
  const auto since = CertainSince(header);
  if (!since || records_.IsChanging(header)) return std::nullopt;
  auto seen = directories_.Find(header);
  if (!seen || seen->read_ns < *since) return std::nullopt;
  return seen;
}

std::optional<RecentRecords::MaybeRecord> RecentRecords::KnownCounter(ByteView key) {
  const ByteView header = keys::HeaderOf(key);
  auto seen = header.empty() ? std::nullopt : KnownDirectory(header);
  if (!seen) return std::nullopt;
  for (client::ScanItem& item : seen->items) {
    if (item.key == key) return MaybeRecord(std::move(item.record));
  }
  return std::optional<MaybeRecord>(std::in_place);
}

std::optional<RecentDirectories::Seen> RecentRecords::FindDirectory(ByteView header,
                                                                    int64_t age_max_nanos) {
  auto seen = KnownDirectory(header);
  const int64_t now = clock_.MonotonicNanos();
  if (seen) {
    seen->read_ns = now;
    return seen;
  }
  seen = directories_.Find(header);
  if (!seen || now - seen->read_ns > age_max_nanos) return std::nullopt;
  return seen;
}

Result<client::ScanPage> RecentRecords::ScanDirectory(const client::ScanRequest& request) {
  auto known = KnownDirectory(request.begin);
  if (known && known->items.size() <= request.limit) {
    return client::ScanPage{std::move(known->items), {}};
  }
  const EventNumber begun = directories_.BeginRead(request.begin);
  const Moment asked = moments_.Now();
  auto page = kv_.Scan(request);
  if (page && page->cursor.empty() && !page->items.empty() &&
      page->items.front().key == request.begin) {
    directories_.Remember(request.begin, begun, {page->items, asked.nanos});
    records_.Remember(request.begin, page->items.front().record, asked);
  }
  return page;
}

Result<client::ScanPage> RecentRecords::ScanNames(const client::ScanRequest& request,
                                                  const KnownNames::Page& page, int64_t since_ns) {
  const EventNumber listing = listings_.BeginPage(page.directory, since_ns);
  const Moment asked = moments_.Now();
  auto reply = kv_.Scan(request);
  std::vector<uint64_t> hashes;
  uint64_t until = page.from;
  if (reply) {
    hashes.reserve(reply->items.size());
    for (const client::ScanItem& item : reply->items) {
      const auto name = keys::ParseEntryHash(item.key);
      if (name) hashes.push_back(name->hash);
      if (!item.damaged) records_.Remember(item.key, item.record, asked);
    }
    // More names may have the last hash.
    if (!hashes.empty()) until = hashes.back();
    if (reply->cursor.empty()) until = KnownNames::kEnd;
    listings_.Extend(page.directory, listing, request.begin, *reply);
  }
  names_.EndPage(page, hashes, until);
  return reply;
}

bool RecentRecords::LookAhead(ByteView key, int64_t since_ns) {
  const auto name = keys::ParseEntryHash(key);
  const auto page = name ? names_.LookAhead(name->directory, since_ns) : std::nullopt;
  if (!page) return false;
  client::ScanRequest scan;
  scan.one_place = true;
  scan.begin = keys::EntriesFrom(page->directory, page->from);
  scan.end = PrefixEnd(keys::EntryPrefix(page->directory));
  scan.limit = page->limit;
  scan.keep_damaged = true;
  return ScanNames(scan, *page, since_ns).has_value();
}

// --- changes -------------------------------------------------------------------------------------

RecentRecords::Changing RecentRecords::Begin(const client::Transaction& transaction) {
  Changing changing{records_.BeginChange(transaction.then_ops), directories_.BeginChange(), {}};
  for (const Op& op : transaction.then_ops) {
    if (op.kind != Op::Kind::kPut || !IsHeader(op.key)) continue;
    // A header is compared by who changes it.
    if (CompareOf(transaction, op.key) != nullptr) continue;
    changing.made = {&op, directories_.BeginRead(op.key)};
    // Not after the reply, because other callers can add names before it arrives.
    if (coverage_ != nullptr) names_.Make(keys::ParseUnder(op.key)->ino, changing.records.begun);
    break;
  }
  return changing;
}

Result<client::TransactReply> RecentRecords::Transact(const client::Transaction& transaction) {
  const Changing changing = Begin(transaction);
  auto reply = kv_.Transact(transaction);
  if (reply && reply->succeeded) {
    Learn(transaction, *reply, changing);
  } else {
    if (const Op* const made = changing.made.header)
      names_.Forget(keys::ParseUnder(made->key)->ino);
    Unlearn(transaction, reply);
  }
  records_.EndChange(changing.records);
  return reply;
}

void RecentRecords::Learn(const client::Transaction& transaction,
                          const client::TransactReply& reply, const Changing& changing) {
  if (transaction.then_ops.empty()) return;
  const client::KeySlots slots = kv_.slots();
  const Bytes& first = FirstKey(transaction);
  for (const Op& op : transaction.then_ops) {
    // The reply says only which version records in the first key's slot have.
    const uint64_t version = slots.AreTogether(op.key, first) ? reply.version : 0;
    if (&op != changing.made.header) {
      directories_.Learn(op, version, changing.directories);
    } else if (version != 0) {
      const client::ScanItem header{op.key, {op.value, op.codec, version}};
      directories_.Remember(op.key, changing.made.begun, {{header}, changing.records.begun.nanos});
    }
    if (!keys::IsOfObject(op.key)) continue;
    const bool is_alone = records_.Learn(op, version, changing.records);
    if (coverage_ != nullptr) LearnNames(transaction, op, changing, is_alone);
  }
}

void RecentRecords::LearnNames(const client::Transaction& transaction, const Op& op,
                               const Changing& changing, bool is_alone) {
  const bool is_put = op.kind == Op::Kind::kPut;
  if (IsHeader(op.key)) {
    const bool is_uncovered = &op == changing.made.header && !CertainSince(op.key);
    if (!is_put || is_uncovered) names_.Forget(keys::ParseUnder(op.key)->ino);
    return;
  }
  const auto name = keys::ParseEntryHash(op.key);
  if (!name) return;
  const Compare* const before = CompareOf(transaction, op.key);
  const bool was_there = before != nullptr && before->kind != Compare::Kind::kAbsent;
  if (!is_put || !was_there) listings_.Forget(name->directory);
  if (is_put && !was_there) names_.Add(name->directory, name->hash);
  // One that overtakes the name's making would take another name's hash away.
  if (!is_put && was_there && is_alone) {
    names_.Remove(name->directory, name->hash, changing.records.begun);
  }
}

void RecentRecords::Unlearn(const client::Transaction& transaction,
                            const Result<client::TransactReply>& reply) {
  if (reply && reply->failed_compare < transaction.compares.size()) {
    const Compare& failed = transaction.compares[reply->failed_compare];
    const auto name = keys::ParseEntryHash(failed.key);
    // Who tried it may have thought that there is no such name.
    if (name && failed.kind == Compare::Kind::kAbsent) names_.Forget(name->directory);
  }
  for (const Compare& compare : transaction.compares) Forget(compare.key);
  for (const Op& op : transaction.then_ops) Forget(op.key);
}

void RecentRecords::Forget(ByteView key) {
  directories_.Forget(key);
  if (keys::IsOfObject(key)) records_.Forget(key);
  if (const auto name = keys::ParseEntryHash(key)) listings_.Forget(name->directory);
}

template <typename Change>
auto RecentRecords::ChangeOne(ByteView key, const Change& change) -> decltype(change()) {
  client::Transaction transaction;
  transaction.then_ops.emplace_back().key = Bytes(key);
  const Changing changing = Begin(transaction);
  auto outcome = change();
  if (const auto name = keys::ParseEntryHash(key)) names_.Forget(name->directory);
  Forget(key);
  records_.EndChange(changing.records);
  return outcome;
}

Result<uint64_t> RecentRecords::Put(ByteView key, ByteView value) {
  return ChangeOne(key, [&] { return kv_.Put(key, value); });
}

Result<bool> RecentRecords::Delete(ByteView key) {
  return ChangeOne(key, [&] { return kv_.Delete(key); });
}

// --- Guess ---------------------------------------------------------------------------------------

Result<std::optional<Record>> RecentRecords::Guess::Get(ByteView key) {
  auto known = records_.Known(key);
  if (!known) {
    known = records_.Recall(key);
    guessed_ = guessed_ || known;
  }
  if (!known) return records_.Get(key);
  ++records_.hits_;
  return *std::move(known);
}

Result<std::vector<std::optional<Record>>> RecentRecords::Guess::MultiGet(
    std::span<const Bytes> keys) {
  std::vector<std::optional<Record>> all;
  bool are_guesses = false;
  for (const Bytes& key : keys) {
    auto known = records_.Known(key);
    if (!known) {
      known = records_.Recall(key);
      are_guesses = true;
    }
    if (!known) return records_.MultiGet(keys);
    all.push_back(*std::move(known));
  }
  guessed_ = guessed_ || are_guesses;
  return all;
}

std::optional<std::vector<client::ScanItem>> RecentRecords::Guess::Directory(ByteView header) {
  auto seen = records_.KnownDirectory(header);
  if (!seen) {
    seen = records_.FindDirectory(header, kAgeMaxNanos);
    guessed_ = guessed_ || seen;
  }
  ++(seen ? records_.hits_ : records_.misses_);
  if (!seen) return std::nullopt;
  return std::move(seen->items);
}

Result<client::TransactReply> RecentRecords::Guess::Transact(
    const client::Transaction& transaction) {
  auto reply = records_.Transact(transaction);
  if (reply && reply->succeeded) committed_ = true;
  return reply;
}

}  // namespace metaring::fusefs
