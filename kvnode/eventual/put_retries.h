// SPDX-License-Identifier: Apache-2.0
//
// Finds out what became of the earlier attempts of a sibling put. Applying such a put twice would
// give its value two dots, and a write that replaces one of them would leave the other.
//
// The retry's coordinator asks every replica whether it has applied the put (recent_puts.h):
//
//   one has            that replica sends its present record to the others again
//   all say "never"    each has also fenced the earlier attempts, so the retry applies the put
//   otherwise          the outcome stays unknown
//
// It also stays unknown while a former replica may hold the slot: that node can be cut off with an
// old map, and have applied the first attempt. A next replica applies no put, because the retry's
// replicas may not know of the move yet.
//
// Asking other nodes needs cluster version 3. Before that, only the coordinator's own knowledge
// counts.
#ifndef METARING_KVNODE_EVENTUAL_PUT_RETRIES_H_
#define METARING_KVNODE_EVENTUAL_PUT_RETRIES_H_

#include <optional>

#include "kvnode/eventual/recent_puts.h"

namespace metaring::eventual {

// The dot under which the local replica has, or has had, the value of this put.
std::optional<state::Dot> FindLocalPut(Context& context, const RecentPuts& recent, Scope scope,
                                       const WriteRequest& write);

// `done` gets the node that has applied the put, or nothing if the caller may apply it, which it
// must do before `done` returns. Else kUnknownOutcome. This node is a replica of `scope`.
void LocatePut(Context& context, RecentPuts& recent, Scope scope, const WriteRequest& write,
               Done<std::optional<NodeId>> done);

// kUnknownOutcome, for a retry that cannot be served safely.
Error UnsafeRetry(std::string_view why);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_PUT_RETRIES_H_
