// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_writer.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "kvnode/base/logging.h"
#include "kvnode/store/lmdb_env.h"

namespace metaring::store {
namespace {

// The end of a value stays in LMDB. Some records end with a mark that says that they have a
// checksum, and damage to a value file must not remove it.
constexpr size_t kInlineTailBytes = 8;
// A hint for less than this much of a value is for another value with the same end.
constexpr size_t kInlineHeadBytesMax = 256;

// A reference to the last `length` bytes of the value, which are at `offset` of the file.
ValueReference ReferTo(ByteView value, uint64_t length, uint64_t file, uint64_t offset) {
  return {file, offset, length - kInlineTailBytes, value.substr(0, value.size() - length),
          value.substr(value.size() - kInlineTailBytes)};
}

void PlaceAt(Placement& placement, ByteView value, const ValueReference& reference) {
  placement.references.emplace(value.data(), reference);
  placement.added[reference.file].emplace(reference.offset, Extent{reference.length});
}

Status WriteAll(const Descriptor& file, ByteView data, const std::string& path) {
  while (!data.empty()) {
    const ssize_t written = ::write(file.get(), data.data(), data.size());
    if (written < 0 && errno != EINTR) return Fail(ErrnoError(errno, "write " + path));
    if (written > 0) data.remove_prefix(static_cast<size_t>(written));
  }
  return {};
}

// Without holes, the space of a deleted value would return only with the last one of its file.
Status CheckHolesWork(const std::string& directory) {
  const std::string path = directory + "/probe";
  const Descriptor probe(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!probe) return Fail(ErrnoError(errno, "create " + path));
  ::unlink(path.c_str());
  if (::fallocate(probe.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, kPageBytes) != 0) {
    return Fail(ErrnoError(errno, "punch a hole in " + path));
  }
  return {};
}

}  // namespace

ValueWriter::ValueWriter(const ValueFiles& files, LoggedValues& logged, const StoreOptions& options)
    : files_(files), logged_(logged), options_(options.value_files) {}

Placement ValueWriter::Place(const Overlay& overlay, const LmdbTxn& stored, uint64_t last_file,
                             bool may_copy) {
  Placement placement{{}, {}, last_file};
  if (const Status prepared = Prepare(last_file); !prepared) {
    Report(prepared.error());
    return placement;
  }
  std::vector<ByteView> unlogged;
  uint64_t unlogged_bytes = 0;
  OverlayCursor write(overlay, UINT64_MAX);
  for (write.SeekFirst(); write.Valid(); write.Next()) {
    if (write.deleted() || write.value().size() < options_.value_bytes_min) continue;
    if (ParseReference(write.value())) continue;
    if (PlaceInLog(write.value(), stored, placement)) continue;
    unlogged.push_back(write.value());
    unlogged_bytes += write.value().size();
  }
  stored_.clear();
  compared_ = Bytes();
  if (may_copy && !unlogged.empty() && unlogged_bytes >= options_.file_bytes_min) {
    if (const Status copied = Copy(unlogged, placement); !copied) Report(copied.error());
  }
  if (placement.last_file == last_file) return placement;
  if (const Status synced = files_.Sync(); !synced) {
    Report(synced.error());
    // Nothing may refer to the new files. Their empty rows get them removed.
    placement.references.clear();
    for (auto& [file, extents] : placement.added) extents.clear();
    linked_.clear();
  }
  return placement;
}

void ValueWriter::Seal(uint64_t file) {
  std::erase_if(linked_, [&](const auto& each) { return each.second == file; });
}

// Also removes the files of a flush that a crash has interrupted.
Status ValueWriter::Prepare(uint64_t last_file) {
  if (is_prepared_) return {};
  if (::mkdir(files_.directory().c_str(), 0700) != 0 && errno != EEXIST) {
    return Fail(ErrnoError(errno, "create directory " + files_.directory()));
  }
  RETURN_IF_ERROR(CheckHolesWork(files_.directory()));
  RETURN_IF_ERROR(SyncFileAt(files_.directory() + "/.."));
  ASSIGN_OR_RETURN(const std::vector<uint64_t> files, files_.List());
  for (const uint64_t file : files) {
    if (file > last_file) RETURN_IF_ERROR(files_.Remove(file));
  }
  is_prepared_ = true;
  return {};
}

bool ValueWriter::PlaceInLog(ByteView value, const LmdbTxn& stored, Placement& placement) {
  for (const LoggedValue& hint : logged_.Find(value)) {
    if (value.size() - hint.length > kInlineHeadBytesMax) continue;
    const std::optional<uint64_t> file = Link(hint.place.file, placement);
    if (!file) continue;
    const ValueReference reference = ReferTo(value, hint.length, *file, hint.place.offset);
    if (!IsFree(reference, stored, placement)) continue;
    if (!files_.Load(reference, compared_) || compared_ != value) continue;
    logged_.Remove(hint);
    PlaceAt(placement, value, reference);
    return true;
  }
  return false;
}

std::optional<uint64_t> ValueWriter::Link(const std::string& segment, Placement& placement) {
  if (const auto known = linked_.find(segment); known != linked_.end()) return known->second;
  const uint64_t file = placement.last_file + 1;
  const std::string path = files_.PathOf(file);
  if (::link((options_.log_directory + "/" + segment).c_str(), path.c_str()) != 0) {
    // ENOENT: the log has released the segment.
    if (errno != ENOENT) Report(ErrnoError(errno, "link a log segment to " + path));
    return std::nullopt;
  }
  placement.last_file = file;
  placement.added.emplace(file, Extents());
  // The link count must survive a crash, or the log would reuse the file.
  if (const Status synced = SyncFileAt(path); !synced) {
    Report(synced.error());
    return std::nullopt;
  }
  linked_.emplace(segment, file);
  return file;
}

// Whether no other value is in those bytes.
bool ValueWriter::IsFree(const ValueReference& reference, const LmdbTxn& stored,
                         const Placement& placement) {
  const auto [row, is_new] = stored_.try_emplace(reference.file);
  if (is_new) {
    const auto raw = stored.Get(ExtentsKey(reference.file));
    if (raw) row->second = *raw ? ParseExtents(reference.file, **raw) : Extents();
  }
  const auto added = placement.added.find(reference.file);
  return row->second && IsUnused(*row->second, reference.offset, reference.length) &&
         (added == placement.added.end() ||
          IsUnused(added->second, reference.offset, reference.length));
}

Status ValueWriter::Copy(const std::vector<ByteView>& values, Placement& placement) const {
  const uint64_t file = placement.last_file + 1;
  const std::string path = files_.PathOf(file);
  const Descriptor out(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!out) return Fail(ErrnoError(errno, "create " + path));
  Status written;
  for (auto value = values.begin(); written && value != values.end(); ++value) {
    written = WriteAll(out, value->substr(0, value->size() - kInlineTailBytes), path);
  }
  if (written && ::fsync(out.get()) != 0) {
    written = Fail(ErrnoError(errno, "fsync " + path));
  }
  if (!written && files_.Remove(file)) return written;
  placement.last_file = file;
  placement.added.emplace(file, Extents());
  RETURN_IF_ERROR(written);
  uint64_t offset = 0;
  for (const ByteView value : values) {
    const ValueReference reference = ReferTo(value, value.size(), file, offset);
    PlaceAt(placement, value, reference);
    offset += reference.length;
  }
  return {};
}

void ValueWriter::Report(const Error& error) {
  if (error.code == ErrorCode::kNoSpace || std::exchange(has_reported_, true)) return;
  LogWarn("store", "large values are written to disk twice: {}", error.message);
}

}  // namespace metaring::store
