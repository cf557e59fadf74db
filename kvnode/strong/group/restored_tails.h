// SPDX-License-Identifier: Apache-2.0
//
// RestoredTails: the entries that a node found behind its commit indexes when it started. A crash
// loses the latest commit indexes, so these entries may have been acknowledged. Raft lets a leader
// replace them only if they were not, but that holds only if no voter has forgotten its log. They
// are therefore kept until the node has checked the voters' marks (integrity/rollback.h).
#ifndef METARING_KVNODE_STRONG_GROUP_RESTORED_TAILS_H_
#define METARING_KVNODE_STRONG_GROUP_RESTORED_TAILS_H_

#include <map>
#include <optional>

#include "kvnode/strong/group/group.h"
#include "kvnode/strong/group/history.h"

namespace metaring::strong {

// One caller.
class RestoredTails {
 public:
  // At the start. Notes whether the replica has a command behind its commit index.
  void Add(Group& group);
  // The last such command, while it is still in the log and not known to be committed.
  std::optional<EntryId> Find(const Group& group) const;

 private:
  std::map<GroupId, EntryId> last_commands_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_RESTORED_TAILS_H_
