// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_reclaimer.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"

namespace metaring::store {
namespace {

// The flusher spends at most a fifth of an idle store's time on reclaiming.
constexpr auto kReclaimSlice = std::chrono::milliseconds(20);
constexpr auto kReclaimPause = std::chrono::milliseconds(80);
constexpr auto kReclaimRetry = std::chrono::seconds(1);

// The ranges of whole pages that no extent touches, as lengths by offset.
std::map<uint64_t, uint64_t> GapsBetween(const Extents& extents, uint64_t file_bytes) {
  const auto round_up = [](uint64_t at) { return (at + kPageBytes - 1) / kPageBytes * kPageBytes; };
  std::map<uint64_t, uint64_t> gaps;
  uint64_t begin = 0;
  for (const auto& [offset, extent] : extents) {
    const uint64_t end = offset / kPageBytes * kPageBytes;
    if (begin < end) gaps.emplace(begin, end - begin);
    begin = round_up(offset + extent.length);
    if (IsPlanted(Plant::kHoleCutsValue)) begin -= kPageBytes;
  }
  if (begin < file_bytes) gaps.emplace(begin, round_up(file_bytes) - begin);
  return gaps;
}

}  // namespace

ValueReclaimer::ValueReclaimer(const ValueFiles& files, ValueWriter& writer, uint64_t last_file)
    : files_(files), writer_(writer), pin_(std::make_shared<char>()), last_old_file_(last_file) {}

void ValueReclaimer::Committed(const std::vector<uint64_t>& files) {
  removed_.clear();
  if (files.empty()) return;
  ++commits_;
  old_pins_.emplace_back(std::exchange(pin_, std::make_shared<char>()));
  for (const uint64_t file : files) due_[file] = commits_;
}

void ValueReclaimer::ForgetEndedReaders() {
  while (!old_pins_.empty() &&
         (old_pins_.front().expired() || IsPlanted(Plant::kReclaimedUnderReader))) {
    old_pins_.pop_front();
  }
}

std::optional<ValueReclaimer::Duration> ValueReclaimer::Run(LmdbEnv& env,
                                                            const Placement* uncommitted) {
  ForgetEndedReaders();
  if (due_.empty() && unvisited_ > last_old_file_) return std::nullopt;
  const auto deadline = std::chrono::steady_clock::now() + kReclaimSlice;
  const Result<ReadTxn> txn = env.BeginRead();
  if (!txn) return kReclaimRetry;
  if (const Status queued = QueueUnvisited(*txn); !queued) {
    Report(queued.error());
    return kReclaimRetry;
  }
  std::vector<uint64_t> removed;
  auto at = due_.lower_bound(next_);
  while (at != due_.end()) {
    const auto [file, commit] = *at;
    const bool is_busy = commit > commits_ - old_pins_.size() ||
                         (uncommitted != nullptr && uncommitted->added.contains(file));
    const Result<Outcome> outcome = is_busy ? Outcome::kLater : Reclaim(*txn, file);
    if (!outcome) Report(outcome.error());
    if (outcome == Outcome::kRemoved) removed.push_back(file);
    at = !outcome || *outcome == Outcome::kLater ? std::next(at) : due_.erase(at);
    if (std::chrono::steady_clock::now() >= deadline) break;
  }
  const bool starts_over = std::exchange(next_, at == due_.end() ? 0 : at->first) != 0;
  if (!removed.empty() && files_.Sync()) {
    removed_.insert(removed_.end(), removed.begin(), removed.end());
  }
  if (next_ != 0 || starts_over || unvisited_ <= last_old_file_) return kReclaimPause;
  if (due_.empty()) return std::nullopt;
  return kReclaimRetry;
}

Status ValueReclaimer::QueueUnvisited(const ReadTxn& txn) {
  constexpr int kQueuedMax = 128;
  if (unvisited_ > last_old_file_ || next_ != 0) return {};
  ASSIGN_OR_RETURN(LmdbCursor cursor, LmdbCursor::Open(txn));
  ASSIGN_OR_RETURN(bool more, cursor.SeekAtLeast(ExtentsKey(unvisited_)));
  for (int queued = 0; queued < kQueuedMax; ++queued) {
    const std::optional<uint64_t> file = more ? ParseExtentsKey(cursor.key()) : std::nullopt;
    if (!file || *file > last_old_file_) {
      unvisited_ = last_old_file_ + 1;
      break;
    }
    due_.try_emplace(*file, 0);
    unvisited_ = *file + 1;
    ASSIGN_OR_RETURN(more, cursor.Next());
  }
  return {};
}

Result<ValueReclaimer::Outcome> ValueReclaimer::Reclaim(const ReadTxn& txn, uint64_t file) {
  ASSIGN_OR_RETURN(const auto raw, txn.Get(ExtentsKey(file)));
  const std::optional<Extents> extents = raw ? ParseExtents(file, *raw) : std::nullopt;
  if (!extents) {
    writer_.Seal(file);
    Report({ErrorCode::kCorrupt,
            fmt::format("data.mdb has lost the list of the values in {}", files_.PathOf(file))});
    return Outcome::kDone;
  }
  if (extents->size() > (IsPlanted(Plant::kLiveFileRemoved) ? 1 : 0))
    return PunchHoles(file, *extents);
  writer_.Seal(file);
  RETURN_IF_ERROR(files_.Remove(file));
  return Outcome::kRemoved;
}

Result<ValueReclaimer::Outcome> ValueReclaimer::PunchHoles(uint64_t file, const Extents& extents) {
  constexpr uint64_t kBytesPerStatBlock = 512;
  const std::string path = files_.PathOf(file);
  const Descriptor descriptor(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
  if (!descriptor && errno == ENOENT) return Outcome::kDone;  // reads report the damage
  struct stat found {};
  if (!descriptor || ::fstat(descriptor.get(), &found) != 0) {
    return Fail(ErrnoError(errno, "open " + path));
  }
  if (found.st_nlink > 1 && !IsPlanted(Plant::kHoleInLog)) return Outcome::kLater;
  writer_.Seal(file);
  const auto file_bytes = static_cast<uint64_t>(found.st_size);
  const auto gaps = GapsBetween(extents, file_bytes);
  uint64_t needed = file_bytes;
  for (const auto& [offset, length] : gaps) needed -= std::min(needed, length);
  // The filesystem also counts the blocks that map the file.
  const uint64_t allocated = static_cast<uint64_t>(found.st_blocks) * kBytesPerStatBlock;
  if (allocated < needed + 2 * kPageBytes) return Outcome::kDone;
  Status punched;
  for (const auto& [offset, length] : gaps) {
    // On a full disk one hole can fail for lack of a mapping block, which the others then free.
    if (::fallocate(descriptor.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                    static_cast<off_t>(offset), static_cast<off_t>(length)) != 0) {
      punched = Fail(ErrnoError(errno, "punch a hole in " + path));
    }
  }
  RETURN_IF_ERROR(punched);
  return Outcome::kDone;
}

void ValueReclaimer::Report(const Error& error) {
  if (std::exchange(has_reported_, true)) return;
  LogWarn("store", "cannot free the space of deleted values: {}", error.message);
}

}  // namespace metaring::store
