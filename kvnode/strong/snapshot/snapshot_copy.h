// SPDX-License-Identifier: Apache-2.0
//
// SnapshotCopy: a snapshot on its way from a View into a file of the spool, and there. All of it
// may wait for a disk, so it is for the SpoolWorker (world.h), and knows nothing of the engine.
#ifndef METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_COPY_H_
#define METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_COPY_H_

#include <memory>
#include <string>
#include <utility>

#include "kvnode/strong/snapshot/snapshot_format.h"

namespace metaring::strong {

// One caller at a time.
class SnapshotCopy {
 public:
  // Of what is in the file.
  struct Progress {
    uint64_t bytes = 0;
    uint64_t checksum = 0;
    bool whole = false;
  };

  // `spool` outlives it, and has no such name.
  SnapshotCopy(std::unique_ptr<SnapshotSource> source, Disk& spool, std::string name,
               uint64_t bytes_max)
      : source_(std::move(source)), spool_(spool), name_(std::move(name)), bytes_max_(bytes_max) {}

  // Copies a chunk or so; not when it is whole. kTooBig, the source's errors, the disk's.
  Result<Progress> CopySome();
  // The chunk at `offset`, when it is whole.
  Result<Bytes> Read(uint64_t offset) const;
  // Lets go of the View and of the file. The last call.
  void Discard();

 private:
  Status Write(ByteView chunk);

  std::unique_ptr<SnapshotSource> source_;  // until it is whole
  Disk& spool_;
  const std::string name_;
  const uint64_t bytes_max_;
  std::unique_ptr<File> file_;
  Bytes tail_;  // copied, and not yet a whole chunk
  Progress progress_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_SNAPSHOT_SNAPSHOT_COPY_H_
