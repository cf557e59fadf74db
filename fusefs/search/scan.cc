// SPDX-License-Identifier: Apache-2.0
#include "fusefs/search/scan.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/file_version.h"
#include "fusefs/ops/stored.h"

namespace metaring::fusefs::search {
namespace {

// These bound how long a step holds a thread, and the size of its reply.
constexpr int64_t kStepNanosMax = 20'000'000;
constexpr size_t kStepEntriesMax = 16'384;
constexpr size_t kStepBytesMax = 256 << 10;
constexpr size_t kItemBytes = 48;
constexpr size_t kAttributesBytes = 160;
constexpr size_t kEntriesBetweenClockReads = 16;
// Reads of a directory start small, because a step may end after a few entries.
constexpr size_t kFirstReadEntries = 128;
constexpr size_t kReadEntriesMax = 1024;

bool IsTemporary(const Error& error) {
  return error.code == ErrorCode::kUnavailable || error.code == ErrorCode::kBusy;
}

// One caller.
class Scanner {
 public:
  Scanner(const Context& ctx, const Step& step, const Filter& filter)
      : ctx_(ctx),
        step_(step),
        filter_(filter),
        reads_attributes_(step.output != Output::kPaths || filter.needs_attributes()),
        ends_at_nanos_(ctx.clock.MonotonicNanos() + kStepNanosMax) {}

  Result<StepResult> Run() {
    StepResult result;
    for (const Range& range : step_.ranges) {
      if (!result.empty() && (full_ || IsLate())) break;
      const size_t entries_before = entries_;
      const Status scanned = ScanRange(range);
      if (!scanned) {
        const bool advanced = entries_ > entries_before;
        if (!IsTemporary(scanned.error()) || (result.empty() && !advanced)) {
          return Fail(scanned.error());
        }
        if (advanced) {
          Add(Item::Kind::kPause, passed_);
        } else {
          items_.clear();
        }
      }
      result.push_back(std::exchange(items_, {}));
    }
    return result;
  }

 private:
  bool IsLate() const { return ctx_.clock.MonotonicNanos() >= ends_at_nanos_; }

  Item& Add(Item::Kind kind, Position at) {
    reply_bytes_ += kItemBytes + at.name.size();
    return items_.emplace_back(
        Item{.kind = kind, .at = std::move(at), .bytes = std::exchange(size_sum_, 0)});
  }

  // Returns false, and ends the step, if the limit has been reached.
  bool Reserve(size_t& count, size_t limit) {
    full_ = count >= limit || reply_bytes_ >= kStepBytesMax;
    if (!full_) ++count;
    return !full_;
  }

  void Attach(Item& item, Node node) {
    reply_bytes_ += kAttributesBytes + node.inode.symlink_target.size();
    const uint64_t version = FileVersion(node);
    node.inode.xattrs.clear();
    item.attributes = std::make_unique<Attributes>(Attributes{std::move(node.inode), version});
  }

  Status ScanRange(const Range& range) {
    size_sum_ = 0;
    passed_ = range.after;
    if (range.own_name) RETURN_IF_ERROR(TestDirectory(range.directory, *range.own_name));
    if (full_) return {};
    if (range.skips_entries) {
      Add(Item::Kind::kEnd, {});
      return {};
    }
    client::ScanRequest read;
    read.one_place = true;
    read.begin = keys::Entry(range.directory, range.after.hash, range.after.name) + '\0';
    read.end = PrefixEnd(keys::EntryPrefix(range.directory));
    read.limit = kFirstReadEntries;
    do {
      ASSIGN_OR_RETURN(client::ScanPage page, ctx_.kv.Scan(read));
      for (const client::ScanItem& entry : page.items) {
        RETURN_IF_ERROR(PassEntry(range.directory, entry));
        if (!full_) continue;
        Add(Item::Kind::kPause, passed_);
        return {};
      }
      read.cursor = std::move(page.cursor);
      read.limit = std::min(2 * read.limit, kReadEntriesMax);
    } while (!read.cursor.empty());
    Add(Item::Kind::kEnd, {});
    return {};
  }

  Status TestDirectory(Ino directory, const std::string& name) {
    if (!filter_.PassesEntry(name, S_IFDIR)) return {};
    std::optional<Stored> stored;
    if (reads_attributes_) {
      ASSIGN_OR_RETURN(stored, LoadDirectory(ctx_, directory));
      if (!stored) return {};  // removed since its entry was read
      if (step_.output == Output::kSizes) {
        size_sum_ = stored->inode.size;
        return {};
      }
      ASSIGN_OR_RETURN(const bool passes,
                       filter_.PassesAttributes(ctx_.kv, stored->inode, directory));
      if (!passes) return {};
    }
    if (!Reserve(found_, step_.items_max)) return {};
    Item& item = Add(Item::Kind::kSelf, {});
    if (step_.output == Output::kAttributes) Attach(item, stored->node());
    return {};
  }

  // Moves `passed_` to the entry, unless the step has no room for it.
  Status PassEntry(Ino directory, const client::ScanItem& entry) {
    const auto key = keys::ParseEntry(directory, entry.key);
    Result<EntryRecord> record = DecodeEntry(entry.record.value);
    if (!key || !IsEntryName(key->name) || !record) {
      return Fail(ErrorCode::kCorrupt,
                  fmt::format("the directory entry \"{}\" is damaged; run `fusefs check`",
                              Escaped(entry.key)));
    }
    RETURN_IF_ERROR(TestEntry(directory, *key, *record, entry.record.version));
    if (full_) return {};
    passed_.hash = key->hash;
    passed_.name = key->name;
    ++entries_;
    full_ = entries_ >= kStepEntriesMax || (entries_ % kEntriesBetweenClockReads == 0 && IsLate());
    return {};
  }

  Status TestEntry(Ino directory, const keys::EntryName& key, EntryRecord& record,
                   uint64_t version) {
    const auto position = [&key] { return Position{key.hash, std::string(key.name)}; };
    if (record.IsDirectory()) {
      if (!Reserve(subdirectories_, step_.subdirectories_max)) return {};
      Add(Item::Kind::kSubdirectory, position()).ino = record.ino;
      return {};
    }
    if (!filter_.PassesEntry(key.name, record.type)) return {};
    if (reads_attributes_ && !record.inode) {
      if (Reserve(found_, step_.items_max)) Add(Item::Kind::kLink, position()).ino = record.ino;
      return {};
    }
    if (step_.output == Output::kSizes) {
      size_sum_ = AddSizes(size_sum_, record.inode->size);
      return {};
    }
    if (reads_attributes_) {
      ASSIGN_OR_RETURN(const bool passes,
                       filter_.PassesAttributes(ctx_.kv, *record.inode, directory));
      if (!passes) return {};
    }
    if (!Reserve(found_, step_.items_max)) return {};
    Item& item = Add(Item::Kind::kMatch, position());
    if (step_.output == Output::kAttributes) {
      Attach(item, Node{*std::move(record.inode), {directory, item.at.name}, version});
    }
    return {};
  }

  const Context& ctx_;
  const Step& step_;
  const Filter& filter_;
  const bool reads_attributes_;
  const int64_t ends_at_nanos_;

  // Of the whole step.
  size_t entries_ = 0;
  size_t found_ = 0;
  size_t subdirectories_ = 0;
  size_t reply_bytes_ = 0;
  bool full_ = false;

  // Of the current range.
  std::vector<Item> items_;
  Position passed_;
  int64_t size_sum_ = 0;  // since the last item
};

}  // namespace

Result<StepResult> RunStep(const Context& ctx, const Step& step) {
  ASSIGN_OR_RETURN(const Filter filter, Filter::Parse(step.criteria, step.now_nanos));
  return Scanner(ctx, step, filter).Run();
}

int64_t AddSizes(int64_t a, int64_t b) {
  return a > INT64_MAX - b ? INT64_MAX : a + b;
}

}  // namespace metaring::fusefs::search
