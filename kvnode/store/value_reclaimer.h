// SPDX-License-Identifier: Apache-2.0
//
// ValueReclaimer: returns the space of deleted values to the disk. It removes a value file without
// extents, and punches holes between the extents of any other. No value moves, so it needs no free
// space and a crash can interrupt it anywhere. After a start it visits every file once.
//
// It touches a file only when the last commit that changed its row is durable, and when every
// reader of an earlier commit has ended. It punches no hole while the file has another link,
// because the log may still write to it or read from it.
#ifndef METARING_KVNODE_STORE_VALUE_RECLAIMER_H_
#define METARING_KVNODE_STORE_VALUE_RECLAIMER_H_

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/lmdb_env.h"
#include "kvnode/store/value_files.h"
#include "kvnode/store/value_writer.h"

namespace metaring::store {

// One caller: the flusher.
class ValueReclaimer {
 public:
  using Duration = std::chrono::steady_clock::duration;

  // `files` and `writer` outlive it. `last_file` is that of the store when it was opened.
  ValueReclaimer(const ValueFiles& files, ValueWriter& writer, uint64_t last_file);

  // Every reader holds the pin that was current when it began.
  const std::shared_ptr<const void>& pin() const { return pin_; }
  // After a durable commit that changed the rows of `files`, and erased those of removed().
  void Committed(const std::vector<uint64_t>& files);
  // Files that are durably gone and still have a row.
  const std::vector<uint64_t>& removed() const { return removed_; }

  // Works for a bounded time. It leaves the files of `uncommitted`, which may be null, alone.
  // Returns how long to pause; nothing if there is no work until the next commit.
  std::optional<Duration> Run(LmdbEnv& env, const Placement* uncommitted);

 private:
  enum class Outcome { kDone, kRemoved, kLater };

  void ForgetEndedReaders();
  Status QueueUnvisited(const ReadTxn& txn);
  Result<Outcome> Reclaim(const ReadTxn& txn, uint64_t file);
  Result<Outcome> PunchHoles(uint64_t file, const Extents& extents);
  void Report(const Error& error);

  const ValueFiles& files_;
  ValueWriter& writer_;
  std::shared_ptr<const void> pin_;
  uint64_t commits_ = 0;
  // The pins that were current before each of the last commits, from the oldest that is held.
  std::deque<std::weak_ptr<const void>> old_pins_;
  std::map<uint64_t, uint64_t> due_;  // by file: commits_ after its last change
  uint64_t next_ = 0;                 // the file in due_ at which the next Run starts
  uint64_t unvisited_ = 1;            // the first file not queued since the start
  const uint64_t last_old_file_;
  std::vector<uint64_t> removed_;
  bool has_reported_ = false;
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_RECLAIMER_H_
