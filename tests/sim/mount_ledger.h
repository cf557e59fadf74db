// SPDX-License-Identifier: Apache-2.0
//
// MountLedger: every write of the load `mounts`, what its program was told, and the rules for what
// reads may return and what the volume must hold at the end. Each write has a record of its own.
//
//  - A write is *durable* after fsync, or close in the default mode. It is then in the volume, or a
//    write that was not acknowledged before it began has replaced it. Every later read sees that.
//  - Any other acknowledged write of a mount that was not killed is there too. If not, the mount
//    has rescued it, and there was a cause: a conflict, a lost lock or an eviction.
//  - A write that failed with ENOSPC is not stored, and no append is stored twice.
//  - A file that is replaced by rename is always complete.
//  - While the run is calm, nothing is lost, and a read sees every acknowledged write.
#ifndef METARING_TESTS_SIM_MOUNT_LEDGER_H_
#define METARING_TESTS_SIM_MOUNT_LEDGER_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fusefs/vfs/base/rescue.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim_kernel.h"

namespace metaring::sim {

inline constexpr int64_t kRecordBytes = 32;
inline constexpr int64_t kNeverNs = INT64_MAX;
// The name of a document begins with this until it is renamed.
inline constexpr std::string_view kTemporaryName = "tmp";

// What has happened to one process of a mount.
struct MountFacts {
  std::string name = {};
  bool is_writeback = false;
  bool is_killed = false;
  bool has_locked = false;
  bool was_evicted = false;
  // An evicted mount relies on its leases until it finds out, at the latest by then.
  int64_t misled_until_ns = 0;
  std::set<fusefs::Ino> rescued = {};
};

struct Written;

struct LedgerFile {
  enum class Kind : uint8_t {
    kLog,       // records are appended
    kTable,     // records are overwritten in place
    kCounter,   // copies of one record, read and rewritten under flock
    kDocument,  // copies of one record, replaced by rename
  };
  Kind kind = Kind::kLog;
  SimPath path = {};
  bool is_shared = false;  // if not, one thread writes it
  int64_t records = 1;     // at the start
  std::vector<Written*> writes = {};
};

struct Written {
  uint64_t id = 0;  // 0: what the files begin with
  const MountFacts* mount = nullptr;
  int64_t cell = 0;                   // kTable: the index of the record
  int64_t copies = 1;                 // kCounter and kDocument
  const Written* based_on = nullptr;  // kCounter
  fusefs::Ino ino = {};               // kDocument
  int64_t began_ns = 0;
  int64_t acknowledged_ns = kNeverNs;
  int64_t durable_ns = kNeverNs;
  bool is_exact = true;  // kCounter: the file was cut to its copies
  bool was_refused = false;
  bool was_seen_calm = false;
  bool was_lost_as_temporary = false;  // kDocument: rescued under the name before its rename
  bool may_be_reported = false;        // an fsync of its file has failed since
  std::optional<std::string> rescued_because = {};

  Bytes Content() const;
};

// One caller.
class MountLedger {
 public:
  MountLedger(Invariants& invariants, const VirtualTime& time);

  Written& Begin(LedgerFile& file, const MountFacts& mount);
  void NoteOutcome(Written& write, const Status& outcome) const;
  void NoteDurable(std::span<Written* const> writes) const;
  // In write-back mode, fsync also speaks for earlier descriptors of the file.
  void NoteFsync(LedgerFile& file, const MountFacts& mount, const Status& outcome) const;
  void NoteRescue(MountFacts& mount, std::span<const fusefs::vfs::RescuedFile> files,
                  const std::string& reason);
  void BeginCalm() { calm_ns_ = time_.now_ns(); }
  bool IsCalmAt(int64_t at_ns) const { return at_ns >= calm_ns_; }

  // Returns the first record. `began_ns`: of the read, or of the open or lock that it relies on.
  const Written* CheckRead(const LedgerFile& file, const MountFacts& reader, int64_t began_ns,
                           ByteView content);
  // After all mounts have ended.
  void CheckStored(const LedgerFile& file, ByteView content);
  uint64_t operations() const { return writes_.size() + reads_; }

 private:
  // Null for what is no record.
  std::vector<Written*> Parse(ByteView content);
  // Empty if the records are possible in that file.
  static std::string FlawOf(const LedgerFile& file, std::span<Written* const> records);
  // The writes of the file that `records` neither include nor replace.
  static std::vector<const Written*> MissingIn(const LedgerFile& file,
                                               std::span<Written* const> records);
  // Empty if that write may be missing at the end.
  static std::string WhyNotLost(const LedgerFile& file, const Written& write);
  void Fail(const LedgerFile& file, const std::string& what);

  Invariants& invariants_;
  const VirtualTime& time_;
  const MountFacts founder_{.name = "the founder"};
  std::deque<Written> writes_;  // by id
  int64_t calm_ns_ = kNeverNs;
  uint64_t reads_ = 0;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_MOUNT_LEDGER_H_
