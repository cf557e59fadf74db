// SPDX-License-Identifier: Apache-2.0
//
// Store: an ordered map of bytes to bytes that survives a crash as of one applied index.
//
// The form that nodes use is LMDB with an ordered in-memory overlay above it. A Txn commits to the
// active overlay, which is quick and in memory; durability is the log's business, which is replayed
// from applied() after a crash. By size or age the overlay is frozen and Flush writes it to LMDB in
// one synchronous transaction together with the applied index that it stands for. Readers look in
// the overlays first, then in an LMDB snapshot, so neither commits nor flushes stand in their way.
// At most two overlays exist; when both are full, Begin waits for the flusher (bounded memory).
//
// Keys are 1 B to kKeyBytesMax, values 0 B to kValueBytesMax, both in any bytes; order is unsigned
// byte order. The 64 B above the round numbers are for what the state machine adds to a client's.
//
// With value files enabled, LMDB holds only a reference to a large value (value_writer.h).
//
// The memory form has the same behaviour without files; it is for tests and the simulator.
#ifndef METARING_KVNODE_STORE_STORE_H_
#define METARING_KVNODE_STORE_STORE_H_

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>

#include "kvnode/base/bytes.h"
#include "kvnode/base/disk.h"
#include "kvnode/base/result.h"

namespace metaring::store {

inline constexpr size_t kKeyBytesMax = (1 << 20) + 64;
inline constexpr size_t kValueBytesMax = (16 << 20) + 64;
// Values of this size are kept in value files.
inline constexpr size_t kLargeValueBytes = 16 << 10;

// One caller. A position in the keys of a View, in byte order. Usage:
//   auto cursor = view->NewCursor();
//   for (cursor->SeekPrefix(prefix); cursor->Valid(); cursor->Next()) ...
//   RETURN_IF_ERROR(cursor->status());
class Cursor {
 public:
  virtual ~Cursor() = default;
  // To the first key in [begin, end); an empty end is none. What was deleted lately costs a step
  // for each key that is passed, so whoever knows an end says it.
  virtual void Seek(ByteView begin, Bytes end) = 0;
  void SeekPrefix(ByteView prefix) { Seek(prefix, PrefixEnd(prefix)); }
  // Valid() must hold.
  virtual void Next() = 0;
  // False past the last key of the range and after an error.
  virtual bool Valid() const = 0;
  // Both are valid until the cursor moves or its View ends. value() may read a value file.
  virtual ByteView key() const = 0;
  virtual ByteView value() const = 0;
  virtual Status status() const = 0;
};

using LoadedValues = std::list<Bytes>;

// One caller, and short-lived: it pins an LMDB snapshot, and a long one stops page reuse. It sees
// the commits that were made before it was taken, all of each or nothing of it.
class View {
 public:
  virtual ~View() = default;
  // The value stays valid until the View or the innermost ReadScope ends; in a Txn, at most until
  // the key is written.
  virtual Result<std::optional<ByteView>> Get(ByteView key) const = 0;
  // Does not read a value file.
  virtual Result<bool> Contains(ByteView key) const {
    ASSIGN_OR_RETURN(const auto value, Get(key));
    return value.has_value();
  }
  virtual std::unique_ptr<Cursor> NewCursor() const = 0;

  // The copies of large values that Get has made, oldest first; null if it makes none.
  virtual LoadedValues* loaded_values() const { return nullptr; }
};

// Frees the large values that Get has read during its lifetime. A loop over many keys needs one in
// its body, or the View keeps all their values in memory.
class ReadScope {
 public:
  explicit ReadScope(const View& view)
      : loaded_(view.loaded_values()), kept_(loaded_ == nullptr ? 0 : loaded_->size()) {}
  ReadScope(const ReadScope&) = delete;
  ReadScope& operator=(const ReadScope&) = delete;
  ~ReadScope() {
    if (loaded_ != nullptr && loaded_->size() > kept_) loaded_->resize(kept_);
  }

 private:
  LoadedValues* const loaded_;
  const size_t kept_;
};

// One caller; one at a time in a Store. It reads its own writes; a cursor of it shows those that
// were made before its last Seek, and may or may not show later ones. Destroyed without Commit, it
// leaves no trace. Writes are total: sizes are checked before the log, so Put and Delete cannot
// fail. After Commit it must only be destroyed.
class Txn : public View {
 public:
  // As Get, but it may return nothing for a large value instead of reading a value file.
  virtual Result<std::optional<ByteView>> GetSmall(ByteView key) const { return Get(key); }
  virtual void Put(ByteView key, ByteView value) = 0;
  // Put of `value`, which is what `source` has now. Both keys can then share a value file.
  virtual void PutCopy(ByteView key, ByteView value, ByteView /*source*/) { Put(key, value); }
  virtual void Delete(ByteView key) = 0;
  // A hint that the log holds `value` durably at `place`, and never overwrites it (Log::Share). A
  // value that is put soon and ends with these bytes need not be written again.
  virtual void NoteLogged(ByteView /*value*/, const FilePlace& /*place*/) {}
  // Makes the writes visible to new Views at once, as of `applied`, which must be above the last
  // one.
  virtual void Commit(uint64_t applied) = 0;
};

struct Usage {
  uint64_t bytes_used = 0;     // pages in use, values in value files, and the overlays
  uint64_t bytes_quota = 0;    // the limit; 0: none
  uint64_t bytes_reserve = 0;  // at the end of the quota: kept for deletes and the store itself
  uint64_t bytes_free = 0;     // in the data file, left by what was deleted, for reuse
  uint64_t overlay_bytes = 0;  // in memory, not yet flushed
  uint64_t keys_flushed = 0;   // keys in LMDB
  bool disk_full = false;      // the disk itself refused the next piece of reserve
  uint64_t value_bytes = 0;    // the part of bytes_used that is in value files
  // True when a client's put must be refused with kNoSpace; deletes go on.
  bool Full() const {
    return disk_full || (bytes_quota != 0 && bytes_used + bytes_reserve >= bytes_quota);
  }
};

struct Compaction {
  bool running = false;
  uint64_t finished = 0;       // since Open, failed ones included
  std::optional<Error> error;  // of the last one; the old file is then still in use
};

// Called, on any thread, when a page of the data file turns out to be unreadable. If it returns,
// the operation that met the page fails. It must not call the store.
using DamageHandler = std::function<void(const Error&)>;

// Thread-safe, but for Begin and its Txn, which are for one caller at a time.
class Store {
 public:
  virtual ~Store() = default;

  virtual Result<std::unique_ptr<View>> NewView() const = 0;
  // May wait for the flusher, on a full disk until there is room. kBusy with too many Views open.
  virtual Result<std::unique_ptr<Txn>> Begin() = 0;
  // Whether Begin would wait now. Only what its caller commits makes it so.
  virtual bool BeginWaits() const { return false; }

  // The index of the last Commit; after Open, of the last one that was flushed.
  virtual uint64_t applied() const = 0;
  // The index that a crash now would come back to; flushed <= applied. The log may be truncated to
  // it.
  virtual uint64_t flushed() const = 0;

  // Returns when all that was committed before the call is in LMDB; waits for an open Txn to end,
  // so it is not for the thread that has one. kNoSpace: not now; nothing is lost, and the flusher
  // tries again.
  virtual Status Flush() = 0;

  // From now on flushes may keep large values in value files, and the store builds its key index.
  // That raises the format of data.mdb to version 3, which release 0.2.0 refuses.
  virtual void EnableValueFiles() {}

  virtual Usage usage() const = 0;
  // Space of another store that shares the quota. From now on Usage::bytes_used includes it.
  virtual void SetBytesElsewhere(uint64_t /*bytes*/) {}
  // Views that are open.
  virtual size_t readers() const { return 0; }

  // Asks for the data file to be rewritten without its free pages, unless that is under way. Reads
  // go on meanwhile. Flushes wait, and so does Begin once both overlays are full. A crash leaves
  // the old file or the new one.
  virtual void StartCompaction() {}
  virtual Compaction compaction() const { return {}; }
};

struct ValueFileOptions {
  std::string log_directory;                  // of the places in Txn::NoteLogged
  size_t value_bytes_min = kLargeValueBytes;  // above 8
  uint64_t file_bytes_min = 256 << 10;        // a flush with less to copy creates no file
  bool is_detached = false;  // data.mdb is a copy away from its value files, which stay untouched
};

struct StoreOptions {
  uint64_t overlay_bytes_max = 8 << 20;           // of one overlay; two exist at most
  int64_t overlay_age_max_nanos = 5'000'000'000;  // then it is flushed although it is small
  uint64_t map_bytes = uint64_t{1} << 40;         // address space of the map; the file stays sparse
  uint64_t quota_bytes = 0;                       // for Usage::bytes_used; 0: none
  uint64_t reserve_bytes = 32 << 20;  // see Usage::bytes_reserve; also taken on disk ahead
  DamageHandler on_damage;            // may be null
  ValueFileOptions value_files = {};
};

// Opens the store in `directory`/data.mdb, or makes it. Starts one thread, named "flusher", which
// the destructor stops after a last flush. Errors: kFormatMismatch, kCorrupt, kIo, kNoSpace.
Result<std::unique_ptr<Store>> OpenLmdbStore(const std::string& directory,
                                             const StoreOptions& options);

std::unique_ptr<Store> NewMemoryStore();

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_STORE_H_
