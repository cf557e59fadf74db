// SPDX-License-Identifier: Apache-2.0
//
// Renewal: a replica that meets a damaged record in its store takes its whole state anew from the
// leader. Its log is whole, so it goes on voting and acknowledging; but what it cannot read it does
// not apply, and who leads hands over first. So the damage never gets into another replica, nor
// into what is made of the record.
//
//   damage met --leads--> hands over --follows--> asks the leader --snapshot--> state replaced
//
// The only voter of a group has nobody to ask: there the record stays damaged, and is an outcome.
#ifndef METARING_KVNODE_STRONG_GROUP_RENEWAL_H_
#define METARING_KVNODE_STRONG_GROUP_RENEWAL_H_

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// Whether no other replica is sure to have what this one has.
inline bool IsLastCopy(const raft::Configuration& members, NodeId self) {
  return members.voters() == 1 && members.IsVoter(self);
}

// Whether it is a damaged record that others have, too.
bool MeetsDamage(const Error& error, const raft::Configuration& members, NodeId self);

// Transfers the leadership to the next up-to-date voter by node id. If several replicas cannot
// serve, each thus has its turn until one that can is the leader.
void HandOver(const Shared& shared, Group& group);

// A damaged record of the group was met here; once until the state is renewed.
void Distrust(Shared& shared, Group& group, const Error& error);

// At each tick: what brings the group nearer to that.
void StepToRenewal(Shared& shared, Group& group);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_RENEWAL_H_
