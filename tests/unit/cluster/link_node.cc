// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/cluster/link_node.h"

#include <Node.h>
#include <fmt/format.h>

#include <Node.tcc>
#include <kv_types.tcc>
#include <node_types.tcc>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/client/wire/wire.h"
#include "tests/unit/cluster/messages.h"

namespace metaring::cluster {
namespace {

template <typename ResultStruct, typename Reply>
void Answer(rpc::Call& call, Result<Reply> reply) {
  ResultStruct result;
  if (reply) {
    result.success = *std::move(reply);
    result.__isset.success = true;
  } else {
    result.error = client::ToWire(reply.error());
    result.__isset.error = true;
  }
  call.Reply(result);
}

}  // namespace

TestLoop::TestLoop() : thread_([this] { Work(); }) {}

TestLoop::~TestLoop() {
  {
    const MutexLock lock(mutex_);
    ended_ = true;
    more_.NotifyAll();
  }
  thread_.join();
}

void TestLoop::Post(std::function<void()> task) {
  const MutexLock lock(mutex_);
  tasks_.push_back(std::move(task));
  more_.NotifyAll();
}

void TestLoop::Run(const std::function<void()>& task) {
  Mutex mutex;
  CondVar done;
  bool ended = false;
  Post([&] {
    task();
    const MutexLock lock(mutex);
    ended = true;
    done.NotifyAll();
  });
  const MutexLock lock(mutex);
  while (!ended) done.Wait(mutex);
}

void TestLoop::Work() {
  while (true) {
    std::function<void()> task;
    {
      const MutexLock lock(mutex_);
      while (tasks_.empty() && !ended_) more_.Wait(mutex_);
      if (ended_) return;
      task = std::move(tasks_.front());
      tasks_.pop_front();
    }
    task();
  }
}

void Diary::Write(std::string line) {
  const MutexLock lock(mutex_);
  lines_.push_back(std::move(line));
  more_.NotifyAll();
}

std::vector<std::string> Diary::Await(size_t count) {
  const MutexLock lock(mutex_);
  while (lines_.size() < count) more_.Wait(mutex_);
  return lines_;
}

std::vector<std::string> Diary::lines() {
  const MutexLock lock(mutex_);
  return lines_;
}

LinkNode::LinkNode(const rpc::Pki& pki, uint64_t id, const std::string& certificate)
    : says_id(id),
      pki_(pki),
      id_(id),
      certificate_(certificate),
      dispatcher_([](ByteView, const Error&) { return Bytes(); }) {
  inbox.emplace(
      PeerInboxOptions{kClusterId, id_},
      PeerInbox::Parts{clock_, map, presence, settings,
                       [this](auto task) { loop.Post(std::move(task)); },
                       [this](NodeId from, strong::PeerMessage&& message) {
                         messages.Write(fmt::format("from {}: {}", from.value(), Text(message)));
                       }});
  dispatcher_.Add<wire::Node_identify_args>("identify", [this](rpc::Call call, auto&) {
    wire::IdentifyReply reply;
    reply.__set_cluster_id(says_cluster);
    reply.__set_node_id(static_cast<int64_t>(says_id));
    reply.__set_node_name(fmt::format("node-{}", says_id));
    if (says_lease_ms != 0) reply.__set_lease_ms(says_lease_ms);
    Answer<wire::Node_identify_result>(call, Result<wire::IdentifyReply>(std::move(reply)));
  });
  dispatcher_.Add<wire::Node_heartbeat_args>("heartbeat", [this](rpc::Call call, auto& arguments) {
    Answer<wire::Node_heartbeat_result>(call, inbox->Heartbeat(call.peer(), arguments.request));
  });
  dispatcher_.Add<wire::Node_fetch_map_args>("fetch_map", [this](rpc::Call call, auto& arguments) {
    Result<wire::FetchMapReply> reply = inbox->FetchMap(arguments.request);
    if (reply && falsify_map) falsify_map(reply->cluster_map);
    Answer<wire::Node_fetch_map_result>(call, std::move(reply));
  });
  dispatcher_.Add<wire::Node_deliver_args>("deliver", [this](rpc::Call call, auto& arguments) {
    const Status refused = refuse ? refuse() : Status();
    if (!refused) {
      return Answer<wire::Node_deliver_result>(call,
                                               Result<wire::DeliverReply>(Fail(refused.error())));
    }
    Answer<wire::Node_deliver_result>(call,
                                      inbox->Deliver(call.peer(), std::move(arguments.request)));
  });
  threads_.Start("peers", 1);
  Start();
}

LinkNode::~LinkNode() {
  DropLinks();
  Stop();
  threads_.Stop();
  loop.Run([] {});  // what was posted before, to the inbox
}

void LinkNode::Start() {
  rpc::ServerOptions options;
  options.port = port();
  options.tls = pki_.OptionsOf(certificate_);
  server_ = std::make_unique<rpc::Server>(options, dispatcher_);
  CHECK(server_->Start());
}

void LinkNode::Stop() {
  if (server_ == nullptr) return;
  server_->Stop(std::chrono::milliseconds(0));
  server_.reset();
}

void LinkNode::SetMap(placement::ClusterMap to) {
  CHECK(placement::ValidateMap(to));
  CHECK(map.Publish({std::move(to), {}}));
}

void LinkNode::MakeLinks(PeerLinksOptions options) {
  options.cluster_id = kClusterId;
  options.self = id_;
  options.tls = pki_.ClientContext(certificate_);
  options.pause_min = std::chrono::milliseconds(1);
  options.pause_max = std::chrono::milliseconds(20);
  // So long that no machine is that slow: nothing here ends by a deadline.
  options.answer_deadline = options.probe_deadline = options.connect_deadline =
      std::chrono::minutes(5);
  loop.Run([&] {
    links = std::make_unique<PeerLinks>(
        options, PeerLinks::Parts{threads_, clock_, map, presence, *this,
                                  [this](auto task) { loop.Post(std::move(task)); }});
  });
}

void LinkNode::DropLinks() {
  loop.Run([this] { links.reset(); });
}

void LinkNode::Reachable(NodeId peer, bool reachable) {
  events.Write(fmt::format("{} {}", peer.value(), reachable ? "reachable" : "unreachable"));
}

void LinkNode::Writable(NodeId peer) {
  events.Write(fmt::format("{} writable", peer.value()));
}

placement::ClusterMap MapOf(const std::vector<LinkNode*>& nodes, int64_t epoch) {
  placement::ClusterMap map;
  map.cluster_id = kClusterId;
  map.epoch = epoch;
  for (const PeerAddress& peer : AddressesOf(nodes)) {
    placement::ClusterNode& node = map.nodes.emplace_back();
    node.id = peer.node;
    node.name = peer.name;
    node.address = node.peer_address = peer.address;
  }
  return map;
}

std::vector<PeerAddress> AddressesOf(const std::vector<LinkNode*>& nodes) {
  std::vector<PeerAddress> addresses;
  for (const LinkNode* node : nodes) {
    addresses.push_back({node->id(), fmt::format("node-{}", node->id().value()),
                         fmt::format("127.0.0.1:{}", node->port())});
  }
  return addresses;
}

}  // namespace metaring::cluster
