// SPDX-License-Identifier: Apache-2.0
//
// Checks the entries of an import and divides them into transactions. Each transaction reads the
// names of a window of entries and takes as many of them as fit. The window shrinks after a
// conflict or near the quota, and otherwise follows what the last transaction took.
#include "fusefs/ops/import.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <string_view>

#include "fusefs/ops/import_plan.h"
#include "fusefs/ops/make.h"
#include "fusefs/ops/retry.h"

namespace metaring::fusefs {
namespace {

// With the two deepest paths of one more entry, a level still fits into one MultiGet.
constexpr size_t kImportNamesMax = state::kMultiGetKeysMax - 4;
constexpr size_t kImportWindowGrowth = 16;

Status CheckRelativePath(std::string_view path) {
  if (path.size() > kPathBytesMax) {
    return Fail(ErrorCode::kNameTooLong, "a path must not exceed 4095 bytes");
  }
  for (size_t begin = 0; begin <= path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    RETURN_IF_ERROR(CheckName(path.substr(begin, end - begin)));
    begin = end + 1;
  }
  return {};
}

bool UsesStagingFile(const ImportEntry& entry) {
  return entry.content >= ImportContent::kStage;
}

Status CheckImportedContent(const Volume& volume, const ImportEntry& entry) {
  if (entry.content != ImportContent::kData && !entry.data.empty()) {
    return Fail(ErrorCode::kInvalidArgument, "data requires the content DATA");
  }
  if (!S_ISREG(entry.mode)) {
    if (entry.data.empty() && !UsesStagingFile(entry)) return {};
    return Fail(ErrorCode::kInvalidArgument, "only a regular file has content");
  }
  if (entry.size < 0) return Fail(ErrorCode::kInvalidArgument, "size must not be negative");
  if (entry.size > kFileBytesMax) {
    return Fail(ErrorCode::kFileTooBig, "the file would exceed the maximum size of 128 TiB");
  }
  if (entry.content == ImportContent::kOmit) return CheckIsCatalog(volume);
  if (entry.content != ImportContent::kData) return {};
  if (entry.data.size() > kImportDataBytesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("data has {} bytes; the limit is {}, so use a staging file",
                            entry.data.size(), kImportDataBytesMax));
  }
  if (std::ssize(entry.data) == entry.size) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("data has {} bytes, but size is {}", entry.data.size(), entry.size));
}

Status CheckImportEntry(const Volume& volume, const ImportEntry& entry) {
  if (!entry.path.empty()) {
    RETURN_IF_ERROR(CheckRelativePath(entry.path));
  } else if (!S_ISDIR(entry.mode) || !entry.link_to.empty()) {
    return Fail(ErrorCode::kInvalidArgument, "the entry with an empty path must be a directory");
  }
  if (!entry.link_to.empty()) return CheckRelativePath(entry.link_to);
  RETURN_IF_ERROR(CheckMode(entry.mode, entry.symlink_target));
  for (const Time& time : {entry.atime, entry.mtime}) {
    if (time.nanos < 0 || time.nanos > 999'999'999) {
      return Fail(ErrorCode::kInvalidArgument, "nanoseconds must be 0 to 999999999");
    }
  }
  if (entry.xattrs.size() > kXattrCountMax) {
    return Fail(ErrorCode::kTooBig, "an entry must not have more than 1024 xattrs");
  }
  return CheckImportedContent(volume, entry);
}

Status CheckImportLimits(std::span<const ImportEntry> entries) {
  if (entries.size() > kImportEntriesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the number of entries is {}; the limit is {}", entries.size(),
                            kImportEntriesMax));
  }
  size_t bytes = 0;
  for (const ImportEntry& entry : entries) bytes += entry.Size();
  if (bytes <= kImportBytesMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("the entries have {} bytes; the limit is {}", bytes, kImportBytesMax));
}

struct ImportItem {
  const ImportEntry* entry = nullptr;
  ImportResult* result = nullptr;
};

// For as many entries as one read can serve.
std::vector<ImportStep> StepsOf(const Context& ctx, ImportNames& names,
                                std::span<const ImportItem> window) {
  std::vector<ImportStep> steps;
  for (size_t i = 0; i < window.size() && names.size() < kImportNamesMax; ++i) {
    const ImportEntry& entry = *window[i].entry;
    ImportStep step{entry, names.Want(entry.path), nullptr};
    if (!entry.link_to.empty()) {
      step.source = &names.Want(entry.link_to);
    } else if (UsesStagingFile(entry)) {
      step.source = &names.Want(StagingPath(ctx.volume, entry.path));
    }
    // For its link count and its quotas.
    if (step.name.parent != nullptr) step.name.parent->wants_object = true;
    steps.push_back(step);
  }
  return steps;
}

// Commits a prefix of the window, and returns its length.
Result<std::optional<size_t>> TryImportWindow(const Context& ctx, Ino root,
                                              std::span<const ImportItem> window) {
  ImportNames names(root);
  const std::vector<ImportStep> steps = StepsOf(ctx, names, window);
  ASSIGN_OR_RETURN(const bool loaded, names.Load(ctx));
  if (!loaded) return kLost;
  ImportPlan plan(ctx);
  size_t added = 0;
  for (; added < steps.size() && plan.Accepts(steps[added]); ++added) {
    ASSIGN_OR_RETURN(*window[added].result, plan.Add(steps[added]));
  }
  ASSIGN_OR_RETURN(const bool committed, plan.Commit());
  if (!committed) return kLost;
  return added;
}

Status ImportInWindows(const Context& ctx, Ino root, std::span<const ImportItem> rest) {
  int losses = 0;
  for (size_t window = rest.size(); !rest.empty();) {
    window = std::clamp<size_t>(window, 1, rest.size());
    const Result<std::optional<size_t>> done = TryImportWindow(ctx, root, rest.first(window));
    if (done && *done) {
      rest = rest.subspan(**done);
      window = 2 * **done + kImportWindowGrowth;
      losses = 0;
      continue;
    }
    if (done) {
      if (++losses == kAttemptsMax) {
        return Fail(ErrorCode::kConflict,
                    "import: too many conflicts with other writers; try again");
      }
      BackOff(losses);
    } else if (done.error().code != ErrorCode::kNoSpace) {
      return Fail(done.error());
    } else if (window == 1) {
      for (const ImportItem& item : rest) *item.result = ImportResult{.error = done.error()};
      return {};
    }
    window /= 2;
  }
  return {};
}

Result<std::optional<size_t>> TryPreviewWindow(const Context& ctx, Ino root,
                                               std::span<const ImportItem> window) {
  ImportNames names(root);
  const std::vector<ImportStep> steps = StepsOf(ctx, names, window);
  ASSIGN_OR_RETURN(const bool loaded, names.Load(ctx));
  if (!loaded) return kLost;
  for (size_t i = 0; i < steps.size(); ++i) {
    ASSIGN_OR_RETURN(*window[i].result, ImportPlan(ctx).Preview(steps[i]));
  }
  return steps.size();
}

// Sets the results of the other entries.
std::vector<ImportItem> ValidItems(const Volume& volume, std::span<const ImportEntry> entries,
                                   std::vector<ImportResult>& results) {
  std::vector<ImportItem> valid;
  valid.reserve(entries.size());
  for (size_t i = 0; i < entries.size(); ++i) {
    if (const Status checked = CheckImportEntry(volume, entries[i]); checked) {
      valid.push_back({&entries[i], &results[i]});
    } else {
      results[i].error = checked.error();
    }
  }
  return valid;
}

}  // namespace

size_t ImportEntry::Size() const {
  size_t bytes = path.size() + symlink_target.size() + data.size() + link_to.size();
  for (const auto& [name, value] : xattrs) bytes += name.size() + value.size();
  return bytes;
}

Status CheckIsCatalog(const Volume& volume) {
  if (volume.options.catalog) return {};
  return Fail(ErrorCode::kUnsupported,
              "only a catalog volume can hold files without content; create one with `kvctl "
              "volume create --catalog`");
}

Result<std::vector<ImportResult>> Import(const Context& ctx, Ino root,
                                         std::span<const ImportEntry> entries) {
  RETURN_IF_ERROR(CheckImportLimits(entries));
  std::vector<ImportResult> results(entries.size());
  RETURN_IF_ERROR(ImportInWindows(ctx, root, ValidItems(ctx.volume, entries, results)));
  return results;
}

Result<std::vector<ImportResult>> PreviewImport(const Context& ctx, Ino root,
                                                std::span<const ImportEntry> entries) {
  RETURN_IF_ERROR(CheckImportLimits(entries));
  std::vector<ImportResult> results(entries.size());
  const std::vector<ImportItem> valid = ValidItems(ctx.volume, entries, results);
  for (std::span<const ImportItem> rest = valid; !rest.empty();) {
    ASSIGN_OR_RETURN(const size_t done,
                     Retry<size_t>("import", [&] { return TryPreviewWindow(ctx, root, rest); }));
    rest = rest.subspan(done);
  }
  return results;
}

}  // namespace metaring::fusefs
