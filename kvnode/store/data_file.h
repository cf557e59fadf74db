// SPDX-License-Identifier: Apache-2.0
//
// DataFile: data.mdb as the flusher sees it. It writes a whole overlay in one LMDB transaction
// together with the index that it stands for, counts what is used, keeps the reserve, and looks
// after the environment in quiet moments.
#ifndef METARING_KVNODE_STORE_DATA_FILE_H_
#define METARING_KVNODE_STORE_DATA_FILE_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/store/disk_reserve.h"
#include "kvnode/store/format.h"
#include "kvnode/store/key_tree.h"
#include "kvnode/store/lmdb_env.h"
#include "kvnode/store/overlay.h"
#include "kvnode/store/store.h"
#include "kvnode/store/value_reclaimer.h"
#include "kvnode/store/value_table.h"
#include "kvnode/store/value_writer.h"

namespace metaring::store {

struct DataUse {
  uint64_t bytes = 0;        // of pages in use
  uint64_t free_bytes = 0;   // of pages in the file for reuse
  uint64_t value_bytes = 0;  // in value files
  uint64_t keys = 0;
  uint64_t spare_bytes = 0;  // allocated for growth, besides the reserve
  bool tight = false;        // the disk refused a piece of the reserve
  bool disk_full = false;
  uint64_t index_rows = 0;
  uint64_t page_bytes = kPageBytes;  // of this file

  // Pages that a flush of the overlay could touch. Each key can also change a page of the key
  // index, and such a page holds at least two rows.
  uint64_t PagesFor(const Overlay& overlay) const {
    const uint64_t pages = overlay.pages_max();
    return pages + std::min(pages, index_rows / 2);
  }
};

// One caller, except for the readers of env(), value_files() and logged_values().
class DataFile {
 public:
  static Result<std::unique_ptr<DataFile>> Open(const std::string& directory,
                                                const StoreOptions& options);

  const std::shared_ptr<LmdbEnv>& env() const { return env_; }
  const ValueFiles& value_files() const { return value_files_; }
  LoggedValues& logged_values() { return logged_values_; }
  const std::shared_ptr<const void>& pin() const { return reclaimer_->pin(); }
  // Of the last Write, or what was found at Open: the index, the LMDB commit, what is used.
  uint64_t applied() const { return meta_.applied; }
  uint64_t commit() const { return commit_; }
  const DataUse& use() const { return use_; }

  // Durable on return. kNoSpace: nothing was changed; try again later with the same overlay. After
  // any other error the state of the file is unknown.
  Status Write(const Overlay& overlay, uint64_t applied, bool uses_value_files);
  // EntryWriter::ExtendIndex in a commit of its own. kNoSpace and kCorrupt change nothing.
  Result<bool> ExtendIndex();
  // ValueReclaimer::Run.
  std::optional<ValueReclaimer::Duration> ReclaimValues();

  // Replaces the file by a copy without free pages; env() and commit() are then the copy's. On
  // error the old file stays: kNoSpace, kCancelled, kCorrupt, kIo.
  Status Compact(const std::function<bool()>& is_cancelled);
  // Writes the file again if somebody has deleted or replaced it. True: it has, with the effects of
  // Compact. While that fails, the store counts as full.
  Result<bool> RecreateIfDeleted();

  // Whether the last Write took more page buffers than are kept for good: as long as such writes
  // go on, giving buffers back would only mean to take them again.
  bool WroteMuch() const { return written_pages_ > kRetainedPagesMax; }

  // Call about once a second while NeedsCare(), and now and then otherwise. `quiet`: there was no
  // Write of much for a while.
  Status Care(bool quiet);
  bool NeedsCare() const {
    return use_.tight || is_deleted_ || retained_pages_ > kRetainedPagesMax || !replaced_.empty();
  }

 private:
  static constexpr uint64_t kRetainedPagesMax = 1024;

  DataFile(std::string directory, StoreOptions options);
  Status OpenFile();
  Status CheckValueDirectory() const;
  Status PlaceValues(const Overlay& overlay, bool uses_value_files);
  Status PutValue(KeyTreeWriter& writer, ValueTable& table, ByteView key, ByteView value);
  Status SwitchToCopy();
  bool WasForWantOfSpace(const Error& error);
  Status WriteOnce(const Overlay& overlay, uint64_t applied);
  Status Commit(WriteTxn& txn, const Meta& meta);
  Status Load();
  Status CountUse();
  Status JudgeRoom();

  const std::string directory_;
  const StoreOptions options_;
  std::shared_ptr<LmdbEnv> env_;
  // Files that were compacted, until their last reader is gone. Closing one frees its blocks, which
  // takes too long for a reader's thread.
  std::vector<std::shared_ptr<LmdbEnv>> replaced_;
  std::unique_ptr<DiskReserve> reserve_;
  const ValueFiles value_files_;
  LoggedValues logged_values_;
  ValueWriter value_writer_;
  std::optional<ValueReclaimer> reclaimer_;  // set by Open
  std::optional<Placement> placement_;       // of the overlay being written, until it is committed
  Meta meta_;
  uint64_t commit_ = 0;
  DataUse use_;
  uint64_t data_end_bytes_ = 0;
  uint64_t spare_wanted_bytes_ = 0;  // for the overlays that follow the last one written
  // Adjacent pages that the largest value needs: of the last overlay, or of all since the disk has
  // been tight.
  uint64_t run_pages_ = 1;
  std::optional<uint64_t> usable_bytes_;  // free in such runs; nothing: not counted since the Write
  bool is_deleted_ = false;               // and not written again yet
  bool is_stuck_ = false;                 // the last Write found no space
  uint64_t written_pages_ = 0;            // buffers that the last Write took, at most
  uint64_t retained_pages_ = 0;  // page buffers that LMDB keeps, at most; 0 again after a reopen
};

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_DATA_FILE_H_
