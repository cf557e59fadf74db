// SPDX-License-Identifier: Apache-2.0
//
// Brings a client's write to a replica of its slot that has space for it: this node if possible, or
// else the first reachable one. A write goes on to the next replica only after a refusal, since a
// second copy would be a second write.
#ifndef METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_
#define METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_

#include <cstddef>
#include <memory>
#include <vector>

#include "kvnode/eventual/reads.h"
#include "kvnode/eventual/writes.h"

namespace metaring::eventual {

// One caller.
class WriteRouter {
 public:
  WriteRouter(Context& context, Reads& reads, Writes& writes, PeerClocks& clocks,
              RecentPuts& recent)
      : context_(context), reads_(reads), writes_(writes), clocks_(clocks), recent_(recent) {}

  void Write(WriteRequest write, Done<state::Written> done);
  void Serve(Caller caller, ForwardRequest& request);
  // The writes that wait for another node.
  size_t size() const { return waiting_; }

 private:
  struct Routed {
    WriteRequest write{};
    Done<state::Written> done{};
    std::vector<NodeId> misdirected{};  // they said that they may not coordinate it
    std::vector<NodeId> full{};
    std::vector<NodeId> damaged{};  // see WouldHideDamage
    bool is_located = false;        // a retry that only the node of its first attempt may complete
  };

  // Also fills in the level.
  Result<Scope> Validate(WriteRequest& write) const;
  void DeleteWhatIsRead(const WriteRequest& write, const Done<state::Written>& done);
  void Route(Routed routed);
  bool IsRetriedLwwPut(const WriteRequest& write) const;
  // Any replica may, with two exceptions. A sibling put needs a current one (put_retries.h). A
  // retried lww put needs a current and intact one: any other may not know which tombstones were
  // purged, and would bring back a deleted value.
  bool MayCoordinate(NodeId node, Scope scope, const WriteRequest& write) const;
  // A put here would replace the marker of a damaged record that may exist nowhere else: siblings,
  // or a write that is newer than the retried one.
  bool WouldHideDamage(Scope scope, const WriteRequest& write);
  // This node is a replica of `scope`.
  void Coordinate(Scope scope, Routed routed);
  void StartAfterProbes(Scope scope, Routed routed);
  // Routes a write that has waited again, if this node may no longer coordinate it.
  void Resume(Scope scope, Routed routed);
  void Forward(NodeId node, Routed routed);
  void OnForwardReply(NodeId node, Routed routed, ForwardReply* reply);

  Context& context_;
  Reads& reads_;
  Writes& writes_;
  PeerClocks& clocks_;
  RecentPuts& recent_;
  size_t waiting_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_WRITE_ROUTER_H_
