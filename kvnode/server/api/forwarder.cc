// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/forwarder.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <Versions.tcc>
#include <algorithm>
#include <functional>
#include <history_types.tcc>
#include <kv_types.tcc>
#include <optional>
#include <string>
#include <utility>

#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/slot_multi_get.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/server/api/cluster_client.h"
#include "kvnode/server/api/forwarded_scan.h"
#include "kvnode/server/api/front.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {
namespace {

template <typename Struct>
void NameCaller(Struct& holder, const rpc::Identity& peer) {
  holder.caller.__set_role(std::string(rpc::RoleName(peer.role)));
  holder.caller.__set_name(peer.name);
  holder.__isset.caller = true;
}

// The key whose leader answers the request.
template <typename Request>
ByteView RoutingKeyOf(const Request& request) {
  return request.key;
}

ByteView RoutingKeyOf(const wire::TransactRequest& request) {
  if (!request.compares.empty()) return request.compares.front().key;
  if (!request.then_ops.empty()) return request.then_ops.front().key;
  return request.else_reads.empty() ? ByteView() : ByteView(request.else_reads.front());
}

ByteView RoutingKeyOf(const wire::HistoryImportRequest& request) {
  return request.versions.empty() ? ByteView() : ByteView(request.versions.front().key);
}

}  // namespace

template <Rpc kRpc>
class ForwardableRequest final : public Forwardable {
 public:
  using Request = typename MethodOf<kRpc>::Request;
  using Reply = typename MethodOf<kRpc>::Reply;

  ForwardableRequest(Forwarder& forwarder, Request request)
      : forwarder_(forwarder), request_(std::move(request)) {}

  bool IsDue(const Exchange& exchange, const Error* local) const override {
    if constexpr (kHasTarget) {
      const bool is_strong = exchange.keyspace != nullptr &&
                             exchange.keyspace->info().options.mode == placement::Mode::kStrong;
      if (!is_strong) return false;
    }
    if (local == nullptr) return IsLedElsewhere(exchange);
    // Without a hint, an admin request failed for another reason than that this node does not lead.
    return local->code == ErrorCode::kUnavailable && (kHasTarget || !local->ask.empty());
  }

  void Send(Front& front, Exchange&& exchange, [[maybe_unused]] const Error* local) override {
    const Result<client::RemoteCluster*> remote = forwarder_.cluster_.Remote();
    if (!remote) return front.Refuse(exchange, remote.error());
    if (const Status entered = forwarder_.Enter(kIsSplit); !entered) {
      return front.Refuse(exchange, entered.error());
    }
    const auto waiting = std::make_shared<Exchange>(std::move(exchange));
    Done done = [&front, &forwarder = forwarder_, waiting](const Result<Reply>& reply) {
      front.Finish<kRpc>(*waiting, reply);
      forwarder.Leave(kIsSplit);
    };
    const rpc::Call& call = waiting->call;
    const bool has_deadline = call.deadline() != TimePoint::max();
    deadline_ = has_deadline ? std::min(call.deadline(), call.arrived() + Forwarder::kWaitMax)
                             : call.arrived() + client::kRequestDeadlineDefault;
    if constexpr (kHasTarget) {
      NameCaller(request_.target, call.peer());
      // The grant was checked for this keyspace, not for a later one of its name.
      const client::KeyspaceInfo keyspace = waiting->keyspace->info();
      request_.target.__set_keyspace_id(static_cast<int32_t>(keyspace.id.value()));
      SendToLeaders(**remote, keyspace, std::move(done));
    } else {
      NameCaller(request_, call.peer());
      client::Route route;
      if (local != nullptr) route.node = (*remote)->nodes().Ask(local->ask);
      Call(**remote, client::Repeatable::kIfNotBegun, route, std::move(done));
    }
  }

 private:
  using TimePoint = std::chrono::steady_clock::time_point;
  using Done = std::function<void(Result<Reply>)>;

  static constexpr bool kHasTarget = requires(Request request) { request.target; };
  static constexpr bool kHasId = requires(Request request) { request.request_id; };
  static constexpr bool kReadsKey = kRpc == Rpc::kGet || kRpc == Rpc::kHistory;
  static constexpr bool kIsRepeatable = kReadsKey || kRpc == Rpc::kHistoryExport ||
                                        kRpc == Rpc::kHistoryImport || kRpc == Rpc::kStage;
  static constexpr bool kIsSplit = kRpc == Rpc::kMultiGet || kRpc == Rpc::kScan;

  bool IsLedElsewhere([[maybe_unused]] const Exchange& exchange) const {
    if constexpr (kReadsKey || kHasId) {
      // Any replica may serve a stale read, so the handler tries first.
      if (kReadsKey && exchange.read_mode == ReadMode::kStale) return false;
      const Result<SlotId> slot = exchange.keyspace->SlotOf(RoutingKeyOf(request_));
      return slot &&
             !forwarder_.membership_.Get()->reads().Leads(exchange.keyspace->GroupOf(*slot));
    } else {
      return false;
    }
  }

  void SendToLeaders(client::RemoteCluster& remote, const client::KeyspaceInfo& keyspace,
                     Done done) {
    if constexpr (kRpc == Rpc::kScan) {
      ForwardedScan::Begin(remote, keyspace, std::move(request_), deadline_, std::move(done));
    } else if constexpr (kRpc == Rpc::kMultiGet) {
      const auto gathered = [answer = std::move(done)](Result<client::MaybeRecords> records) {
        if (!records) return answer(Fail(std::move(records).error()));
        wire::MultiGetReply reply;
        reply.records = client::ToWire(*std::move(records));
        reply.__isset.records = true;
        answer(std::move(reply));
      };
      std::make_shared<client::SlotMultiGet>(remote, keyspace, std::move(request_.target),
                                             std::move(request_.keys), deadline_, gathered)
          ->Start();
    } else {
      client::Route route;
      route.router = &remote.router();
      if constexpr (kRpc == Rpc::kHistoryExport) {
        const auto slot = static_cast<uint32_t>(request_.slot);
        if (slot < forwarder_.membership_.Get()->map().Get()->ring().ring_size()) {
          route.place = client::PlaceIn(keyspace, SlotId(static_cast<uint16_t>(slot)));
        }
      } else {
        route.place = remote.router().PlaceOf(keyspace, RoutingKeyOf(request_));
      }
      if constexpr (kHasId) {
        Write(remote, route, std::move(done));
      } else {
        Call(remote, kIsRepeatable ? client::Repeatable::kAlways : client::Repeatable::kIfNotBegun,
             route, std::move(done));
      }
    }
  }

  void Write(client::RemoteCluster& remote, const client::Route& route, Done done) {
    if (request_.__isset.request_id) {
      return Call(remote, client::Repeatable::kUnderOneId, route, std::move(done));
    }
    client::RequestIds& ids = remote.request_ids();
    const Result<state::RequestId> id = ids.Begin();
    if (!id) return done(Fail(id.error()));
    request_.__set_request_id(client::ToWire(*id));
    Call(remote, client::Repeatable::kUnderOneId, route,
         [&ids, own = *id, answer = std::move(done)](Result<Reply> reply) {
           ids.End(own);
           if (!reply) reply.error().retry_settles = false;  // the client does not know the id
           answer(std::move(reply));
         });
  }

  void Call(client::RemoteCluster& remote, client::Repeatable repeatable,
            const client::Route& route, Done done) {
    // The names in the access table are string literals, so they end with a NUL.
    const char* const name = RowOf(kRpc).method.data();
    const client::Method<typename MethodOf<kRpc>::Arguments, typename MethodOf<kRpc>::Result>
        method{name};
    client::BeginCall(
        remote.nodes(), method, std::move(request_), repeatable, deadline_,
        [](Reply&& reply) { return Result<Reply>(std::move(reply)); }, std::move(done), route);
  }

  Forwarder& forwarder_;
  Request request_;
  TimePoint deadline_;
};

template <Rpc kRpc>
std::unique_ptr<Forwardable> Forwarder::Keep(const typename MethodOf<kRpc>::Request& request) {
  const Member* const member = membership_.Get();
  if (member == nullptr) return nullptr;
  if (member->map().Get()->map().version < placement::kClusterVersion2) return nullptr;
  // A lease session talks to each leader itself, and a merged reply would lose the grants.
  if constexpr (requires { request.target; }) {
    if (request.target.__isset.lease) return nullptr;
  }
  return std::make_unique<ForwardableRequest<kRpc>>(*this, request);
}

#define METARING_INSTANTIATE_KEEP(name)                             \
  template std::unique_ptr<Forwardable> Forwarder::Keep<Rpc::name>( \
      const MethodOf<Rpc::name>::Request&);
METARING_FORWARDED_METHODS(METARING_INSTANTIATE_KEEP)
#undef METARING_INSTANTIATE_KEEP

Result<rpc::Identity> Forwarder::CallerOf(const rpc::Identity& peer,
                                          const wire::Caller& caller) const {
  ASSIGN_OR_RETURN(const Member* const member, membership_.Need());
  const auto view = member->map().Get();
  const placement::ClusterNode* const node = view->Find(NodeId(static_cast<uint64_t>(caller.node)));
  if (node == nullptr) {
    return Fail(ErrorCode::kUnavailable,
                fmt::format("caller.node: this node's cluster map has no node {}", caller.node));
  }
  if (node->state == placement::NodeState::kRemoved) {
    return Fail(ErrorCode::kPermissionDenied,
                fmt::format("node {} was removed from the cluster; use another node", caller.node));
  }
  if (peer.role == rpc::Role::kNone) return peer;
  if (peer.name != node->name) {
    return Fail(ErrorCode::kPermissionDenied,
                fmt::format("caller.node: \"{}\" is not node {}", peer.name, caller.node));
  }
  if (!caller.__isset.role) return rpc::Identity{rpc::Role::kAdmin, peer.name};
  const std::optional<rpc::Role> role = rpc::ParseRole(caller.role);
  if (role && rpc::IsValidName(caller.name)) return rpc::Identity{*role, caller.name};
  return Fail(ErrorCode::kInvalidArgument, "caller: the role or the name is not valid");
}

Status Forwarder::Enter(bool is_split) {
  const MutexLock lock(mutex_);
  if (requests_ == kRequestsMax || (is_split && split_reads_ == kSplitReadsMax)) {
    return Fail(ErrorCode::kBusy, "the node is forwarding too many requests; retry later");
  }
  ++requests_;
  if (is_split) ++split_reads_;
  return {};
}

void Forwarder::Leave(bool is_split) {
  const MutexLock lock(mutex_);
  if (is_split) --split_reads_;
  if (--requests_ == 0) idle_.NotifyAll();
}

void Forwarder::AwaitIdle() {
  const MutexLock lock(mutex_);
  while (requests_ > 0) idle_.Wait(mutex_);
}

}  // namespace metaring::server
