// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_watch.h"

#include <Watches.tcc>
#include <chrono>
#include <kv_types.tcc>
#include <memory>
#include <optional>
#include <random>
#include <utility>
#include <watch_types.tcc>

#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/scan_pages.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/client/wire/wire_watch.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/codec.h"
#include "kvnode/watch/polling_watcher.h"

namespace metaring::client {
namespace {

constexpr char kWatchSlots[] = "watch_slots";
// Beyond the poll's own wait. A node that has gone silent is noticed sooner (rpc::Waits).
constexpr std::chrono::milliseconds kWatchReplyTime{15'000};
constexpr std::chrono::milliseconds kWatchMapPause{100};

// Every failure that another attempt may overcome becomes kUnavailable.
Error AsPollError(Error error, bool is_node) {
  switch (error.code) {
    case ErrorCode::kPermissionDenied:  // of a node that was removed, and not of its client
      if (is_node) error.code = ErrorCode::kUnavailable;
      break;
    case ErrorCode::kBusy:
    case ErrorCode::kDeadlineExceeded:
    case ErrorCode::kCancelled:
    case ErrorCode::kUnknownOutcome:
    case ErrorCode::kInternal:
      error.code = ErrorCode::kUnavailable;
      break;
    default:
      break;
  }
  return error;
}

Result<watch::PollReply> PollReplyOf(RemoteCluster& cluster, size_t node,
                                     const Result<ByteView>& raw) {
  if (!raw && raw.error().code == ErrorCode::kUnsupported) {
    return Fail(ErrorCode::kUnsupported,
                "a node is too old for watches; upgrade every node, then run `kvctl cluster "
                "upgrade`");
  }
  if (!raw) {
    cluster.nodes().NoteDown(node);
    cluster.router().NoteDown();
    return Fail(ErrorCode::kUnavailable, raw.error().message);
  }
  cluster.nodes().NoteUp(node);
  rpc::Decoded<wire::Watches_watch_slots_result> result(*raw);
  RETURN_IF_ERROR(result.status());
  if (result->__isset.error) {
    const bool is_node = cluster.nodes().own_node().has_value();
    return Fail(AsPollError(client::FromWire(std::move(result->error)).error, is_node));
  }
  if (!result->__isset.success) return Nonsense("the reply is empty");
  return client::FromWire(std::move(result->success));
}

class RemotePollLink final : public watch::PollLink {
 public:
  RemotePollLink(RemoteCluster& cluster, KeyspaceInfo keyspace)
      : cluster_(cluster), keyspace_(std::move(keyspace)) {}

  watch::Peer Choose(SlotId slot, std::span<const watch::Peer> tried) override {
    const Router::Order order = cluster_.router().OrderOf(PlaceIn(keyspace_, slot), false);
    return cluster_.nodes().PickChannel({order.leader, order.then, tried}).node;
  }

  std::optional<watch::Peer> NoteMove(watch::Peer from, const watch::Move& move) override {
    std::optional<size_t> named;
    if (!move.ask.empty()) named = cluster_.nodes().Ask(move.ask);
    if (named && (*named == from || cluster_.nodes().IsDown(*named))) named.reset();
    for (const SlotId slot : move.slots) {
      cluster_.router().NoteElsewhere(PlaceIn(keyspace_, slot), from, named);
    }
    return named;
  }

  void NoteLeads(SlotId slot, watch::Peer peer) override {
    cluster_.router().NoteLeads(PlaceIn(keyspace_, slot), peer);
  }

  void Send(watch::Peer peer, const watch::PollRequest& request, Done done) override {
    const NodeSet::Pick pick = cluster_.nodes().PickChannel(peer);
    if (pick.channel == nullptr) return done(Fail(ErrorCode::kCancelled, "the client is closed"));
    const std::chrono::milliseconds deadline = request.wait + kWatchReplyTime;
    wire::Watches_watch_slots_args arguments;
    arguments.request = client::ToWire(request);
    arguments.__isset.request = true;
    arguments.request.__set_target(
        client::ToWire(RequestTarget{keyspace_.name, keyspace_.id, deadline}));
    if (const std::optional<NodeId>& own = cluster_.nodes().own_node()) {
      arguments.request.target.caller.__set_node(static_cast<int64_t>(own->value()));
      arguments.request.target.__isset.caller = true;
    }
    Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, kWatchSlots, 0);
    rpc::AppendEncoded(frame, arguments);
    auto ended = [&cluster = cluster_, node = pick.node, deliver = std::move(done)](
                     const Result<ByteView>& raw) { deliver(PollReplyOf(cluster, node, raw)); };
    pick.channel->CallEncoded(kWatchSlots, std::move(frame),
                              std::chrono::steady_clock::now() + deadline, std::move(ended),
                              rpc::Waits::kWhileHeard);
  }

 private:
  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
};

Result<std::shared_ptr<const Routes>> AwaitRoutes(RemoteCluster& cluster) {
  const RemoteCluster::TimePoint deadline = cluster.DefaultDeadline();
  while (!cluster.router().epoch()) {
    const auto fetch = [&](const auto& done) { cluster.maps().WhenKnown([done] { done(true); }); };
    RETURN_IF_ERROR(Await<bool>(cluster.nodes(), fetch));
    if (cluster.router().epoch()) break;
    if (std::chrono::steady_clock::now() >= deadline) {
      return Fail(ErrorCode::kUnavailable, "cannot watch: no node has sent the cluster map");
    }
    fiber::SleepFor(kWatchMapPause);
  }
  return cluster.router().routes();
}

}  // namespace

watch::OpenWatcher WatchersOf(RemoteCluster& cluster, KeyspaceInfo keyspace, size_t batch_bytes) {
  return [&cluster, info = std::move(keyspace), batch_bytes](
             const watch::Filter& filter,
             std::optional<watch::Cursor> cursor) -> Result<std::unique_ptr<watch::Watcher>> {
    if (info.options.IsEventual()) return Fail(NeedsStrong(info.name, "watches"));
    ASSIGN_OR_RETURN(const auto routes, AwaitRoutes(cluster));
    std::random_device device;
    watch::PollingOptions options;
    options.slots = routes->ring.ring_size();
    if (info.options.placement == placement::Placement::kWhole) {
      options.only_slot = routes->ring.SlotOf(info, ByteView());
    }
    options.id = (uint64_t{device()} << 32) | device() | 1;
    options.patience = cluster.deadline();
    options.batch_bytes = batch_bytes;
    // A node opens a new watcher for each request that it relays.
    options.awaits_leaders = cluster.nodes().own_node().has_value();
    return watch::OpenPollingWatcher(std::make_unique<RemotePollLink>(cluster, info), options,
                                     filter, std::move(cursor));
  };
}

}  // namespace metaring::client
