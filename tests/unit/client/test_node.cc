// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/client/test_node.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/client/wire/methods.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/client/wire/wire_status.h"

namespace metaring::client {
namespace {

// The result struct of any method with its exception, which is field 1 in each of them.
Bytes EncodeRefusal(ByteView, const Error& error) {
  wire::Kv_get_result result;
  result.error = ToWire(error);
  result.__isset.error = true;
  Bytes out;
  rpc::AppendEncoded(out, result);
  return out;
}

}  // namespace

TestNode::TestNode(const Options& options) : options_(options), dispatcher_(EncodeRefusal) {
  if (options_.store == nullptr) {
    auto store = OpenEmbeddedOn(store::NewMemoryStore(), disk_, {}, clock_);
    CHECK(store);
    store_ = std::move(*store);
  }
  AddReads();
  AddWrites();
  AddHello();
  AddAdmin();
  AddCluster();
  Start();
}

TestNode::~TestNode() {
  Kill();
}

void TestNode::Start() {
  rpc::ServerOptions to;
  to.port = port();
  to.threads = 2;
  to.tls = options_.tls;
  to.allow_insecure_plain_text = !options_.tls;
  server_ = std::make_unique<rpc::Server>(to, dispatcher_);
  CHECK(server_->Start());
}

void TestNode::Kill() {
  if (server_ == nullptr) return;
  server_->Stop(std::chrono::milliseconds(0));
  server_.reset();
  const MutexLock lock(mutex_);
  kept_.clear();
}

std::unique_ptr<Kv> TestNode::Open(const std::string& keyspace) {
  auto kv = store().Open(keyspace);
  CHECK(kv);
  return std::move(*kv);
}

// --- spoiling ------------------------------------------------------------------------------------

void TestNode::SpoilBy(std::function<Spoil(const std::string& method)> spoil) {
  const MutexLock lock(mutex_);
  spoil_ = std::move(spoil);
}

void TestNode::SpoilNext(const std::string& method, int count, const Spoil& spoil) {
  SpoilBy([method, left = count, spoil](const std::string& asked) mutable {
    return asked == method && left-- > 0 ? spoil : Spoil{};
  });
}

void TestNode::AdmitBy(std::function<Status(const Wanted& wanted)> admit) {
  const MutexLock lock(mutex_);
  admit_ = std::move(admit);
}

void TestNode::SetMap(const ClusterMap& map) {
  const MutexLock lock(mutex_);
  map_ = map;
}

void TestNode::AwaitKept(size_t count) {
  const MutexLock lock(mutex_);
  while (kept_.size() < count) kept_more_.Wait(mutex_);
}

int TestNode::Count(const std::string& method) const {
  const MutexLock lock(mutex_);
  const auto found = counts_.find(method);
  return found == counts_.end() ? 0 : found->second;
}

std::chrono::milliseconds TestNode::LastDeadline() const {
  const MutexLock lock(mutex_);
  return last_deadline_;
}

Spoil TestNode::Judge(const std::string& method) {
  const MutexLock lock(mutex_);
  ++counts_[method];
  return spoil_ ? spoil_(method) : Spoil{};
}

void TestNode::Keep(rpc::Call call) {
  const MutexLock lock(mutex_);
  kept_.push_back(std::move(call));
  kept_more_.NotifyAll();
}

// --- serving -------------------------------------------------------------------------------------

// `serve`: Result<Reply>(Request&&).
template <typename MethodOf, typename Serve>
void TestNode::Add(const MethodOf& method, Serve serve) {
  using Arguments = typename MethodOf::Arguments;
  dispatcher_.Add<Arguments>(method.name, [this, serve](rpc::Call call, Arguments& arguments) {
    const Spoil spoil = Judge(call.method());
    if (spoil.how == Spoil::How::kHold) return Keep(std::move(call));
    typename MethodOf::Result result;
    if (spoil.how == Spoil::How::kRefuse) {
      result.error = ToWire(spoil.error, spoil.retry_after);
      result.__isset.error = true;
      return call.Reply(result);
    }
    Result<typename MethodOf::Reply> reply = serve(std::move(arguments.request));
    if (spoil.how == Spoil::How::kForget) return Keep(std::move(call));
    if (spoil.how == Spoil::How::kLose) return;
    result.__isset.success = reply.has_value();
    result.__isset.error = !reply;
    if (reply) {
      result.success = std::move(*reply);
    } else {
      result.error = ToWire(reply.error());
    }
    call.Reply(result);
  });
}

Result<std::unique_ptr<EncodedKv>> TestNode::KvOf(const char* method, wire::Target&& raw,
                                                  std::vector<Bytes> keys,
                                                  std::optional<std::vector<SlotId>> slots) {
  ASSIGN_OR_RETURN(const RequestTarget target, FromWire(std::move(raw)));
  ASSIGN_OR_RETURN(OpenedKeyspace opened, store().OpenEncoded(target.keyspace));
  std::function<Status(const Wanted&)> admit;
  {
    const MutexLock lock(mutex_);
    last_deadline_ = target.deadline;
    admit = admit_;
  }
  if (target.keyspace_id && *target.keyspace_id != opened.info.id) {
    return Fail(ErrorCode::kStale, "the keyspace is another one by now");
  }
  if (admit) {
    RETURN_IF_ERROR(
        admit({method, opened.info, target.read_mode, std::move(keys), std::move(slots)}));
  }
  return std::move(opened.kv);
}

// As a node does: the keys of those slots alone. Its cursors are good for nobody else.
Result<ScanPage> TestNode::ScanSlots(EncodedKv& kv, ScanRequest request,
                                     const std::vector<SlotId>& slots,
                                     const KeyspaceInfo& keyspace) {
  uint32_t ring_size = 1;
  {
    const MutexLock lock(mutex_);
    if (map_) ring_size = map_->ring_size;
  }
  Bytes own = std::to_string(options_.node_id) + ":" + std::to_string(slots.size()) + ":";
  if (!request.cursor.empty() && !request.cursor.starts_with(own)) {
    return Fail(ErrorCode::kInvalidArgument, "cursor: it is of another scan");
  }
  if (!request.cursor.empty()) request.cursor.erase(0, own.size());
  ScanPage page;
  const size_t limit = request.limit;
  request.limit = 1;
  do {
    ASSIGN_OR_RETURN(ScanPage next, kv.Scan(request));
    for (ScanItem& item : next.items) {
      const SlotId slot = placement::SlotOf(keyspace, item.key, ring_size);
      if (!std::binary_search(slots.begin(), slots.end(), slot)) continue;
      if (page.items.size() == limit) {
        page.cursor = own + request.cursor;
        return page;
      }
      page.items.push_back(std::move(item));
    }
    request.cursor = next.cursor;
  } while (!request.cursor.empty());
  return page;
}

Result<wire::ScanReply> TestNode::ServeScan(wire::ScanRequest&& request) {
  ASSIGN_OR_RETURN(const auto slots, SlotsOf(request, placement::kRingSizeMax));
  const std::string name = request.target.keyspace;
  ASSIGN_OR_RETURN(const auto kv,
                   KvOf("scan", std::move(request.target), {request.start_key}, slots));
  ASSIGN_OR_RETURN(const ScanRequest scan, FromWire(std::move(request)));
  if (!slots) {
    ASSIGN_OR_RETURN(ScanPage page, kv->Scan(scan));
    return ToWire(std::move(page));
  }
  ASSIGN_OR_RETURN(const OpenedKeyspace opened, store().OpenEncoded(name));
  ASSIGN_OR_RETURN(ScanPage page, ScanSlots(*kv, scan, *slots, opened.info));
  return ToWire(std::move(page));
}

void TestNode::AddReads() {
  Add(kGet, [this](wire::GetRequest&& request) -> Result<wire::GetReply> {
    ASSIGN_OR_RETURN(const auto kv, KvOf("get", std::move(request.target), {request.key}));
    ASSIGN_OR_RETURN(auto record, kv->Get(request.key));
    return ToWire(std::move(record));
  });
  Add(kMultiGet, [this](wire::MultiGetRequest&& request) -> Result<wire::MultiGetReply> {
    ASSIGN_OR_RETURN(const auto kv, KvOf("multi_get", std::move(request.target), request.keys));
    ASSIGN_OR_RETURN(auto records, kv->MultiGet(request.keys));
    wire::MultiGetReply reply;
    reply.records = ToWire(std::move(records));
    reply.__isset.records = true;
    return reply;
  });
  Add(kScan, [this](wire::ScanRequest&& request) { return ServeScan(std::move(request)); });
}

void TestNode::AddWrites() {
  Add(kPut, [this](wire::PutRequest&& request) -> Result<wire::PutReply> {
    ASSIGN_OR_RETURN(const auto kv, KvOf("put", std::move(request.target), {request.key}));
    ASSIGN_OR_RETURN(const auto id, RequestIdOf(request));
    ASSIGN_OR_RETURN(state::Encoded value, TakeValue(request));
    ASSIGN_OR_RETURN(const uint64_t version, kv->Put(request.key, std::move(value), id));
    wire::PutReply reply;
    reply.__set_version(static_cast<int64_t>(version));
    return reply;
  });
  Add(kDelete, [this](wire::DeleteRequest&& request) -> Result<wire::DeleteReply> {
    ASSIGN_OR_RETURN(const auto kv, KvOf("delete", std::move(request.target), {request.key}));
    ASSIGN_OR_RETURN(const auto id, RequestIdOf(request));
    ASSIGN_OR_RETURN(const bool existed, kv->Delete(request.key, id));
    wire::DeleteReply reply;
    reply.__set_existed(existed);
    return reply;
  });
  Add(kTransact, [this](wire::TransactRequest&& request) -> Result<wire::TransactReply> {
    wire::Target target = std::move(request.target);
    ASSIGN_OR_RETURN(const Transaction transaction, FromWire(std::move(request)));
    std::vector<Bytes> keys;
    for (const Op& op : transaction.then_ops) keys.push_back(op.key);
    ASSIGN_OR_RETURN(const auto kv, KvOf("transact", std::move(target), std::move(keys)));
    ASSIGN_OR_RETURN(TransactReply reply, kv->Transact(transaction));
    return ToWire(std::move(reply));
  });
}

void TestNode::AddHello() {
  dispatcher_.Add<wire::Kv_hello_args>(
      kHello.name, [this](rpc::Call call, const wire::Kv_hello_args& arguments) {
        const wire::HelloRequest& request = arguments.request;
        {
          const MutexLock lock(mutex_);
          ++counts_[kHello.name];
        }
        if (holds_greetings_) return Keep(std::move(call));
        wire::Kv_hello_result result;
        result.__isset.success = true;
        result.success.__set_version(options_.version);
        result.success.__set_cluster_id(options_.cluster_id);
        result.success.__set_node_id(options_.node_id);
        result.success.__set_peer_role(std::string(rpc::RoleName(call.peer().role)));
        if (request.__isset.cluster_id && request.cluster_id != options_.cluster_id) {
          call.Refuse(Error{ErrorCode::kFormatMismatch, "this is another cluster"});
        } else {
          call.Reply(result);
        }
      });
}

void TestNode::AddAdmin() {
  Add(kHealthCheck, [](wire::HealthCheckRequest&&) -> Result<wire::HealthCheckReply> {
    return ToWire(HealthReport{Health::kOk, "", std::chrono::seconds(5)});
  });
  Add(kClusterMap, [this](wire::ClusterMapRequest&&) -> Result<wire::ClusterMapReply> {
    {
      const MutexLock lock(mutex_);
      if (map_) return ToWire(*map_);
    }
    ClusterMap map;
    map.cluster_id = options_.cluster_id;
    map.epoch = 3;
    ClusterNode& node = map.nodes.emplace_back();
    node.id = NodeId(1);
    node.name = "a";
    node.address = "127.0.0.1:1";
    return ToWire(map);
  });
  Add(kStats, [](wire::StatsRequest&&) -> Result<wire::StatsReply> {
    wire::StatsReply reply;
    reply.__set_counters({{"puts", 7}});
    return reply;
  });
  Add(kKeyspaceCreate,
      [this](wire::KeyspaceCreateRequest&& request) -> Result<wire::KeyspaceCreateReply> {
        ASSIGN_OR_RETURN(const KeyspaceInfo wanted, FromWire(std::move(request.keyspace)));
        ASSIGN_OR_RETURN(const KeyspaceInfo made, store().Create(wanted.name, wanted.options));
        wire::KeyspaceCreateReply reply;
        reply.__set_keyspace(ToWire(made));
        return reply;
      });
  Add(kKeyspaceList, [this](wire::KeyspaceListRequest&&) -> Result<wire::KeyspaceListReply> {
    ASSIGN_OR_RETURN(const std::vector<KeyspaceInfo> all, store().List());
    wire::KeyspaceListReply reply;
    for (const KeyspaceInfo& info : all) reply.keyspaces.push_back(ToWire(info));
    reply.__isset.keyspaces = true;
    return reply;
  });
  Add(kKeyspaceDrop,
      [this](const wire::KeyspaceDropRequest& request) -> Result<wire::KeyspaceDropReply> {
        RETURN_IF_ERROR(store().Drop(request.name));
        return wire::KeyspaceDropReply();
      });
  Add(kKeyspaceFinish,
      [this](const wire::KeyspaceFinishRequest& request) -> Result<wire::KeyspaceFinishReply> {
        RETURN_IF_ERROR(store().Finish(request.name));
        return wire::KeyspaceFinishReply();
      });
  Add(kGrantSet, [this](wire::GrantSetRequest&& request) -> Result<wire::GrantSetReply> {
    ASSIGN_OR_RETURN(const Grant grant, FromWire(std::move(request.grant)));
    const MutexLock lock(mutex_);
    grants_[grant.client][grant.keyspace] = grant;
    return wire::GrantSetReply();
  });
  Add(kGrantList, [this](const wire::GrantListRequest& request) -> Result<wire::GrantListReply> {
    const MutexLock lock(mutex_);
    wire::GrantListReply reply;
    for (const auto& [client, of_client] : grants_) {
      if (request.__isset.client && client != request.client) continue;
      for (const auto& [keyspace, grant] : of_client) reply.grants.push_back(ToWire(grant));
    }
    reply.__isset.grants = true;
    return reply;
  });
}

// It leads every slot, and knows a node 2 that may lead instead.
void TestNode::AddCluster() {
  Add(kClusterInit, [this](wire::ClusterInitRequest&& request) -> Result<wire::ClusterInitReply> {
    if (request.ring_size == 7) return Fail(ErrorCode::kExists, "it is in a cluster");
    wire::ClusterInitReply reply;
    reply.__set_cluster_id(options_.cluster_id);
    return reply;
  });
  Add(kNodeAdd, [](wire::NodeAddRequest&& request) -> Result<wire::NodeAddReply> {
    ClusterNode node;
    node.id = NodeId(2);
    node.peer_address = request.peer_address;
    wire::NodeAddReply reply;
    reply.__set_node(ToWire(node));
    return reply;
  });
  Add(kNodeStatus, [](wire::NodeStatusRequest&&) -> Result<wire::NodeStatusReply> {
    NodeStatus status;
    status.node = NodeId(1);
    status.leaders = 64;
    return ToWire(status);
  });
  Add(kSlotStatus, [this](wire::SlotStatusRequest&& request) -> Result<wire::SlotStatusReply> {
    RETURN_IF_ERROR(store().OpenEncoded(request.target.keyspace));
    SlotStatus status;
    status.slot = SlotId(static_cast<uint16_t>(request.key.size()));
    status.role = ReplicaRole::kLeader;
    return ToWire(status);
  });
  Add(kTransferLeader,
      [](wire::TransferLeaderRequest&& request) -> Result<wire::TransferLeaderReply> {
        if (request.node == 2) return wire::TransferLeaderReply();
        return Fail(ErrorCode::kInvalidArgument, "node: no voter of the slot");
      });
}

RemoteOptions ClientOptions(const std::vector<Endpoint>& endpoints) {
  RemoteOptions options;
  options.nodes.endpoints = endpoints;
  options.nodes.allow_insecure_plain_text = true;
  options.nodes.client_name = "client_test";
  options.nodes.retry.backoff_min = std::chrono::milliseconds(1);
  options.nodes.retry.backoff_max = std::chrono::milliseconds(20);
  // Only ends what hangs.
  options.deadline = std::chrono::minutes(1);
  return options;
}

}  // namespace metaring::client
