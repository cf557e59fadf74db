// SPDX-License-Identifier: Apache-2.0
#include "fusefs/path/import_sender.h"

#include <algorithm>
#include <chrono>
#include <limits>
#include <string_view>
#include <thread>

#include "fusefs/meta/batch.h"

namespace metaring::fusefs {
namespace {

// Each attempt already waits for a leader until the client's deadline.
constexpr int kSendAttemptsMax = 3;
constexpr std::chrono::milliseconds kSendPause{200};

// Every request of an import may be repeated, also one with an unknown outcome.
template <typename Request>
auto Repeat(const std::atomic<bool>& stopped, const Request& request) -> decltype(request()) {
  for (int attempt = 1; !stopped; ++attempt) {
    auto reply = request();
    if (reply || attempt == kSendAttemptsMax) return reply;
    const ErrorCode code = reply.error().code;
    if (code != ErrorCode::kUnavailable && code != ErrorCode::kBusy &&
        code != ErrorCode::kDeadlineExceeded && code != ErrorCode::kUnknownOutcome) {
      return reply;
    }
    std::this_thread::sleep_for(kSendPause);
  }
  return Fail(ErrorCode::kCancelled, "the import was stopped");
}

// Entries below a deferred directory have failed for lack of their parent. They follow it.
void DeferDescendants(std::span<const ImportEntry> entries, std::span<ImportResult> results) {
  std::set<std::string_view> deferred;
  for (size_t i = 0; i < results.size(); ++i) {
    const std::string_view path = entries[i].path;
    const size_t slash = path.rfind('/');
    if (results[i].outcome == ImportOutcome::kFailed && slash != std::string_view::npos &&
        deferred.contains(path.substr(0, slash))) {
      results[i] = {.outcome = ImportOutcome::kDeferred};
    }
    if (results[i].outcome == ImportOutcome::kDeferred) deferred.insert(path);
  }
}

}  // namespace

void ImportBatch::Add(LocalEntry local) {
  bytes += local.entry.Size();
  entries.push_back(std::move(local.entry));
  ids.push_back(local.id);
  is_readable.push_back(local.is_readable);
}

void ImportSender::NoteError(const std::string& path, const Error& error) {
  const MutexLock lock(mutex_);
  ++counts_.errors;
  errors_.emplace_back(LocalPath(local_root_, path), error);
}

void ImportSender::NoteChange(ImportChange change, const std::string& path) {
  if (change == ImportChange::kCreate) ++counts_.created;
  if (change == ImportChange::kUpdate) ++counts_.updated;
  if (change == ImportChange::kDelete) ++counts_.deleted;
  if (options_.on_change) changes_.emplace_back(change, LocalPath(path_, path));
}

void ImportSender::NoteDeleted(const std::string& path, const Inode& inode) {
  const MutexLock lock(mutex_);
  NoteChange(ImportChange::kDelete, path);
  if (options_.dry_run) forecast_.NoteDeleted(inode);
}

void ImportSender::NoteVacated(const std::string& path) {
  const MutexLock lock(mutex_);
  if (options_.dry_run) vacated_.insert(path);
}

ImportSender::Changes ImportSender::TakeChanges() {
  const MutexLock lock(mutex_);
  return std::exchange(changes_, {});
}

ImportSender::Errors ImportSender::TakeErrors() {
  const MutexLock lock(mutex_);
  return std::exchange(errors_, {});
}

ImportCounts ImportSender::counts() const {
  const MutexLock lock(mutex_);
  return counts_;
}

Result<std::vector<Result<Node>>> ImportSender::Stat(std::span<const ImportEntry> entries) {
  std::vector<Result<Node>> all;
  while (all.size() < entries.size()) {
    std::vector<std::string> some;
    for (size_t bytes = 0; all.size() + some.size() < entries.size() &&
                           some.size() < kStatPathsMax && bytes < kStatPathBytesMax / 2;) {
      some.push_back(LocalPath(path_, entries[all.size() + some.size()].path));
      bytes += some.back().size();
    }
    ASSIGN_OR_RETURN(auto nodes,
                     Repeat(stopped_, [&] { return files_.StatMany(some, Follow::kNotLast); }));
    for (Result<Node>& node : nodes) all.push_back(std::move(node));
  }
  if (!options_.dry_run || is_missing_ || entries.empty()) return all;
  // StatMany follows symbolic links that a real import would have replaced by directories.
  ASSIGN_OR_RETURN(const std::vector<ImportResult> previews,
                   Repeat(stopped_, [&] { return files_.PreviewImport(path_, entries); }));
  for (size_t i = 0; i < all.size(); ++i) {
    if (previews[i].outcome != ImportOutcome::kCreated) continue;
    all[i] = Fail(ErrorCode::kNotFound, "no such file");
  }
  return all;
}

Result<ReadDirReply> ImportSender::List(Ino directory, Cookie after) {
  auto page = Repeat(stopped_, [&] { return files_.ListEntries(directory, after, false); });
  if (!page && page.error().code == ErrorCode::kNotFound) return ReadDirReply{{}, true};
  return page;
}

Result<std::vector<ImportResult>> ImportSender::Preview(std::span<const ImportEntry> entries) {
  const ImportResult created{.outcome = ImportOutcome::kCreated};
  if (is_missing_ || entries.empty()) return std::vector<ImportResult>(entries.size(), created);
  ASSIGN_OR_RETURN(std::vector<ImportResult> results,
                   Repeat(stopped_, [&] { return files_.PreviewImport(path_, entries); }));
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < results.size(); ++i) {
    if (vacated_.erase(entries[i].path) != 0) results[i] = created;
  }
  return results;
}

// The preview of entries that were deferred.
Result<std::vector<ImportResult>> ImportSender::Forecast(std::span<const ImportEntry> entries) {
  std::vector<ImportEntry> unlimited(entries.begin(), entries.end());
  for (ImportEntry& entry : unlimited) entry.nlink = std::numeric_limits<uint32_t>::max();
  ASSIGN_OR_RETURN(std::vector<ImportResult> results, Preview(entries));
  ASSIGN_OR_RETURN(const std::vector<ImportResult> kept, Preview(unlimited));
  ASSIGN_OR_RETURN(const std::vector<Result<Node>> nodes, Stat(entries));
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < results.size(); ++i) {
    if (nodes[i]) results[i] = forecast_.Predict(entries[i], nodes[i]->inode, results[i], kept[i]);
  }
  forecast_.EndBatch();
  return results;
}

Result<std::vector<ImportResult>> ImportSender::Call(std::span<const ImportEntry> entries) {
  if (entries.empty()) return std::vector<ImportResult>();
  if (options_.dry_run) return entries.front().may_defer ? Preview(entries) : Forecast(entries);
  return Repeat(stopped_, [&] { return files_.Import(path_, entries); });
}

Result<std::vector<ImportResult>> ImportSender::CallAndCount(std::span<const ImportEntry> entries) {
  ASSIGN_OR_RETURN(std::vector<ImportResult> results, Call(entries));
  DeferDescendants(entries, results);
  for (size_t i = 0; i < results.size(); ++i) {
    const ImportResult& result = results[i];
    if (result.outcome == ImportOutcome::kFailed && result.error->code == ErrorCode::kNoSpace) {
      return Fail(*result.error);
    }
    if (result.error) NoteError(entries[i].path, *result.error);
    const MutexLock lock(mutex_);
    const std::string& path = entries[i].path;
    if (result.outcome == ImportOutcome::kCreated) NoteChange(ImportChange::kCreate, path);
    if (result.outcome == ImportOutcome::kUpdated) NoteChange(ImportChange::kUpdate, path);
    if (result.outcome == ImportOutcome::kUnchanged) ++counts_.unchanged;
    counts_.bytes += entries[i].data.size();
  }
  return results;
}

// Returns the error if only this file cannot be imported.
Result<std::optional<Error>> ImportSender::FillStaged(const InodeRef& staged, int64_t size,
                                                      const LocalFile& file) {
  for (auto range = file.NextData(0); range.first < size;) {
    // Aligned pieces never share a block.
    constexpr auto kPiece = static_cast<int64_t>(kBatchBytesMax);
    const int64_t end = std::min(range.second, (range.first / kPiece + 1) * kPiece);
    const Result<Bytes> data = file.Read(range.first, static_cast<size_t>(end - range.first));
    if (!data) return std::optional(data.error());
    const Status written =
        Repeat(stopped_, [&] { return files_.WriteStaged(staged, range.first, *data); });
    if (!written && written.error().code != ErrorCode::kStale) return Fail(written.error());
    if (!written) return std::optional(written.error());
    range = end < range.second ? std::pair(end, range.second) : file.NextData(end);
    const MutexLock lock(mutex_);
    counts_.bytes += data->size();
  }
  const Status unchanged = file.CheckUnchanged();
  return unchanged ? std::nullopt : std::optional(unchanged.error());
}

Status ImportSender::SendStaged(ImportEntry entry, const LocalFile& file) {
  entry.content = ImportContent::kStage;
  ASSIGN_OR_RETURN(const std::vector<ImportResult> staged, CallAndCount({&entry, 1}));
  if (staged.front().outcome == ImportOutcome::kFailed) return {};
  entry.staged = staged.front().object.ino;
  const Result<std::optional<Error>> problem = FillStaged(staged.front().object, entry.size, file);
  if (problem && !*problem) {
    entry.content = ImportContent::kPublish;
    ASSIGN_OR_RETURN(const std::vector<ImportResult> published, CallAndCount({&entry, 1}));
    if (published.front().outcome != ImportOutcome::kFailed) return {};
  }
  entry.content = ImportContent::kDiscard;
  (void)files_.Import(path_, {&entry, 1});  // if this fails, the next import replaces the file
  if (!problem) return Fail(problem.error());
  if (*problem) NoteError(entry.path, **problem);
  return {};
}

Status ImportSender::SendContent(LocalEntry local, ImportBatch& small_files) {
  ImportEntry& entry = local.entry;
  const Result<std::unique_ptr<LocalFile>> file = LocalFile::Open(local_root_, local);
  if (!file) {
    if (file.error().code != ErrorCode::kNotFound) NoteError(entry.path, file.error());
    return {};
  }
  const auto size = static_cast<size_t>(entry.size);
  if (size > kImportDataBytesMax) return SendStaged(std::move(entry), **file);
  Result<Bytes> data = (*file)->Read(0, size);
  const Status complete = data ? (*file)->CheckUnchanged() : Status(Fail(data.error()));
  if (!complete) {
    NoteError(entry.path, complete.error());
    return {};
  }
  entry.content = ImportContent::kData;
  entry.data = *std::move(data);
  small_files.Add(std::move(local));
  return {};
}

Result<ImportBatch> ImportSender::SendOnce(const ImportBatch& batch) {
  ASSIGN_OR_RETURN(const std::vector<ImportResult> results, CallAndCount(batch.entries));
  ImportBatch deferred;
  ImportBatch small_files;
  for (size_t i = 0; i < results.size(); ++i) {
    const bool is_deferred = results[i].outcome == ImportOutcome::kDeferred;
    if (!is_deferred && results[i].outcome != ImportOutcome::kNeedsContent) continue;
    LocalEntry local{batch.entries[i], batch.ids[i]};
    local.entry.may_defer = false;
    if (is_deferred) {
      deferred.Add(std::move(local));
      continue;
    }
    RETURN_IF_ERROR(SendContent(std::move(local), small_files));
    if (small_files.IsFull()) RETURN_IF_ERROR(CallAndCount(std::exchange(small_files, {}).entries));
  }
  RETURN_IF_ERROR(CallAndCount(small_files.entries));
  return deferred;
}

Status ImportSender::Send(ImportBatch batch, const std::function<Status()>& await_earlier) {
  for (ImportEntry& entry : batch.entries) entry.may_defer = true;
  ASSIGN_OR_RETURN(const ImportBatch deferred, SendOnce(batch));
  if (deferred.entries.empty()) return {};
  RETURN_IF_ERROR(await_earlier());
  RETURN_IF_ERROR(SendOnce(deferred));
  return {};
}

}  // namespace metaring::fusefs
