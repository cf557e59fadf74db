// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/increment.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace metaring::ctl {
namespace {

// The keys and versions of one part. One caller.
class VersionScan {
 public:
  VersionScan(Instant& instant, size_t part, Bytes start) : instant_(instant), part_(part) {
    request_.keys_only = true;
    request_.limit = kFirstPageKeys;
    request_.cursor = std::move(start);
  }

  // Null at the end. Valid until the next call.
  Result<const client::ScanItem*> Next() {
    while (next_ == items_.size() && !is_last_) {
      ASSIGN_OR_RETURN(client::ScanPage page, instant_.Scan(part_, request_));
      items_ = std::move(page.items);
      next_ = 0;
      is_last_ = page.cursor.empty();
      request_.cursor = std::move(page.cursor);
      request_.limit = std::min(4 * request_.limit, kPageKeysMax);
    }
    return next_ == items_.size() ? nullptr : &items_[next_++];
  }

 private:
  // Pages start small, because an export that is full drops what was read ahead.
  static constexpr size_t kFirstPageKeys = 256;
  static constexpr size_t kPageKeysMax = 4096;

  Instant& instant_;
  const size_t part_;
  client::ScanRequest request_;
  std::vector<client::ScanItem> items_;
  size_t next_ = 0;
  bool is_last_ = false;
};

class Increment final : public Instant {
 public:
  Increment(std::unique_ptr<Instant> since, std::unique_ptr<Instant> until)
      : Instant(until->info()), since_(std::move(since)), until_(std::move(until)) {}

  size_t parts() const override { return until_->parts(); }
  Result<client::ScanPage> Scan(size_t /*part*/, const client::ScanRequest& /*request*/) override {
    return Fail(ErrorCode::kUnsupported, "a scan cannot show the deletions of an increment");
  }
  Result<state::ExportPage> Export(size_t part, state::VersionCursor start) override {
    ASSIGN_OR_RETURN(state::ExportPage page, FindChanges(part, start.key));
    for (std::vector<client::KeyVersion>& changes = page.versions;;) {
      const Status loaded = LoadValues(changes);
      if (loaded) return page;
      if (loaded.error().code != ErrorCode::kTooBig || changes.size() == 1)
        return Fail(loaded.error());
      page.next = state::VersionCursor{changes[changes.size() / 2].key, 0};
      changes.resize(changes.size() / 2);
    }
  }
  Result<bool> NeedsExport() override { return true; }
  std::optional<client::CheckpointId> id() const override { return until_->id(); }
  Status Renew() override { return {}; }
  Status End() override { return {}; }

 private:
  // Without their values.
  Result<state::ExportPage> FindChanges(size_t part, const Bytes& start) const {
    constexpr size_t kChangesMax = 250;  // so that blocks of the default size fit one multi_get
    constexpr size_t kChangedKeyBytesMax = 1 << 20;
    constexpr size_t kComparedMax = 100'000;
    VersionScan old_keys(*since_, part, start);
    VersionScan new_keys(*until_, part, start);
    ASSIGN_OR_RETURN(const client::ScanItem* before, old_keys.Next());
    ASSIGN_OR_RETURN(const client::ScanItem* after, new_keys.Next());
    state::ExportPage page;
    size_t key_bytes = 0;
    for (size_t compared = 0; before != nullptr || after != nullptr; ++compared) {
      const bool is_gone = after == nullptr || (before != nullptr && before->key < after->key);
      const client::ScanItem& item = is_gone ? *before : *after;
      if (page.versions.size() == kChangesMax || key_bytes >= kChangedKeyBytesMax ||
          compared == kComparedMax) {
        page.next = state::VersionCursor{item.key, 0};
        break;
      }
      const bool existed = before != nullptr && before->key == item.key;
      if (is_gone || !existed || before->record.version != item.record.version) {
        client::KeyVersion& change = page.versions.emplace_back();
        change.key = item.key;
        change.kind = is_gone ? client::ChangeKind::kDelete : client::ChangeKind::kPut;
        key_bytes += item.key.size();
      }
      if (existed) {
        ASSIGN_OR_RETURN(before, old_keys.Next());
      }
      if (is_gone) continue;
      ASSIGN_OR_RETURN(after, new_keys.Next());
    }
    return page;
  }

  Status LoadValues(std::vector<client::KeyVersion>& changes) const {
    if (changes.empty()) return {};
    std::vector<Bytes> keys;
    keys.reserve(changes.size());
    for (const client::KeyVersion& change : changes) keys.push_back(change.key);
    ASSIGN_OR_RETURN(auto records, until_->MultiGet(keys));
    for (size_t i = 0; i < changes.size(); ++i) {
      std::optional<client::Record>& record = records[i];
      if (record.has_value() != (changes[i].kind == client::ChangeKind::kPut)) {
        return Fail(ErrorCode::kCorrupt,
                    "two reads of the snapshot disagree; run `kvctl cluster verify`");
      }
      if (!record) continue;
      changes[i].value = std::move(record->value);
      changes[i].expires_at_ms = record->expires_at_ms;
      changes[i].codec = record->codec;
    }
    return {};
  }

  const std::unique_ptr<Instant> since_;
  const std::unique_ptr<Instant> until_;
};

std::string WhyUnlinked(const std::vector<BackupLink>& chain, size_t index) {
  const BackupHead& head = chain[index].head;
  if (head.since == 0) return "it is a full backup, not an increment";
  for (const BackupLink& each : chain) {
    if (each.head.checkpoint == head.since) return "it belongs right after " + each.file;
  }
  const client::KeyspaceInfo& first = chain.front().head.keyspace;
  if (head.keyspace.name != first.name || head.keyspace.id != first.id) {
    return fmt::format("it is from another volume or keyspace, \"{}\"",
                       Escaped(head.keyspace.name));
  }
  return fmt::format(
      "the backup of snapshot {:016x} is missing; `kvctl backup verify` shows the snapshot of a "
      "file",
      head.since);
}

}  // namespace

Result<std::unique_ptr<Instant>> IncrementBetween(std::unique_ptr<Instant> since,
                                                  std::unique_ptr<Instant> until) {
  if (until->info().options.history.IsOn()) {
    return Fail(ErrorCode::kUnsupported,
                "an increment cannot hold history; omit --since to make a full backup");
  }
  return std::make_unique<Increment>(std::move(since), std::move(until));
}

Status CheckChain(const std::vector<BackupLink>& chain) {
  if (chain.front().head.since != 0) {
    return Fail(ErrorCode::kInvalidArgument,
                chain.front().file +
                    " is an increment; name its full backup first, then all increments in order");
  }
  for (size_t i = 1; i < chain.size(); ++i) {
    const BackupHead& head = chain[i].head;
    if (head.since != 0 && head.since == chain[i - 1].head.checkpoint) continue;
    return Fail(ErrorCode::kInvalidArgument, fmt::format("{} cannot follow {}: {}", chain[i].file,
                                                         chain[i - 1].file, WhyUnlinked(chain, i)));
  }
  return {};
}

uint64_t MarkOfChain(const std::vector<BackupLink>& chain) {
  uint64_t mark = MarkOf(chain.front().head);
  for (size_t i = 1; i < chain.size(); ++i) mark = Xxh3(EncodeHead(chain[i].head), mark) | 1;
  return mark;
}

}  // namespace metaring::ctl
