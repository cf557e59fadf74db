// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/backup/backup_source.h"

#include <algorithm>
#include <string>

namespace metaring::ctl {
namespace {

Error WrongRecords(const char* what) {
  return {ErrorCode::kCorrupt, std::string("the backup is damaged: ") + what};
}

}  // namespace

Result<std::optional<BackupContent>> BackupSource::Next() {
  BackupBlock block;
  {
    const MutexLock lock(mutex_);
    if (is_over_) return std::nullopt;
    ASSIGN_OR_RETURN(auto next, reader_.Next());
    if (!next) return Fail(ErrorCode::kCorrupt, "the backup is not complete: its end is missing");
    block = std::move(*next);
    if (block.kind == BackupKind::kEnd) {
      is_over_ = true;
      RETURN_IF_ERROR(CheckEnd(block.payload));
      return std::nullopt;
    }
    ASSIGN_OR_RETURN(const BackupRecords records, DecodeRecords(block.payload));
    RETURN_IF_ERROR(Note(records));
  }
  ASSIGN_OR_RETURN(const BackupRecords records, DecodeRecords(block.payload));
  BackupContent content;
  if (head_.has_versions) {
    ASSIGN_OR_RETURN(content.versions, UnpackVersions(records));
  } else {
    ASSIGN_OR_RETURN(content.items, Unpack(records));
  }
  return content;
}

Status BackupSource::Note(const BackupRecords& records) {
  if (records.part >= ended_.size() || ended_[records.part]) {
    return Fail(WrongRecords("a part appears twice"));
  }
  ended_[records.part] = records.ends_part;
  records_ += records.count;
  bytes_ = reader_.bytes();
  return {};
}

Status BackupSource::CheckEnd(ByteView payload) {
  Reader reader(payload);
  const uint64_t records = reader.Varint();
  bytes_ = reader_.bytes();
  const bool all = std::all_of(ended_.begin(), ended_.end(), [](bool ended) { return ended; });
  if (reader.Done() && records == records_ && all) return reader_.CheckNoneFollows();
  return Fail(WrongRecords("records are missing"));
}

}  // namespace metaring::ctl
