// SPDX-License-Identifier: Apache-2.0
//
// EventualFiles: the log and the store of a node's eventual keyspaces. They are separate from those
// of the strong keyspaces, and are created when the cluster gets its first eventual keyspace.
//
//   DIRECTORY/eventual/data.mdb, log/
//   DIRECTORY/eventual/DAMAGED   data.mdb has an unreadable page (member/damaged_store.h)
//   DIRECTORY/eventual/UNUSABLE  the content is wrong, for example an old copy
//   DIRECTORY/EVENTUAL           the files were in use, so their absence means lost data
//   DIRECTORY/EVENTUAL.lost      the files were replaced, and the driver has not recorded that yet
//
// A damaged data.mdb is replaced by a copy of its readable pages, and any other unusable files by
// empty ones. The old files are kept in DIRECTORY/damaged. The driver learns what was lost, and the
// affected slots fail reads until other replicas have refilled them.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_FILES_H_
#define METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_FILES_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kvnode/base/disk.h"
#include "kvnode/base/result.h"
#include "kvnode/log/log.h"
#include "kvnode/server/config/config.h"
#include "kvnode/store/file_copy.h"
#include "kvnode/store/store.h"

namespace metaring::server {

// One caller; the log and the store are thread-safe.
class EventualFiles {
 public:
  struct Setup {
    const Config& config;
    store::StoreOptions store_options;  // for PathIn(config)
    // Returns a path that does not exist yet, in a directory that need not exist.
    std::function<std::string()> new_aside_path;
  };

  static std::string PathIn(const Config& config) { return config.data_directory + "/eventual"; }
  // Whether this node has, or had, such files.
  static bool Exist(const Config& config);
  // Moves the files away, so that Open creates empty ones. They must not be open.
  static Status SetAside(const Setup& setup);
  // Makes the next Open copy the readable pages of data.mdb.
  static Status MarkDamaged(const Config& config);
  // Errors: kCorrupt, kFormatMismatch, kIo, kNoSpace.
  static Result<std::unique_ptr<EventualFiles>> Open(const Setup& setup);

  log::Log& log() { return *log_; }
  store::Store& store() { return *store_; }
  // The files replace ones that held data, and none of their content is complete.
  bool lost_data() const { return lost_data_; }
  // The rows that the store may have lost otherwise.
  const std::vector<store::LostRange>& lost_rows() const { return lost_rows_; }
  // Makes the next Open set the files aside, unless an unreadable page explains the failure.
  Status MarkUnusable();
  // Call it when the driver has committed its first turn, and before it acknowledges a write.
  Status MarkInUse();

 private:
  // Replaces missing, unusable or damaged files, and notes what was lost.
  Status Repair(const Setup& setup);

  std::atomic<bool> is_in_use_{false};
  std::atomic<bool> met_damage_{false};
  std::unique_ptr<Disk> directory_;
  std::unique_ptr<Disk> own_directory_;
  std::unique_ptr<Disk> log_disk_;
  std::unique_ptr<store::Store> store_;
  std::unique_ptr<log::Log> log_;
  bool lost_data_ = false;
  std::vector<store::LostRange> lost_rows_;
  bool has_lost_mark_ = false;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_FILES_H_
