// SPDX-License-Identifier: Apache-2.0
//
// Member: what a node is once it belongs to a cluster: its replicas and the engine that drives
// them, its links to other nodes, the cluster's state as it follows it, and the thread "tend",
// which drives the controller (cluster/controller.h): new maps, heartbeats, replicas that are not
// where they should be.
#ifndef METARING_KVNODE_SERVER_MEMBER_MEMBER_H_
#define METARING_KVNODE_SERVER_MEMBER_MEMBER_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "kvnode/base/spare_memory.h"
#include "kvnode/client/node_status.h"
#include "kvnode/cluster/controller.h"
#include "kvnode/cluster/newcomer.h"
#include "kvnode/cluster/peer_inbox.h"
#include "kvnode/cluster/peer_links.h"
#include "kvnode/server/member/keyspace_splits.h"
#include "kvnode/server/member/map_keeper.h"
#include "kvnode/server/member/peer_finder.h"
#include "kvnode/server/member/replica_store.h"

namespace metaring::server {

class EventualNode;

// How a node is, for who asks.
struct MemberReport {
  cluster::ReplicaCounts replicas;
  int64_t map_epoch = 0;
  bool leads_map = false;
  std::map<GroupId, std::string> stopped{};  // replicas here, each with the reason
  using Peer = cluster::PeerState;
  std::vector<Peer> peers;
  // Known to the leader of the map only; as in cluster::MapPlan.
  cluster::HealingHold hold = cluster::HealingHold::kNone;
  std::optional<uint64_t> unplaced{};
  std::optional<client::EventualStatus> eventual{};
};

// Open, Stop and the end: one caller. The rest is thread-safe.
class Member : private cluster::PeerEvents {
 public:
  using TimePoint = MapKeeper::TimePoint;
  struct Parts {
    const Config& config;
    const Clock& clock;
    KeyspaceTable& keyspaces;
    Grants& grants;
    fiber::Pool& fibers;
    const cluster::OwnSettings& settings;
    // Where this node is found, for clients and for nodes, as of now.
    std::string address;
    std::string peer_address;
  };

  // `first`: the directory is new, and this is the state that it begins with. All outlive it.
  // Errors as ReplicaStore::Open and EngineLoop::Start, and the certificates'.
  static Result<std::unique_ptr<Member>> Open(const Parts& parts, const NodeIdentity& identity,
                                              const std::optional<cluster::ClusterState>& first);
  ~Member() override;  // after Stop
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  // At shutdown: transfers every leadership that another node can take, and asks for none back.
  void HandOver(TimePoint deadline);
  // Nobody uses it any more but for requests that wait, which are answered.
  void Stop();

  const NodeIdentity& identity() const { return store_->identity(); }
  cluster::PeerInbox& inbox() { return *inbox_; }
  MapKeeper& keeper() { return *keeper_; }
  const KeyspaceTable& keyspaces() const { return parts_.keyspaces; }
  const cluster::CurrentMap& map() const { return map_; }
  EngineLoop& loop() const { return store_->loop(); }
  const GroupReads& reads() const { return replicated_->reads; }
  EventualNode& eventual() const { return *eventual_; }
  SlotSteps& steps() { return replicated_->steps; }
  ReplicatedParts& replicated() { return *replicated_; }
  const lease::Usage& lease_usage() const { return replicated_->lease_tables.usage(); }
  void CloseTransactions() { replicated_->CloseTransactions(); }
  const store::Store& store() const { return store_->store(); }
  store::Usage usage() const { return store().usage(); }
  log::LogStats log_stats() const { return store_->log_stats(); }
  ReplicaStore& replica_store() { return *store_; }
  Status ReloadCertificates();
  // In what other nodes do not agree with this one, a sentence each.
  std::vector<std::string> disagreements() const;
  // Known to the leader of the map only.
  cluster::HealingHold healing_hold() const;
  // To speak to a node that is not in the map, or waits. The certificates'. `name` as Newcomer has
  // it.
  Result<std::unique_ptr<cluster::Newcomer>> NewcomerAt(const client::Endpoint& endpoint,
                                                        const std::string& name = "");
  // Of one that waits at `peer_address`. kExists: a node with its id lives elsewhere.
  // kFormatMismatch: the cluster would not be of one mind with it; the message says in what.
  Status CheckNewcomer(const cluster::NewcomerIdentity& newcomer,
                       const std::string& peer_address) const;
  // Whether `newcomer` is a member on an empty data directory that has not given up its old one.
  static bool HasOldDirectory(const placement::ClusterMap& map,
                              const cluster::NewcomerIdentity& newcomer);
  // Waits until every peer has been heard since the call, or is suspected. kDeadlineExceeded.
  Status AwaitHeartbeats(TimePoint deadline) const;
  // kConflict if that old directory may be needed (cluster/readmission.h). For the leader of the
  // map, after AwaitHeartbeats: a peer that has just failed would still count as a replica.
  Status CheckOldDirectoryIsSpare(const placement::ClusterMap& map,
                                  const cluster::NewcomerIdentity& newcomer,
                                  const std::string& peer_address) const;

  // Waits until every node that is alive has this node's map, until the deadline or for ten
  // seconds. For the leader of the map, which hears all nodes.
  void AwaitPeers(TimePoint deadline = TimePoint::max());

  // Of a class of keyspaces that is new in that map (cluster::ChooseFounders).
  std::vector<NodeId> FoundersFor(const placement::ClusterMap& map, uint32_t replicas) const;
  // Until the slots of such a keyspace are led, if its class is new and founded here, too.
  // kDeadlineExceeded.
  Status AwaitLeaders(const placement::KeyspaceOptions& options, TimePoint deadline) const;

  // What was last seen, a few seconds ago at most: it costs the loop nothing.
  MemberReport LastReport() const;
  // These wait for the loop, so they are not for it.
  MemberReport Report();
  // Whether the loop has come to a task of ours within that time.
  bool LoopTurns(std::chrono::milliseconds within) const;
  std::optional<strong::GroupStatus> Look(GroupId group) const;
  // Until that node leads the group, as this one sees it. kUnavailable: this one does not lead it;
  // kInvalidArgument, kBusy; kDeadlineExceeded: it was begun.
  Status TransferLeadership(GroupId group, NodeId to, TimePoint deadline) const;

 private:
  explicit Member(const Parts& parts);
  Status Start(const NodeIdentity& identity, const std::optional<cluster::ClusterState>& first);
  Status MakeLinks();
  void StartEventual();
  SlotSteps::Send StepsFunction();
  cluster::Post PostFunction();
  void Reachable(NodeId peer, bool reachable) override;
  void Writable(NodeId peer) override;
  // It was heard of lately.
  bool IsAlive(NodeId node) const;
  bool IsSuspect(NodeId node) const;  // missing here, or at the control nodes
  bool IsAlone() const;
  size_t CountLeaderless(const placement::KeyspaceOptions& options) const;
  // On the leader of the map, readmits a member that waits at `endpoint` with an empty data
  // directory (cluster/readmission.h). Called on the finder's thread.
  void TakeBack(NodeId node, const client::Endpoint& endpoint);
  Status TryTakeBack(NodeId node, const client::Endpoint& endpoint);

  // --- the thread "tend" ---
  void CheckOwnDirectory(const cluster::MapView& view);
  void Tend();
  void TendOnce();
  void Wake();
  void NoteFetched(cluster::ClusterState&& state);  // on any thread
  void TakeFetched();
  cluster::Observations Observe(int64_t now_ns);
  void Control(int64_t now_ns);
  void FetchMap(NodeId from);
  void ChangeMap(const cluster::MapChange& change);
  void CheckDisk(int64_t now_ns);
  void Compare();
  std::vector<NodeId> AskedNodes() const;
  // `unknown` gets a link too, until the map changes.
  void SetPeers(const cluster::UnknownPeer* unknown = nullptr);
  void FollowUnknownPeer();
  void TellAddresses();
  // On the loop.
  void ConvergeIn(strong::Engine& engine, cluster::Actions::Converge how, bool nearly_full);
  static size_t HandOverIn(strong::Engine& engine, NodeId self);
  // Replicas that were given up begin empty; those that may be lost are reported.
  void NoteLost(const cluster::MapView& view, cluster::ConvergenceWork& work) const;
  // What was on a lost data directory alone begins empty, when an admin has said so.
  void GiveUpLost(strong::Engine& engine, const cluster::MapView& view);
  void NoteCreated(GroupId group);
  // False: there is more.
  bool EraseDropped(strong::Engine& engine, const cluster::MapView& view);
  cluster::ConvergenceInput InputOf(const strong::Engine& engine, const cluster::MapView& view);

  // What the loop tells the thread.
  struct News {
    std::optional<cluster::Converged> converged;
    std::vector<NodeId> denied_by;
    std::optional<cluster::ClusterState> fetched;
    bool fetching = false;
  };

  const Parts parts_;
  std::unique_ptr<ReplicaStore> store_;
  rpc::IoThreads peer_threads_;
  cluster::CurrentMap map_;
  cluster::Presence presence_;
  std::unique_ptr<cluster::PeerLinks> links_;  // the loop's, but for its beginning and end
  std::unique_ptr<cluster::PeerInbox> inbox_;
  std::unique_ptr<PeerFinder> finder_;
  std::shared_ptr<const rpc::TlsContext> first_tls_;  // until StartEventual takes it
  std::unique_ptr<ReplicatedParts> replicated_;
  std::unique_ptr<MapKeeper> keeper_;
  std::unique_ptr<EventualNode> eventual_;

  // The thread's.
  std::unique_ptr<cluster::Controller> controller_;
  int64_t tended_epoch_ = 0;  // of the map that the peers are of
  int64_t check_disk_at_ns_ = 0;
  int64_t compare_at_ns_ = 0;
  bool nearly_full_ = false;
  bool is_removed_ = false;
  std::map<NodeId, cluster::Whereabouts> moves_;  // that the map does not have yet
  std::map<NodeId, cluster::Statement> statements_;
  std::map<NodeId, int64_t> doubles_;  // when two processes were seen to be it
  SpareMemory spare_memory_;
  SplitWatch split_watch_;
  // The finder's. What was logged last about each node that could not be readmitted.
  std::map<NodeId, std::string> take_back_failures_;
  // The loop's.
  int64_t erase_at_ns_ = 0;
  int64_t erased_epoch_ = 0;
  std::optional<int64_t> all_alive_since_ns_;  // for GiveUpLost
  std::set<GroupId> given_up_;                 // they are to be made anew, as new ones

  mutable Mutex mutex_;
  CondVar woken_;
  bool wake_ GUARDED_BY(mutex_) = false;
  bool stopping_ GUARDED_BY(mutex_) = false;
  bool moved_ GUARDED_BY(mutex_) = true;  // nodes are to be looked for where the finder says
  News news_ GUARDED_BY(mutex_);
  std::vector<cluster::PeerLinkStatus> refused_ GUARDED_BY(mutex_);
  std::map<std::string, std::string> disagreements_ GUARDED_BY(mutex_);  // by what they are about
  std::vector<MemberReport::Peer> peers_ GUARDED_BY(mutex_);
  cluster::NodeReport own_report_ GUARDED_BY(mutex_);
  cluster::HealingHold hold_ GUARDED_BY(mutex_) = cluster::HealingHold::kNone;
  std::optional<uint64_t> unplaced_ GUARDED_BY(mutex_);
  int64_t unplaced_epoch_ GUARDED_BY(mutex_) = 0;
  cluster::ReplicaCounts counts_ GUARDED_BY(mutex_);  // when replicas were last looked at

  std::thread tend_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_MEMBER_H_
