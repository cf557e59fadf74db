// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/file_copy.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "kvnode/store/copy_audit.h"
#include "kvnode/store/entry_writer.h"
#include "kvnode/store/format.h"
#include "kvnode/store/lmdb_env.h"
#include "kvnode/store/value_files.h"

namespace metaring::store {
namespace {

// LMDB keeps the pages of a transaction in memory.
constexpr uint64_t kCopyBatchBytes = 16 << 20;

tl::unexpected<Error> CopyCancelled() {
  return Fail(ErrorCode::kCancelled, "the store is being closed");
}

// Appends entries to a new file, and derives its meta entry and extents from them. One caller.
class CopyWriter {
 public:
  Status Open(const std::string& directory, uint64_t map_bytes) {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
    if (::mkdir(directory.c_str(), 0700) != 0) {
      return Fail(ErrnoError(errno, "create directory " + directory));
    }
    ASSIGN_OR_RETURN(env_, LmdbEnv::Open(directory, map_bytes));
    return Begin();
  }

  Status Add(ByteView key, ByteView value) {
    if (key == kMetaKey) {
      const auto meta = DecodeMeta(value);
      if (!meta && meta.error().code != ErrorCode::kCorrupt) return Fail(meta.error());
      if (meta) meta_ = {meta->applied, meta->last_branch, 0, meta->last_file, 0, 0};
      return {};
    }
    if (key.starts_with(kMetaKey)) return {};  // Finish writes the extents anew
    if (const auto reference = ParseReference(value); reference && reference->file != 0) {
      references_[reference->file].emplace_back(reference->offset, reference->length);
    }
    if (IsBranchKey(key)) ++meta_.branches;
    if (key[0] == kBranchTag) {
      meta_.last_branch = std::max(meta_.last_branch, Reader(key.substr(1)).BigU64());
    }
    RETURN_IF_ERROR(cursor_->Append(key, value));
    return CountBytes(key.size() + value.size());
  }

  // Call it after the last Add.
  Status BuildIndex(const std::function<bool()>& is_cancelled) {
    constexpr uint64_t kExtensionBytesMax = 256 << 10;
    for (bool is_complete = false; !is_complete;) {
      if (is_cancelled()) return CopyCancelled();
      ASSIGN_OR_RETURN(is_complete, EntryWriter(*txn_, *cursor_, meta_).ExtendIndex());
      RETURN_IF_ERROR(CountBytes(kExtensionBytesMax));
    }
    return {};
  }

  // A value file without references gets an empty row, so that it is removed.
  Status Finish(const std::string& source_directory) {
    ASSIGN_OR_RETURN(const std::vector<uint64_t> files, ValueFiles(source_directory).List());
    for (const uint64_t file : files) references_.try_emplace(file);
    for (const auto& [file, ranges] : references_) {
      Extents extents;
      for (const auto& [offset, length] : ranges) {
        if (!AddReference(extents, offset, length)) {
          return Fail(ErrorCode::kCorrupt, "data.mdb has references to overlapping values");
        }
      }
      meta_.value_bytes += BytesOf(extents);
      ++meta_.files;
      meta_.last_file = std::max(meta_.last_file, file);
      const Bytes row = EncodeExtents(file, extents);
      RETURN_IF_ERROR(cursor_->Put(ExtentsKey(file), row));
      RETURN_IF_ERROR(CountBytes(row.size()));
    }
    RETURN_IF_ERROR(cursor_->Put(kMetaKey, EncodeMeta(meta_)));
    return Commit();
  }

 private:
  Status CountBytes(uint64_t bytes) {
    bytes_ += bytes;
    if (bytes_ < kCopyBatchBytes) return {};
    RETURN_IF_ERROR(Commit());
    return Begin();
  }

  Status Begin() {
    ASSIGN_OR_RETURN(WriteTxn txn, env_->BeginWrite());
    txn_.emplace(std::move(txn));
    ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(*txn_));
    cursor_.emplace(std::move(cursor));
    bytes_ = 0;
    return {};
  }

  Status Commit() {
    cursor_.reset();
    return txn_->Commit();
  }

  std::unique_ptr<LmdbEnv> env_;
  std::optional<WriteTxn> txn_;
  std::optional<LmdbCursor> cursor_;
  Meta meta_;
  std::map<uint64_t, std::vector<std::pair<uint64_t, uint64_t>>> references_;  // by file
  uint64_t bytes_ = 0;  // in the open transaction
};

// Calls `visit(key, value)` for each entry from `from` on; an empty `from` is the first.
template <typename Visit>
Status VisitEntries(LmdbEnv& env, ByteView from, Result<bool> (LmdbCursor::*step)(),
                    const Visit& visit) {
  ASSIGN_OR_RETURN(const ReadTxn txn, env.BeginRead());
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  ASSIGN_OR_RETURN(bool more, from.empty() ? cursor.Next() : cursor.SeekAtLeast(from));
  while (more) {
    RETURN_IF_ERROR(visit(cursor.key(), cursor.value()));
    ASSIGN_OR_RETURN(more, (cursor.*step)());
  }
  return {};
}

// Seeks to `probe`, and from there walks back to the damage behind `last`. Returns the lowest key
// that it could read; empty: none. An error spoils a transaction, so each try has its own.
Result<Bytes> WalkBack(LmdbEnv& env, const Bytes& probe, const Bytes& last) {
  ASSIGN_OR_RETURN(const ReadTxn txn, env.BeginRead());
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  Result<bool> at = cursor.SeekAtLeast(probe);
  if (at && !*at) at = cursor.SeekLast();
  Bytes lowest;
  for (; at && *at && cursor.key() > last; at = cursor.Previous()) lowest = cursor.key();
  if (!at && at.error().code != ErrorCode::kCorrupt) return Fail(at.error());
  return lowest;
}

// The first readable key behind the damage that follows `last`; empty: there is none. Tries ever
// greater keys, in growing steps, until one leads to another page.
Result<Bytes> FindKeyBehindDamage(LmdbEnv& env, const Bytes& last) {
  constexpr size_t kProbeBytesMin = 8;
  Bytes probe = last > kIndexedBegin ? last : Bytes(1, kRootTag);
  probe.resize(std::max(probe.size(), kProbeBytesMin));
  for (probe = PrefixEnd(probe); !probe.empty(); probe = PrefixEnd(probe)) {
    ASSIGN_OR_RETURN(Bytes found, WalkBack(env, probe, last));
    if (!found.empty()) return found;
  }
  return Bytes();
}

// One caller. Passes on the entries of a damaged file in ascending order. It holds each one back
// until it has seen the next, or a key that damage has made too high would displace all up to it.
class OrderFilter {
 public:
  OrderFilter(CopyAudit& audit, CopyWriter& writer) : audit_(audit), writer_(writer) {}

  // The views must stay valid, as they do in a file that nobody writes.
  Status Add(ByteView key, ByteView value) {
    if (key <= last_) return Skip(key, value);
    const bool is_ordered = key > held_key_;
    if (is_ordered) {
      RETURN_IF_ERROR(Release());
      listed_skips_ = 0;
    } else {
      ASSIGN_OR_RETURN(const bool is_held_right, audit_.Expects(held_key_, held_value_));
      if (is_held_right) return Skip(key, value);
      audit_.NoteSkipped();
    }
    held_key_ = key;
    held_value_ = value;
    has_gap_behind_ = !is_ordered;  // this key may be the damaged one of the two
    return {};
  }

  // Passes on the entry that is held back.
  Status Release() {
    if (!held_key_.empty()) {
      last_ = std::exchange(held_key_, {});
      ASSIGN_OR_RETURN(const bool is_admitted, audit_.Admit(last_, held_value_));
      if (is_admitted) RETURN_IF_ERROR(writer_.Add(last_, held_value_));
    }
    if (std::exchange(has_gap_behind_, false)) audit_.NoteSkipped();
    return {};
  }

  ByteView last() const { return last_; }
  // If so, some of the entries passed on may be from an old version of their page.
  bool met_misplaced_page() const { return met_misplaced_page_; }

 private:
  Status Skip(ByteView key, ByteView value) {
    has_gap_behind_ = true;
    ASSIGN_OR_RETURN(const bool is_listed, audit_.Lists(key, value));
    if (is_listed && ++listed_skips_ > 1) met_misplaced_page_ = true;
    return {};
  }

  CopyAudit& audit_;
  CopyWriter& writer_;
  ByteView last_;
  ByteView held_key_;  // empty: none
  ByteView held_value_;
  bool has_gap_behind_ = false;  // the held entry
  uint64_t listed_skips_ = 0;    // since the last entry that was in order
  bool met_misplaced_page_ = false;
};

}  // namespace

Status CopyFile(LmdbEnv& from, const std::string& to, uint64_t map_bytes,
                const std::function<bool()>& is_cancelled) {
  constexpr uint64_t kEntriesBetweenLooks = 256;
  CopyWriter writer;
  RETURN_IF_ERROR(writer.Open(to, map_bytes));
  ASSIGN_OR_RETURN(CopyAudit audit, CopyAudit::Open(from));
  uint64_t entries = 0;
  const auto copy = [&](ByteView key, ByteView value) -> Status {
    if (entries++ % kEntriesBetweenLooks == 0 && is_cancelled()) return CopyCancelled();
    ASSIGN_OR_RETURN(const bool is_admitted, audit.Admit(key, value));
    return is_admitted ? writer.Add(key, value) : Status();
  };
  RETURN_IF_ERROR(VisitEntries(from, {}, &LmdbCursor::Next, copy));
  const auto lost = audit.Finish();
  if (!lost && lost.error().code != ErrorCode::kCorrupt) return Fail(lost.error());
  if (!lost || !lost->empty()) {
    return Fail(from.ReportDamage({ErrorCode::kCorrupt, "data.mdb has lost entries"}));
  }
  if (audit.is_indexed()) RETURN_IF_ERROR(writer.BuildIndex(is_cancelled));
  return writer.Finish(from.directory());
}

Result<std::vector<LostRange>> SalvageFile(const std::string& from, const std::string& to,
                                           uint64_t map_bytes) {
  // LMDB would take an empty file for a new one.
  std::error_code error;
  if (std::filesystem::file_size(from + "/data.mdb", error) == 0 || error) {
    return Fail(ErrorCode::kCorrupt, from + "/data.mdb is empty or missing");
  }
  ASSIGN_OR_RETURN(const auto env, LmdbEnv::Open(from, map_bytes));
  CopyWriter writer;
  RETURN_IF_ERROR(writer.Open(to, map_bytes));
  ASSIGN_OR_RETURN(CopyAudit audit, CopyAudit::Open(*env));
  OrderFilter filter(audit, writer);
  const auto copy = [&](ByteView key, ByteView value) { return filter.Add(key, value); };
  Bytes next;
  do {
    const Status copied = VisitEntries(*env, next, &LmdbCursor::NextInAnyOrder, copy);
    if (!copied && copied.error().code != ErrorCode::kCorrupt) return Fail(copied.error());
    RETURN_IF_ERROR(filter.Release());
    if (copied) break;
    audit.NoteSkipped();
    ASSIGN_OR_RETURN(next, FindKeyBehindDamage(*env, std::max(Bytes(filter.last()), next)));
  } while (!next.empty());
  if (filter.met_misplaced_page())
    return Fail(ErrorCode::kCorrupt, "data.mdb has pages out of order");
  ASSIGN_OR_RETURN(auto lost, audit.Finish());
  if (audit.is_indexed()) RETURN_IF_ERROR(writer.BuildIndex([] { return false; }));
  RETURN_IF_ERROR(writer.Finish(from));
  return lost;
}

}  // namespace metaring::store
