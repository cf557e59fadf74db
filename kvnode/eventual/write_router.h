// SPDX-License-Identifier: Apache-2.0
//
// Brings a client's write to a replica of its slot: this node if it is one, or else the first
// reachable replica. A forwarded write is sent only once, since a second copy would be a second
// write.
#ifndef METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_
#define METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_

#include <cstddef>
#include <cstdint>
#include <map>

#include "kvnode/eventual/reads.h"
#include "kvnode/eventual/writes.h"

namespace metaring::eventual {

// One caller.
class WriteRouter {
 public:
  WriteRouter(Context& context, Reads& reads, Writes& writes)
      : context_(context), reads_(reads), writes_(writes) {}

  void Write(WriteRequest write, Done<state::Written> done);
  void Serve(Caller caller, ForwardRequest& request);
  // The forwarded writes in flight.
  size_t size() const { return forwarded_.size(); }

 private:
  struct Forwarded {
    WriteRequest write{};
    Done<state::Written> done{};
    size_t attempt = 0;
  };

  // Also fills in the level.
  Result<Scope> Validate(WriteRequest& write) const;
  void DeleteWhatIsRead(const WriteRequest& write, const Done<state::Written>& done);
  // `attempt` replicas have said that they do not hold the slot.
  void Route(WriteRequest write, Done<state::Written> done, size_t attempt);
  void OnForwardReply(uint64_t id, NodeId node, ForwardReply* reply);

  Context& context_;
  Reads& reads_;
  Writes& writes_;
  uint64_t next_id_ = 0;
  std::map<uint64_t, Forwarded> forwarded_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_
