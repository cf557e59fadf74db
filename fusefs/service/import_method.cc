// SPDX-License-Identifier: Apache-2.0
#include "fusefs/service/import_method.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <limits>
#include <utility>
#include <vector>

#include "fusefs/service/file_methods.h"
#include "kvnode/base/errno_table.h"

namespace metaring::fusefs::service {
namespace {

Result<ImportEntry> ImportEntryOf(const wire::FileImportEntry& sent) {
  const wire::FileStat& stat = sent.stat;
  // The value that chown(2) reserves is not an id.
  if (std::min(stat.uid, stat.gid) < 0 ||
      std::max(stat.uid, stat.gid) >= std::numeric_limits<uint32_t>::max()) {
    return Fail(ErrorCode::kInvalidArgument, "uid and gid must be 0 to 4294967294");
  }
  uint32_t content = 0;  // the field can hold numbers that its type does not allow
  static_assert(sizeof content == sizeof sent.content);
  std::memcpy(&content, &sent.content, sizeof content);
  if (content > static_cast<uint32_t>(ImportContent::kDiscard)) {
    return Fail(ErrorCode::kInvalidArgument, "content is not a FileImportContent");
  }
  ImportEntry entry{.path = sent.path,
                    .mode = static_cast<uint32_t>(stat.mode),
                    .uid = static_cast<uint32_t>(stat.uid),
                    .gid = static_cast<uint32_t>(stat.gid),
                    .nlink = static_cast<uint32_t>(std::max(stat.nlink, 1)),
                    .rdev = static_cast<uint64_t>(stat.rdev),
                    .size = stat.size,
                    .atime = {stat.atime_seconds, stat.atime_nanos},
                    .mtime = {stat.mtime_seconds, stat.mtime_nanos},
                    .symlink_target = stat.symlink_target,
                    .content = static_cast<ImportContent>(content),
                    .data = sent.data,
                    .link_to = sent.link_to,
                    .staged = Ino{static_cast<uint64_t>(sent.staged_ino)}};
  for (const wire::FileXattr& xattr : sent.xattrs) {
    entry.xattrs.emplace_back(xattr.name, xattr.value);
  }
  return entry;
}

wire::FileImportResult ToWireResult(const ImportResult& result) {
  wire::FileImportResult sent;
  sent.__set_outcome(static_cast<wire::FileImportOutcome::type>(result.outcome));
  if (result.error) {
    sent.error.__set_code(static_cast<wire::ErrorCode::type>(result.error->code));
    sent.error.__set_message(result.error->message);
    sent.error.__set_error_number(ToErrno(*result.error));
    sent.__isset.error = true;
  }
  if (result.object.ino != Ino{}) sent.__set_ino(static_cast<int64_t>(result.object.ino.value()));
  if (!result.staging_path.empty()) sent.__set_staging_path(result.staging_path);
  return sent;
}

}  // namespace

Result<wire::FileImportReply> Import(Files& files, const wire::FileImportRequest& request) {
  const bool previews = request.__isset.previewed;
  if (previews && !request.entries.empty()) {
    return Fail(ErrorCode::kInvalidArgument, "give either entries or previewed, not both");
  }
  const auto& received = previews ? request.previewed : request.entries;
  if (received.size() > kImportEntriesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the number of entries is {}; the limit is {}", received.size(),
                            kImportEntriesMax));
  }
  std::vector<ImportEntry> entries;
  entries.reserve(received.size());
  for (const wire::FileImportEntry& sent : received) {
    Result<ImportEntry> entry = ImportEntryOf(sent);
    if (!entry) {
      return Fail(entry.error().code,
                  fmt::format("entry {}: {}", entries.size(), entry.error().message));
    }
    entries.push_back(*std::move(entry));
  }
  ASSIGN_OR_RETURN(const std::vector<ImportResult> results,
                   previews ? files.PreviewImport(PathOf(request), entries)
                            : files.Import(PathOf(request), entries));
  wire::FileImportReply reply;
  reply.__isset.results = true;
  reply.results.reserve(results.size());
  for (const ImportResult& result : results) reply.results.push_back(ToWireResult(result));
  return reply;
}

}  // namespace metaring::fusefs::service
