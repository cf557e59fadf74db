// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/data_file.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "kvnode/base/logging.h"
#include "kvnode/store/file_copy.h"

namespace metaring::store {
namespace {

// LMDB puts a value that does not fit into a leaf on adjacent pages, after one header.
uint64_t PagesOfValue(size_t bytes, uint64_t page_bytes) {
  constexpr size_t kHeaderBytesMax = 16;
  return (bytes + kHeaderBytesMax + page_bytes - 1) / page_bytes;
}

Status WriteFirstMeta(const std::string& directory, uint64_t map_bytes) {
  ASSIGN_OR_RETURN(const auto env, LmdbEnv::Open(directory, map_bytes));
  ASSIGN_OR_RETURN(WriteTxn txn, env->BeginWrite());
  {
    ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
    RETURN_IF_ERROR(cursor.Put(kMetaKey, EncodeMeta(Meta{})));
  }
  return txn.Commit();
}

// LMDB makes its file with several writes, and takes it for damaged after a crash between them. So
// it is made aside, and data.mdb is whole from the moment that it has its name.
Status MakeFile(const std::string& directory, uint64_t map_bytes) {
  const std::string aside = directory + "/data.new";
  std::error_code error;
  std::filesystem::remove_all(aside, error);
  if (::mkdir(aside.c_str(), 0700) != 0)
    return Fail(ErrnoError(errno, "create directory " + aside));
  RETURN_IF_ERROR(WriteFirstMeta(aside, map_bytes));
  if (::rename((aside + "/data.mdb").c_str(), (directory + "/data.mdb").c_str()) != 0) {
    return Fail(ErrnoError(errno, "rename " + aside + "/data.mdb"));
  }
  return SyncFileAt(directory);
}

// Makes the file when there is none. An empty one is a lost one: LMDB would take it for new.
Status MakeIfMissing(const std::string& directory, uint64_t map_bytes) {
  const std::string path = directory + "/data.mdb";
  struct stat st {};
  if (::stat(path.c_str(), &st) == 0) {
    if (st.st_size == 0) return Fail(ErrorCode::kCorrupt, path + " is empty");
  } else if (errno == ENOENT) {
    RETURN_IF_ERROR(MakeFile(directory, map_bytes));
  } else {
    return Fail(ErrnoError(errno, "stat " + path));
  }
  std::error_code ignored;
  std::filesystem::remove_all(directory + "/data.new", ignored);
  return {};
}

// Another store may have taken the path.
Status CheckHasItsDirectory(const LmdbEnv& env) {
  if (env.HasItsDirectory()) return {};
  return Fail(ErrorCode::kIo, env.directory() + " was removed or replaced");
}

bool HasKeyIndex(const LmdbTxn& txn) {
  const Bytes key = IndexRowKey(kIndexedEnd);
  const auto row = txn.Get(key);
  return row && *row && ParseIndexRow(key, **row);
}

}  // namespace

Result<std::unique_ptr<DataFile>> DataFile::Open(const std::string& directory,
                                                 const StoreOptions& options) {
  if (const Status there = MakeIfMissing(directory, options.map_bytes); !there) {
    if (there.error().code == ErrorCode::kCorrupt && options.on_damage) {
      options.on_damage(there.error());
    }
    return Fail(there.error());
  }
  std::unique_ptr<DataFile> file(new DataFile(directory, options));
  RETURN_IF_ERROR(file->OpenFile());
  RETURN_IF_ERROR(file->CheckValueDirectory());
  file->reclaimer_.emplace(file->value_files_, file->value_writer_, file->meta_.last_file);
  return file;
}

DataFile::DataFile(std::string directory, StoreOptions options)
    : directory_(std::move(directory)),
      options_(std::move(options)),
      value_files_(directory_),
      logged_values_(options_.value_files.value_bytes_min),
      value_writer_(value_files_, logged_values_, options_) {}

Status DataFile::CheckValueDirectory() const {
  if (meta_.value_bytes == 0 || options_.value_files.is_detached) return {};
  const std::string& path = value_files_.directory();
  if (::access(path.c_str(), R_OK | W_OK | X_OK) == 0) return {};
  if (errno != ENOENT) return Fail(ErrnoError(errno, "access " + path));
  return Fail(
      ErrorCode::kCorrupt,
      fmt::format("{} is missing, but data.mdb keeps {} bytes of values there; put it back, or "
                  "create it empty to treat those values as damaged",
                  path, meta_.value_bytes));
}

Status DataFile::OpenFile() {
  ASSIGN_OR_RETURN(env_, LmdbEnv::Open(directory_, options_.map_bytes, options_.on_damage));
  ASSIGN_OR_RETURN(reserve_, DiskReserve::Open(directory_ + "/data.mdb", options_.reserve_bytes));
  data_end_bytes_ = retained_pages_ = spare_wanted_bytes_ = 0;
  return Load();
}

Status DataFile::Compact(const std::function<bool()>& is_cancelled) {
  RETURN_IF_ERROR(CheckHasItsDirectory(*env_));
  const std::string aside = directory_ + "/data.new";
  std::error_code error;
  const uint64_t available = std::filesystem::space(directory_, error).available;
  const uint64_t needed = use_.bytes + options_.reserve_bytes;
  if (available < needed) {
    return Fail(ErrorCode::kNoSpace,
                fmt::format("compaction needs {} free bytes for a copy of data.mdb and the disk "
                            "has {}; free some space first",
                            needed, available));
  }
  Status copied = CopyFile(*env_, aside, options_.map_bytes, is_cancelled);
  if (copied && ::rename((aside + "/data.mdb").c_str(), (directory_ + "/data.mdb").c_str()) != 0) {
    copied = Fail(ErrnoError(errno, "rename " + aside + "/data.mdb"));
  }
  std::filesystem::remove_all(aside, error);
  RETURN_IF_ERROR(copied);
  // The old file has lost its name: what is flushed to it from now on would be lost.
  if (const Status switched = SwitchToCopy(); !switched) {
    FatalExit("store", "cannot open the compacted data.mdb: " + switched.error().message);
  }
  return {};
}

Result<bool> DataFile::RecreateIfDeleted() {
  if (!env_->IsDeleted()) {
    if (std::exchange(is_deleted_, false)) RETURN_IF_ERROR(JudgeRoom());  // it was renamed back
    return false;
  }
  RETURN_IF_ERROR(CheckHasItsDirectory(*env_));
  const std::string path = directory_ + "/data.mdb";
  if (!std::exchange(is_deleted_, true)) {
    LogError("store",
             "{} was deleted or replaced while in use; do not stop this process until it "
             "has written the file again, which needs {} free bytes",
             path, use_.bytes + options_.reserve_bytes);
  }
  if (::rename(path.c_str(), (path + ".other").c_str()) == 0) {
    LogWarn("store", "moved the file that had replaced it to {}.other", path);
  }
  const Status copied = Compact([] { return false; });
  if (copied) LogInfo("store", "wrote {} again", path);
  // An exit would free the only copy.
  if (!copied && copied.error().code != ErrorCode::kNoSpace)
    LogError("store", "cannot write {} again yet: {}", path, copied.error().message);
  use_.disk_full = use_.disk_full || is_deleted_;
  return copied.has_value();
}

Status DataFile::SwitchToCopy() {
  is_deleted_ = false;
  RETURN_IF_ERROR(SyncFileAt(directory_));
  // Two environments cannot share a reader table. The old one keeps its own, without a name.
  if (::unlink((directory_ + "/lock.mdb").c_str()) != 0 && errno != ENOENT) {
    return Fail(ErrnoError(errno, "remove " + directory_ + "/lock.mdb"));
  }
  replaced_.push_back(std::move(env_));
  return OpenFile();
}

Status DataFile::Load() {
  {
    ASSIGN_OR_RETURN(const ReadTxn txn, env_->BeginRead());
    ASSIGN_OR_RETURN(const auto raw, txn.Get(kMetaKey));
    if (!raw && HasKeyIndex(txn)) {
      return Fail(env_->ReportDamage({ErrorCode::kCorrupt, "data.mdb has lost its meta record"}));
    }
    if (!raw)
      return Fail(ErrorCode::kFormatMismatch,
                  "data.mdb is not a Metaring store; check the path of the data directory");
    const auto meta = DecodeMeta(*raw);
    if (!meta && meta.error().code == ErrorCode::kCorrupt) {
      return Fail(env_->ReportDamage(meta.error()));
    }
    ASSIGN_OR_RETURN(meta_, meta);
    ASSIGN_OR_RETURN(const uint64_t entries, txn.EntryCount());
    commit_ = txn.id();
    use_.keys = entries - meta_.own_entries();
  }
  return CountUse();
}

Status DataFile::Write(const Overlay& overlay, uint64_t applied, bool uses_value_files) {
  RETURN_IF_ERROR(env_->CheckHeaders());
  if (!placement_) RETURN_IF_ERROR(PlaceValues(overlay, uses_value_files));
  // For two overlays of twice this size, so that an idle store allocates little.
  spare_wanted_bytes_ =
      2 * std::min(2 * use_.PagesFor(overlay) * use_.page_bytes, options_.reserve_bytes);
  if (!use_.tight) run_pages_ = 1;
  Status written = WriteOnce(overlay, applied);
  // Where there was no room before, somebody may have made some while it was written.
  const bool cut = !written && written.error().code == ErrorCode::kIo && use_.disk_full;
  if (cut && reserve_->DiskHasRoom()) written = WriteOnce(overlay, applied);
  if (written || !WasForWantOfSpace(written.error())) return written;
  is_stuck_ = use_.tight = use_.disk_full = true;
  if (written.error().code == ErrorCode::kNoSpace) return written;
  return Fail(ErrorCode::kNoSpace, "the disk is full; free some space in " + directory_);
}

Status DataFile::PlaceValues(const Overlay& overlay, bool uses_value_files) {
  placement_.emplace();
  if (!uses_value_files || overlay.value_bytes_max() < options_.value_files.value_bytes_min) {
    return {};
  }
  // A write transaction needs no reader slot, of which none may be free.
  ASSIGN_OR_RETURN(const WriteTxn stored, env_->BeginWrite());
  placement_ = value_writer_.Place(overlay, stored, meta_.last_file, /*may_copy=*/!use_.tight);
  return {};
}

std::optional<ValueReclaimer::Duration> DataFile::ReclaimValues() {
  if (options_.value_files.is_detached) return std::nullopt;
  return reclaimer_->Run(*env_, placement_ ? &*placement_ : nullptr);
}

// LMDB says EIO for a write that was cut short, as the first one on a full disk is. The pages in
// question are all of a transaction that is gone, so that trying again writes each of them anew.
bool DataFile::WasForWantOfSpace(const Error& error) {
  return error.code == ErrorCode::kNoSpace ||
         (error.code == ErrorCode::kIo && !reserve_->DiskHasRoom());
}

Status DataFile::WriteOnce(const Overlay& overlay, uint64_t applied) {
  Meta meta = meta_;
  meta.applied = applied;
  ASSIGN_OR_RETURN(WriteTxn txn, env_->BeginWrite());
  ValueTable table;
  for (const auto& [file, extents] : placement_->added) table.AddFile(file);
  KeyTreeWriter::OnOldValue on_old_value;
  if (meta.files != 0) on_old_value = [&table](ByteView old) { table.Release(old); };
  {
    ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
    EntryWriter entries(txn, cursor, meta);
    KeyTreeWriter writer(entries, meta, std::move(on_old_value));
    OverlayCursor write(overlay, UINT64_MAX);
    for (write.SeekFirst(); write.Valid(); write.Next()) {
      RETURN_IF_ERROR(write.deleted() ? writer.Delete(write.key())
                                      : PutValue(writer, table, write.key(), write.value()));
    }
    RETURN_IF_ERROR(table.Write(cursor, entries, reclaimer_->removed(), meta));
    RETURN_IF_ERROR(entries.SaveIndex());
  }
  RETURN_IF_ERROR(Commit(txn, meta));
  is_stuck_ = false;
  placement_.reset();
  logged_values_.Age();
  reclaimer_->Committed(table.changed_files());
  return CountUse();
}

Result<bool> DataFile::ExtendIndex() {
  if (use_.tight) return Fail(ErrorCode::kNoSpace, "the disk is full");
  RETURN_IF_ERROR(env_->CheckHeaders());
  Meta meta = meta_;
  ASSIGN_OR_RETURN(WriteTxn txn, env_->BeginWrite());
  bool is_complete = false;
  {
    ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
    if (meta.is_indexed()) {
      ASSIGN_OR_RETURN(const IndexRange last, FindRange(cursor, kBehindAllEntries));
      if (last.is_listed) return true;
    }
    ASSIGN_OR_RETURN(is_complete, EntryWriter(txn, cursor, meta).ExtendIndex());
  }
  const bool was_under_way = meta_.is_indexed();
  if (const Status committed = Commit(txn, meta); !committed) {
    const Error& error = committed.error();
    return Fail(WasForWantOfSpace(error) ? ErrorCode::kNoSpace : error.code, error.message);
  }
  if (!was_under_way && !is_complete)
    LogInfo("store", "indexing the keys of {}/data.mdb", directory_);
  if (was_under_way && is_complete) LogInfo("store", "indexed all keys of {}/data.mdb", directory_);
  RETURN_IF_ERROR(CountUse());
  return is_complete;
}

Status DataFile::Commit(WriteTxn& txn, const Meta& meta) {
  {
    ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
    RETURN_IF_ERROR(cursor.Put(kMetaKey, EncodeMeta(meta)));
  }
  const uint64_t commit = txn.id();
  ASSIGN_OR_RETURN(const uint64_t entries, txn.EntryCount());
  RETURN_IF_ERROR(txn.Commit());
  meta_ = meta;
  commit_ = commit;
  use_.keys = entries - meta.own_entries();
  return {};
}

Status DataFile::PutValue(KeyTreeWriter& writer, ValueTable& table, ByteView key, ByteView value) {
  run_pages_ = std::max(run_pages_, PagesOfValue(value.size(), use_.page_bytes));
  Bytes reference;
  if (value.size() >= options_.value_files.value_bytes_min) {
    const auto placed = placement_->references.find(value.data());
    if (placed != placement_->references.end()) value = reference = EncodeReference(placed->second);
  }
  table.Add(value);
  return writer.Put(key, value);
}

Status DataFile::CountUse() {
  use_.index_rows = meta_.ranges;
  ASSIGN_OR_RETURN(const PageUse pages, env_->pages());
  use_.page_bytes = pages.page_bytes;
  const uint64_t end_bytes = pages.pages_end * pages.page_bytes;
  const uint64_t grown_bytes = end_bytes - std::min(end_bytes, data_end_bytes_);
  // A page that a transaction changes is a buffer in memory; then either its old place is retired
  // or the file has grown.
  written_pages_ = pages.pages_retired + grown_bytes / pages.page_bytes;
  if (data_end_bytes_ == 0) written_pages_ = 0;  // only looked at
  retained_pages_ = std::max(retained_pages_, written_pages_);
  data_end_bytes_ = end_bytes;
  use_.free_bytes = pages.pages_free * pages.page_bytes;
  use_.bytes = end_bytes - use_.free_bytes;
  use_.value_bytes = meta_.value_bytes;
  usable_bytes_.reset();
  return JudgeRoom();
}

// If the disk refuses the reserve, clients may go on writing only into the file's own free pages,
// such as those of deleted values. Scattered pages do not count for large values, which would grow
// the file until the reserve is gone and not even a delete can be flushed.
Status DataFile::JudgeRoom() {
  constexpr uint64_t kFreeDivisor = 4;
  reserve_->Cover(data_end_bytes_, spare_wanted_bytes_);
  use_.spare_bytes = reserve_->spare_bytes();
  use_.tight = reserve_->full();
  if (use_.tight && run_pages_ > 1 && !usable_bytes_) {
    ASSIGN_OR_RETURN(const uint64_t pages, env_->FreePagesInRuns(run_pages_));
    usable_bytes_ = pages * use_.page_bytes;
  }
  const bool has_room = usable_bytes_.value_or(use_.free_bytes) >= reserve_->bytes() / kFreeDivisor;
  use_.disk_full = is_deleted_ || (use_.tight && (is_stuck_ || !has_room));
  return {};
}

Status DataFile::Care(bool quiet) {
  std::erase_if(replaced_, [](const auto& env) { return env.use_count() == 1; });
  RETURN_IF_ERROR(env_->CheckHeaders());
  env_->CheckReaders();
  if (use_.tight) {
    const bool was_full = use_.disk_full;
    RETURN_IF_ERROR(JudgeRoom());
    if (was_full && !use_.disk_full) LogInfo("store", "the disk has free space again");
  }
  if (quiet && retained_pages_ > kRetainedPagesMax) {
    ASSIGN_OR_RETURN(const bool done, env_->GiveMemoryBack());
    if (done) retained_pages_ = 0;
  }
  return {};
}

}  // namespace metaring::store
