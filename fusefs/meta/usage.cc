// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/usage.h"

#include <algorithm>
#include <span>
#include <utility>

#include "fusefs/meta/batch.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

constexpr size_t kDirectoriesAtOnce = kBatchPlacesMax - 1;  // one place is the volume's
constexpr int kAttempts = 64;
constexpr int kCarefulAttempts = 8;  // after these, every counter is taken to be changing
constexpr keys::Used kAll[] = {keys::Used::kInodes, keys::Used::kBytes};

// Adds to `batch` that what stands at `key` goes to the volume. A counter that nobody changes just
// now is deleted; one that changes all the time keeps what came meanwhile.
Status Move(Batch& batch, Bytes key, const client::Record& record, keys::Used what, bool changes) {
  const auto value = state::DecodeI64(record.value);
  if (!value)
    return Fail(ErrorCode::kCorrupt,
                "a directory's usage counter is corrupt: it is not 8 bytes long");
  if (changes) {
    batch.RequireExists(key);
    batch.Add(std::move(key), -*value);
  } else {
    batch.RequireVersion(key, record.version);
    batch.Delete(std::move(key));
  }
  batch.Add(keys::UsedInVolume(what), *value);
  return {};
}

// Two clients can both subtract the value of a changing counter. Its writer corrects that when it
// settles, so only a counter that has changed since the first attempt is moved that way.
Result<bool> TryMoveAll(client::Kv& kv, std::span<const Ino> directories, int attempt,
                        std::vector<uint64_t>& first_versions) {
  std::vector<Bytes> wanted;
  for (const Ino directory : directories) {
    for (const keys::Used what : kAll) wanted.push_back(keys::UsedInDirectory(directory, what));
  }
  ASSIGN_OR_RETURN(const auto records, kv.MultiGet(wanted));
  Batch batch;
  batch.FreesSpace();
  for (size_t i = 0; i < records.size(); ++i) {
    if (attempt == 0) first_versions.push_back(records[i] ? records[i]->version : 0);
    if (!records[i]) continue;
    const bool changes = records[i]->version != first_versions[i] || attempt >= kCarefulAttempts;
    const keys::Used what = kAll[i % std::size(kAll)];
    RETURN_IF_ERROR(Move(batch, std::move(wanted[i]), *records[i], what, changes));
  }
  if (batch.items() == 0) return true;
  ASSIGN_OR_RETURN(const auto reply, batch.Commit(kv));
  return reply.succeeded;
}

Status MoveAll(client::Kv& kv, std::span<const Ino> directories) {
  std::vector<uint64_t> first_versions;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    ASSIGN_OR_RETURN(const bool moved, TryMoveAll(kv, directories, attempt, first_versions));
    if (moved) return {};
  }
  return Fail(ErrorCode::kConflict,
              "cannot update the usage counters: too many conflicts with other clients");
}

}  // namespace

void UsageLedger::Note(Ino directory, Usage change) {
  bool first = false;
  {
    const MutexLock lock(mutex_);
    first = changes_.empty();
    changes_[directory] += change;
    sum_ += change;
  }
  if (first && noted_) noted_();
}

Usage UsageLedger::unsettled() const {
  const MutexLock lock(mutex_);
  return sum_;
}

bool UsageLedger::HasCounted(Ino directory) const {
  const MutexLock lock(mutex_);
  return changes_.contains(directory);
}

bool UsageLedger::empty() const {
  const MutexLock lock(mutex_);
  return changes_.empty();
}

Status UsageLedger::Settle(client::Kv& kv) {
  RETURN_IF_ERROR(directories_.Settle(kv));
  Changes changes;
  {
    const MutexLock lock(mutex_);
    changes.swap(changes_);
  }
  std::vector<Ino> directories;
  directories.reserve(changes.size());
  for (const auto& [directory, change] : changes) directories.push_back(directory);
  for (size_t begin = 0; begin < directories.size(); begin += kDirectoriesAtOnce) {
    const size_t count = std::min(kDirectoriesAtOnce, directories.size() - begin);
    const std::span<const Ino> some(&directories[begin], count);
    Status moved = MoveAll(kv, some);
    const MutexLock lock(mutex_);
    if (!moved) {
      for (size_t i = begin; i < directories.size(); ++i) {
        changes_[directories[i]] += changes.at(directories[i]);
      }
      return moved;
    }
    for (const Ino directory : some) {
      const Usage& settled = changes.at(directory);
      sum_ += {-settled.inodes, -settled.bytes};
    }
  }
  return {};
}

}  // namespace metaring::fusefs
