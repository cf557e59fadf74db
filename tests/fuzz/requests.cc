// SPDX-License-Identifier: Apache-2.0
//
// requests: argument structs of every method of kv.thrift and node.thrift, as a peer may send them,
// to the real handlers over a store in memory. Each gets exactly one answer, which decodes.
//
//   input   = request*           at most kRequestsMax, all to one node, which is new for each input
//   request = method(u8: its Rpc, modulo) role(u8) size(u16 BE) arguments
#include <Kv.h>
#include <Node.h>

#include <Kv.tcc>
#include <Node.tcc>
#include <Versions.tcc>
#include <future>
#include <history_types.tcc>
#include <kv_types.tcc>
#include <map>
#include <memory>
#include <node_types.tcc>

#include "kvnode/base/check.h"
#include "kvnode/server/api/admin_service.h"
#include "kvnode/server/api/kv_service.h"
#include "kvnode/server/api/lease_service.h"
#include "kvnode/server/api/lifecycle_service.h"
#include "kvnode/server/api/node_service.h"
#include "kvnode/server/api/recovery_service.h"
#include "kvnode/server/api/repair_service.h"
#include "kvnode/server/api/snapshot_service.h"
#include "kvnode/server/api/status_service.h"
#include "kvnode/server/api/watch_service.h"
#include "tests/fuzz/fuzz_target.h"
#include "tests/unit/server/alone_replicas.h"

namespace metaring::fuzz {
namespace {

using server::Rpc;

constexpr int kRequestsMax = 6;
constexpr uint32_t kRingSize = 2;
// Small, since a new log looks through all of its first segment.
constexpr uint64_t kSegmentBytes = 64 << 10;
constexpr char kClusterId[] = "0123456789abcdef0123456789abcdef";

// The threads of every node, one after another.
struct Threads {
  Threads() {
    fibers.Start("fibers");
    node_fibers.Start("node-fibers");
    reads.Start(1, "read");
    admins.Start(1, "admin");
  }
  fiber::Pool fibers;
  fiber::Pool node_fibers;
  server::ReadPool reads{16};
  server::ReadPool admins{16};
};

Threads& TheThreads() {
  static auto* const threads = new Threads();  // they never end
  return *threads;
}

class Node {
 public:
  // One that leads its keyspace, and admins a cluster that it is not in.
  Node()
      : replicas_(kRingSize, kSegmentBytes),
        membership_({config_, clock_, keyspaces_, grants_, TheThreads().fibers, settings_}),
        front_({grants_, keyspaces_, counters_, TheThreads().fibers, TheThreads().node_fibers,
                TheThreads().reads, TheThreads().admins, clock_, readiness_}) {
    readiness_.Opened();
    keyspaces_.Publish({server::AloneReplicas::KeyspaceOf("ks", 5, placement::Placement::kWhole)},
                       replicas_.parts());
    facts_.node = NodeId(1);
    facts_.cluster_id = [] { return std::string(kClusterId); };
    facts_.client_address = [] { return "127.0.0.1:7400"; };
    facts_.is_full = [] { return false; };
    facts_.expiry_warnings = [] { return std::vector<server::ExpiryWarning>(); };
    facts_.disagreements = [] { return std::vector<std::string>(); };
    facts_.clock_ms = [] { return int64_t{0}; };
    facts_.settings = [] { return cluster::Settings(); };
    facts_.all_settings = [] { return cluster::Settings(); };
    facts_.directory = [] { return uint64_t{1}; };
    facts_.counters = [] { return std::map<std::string, int64_t>(); };
    AddKvMethods(front_, clients_);
    AddSnapshotMethods(front_, clients_, membership_);
    AddLeaseMethods(front_, clients_, membership_, grants_);
    watches_.Start();
    watches_.AddMethods(front_, clients_);
    AddAdminMethods(front_, clients_, keyspaces_, grants_, membership_);
    AddStatusMethods(front_, clients_, membership_, facts_, clock_);
    AddLifecycleMethods(front_, clients_, membership_, clock_);
    AddRecoveryMethods(front_, clients_, membership_);
    AddRepairMethods(front_, clients_, membership_, config_);
    AddInfoMethods(front_, clients_, facts_, membership_);
    AddNodeMethods(front_, nodes_, facts_, membership_);
    AddMethodsElsewhere(front_, clients_, nodes_);
  }
  ~Node() { watches_.Stop(); }
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  rpc::Dispatcher& clients() { return clients_; }
  rpc::Dispatcher& nodes() { return nodes_; }

 private:
  const SystemClock clock_;
  const server::Config config_;
  server::AloneReplicas replicas_;
  server::Grants grants_;
  server::KeyspaceTable keyspaces_;
  const cluster::OwnSettings settings_;
  server::Membership membership_;
  server::Readiness readiness_{membership_, clock_, false};
  server::Counters counters_;
  server::NodeFacts facts_;
  server::WatchService watches_{config_, membership_, grants_};
  server::Front front_;
  rpc::Dispatcher clients_{server::EncodeRefusal};
  rpc::Dispatcher nodes_{server::EncodeRefusal};
};

// A peer that waits for its answer.
class Peer : public rpc::CallOrigin {
 public:
  explicit Peer(const rpc::Identity& identity) : identity_(identity) {}

  const rpc::Identity& peer() const override { return identity_; }
  const std::string& remote_address() const override { return address_; }
  bool gone() const override { return false; }
  size_t answer_bytes_max() const override { return size_t{20} << 20; }
  void Answer(Bytes frame, size_t) override { answer_.set_value(std::move(frame)); }
  Bytes EncodeRefusal(ByteView method, const Error& error) const override {
    return server::EncodeRefusal(method, error);
  }
  Bytes Await() { return answer_.get_future().get(); }

 private:
  const rpc::Identity identity_;
  const std::string address_ = "127.0.0.1:4711";
  std::promise<Bytes> answer_;
};

rpc::Identity IdentityOf(uint8_t role, bool node_listener) {
  if (role == 0xff) return {rpc::Role::kClient, "alice"};
  if (node_listener) return {rpc::Role::kNode, "node-2"};
  return {rpc::Role::kAdmin, "root"};
}

void Ask(Node& node, Rpc rpc, uint8_t role, ByteView arguments) {
  const server::AccessRow& row = server::RowOf(rpc);
  const bool of_nodes = row.listener == server::Listener::kNodes;
  const auto peer = std::make_shared<Peer>(IdentityOf(role, of_nodes));
  rpc::Message message;
  message.method = row.method;
  message.seqid = 7;
  (of_nodes ? node.nodes() : node.clients())
      .Serve(rpc::Call(peer, message, arguments.size()), arguments);
  const Bytes frame = peer->Await();
  const auto answer = rpc::ParseMessage(ByteView(frame).substr(rpc::kFrameHeadBytes));
  CHECK(answer && answer->type == rpc::MessageType::kReply && answer->seqid == 7);
  CHECK(answer->method == row.method);
}

// Seeds ---------------------------------------------------------------------------------------

template <Rpc kRpc>
Bytes RequestOf(const typename server::MethodOf<kRpc>::Request& request, uint8_t role = 0) {
  typename server::MethodOf<kRpc>::Arguments arguments;
  arguments.request = request;
  arguments.__isset.request = true;
  Bytes body;
  rpc::AppendEncoded(body, arguments);
  Bytes out;
  AppendU8(out, static_cast<uint8_t>(kRpc));
  AppendU8(out, role);
  AppendBigU16(out, static_cast<uint16_t>(body.size()));
  return out + body;
}

wire::Target TargetOf() {
  wire::Target target;
  target.__set_keyspace("ks");
  target.__set_deadline_ms(3'600'000);
  return target;
}

wire::PutRequest PutOf(const Bytes& key) {
  wire::PutRequest put;
  put.__set_target(TargetOf());
  put.__set_key(key);
  put.__set_value("a value");
  wire::RequestId id;
  id.__set_client(5);
  id.__set_sequence(1);
  put.__set_request_id(id);
  return put;
}

wire::TransactRequest TransactOf() {
  wire::Compare compare;
  compare.__set_kind(wire::CompareKind::VALUE);
  compare.__set_key("k");
  compare.__set_value("a value");
  wire::Compare range;
  range.__set_kind(wire::CompareKind::RANGE_EMPTY);
  range.__set_key("x");
  range.__set_end_key("y");
  wire::Op put;
  put.__set_kind(wire::OpKind::PUT);
  put.__set_key("k2");
  put.__set_value("v2");
  wire::Op add;
  add.__set_kind(wire::OpKind::ADD);
  add.__set_key("counter");
  add.__set_delta(-3);
  wire::TransactRequest transact;
  transact.__set_target(TargetOf());
  transact.__set_compares({compare, range});
  transact.__set_then_ops({put, add});
  transact.__set_else_reads({"k", "missing"});
  transact.__set_frees_space(true);
  return transact;
}

std::vector<Bytes> DataSeeds() {
  wire::GetRequest get;
  get.__set_target(TargetOf());
  get.__set_key("k");
  wire::MultiGetRequest many;
  many.__set_target(TargetOf());
  many.__set_keys({"k", "missing", ""});
  wire::ScanRequest scan;
  scan.__set_target(TargetOf());
  scan.__set_start_key("a");
  scan.__set_end_key("z");
  scan.__set_limit(1);
  scan.__set_keep_damaged(true);
  wire::DeleteRequest erase;
  erase.__set_target(TargetOf());
  erase.__set_key("k");
  wire::PutExpiringRequest expiring;
  expiring.__set_target(TargetOf());
  expiring.__set_ttl_ms(1);
  wire::HistoryRequest history;
  history.__set_target(TargetOf());
  history.__set_at_version(1);
  wire::HistoryExportRequest exported;
  exported.__set_target(TargetOf());
  exported.__set_slot(0);
  wire::HistoryImportRequest imported;
  imported.__set_target(TargetOf());
  imported.__set_versions({wire::KeyVersion()});
  imported.versions[0].__set_kind(wire::VersionKind::PUT);
  imported.versions[0].__set_version(9);
  wire::StageRequest stage = client::ToWire(state::StageRequest{"k", {{"v"}}, {8}});
  stage.__set_target(TargetOf());
  const Bytes put = RequestOf<Rpc::kPut>(PutOf("k"));
  return {put + RequestOf<Rpc::kGet>(get),
          put + RequestOf<Rpc::kMultiGet>(many),
          put + RequestOf<Rpc::kPut>(PutOf("l")) + RequestOf<Rpc::kScan>(scan),
          put + RequestOf<Rpc::kDeleteKey>(erase),
          put + RequestOf<Rpc::kTransact>(TransactOf()),
          RequestOf<Rpc::kStage>(stage),
          RequestOf<Rpc::kPutExpiring>(expiring) + RequestOf<Rpc::kHistory>(history),
          RequestOf<Rpc::kHistoryExport>(exported) + RequestOf<Rpc::kHistoryImport>(imported),
          RequestOf<Rpc::kGet>(get, 0xff)};
}

std::vector<Bytes> AdminSeeds() {
  wire::Keyspace keyspace;
  keyspace.__set_name("more");
  keyspace.__set_replicas(5);
  keyspace.__set_compression(wire::Compression::ZSTD);
  wire::KeyspaceCreateRequest create;
  create.__set_keyspace(keyspace);
  wire::KeyspaceDropRequest drop;
  drop.__set_name("more");
  wire::Grant grant;
  grant.__set_client("alice");
  grant.__set_keyspace("ks");
  grant.__set_access(wire::Access::WRITE);
  wire::GrantSetRequest set;
  set.__set_grant(grant);
  const Bytes created = RequestOf<Rpc::kKeyspaceCreate>(create);
  wire::KeyspaceFinishRequest finish;
  finish.__set_name("more");
  return {created + RequestOf<Rpc::kKeyspaceList>({}) + RequestOf<Rpc::kKeyspaceFinish>(finish) +
              RequestOf<Rpc::kKeyspaceDrop>(drop),
          RequestOf<Rpc::kGrantSet>(set) + RequestOf<Rpc::kGrantList>({}) +
              RequestOf<Rpc::kPut>(PutOf("k"), 0xff)};
}

std::vector<Bytes> InfoSeeds() {
  wire::HelloRequest hello;
  hello.__set_version_min(1);
  hello.__set_version_max(3);
  hello.__set_cluster_id(kClusterId);
  hello.__set_client_name("fuzz");
  wire::IdentifyRequest identify;
  identify.__set_cluster_id(kClusterId);
  identify.__set_node_id(2);
  wire::HeartbeatRequest beat;
  beat.__set_cluster_id(kClusterId);
  beat.__set_node_id(2);
  beat.__set_sequence(9);
  return {RequestOf<Rpc::kHello>(hello) + RequestOf<Rpc::kHealthCheck>({}) +
              RequestOf<Rpc::kClusterMap>({}) + RequestOf<Rpc::kStats>({}),
          RequestOf<Rpc::kIdentify>(identify) + RequestOf<Rpc::kHeartbeat>(beat)};
}

}  // namespace

void RunInput(ByteView input) {
  Node node;
  Reader reader(input);
  for (int i = 0; i < kRequestsMax; ++i) {
    const auto rpc = static_cast<Rpc>(reader.U8() % server::kRpcCount);
    const uint8_t role = reader.U8();
    const size_t size = reader.BigU16();
    if (!reader.ok()) break;
    Ask(node, rpc, role, reader.Take(std::min(size, reader.rest().size())));
  }
}

std::vector<Bytes> Seeds() {
  std::vector<Bytes> all = DataSeeds();
  for (const auto& more : {AdminSeeds(), InfoSeeds()}) {
    all.insert(all.end(), more.begin(), more.end());
  }
  return all;
}

}  // namespace metaring::fuzz
