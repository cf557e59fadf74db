// SPDX-License-Identifier: Apache-2.0
//
// A copy of a volume in use contains usage that its clients had counted beside directories, but not
// yet moved to the volume's counters (fusefs/meta/usage.h). No client of the copy knows those
// directories, so its `df` and its quota would miss that usage.
#ifndef METARING_KVNODE_CTL_COPY_COPIED_USAGE_H_
#define METARING_KVNODE_CTL_COPY_COPIED_USAGE_H_

#include <string>

#include "fusefs/meta/usage.h"
#include "kvnode/ctl/store.h"

namespace metaring::ctl {

// Thread-safe.
class CopiedUsage {
 public:
  // For each key that is copied.
  void Note(ByteView key);
  // Call it only once the keyspace is finished: a resumed restore would write the moved counters
  // again. It ignores a keyspace that is no volume, and prints a note if it fails.
  void Settle(Store& store, const std::string& keyspace);

 private:
  Status SettleIfVolume(Store& store, const std::string& keyspace);

  fusefs::UsageLedger ledger_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_COPY_COPIED_USAGE_H_
