// SPDX-License-Identifier: Apache-2.0
//
// ReplicaReader: runs the digests of this node (digest.h), a piece at a time and no faster than
// IntegrityOptions::scrub_bytes_per_second. A replica in which it finds damage is rebuilt
// (group/renewal.h).
//
// Every replica is read once after the node starts, since damage may have happened while it was
// down. After that, leaders ask for digests (scrubber.h).
#ifndef METARING_KVNODE_STRONG_INTEGRITY_REPLICA_READER_H_
#define METARING_KVNODE_STRONG_INTEGRITY_REPLICA_READER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/integrity/digest.h"

namespace metaring::strong {

// One caller.
class ReplicaReader {
 public:
  // Gets a report of kind kDigest, kDamaged or kSkipped.
  using Done = std::function<void(const ReplicaReport&)>;

  explicit ReplicaReader(Shared& shared) : shared_(shared) {}

  // Digests the replica as it is now. `urgent`: at the speed of the disk. `done` may be called
  // inside this call.
  void Read(Group& group, bool urgent, const Done& done);
  // Reads every replica here, one after the other, only to find damage.
  void ReadAll();
  bool ReadsAll() const { return unread_.has_value(); }
  // In each round. Returns when it wants the next one.
  std::optional<int64_t> Run();

 private:
  // Each digest holds a View.
  static constexpr size_t kJobsMax = 32;
  // Pages are not reused while a View is open. The throttle ends once the file has grown this much.
  static constexpr uint64_t kGrowthBytesMax = 64 << 20;

  struct Job {
    std::shared_ptr<Digest> digest;
    bool urgent = false;
    uint64_t file_bytes = 0;  // when the View was taken
    Done done;
  };

  uint64_t FileBytes() const;
  void ReadNextUnread();
  void Work(Job job);
  ReplicaReport Failed(ReplicaReport report, const Error& error);

  Shared& shared_;
  std::deque<Job> jobs_;
  bool at_work_ = false;
  int64_t resume_at_ns_ = 0;
  std::optional<GroupId> unread_;  // ReadAll continues with this group or the next
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_REPLICA_READER_H_
