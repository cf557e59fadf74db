// SPDX-License-Identifier: Apache-2.0
//
// NodeSet: the nodes that a client knows, a few connections to each, and which node is asked.
//
// It begins with the seeds of its options, which are asked for again when nodes fail (NodeFinder);
// the nodes of the cluster map come in and go (SetMembers), and so do a few that other nodes have
// named (Ask). A request that any node can
// answer goes to one node, as long as it is of use; then to the next one. Which node a key is asked
// of is router.h's.
//
// On each new connection `hello` is asked first: a node of another cluster, or of a version that is
// too far away, gets nothing to do. The cluster's id is remembered from the first answer. So is
// which node it is that answers there: a node of the map is asked where it has been met, even when
// the map knows it under another address.
#ifndef METARING_KVNODE_CLIENT_REMOTE_NODE_SET_H_
#define METARING_KVNODE_CLIENT_REMOTE_NODE_SET_H_

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/random.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/client/discovery/node_finder.h"
#include "kvnode/client/remote/retry.h"
#include "kvnode/rpc/channel.h"
#include "kvnode/rpc/delay.h"
#include "kvnode/rpc/io_threads.h"

namespace metaring::client {

struct NodeSetOptions {
  // The seeds. None: those that the next one says, for which Open waits.
  std::vector<Endpoint> endpoints;
  // The seeds as of now; null: they stay. Asked in the background, at first and when nodes fail.
  GetNodeList get_node_list;
  // Without: plain text, which needs the next option and a loopback address.
  std::optional<rpc::TlsOptions> tls;
  bool allow_insecure_plain_text = false;
  std::string server_name;         // that nodes' certificates must have; empty: the endpoint's host
  std::string cluster_id;          // that nodes must be of; empty: whichever the first is of
  std::string client_name;         // program and version, for the nodes' logs
  unsigned channels_per_node = 2;  // at most
  // So many calls are in flight on a channel before the node's next one is used. A channel that has
  // many carries them in batches; the same calls on two cost twice the processor time.
  unsigned calls_per_channel = 64;
  unsigned io_threads = 1;
  std::chrono::milliseconds connect_deadline{5'000};
  // A node that gives no sign of life for so long is passed over until it does (rpc::Waits).
  std::chrono::milliseconds silence_max{1'500};
  RetryLimits retry;
  // Set when the client runs inside that node. Requests then carry it in `Caller` (kv.thrift).
  std::optional<NodeId> own_node = std::nullopt;
  // `tls`, already loaded. That takes longer than a handshake, so short-lived clients can share it.
  std::shared_ptr<const rpc::TlsContext> loaded_tls = nullptr;
};

// What a node has said of itself on its newest connection.
struct NodeHello {
  std::string cluster_id;
  int64_t node_id = 0;
  std::string node_name;
  std::string software;
  std::string own_name;  // who the node takes this client for
  std::string own_role;
  uint32_t cluster_version_max = 1;  // the highest that the node supports
};

// Nodes at a time that are known by nothing but another node's word (Ask).
inline constexpr size_t kNamedNodesMax = 64;

// Thread-safe. Nodes are called by numbers, which are never used again.
class NodeSet {
 public:
  using TimePoint = Retry::TimePoint;

  // Starts the threads; connects when something is asked. kInvalidArgument for the options or the
  // certificates.
  static Result<std::unique_ptr<NodeSet>> Open(NodeSetOptions options);
  // Not on an own thread. Ends all calls: their callbacks have come when it returns.
  ~NodeSet();
  // Ends all calls soon, and fails later ones with kUnavailable.
  void Close();
  NodeSet(const NodeSet&) = delete;
  NodeSet& operator=(const NodeSet&) = delete;

  // --- which node ---

  std::vector<Endpoint> seeds() const;

  // A connection to ask on: null when the set is being closed.
  struct Pick {
    std::shared_ptr<rpc::Channel> channel;
    size_t node = 0;
    bool first_choice = false;  // of the wish
  };
  // Who is asked first, in this order, then anybody. Those in `tried`, and those that were of no
  // use a moment ago, come last.
  struct Wish {
    std::optional<size_t> first;
    std::span<const NodeId> then;
    std::span<const size_t> tried;
  };
  Pick PickChannel(const Wish& wish);
  Pick PickChannel() { return PickChannel(Wish{}); }
  // On that node; one that is known no more is as without a wish.
  Pick PickChannel(size_t node) { return PickChannel(Wish{node, {}, {}}); }
  // The node that PickChannel would choose; nothing when it would be anybody.
  std::optional<size_t> Choose(const Wish& wish) const;

  // The node at HOST:PORT, from now on known. Nothing: it is no address, or too many are known.
  std::optional<size_t> Ask(const std::string& address);
  struct Member {
    NodeId id;
    Endpoint endpoint;
  };
  // The nodes of the cluster map. From now on those, the seeds, and who is named later are known.
  void SetMembers(const std::vector<Member>& members);
  // Where the node of that id is asked.
  std::optional<size_t> Find(NodeId id) const;
  size_t size() const { return node_count_.load(std::memory_order_relaxed); }
  // Of them, those that were of no use when they were last asked.
  size_t down() const { return down_count_.load(std::memory_order_relaxed); }

  // That node cannot do it: another one is asked from now on by who wishes for none.
  void Avoid(size_t node);
  // The same; besides, nothing was heard of it: for a moment all turn to others first. The moments
  // grow until it answers.
  void NoteDown(size_t node);
  bool IsDown(size_t node) const;
  // Something was heard of it.
  void NoteUp(size_t node);
  // It has answered a call: the log says so if it has said that calls are not answered (Judge).
  void NoteAnswer(size_t node);

  // --- how long ---

  // When a call ends at the latest that has this deadline, and an attempt of it that begins `now`.
  TimePoint EndOf(TimePoint deadline) const;
  // `leaves_others`: no longer than leaves time for others, if there are any.
  TimePoint AttemptEndOf(TimePoint deadline, TimePoint now, bool leaves_others) const;
  // From now on no call may last longer than this. The last one that is told holds.
  void EndBy(TimePoint latest) { latest_ = latest.time_since_epoch().count(); }
  // How long one attempt of a call may take, from now on; it is then repeated, if it may be. 0, as
  // at first: as long as the call.
  void SetAttemptMax(std::chrono::milliseconds max) { attempt_max_ms_ = max.count(); }
  std::chrono::milliseconds attempt_max() const {
    return std::chrono::milliseconds(attempt_max_ms_);
  }
  // Calls `ended` on an IO thread after `wait`, or sooner when the set is closed.
  std::shared_ptr<rpc::Delay> StartDelay(std::chrono::nanoseconds wait,
                                         std::function<void()> ended);
  // `round`: how many nodes are asked at once before a wait; nothing: all.
  Retry::Verdict Judge(Retry& retry, const Failure& failure,
                       std::optional<size_t> round = std::nullopt);
  const RetryLimits& retry_limits() const { return options_.retry; }
  const std::optional<NodeId>& own_node() const { return options_.own_node; }
  // Attempts that were judged to be repeated, since the start.
  uint64_t retries() const { return retries_.load(std::memory_order_relaxed); }

  // Loads the certificates anew, for connections to come; the old ones go with their last call. On
  // error nothing changes. Files that were replaced are also loaded before each new connection.
  Status ReloadCertificates();
  // Call it before mounting a filesystem that needs this client on `directory`, a canonical path.
  // If that hides the certificate files, they are never looked at again, which would deadlock.
  void NoteMountOn(const std::string& directory);

  // What was last said; absent before the first connection.
  std::optional<NodeHello> hello() const;
  // Whether the caller is one of the own IO threads, which must not wait for themselves.
  bool OnOwnThread() const { return threads_.IsCurrent(); }

 private:
  struct Waiting;
  struct Node {
    Endpoint endpoint;
    bool is_seed = false;
    bool is_member = false;
    std::optional<NodeId> id;  // that it has said, or that the map has for its address
    std::vector<std::shared_ptr<rpc::Channel>> channels;  // empty: not asked yet
    std::shared_ptr<const rpc::TlsContext> certificates;  // of its channels
    unsigned failures = 0;                                // in a row
    TimePoint down_until;                                 // with failures > 0

    bool IsSilent() const;
    bool IsDown(TimePoint now) const { return (failures > 0 && now < down_until) || IsSilent(); }
  };
  using Nodes = std::map<size_t, Node>;

  explicit NodeSet(NodeSetOptions options);
  Result<std::shared_ptr<const rpc::TlsContext>> LoadCertificates() const;
  void SetSeeds(const std::vector<Endpoint>& seeds);
  void TakeMembers() REQUIRES(mutex_);
  size_t Add(const Endpoint& endpoint) REQUIRES(mutex_);
  void Forget(Nodes::iterator node) REQUIRES(mutex_);
  bool Suits(size_t node, const Wish& wish, TimePoint now) const REQUIRES(mutex_);
  std::optional<size_t> Wished(const Wish& wish, TimePoint now) const REQUIRES(mutex_);
  bool IsCalled(size_t node, NodeId id) const REQUIRES(mutex_);
  size_t Anybody(const Wish& wish, TimePoint now) const REQUIRES(mutex_);
  void MakeChannels(size_t number, Node& node) REQUIRES(mutex_);
  const std::shared_ptr<rpc::Channel>& ChannelOf(const Node& node) const REQUIRES(mutex_);
  void Retire(Node& node) REQUIRES(mutex_);
  void RenewCertificates(Node& node) REQUIRES(mutex_);
  void TurnFrom(size_t node) REQUIRES(mutex_);
  TimePoint NowIfAnyIsDown() const;
  Bytes MakeHello() const;
  Status AcceptHello(size_t node, const Result<ByteView>& reply);

  // Constant.
  const NodeSetOptions options_;
  rpc::IoThreads threads_;

  // Self-synchronised.
  std::atomic<size_t> node_count_{0};  // of nodes_
  std::atomic<size_t> down_count_{0};  // nodes with failures
  std::atomic<TimePoint::rep> latest_{TimePoint::max().time_since_epoch().count()};
  std::atomic<int64_t> attempt_max_ms_{0};
  std::atomic<bool> silent_{false};
  std::atomic<uint64_t> retries_{0};

  mutable Mutex mutex_;
  bool closed_ GUARDED_BY(mutex_) = false;
  std::shared_ptr<const rpc::TlsContext> certificates_ GUARDED_BY(mutex_);
  // The files to watch, by absolute paths. Nothing: there are none, or they cannot be read again.
  std::optional<rpc::TlsOptions> renewable_ GUARDED_BY(mutex_);
  std::string certificates_stamp_ GUARDED_BY(mutex_);  // of the files when they were last loaded
  Nodes nodes_ GUARDED_BY(mutex_);                     // never empty
  size_t next_number_ GUARDED_BY(mutex_) = 0;
  size_t preferred_ GUARDED_BY(mutex_) = 0;         // of nodes_
  std::vector<Member> members_ GUARDED_BY(mutex_);  // as the map has them
  std::map<std::string, size_t> by_address_ GUARDED_BY(mutex_);
  std::unordered_map<NodeId, size_t> by_id_ GUARDED_BY(mutex_);
  // Of former certificates and former nodes: those that still have calls.
  std::vector<std::weak_ptr<rpc::Channel>> retired_ GUARDED_BY(mutex_);
  std::set<std::shared_ptr<Waiting>> waiting_ GUARDED_BY(mutex_);
  Random random_ GUARDED_BY(mutex_);
  std::optional<NodeHello> hello_ GUARDED_BY(mutex_);
  std::string cluster_id_ GUARDED_BY(mutex_);  // empty: not known

  std::unique_ptr<NodeFinder> finder_;  // constant; null: seeds stay
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_NODE_SET_H_
