// SPDX-License-Identifier: Apache-2.0
//
// TestNode: a node of a test: the server of kvnode/rpc with handlers over a real embedded form in
// memory, in this process. What it answers can be spoilt: refused, held, or forgotten after it was
// done. It can be killed, which breaks its connections, and started again on the same port with the
// same store. Several may share a store, as nodes that replicate it do (test_cluster.h).
#ifndef METARING_TESTS_UNIT_CLIENT_TEST_NODE_H_
#define METARING_TESTS_UNIT_CLIENT_TEST_NODE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/cluster_info.h"
#include "kvnode/client/embedded/embedded.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/rpc/handler.h"
#include "kvnode/rpc/server.h"
#include "tests/sim/sim_disk.h"
#include "tests/unit/rpc/held_port.h"

namespace metaring::client {

// What becomes of a request.
struct Spoil {
  enum class How {
    kNot,
    kRefuse,  // with `error`; nothing is done
    kHold,    // nothing is done; it is not answered until the node is killed
    kForget,  // it is done; it is not answered until the node is killed
    kLose,  // it is done; then the node has lost the request, which Thrift calls an internal error
  };
  How how = How::kNot;
  Error error{};
  std::chrono::milliseconds retry_after{0};
};

// Thread-safe, but for Kill and Start.
class TestNode {
 public:
  struct Options {
    std::string cluster_id = "0123456789abcdef0123456789abcdef";
    std::optional<rpc::TlsOptions> tls;  // without: plain text
    int32_t version = 1;                 // that `hello` answers
    int64_t node_id = 1;
    Embedded* store = nullptr;  // that outlives the node; null: its own
  };
  // What a request wants to read or write.
  struct Wanted {
    std::string method;
    KeyspaceInfo keyspace;
    std::optional<ReadMode> read_mode;
    std::vector<Bytes> keys;
    std::optional<std::vector<SlotId>> slots;  // of a scan that names some
  };

  TestNode() : TestNode(Options{}) {}
  explicit TestNode(const Options& options);
  ~TestNode();
  TestNode(const TestNode&) = delete;
  TestNode& operator=(const TestNode&) = delete;

  void Start();
  void Kill();
  // From now on `hello` is held, or is answered again.
  void HoldGreetings(bool holds) { holds_greetings_ = holds; }
  uint16_t port() const { return port_.number(); }
  Endpoint endpoint() const { return {"127.0.0.1", port()}; }
  Embedded& store() { return options_.store != nullptr ? *options_.store : *store_; }
  // Kv of a keyspace, without the network.
  std::unique_ptr<Kv> Open(const std::string& keyspace);

  // Asked for each request but hello, with its method. None: nothing is spoilt.
  void SpoilBy(std::function<Spoil(const std::string& method)> spoil);
  // Spoils the next `count` requests of one method.
  void SpoilNext(const std::string& method, int count, const Spoil& spoil);
  // Asked for each request of a keyspace: an error is its answer. None: all are served.
  void AdmitBy(std::function<Status(const Wanted& wanted)> admit);
  // The map that it answers with, instead of one that is of little use.
  void SetMap(const ClusterMap& map);
  // Waits until so many requests are held or forgotten.
  void AwaitKept(size_t count);
  // How many requests of a method have come.
  int Count(const std::string& method) const;
  // The last deadline that a request of a keyspace has named.
  std::chrono::milliseconds LastDeadline() const;

 private:
  template <typename MethodOf, typename Serve>
  void Add(const MethodOf& method, Serve serve);
  void AddReads();
  void AddWrites();
  void AddHello();
  void AddAdmin();
  void AddCluster();
  Spoil Judge(const std::string& method);
  void Keep(rpc::Call call);
  // The keyspace of a request that wants these keys.
  Result<std::unique_ptr<EncodedKv>> KvOf(const char* method, wire::Target&& raw,
                                          std::vector<Bytes> keys,
                                          std::optional<std::vector<SlotId>> slots = std::nullopt);
  Result<ScanPage> ScanSlots(EncodedKv& kv, ScanRequest request, const std::vector<SlotId>& slots,
                             const KeyspaceInfo& keyspace);
  Result<wire::ScanReply> ServeScan(wire::ScanRequest&& request);

  const Options options_;
  const SystemClock clock_;
  sim::SimDisk disk_;
  std::unique_ptr<Embedded> store_;
  rpc::Dispatcher dispatcher_;
  const rpc::HeldPort port_;
  std::atomic<bool> holds_greetings_{false};
  std::unique_ptr<rpc::Server> server_;

  mutable Mutex mutex_;
  CondVar kept_more_;
  std::function<Spoil(const std::string&)> spoil_ GUARDED_BY(mutex_);
  std::function<Status(const Wanted&)> admit_ GUARDED_BY(mutex_);
  std::optional<ClusterMap> map_ GUARDED_BY(mutex_);
  std::vector<rpc::Call> kept_ GUARDED_BY(mutex_);
  std::map<std::string, int> counts_ GUARDED_BY(mutex_);
  std::map<std::string, std::map<std::string, Grant>> grants_ GUARDED_BY(mutex_);
  std::chrono::milliseconds last_deadline_ GUARDED_BY(mutex_){0};
};

// Of a client of these nodes, in plain text, that waits little between attempts.
RemoteOptions ClientOptions(const std::vector<Endpoint>& endpoints);

}  // namespace metaring::client

#endif  // METARING_TESTS_UNIT_CLIENT_TEST_NODE_H_
