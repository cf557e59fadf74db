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

#include "kvnode/store/format.h"
#include "kvnode/store/lmdb_env.h"
#include "kvnode/store/value_files.h"

namespace metaring::store {
namespace {

// LMDB keeps the pages of a transaction in memory.
constexpr uint64_t kCopyBatchBytes = 16 << 20;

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
    ++entries_;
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
    if (key.size() == kLmdbKeyBytesMax) ++meta_.branches;
    if (key[0] == kBranchTag) {
      meta_.last_branch = std::max(meta_.last_branch, Reader(key.substr(1)).BigU64());
    }
    RETURN_IF_ERROR(cursor_->Append(key, value));
    return CountBytes(key.size() + value.size());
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

  uint64_t entries() const { return entries_; }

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
  uint64_t entries_ = 0;
  uint64_t bytes_ = 0;  // in the open transaction
};

// Calls `visit(key, value)` for each entry from `from` on; an empty `from` is the first.
template <typename Visit>
Status VisitEntries(LmdbEnv& env, ByteView from, const Visit& visit) {
  ASSIGN_OR_RETURN(const ReadTxn txn, env.BeginRead());
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  ASSIGN_OR_RETURN(bool more, from.empty() ? cursor.Next() : cursor.SeekAtLeast(from));
  while (more) {
    RETURN_IF_ERROR(visit(cursor.key(), cursor.value()));
    ASSIGN_OR_RETURN(more, cursor.Next());
  }
  return {};
}

Status CheckCount(LmdbEnv& env, uint64_t copied) {
  ASSIGN_OR_RETURN(const ReadTxn txn, env.BeginRead());
  ASSIGN_OR_RETURN(const uint64_t entries, txn.EntryCount());
  if (entries == copied) return {};
  return Fail(env.ReportDamage({ErrorCode::kCorrupt, "data.mdb has lost entries"}));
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
  Bytes probe = last.size() > 1 ? last : Bytes(1, kRootTag);
  probe.resize(std::max(probe.size(), kProbeBytesMin));
  for (probe = PrefixEnd(probe); !probe.empty(); probe = PrefixEnd(probe)) {
    ASSIGN_OR_RETURN(Bytes found, WalkBack(env, probe, last));
    if (!found.empty()) return found;
  }
  return Bytes();
}

// Their entries do not say which key they belong to.
tl::unexpected<Error> LongKeysLost() {
  return Fail(ErrorCode::kCorrupt, "data.mdb has lost parts of long keys");
}

LostRange LostBetween(ByteView after, ByteView before) {
  const auto untagged = [](ByteView key) { return Bytes(key.substr(key.empty() ? 0 : 1)); };
  return LostRange{untagged(after), untagged(before)};
}

}  // namespace

Status CopyFile(LmdbEnv& from, const std::string& to, uint64_t map_bytes,
                const std::function<bool()>& is_cancelled) {
  constexpr uint64_t kEntriesBetweenLooks = 256;
  CopyWriter writer;
  RETURN_IF_ERROR(writer.Open(to, map_bytes));
  RETURN_IF_ERROR(VisitEntries(from, {}, [&](ByteView key, ByteView value) -> Status {
    if (writer.entries() % kEntriesBetweenLooks == 0 && is_cancelled()) {
      return Fail(ErrorCode::kCancelled, "the store is being closed");
    }
    return writer.Add(key, value);
  }));
  RETURN_IF_ERROR(CheckCount(from, writer.entries()));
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
  std::vector<LostRange> lost;
  Bytes last;           // the last key that was copied
  bool in_gap = false;  // something behind it was unreadable
  const auto copy = [&](ByteView key, ByteView value) -> Status {
    if (key <= last) return Fail(ErrorCode::kCorrupt, "data.mdb has keys out of order");
    if (ParseExtentsKey(key)) return writer.Add(key, value);  // no key of a user is lost here
    if (std::exchange(in_gap, false)) lost.push_back(LostBetween(last, key));
    last = key;
    return writer.Add(key, value);
  };
  Bytes next;
  do {
    const Status copied = VisitEntries(*env, next, copy);
    if (copied) break;
    if (copied.error().code != ErrorCode::kCorrupt) return Fail(copied.error());
    if (last.starts_with(kBranchTag)) return LongKeysLost();
    in_gap = true;
    ASSIGN_OR_RETURN(next, FindKeyBehindDamage(*env, std::max(last, next)));
    if (next.starts_with(kBranchTag)) return LongKeysLost();
  } while (!next.empty());
  if (in_gap) lost.push_back(LostBetween(last, {}));
  if (lost.empty()) RETURN_IF_ERROR(CheckCount(*env, writer.entries()));
  RETURN_IF_ERROR(writer.Finish(from));
  return lost;
}

}  // namespace metaring::store
