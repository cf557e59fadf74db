// SPDX-License-Identifier: Apache-2.0
//
// RollbackWatch notices a store that was replaced by an older copy. Such a store lacks writes that
// it has acknowledged, and cannot tell by itself.
//
// Every packet carries a mark (log/mark.h), and each node stores the last mark of every peer. The
// packets of an old copy are dropped, and it gets a notice. It then starts a new era, in which all
// its replicas are unfilled.
//
// After a start, a node serves nothing until each reachable peer has accepted its mark, for at most
// half of the request timeout. In a large cluster it goes on calling those that did not answer,
// because no other packet may ever go to them. Marks need cluster version 3. A node of version 2
// waits too, since it may be a copy from before the upgrade.
#ifndef METARING_KVNODE_EVENTUAL_ROLLBACK_H_
#define METARING_KVNODE_EVENTUAL_ROLLBACK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class RollbackWatch {
 public:
  RollbackWatch(Context& context, uint64_t process) : context_(context), process_(process) {}

  // With the first map. Begins the wait for the peers.
  void Start();
  // Repeats its calls to the peers, tells some of them of new writes, and stores the marks that
  // have changed.
  void Tick();

  // For the packets that leave now. Nothing below cluster version 3.
  std::optional<StoreMark> OwnMark() const;
  // False if the packet with this mark, which may be null, must be dropped.
  bool Judge(NodeId from, const StoreMark* mark);
  void Receive(const RollbackNotice& notice);

  // While this is true, nothing may read or change a local replica on behalf of a request.
  bool is_waiting() const { return is_waiting_; }
  void Defer(std::function<void()> work) { deferred_.push_back(std::move(work)); }
  size_t deferred() const { return deferred_.size(); }
  // Ends the wait if it is over, and then runs `prepare` and the deferred work.
  void EndWait(const std::function<void()>& prepare);

 private:
  void KeepLikelyWitnesses();
  void RecordStart();
  void Announce();
  void CallWitnesses(int64_t now_ms);
  std::optional<log::HeardMark>& HeardFrom(NodeId node);

  Context& context_;
  const uint64_t process_;
  uint64_t opened_ = 0;         // the journal's sequence number at Start
  uint64_t start_written_ = 0;  // the one that records this start; 0: none yet
  uint64_t announced_ = 0;      // the last durable one that Announce has seen
  std::map<NodeId, std::optional<log::HeardMark>> heard_;
  std::set<NodeId> unsaved_;  // their marks are newer than those in the store
  int64_t next_save_ms_ = 0;

  bool is_waiting_ = false;
  std::set<NodeId> awaited_;
  std::set<NodeId> unanswered_;  // as awaited_, but with the unreachable ones, and after the wait
  int64_t wait_ends_ms_ = 0;
  int64_t next_call_ms_ = 0;
  std::vector<std::function<void()>> deferred_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_ROLLBACK_H_
