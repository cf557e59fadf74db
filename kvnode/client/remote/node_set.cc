// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/node_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <random>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/logging.h"
#include "kvnode/client/remote/certificate_files.h"
#include "kvnode/client/wire/methods.h"
#include "kvnode/client/wire/wire.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/rpc/codec.h"

namespace metaring::client {
namespace {

// How long others are asked first, after one failure in a row; it doubles with each, up to
// kFailuresMax of them.
constexpr std::chrono::milliseconds kDownMin{50};
constexpr unsigned kFailuresMax = 6;
// Of an attempt that leaves time for others: less is not worth it.
constexpr std::chrono::seconds kAttemptMin{2};

uint64_t RandomSeed() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

// What a refused greeting means for the calls that wait for it: they were not sent, so it is never
// what would leave their outcome open, nor is it their own fault.
Error GreetingRefused(Error error) {
  switch (error.code) {
    case ErrorCode::kPermissionDenied:
      error.message += ": this is the peer port; clients must connect to listen.clients";
      break;
    case ErrorCode::kBusy:
    case ErrorCode::kUnsupported:
    case ErrorCode::kFormatMismatch:
      break;
    case ErrorCode::kInvalidArgument:  // it does not understand the question
      error.code = ErrorCode::kUnsupported;
      break;
    default:
      error.code = ErrorCode::kUnavailable;
  }
  return error;
}

}  // namespace

struct NodeSet::Waiting {
  std::shared_ptr<rpc::Delay> delay;
};

NodeSet::NodeSet(NodeSetOptions options)
    : options_(std::move(options)), random_(RandomSeed()), cluster_id_(options_.cluster_id) {}

Result<std::unique_ptr<NodeSet>> NodeSet::Open(NodeSetOptions options) {
  if (options.endpoints.empty() && options.get_node_list) {
    ASSIGN_OR_RETURN(options.endpoints, options.get_node_list());
  }
  if (options.endpoints.empty())
    return Fail(ErrorCode::kInvalidArgument, "no endpoints are configured");
  if (options.channels_per_node == 0 || options.io_threads == 0) {
    return Fail(ErrorCode::kInvalidArgument, "channels_per_node and io_threads must be at least 1");
  }
  if (!options.tls && !options.allow_insecure_plain_text) {
    return Fail(ErrorCode::kInvalidArgument,
                "no TLS certificates are configured, and insecure plain text is not enabled");
  }
  auto nodes = std::unique_ptr<NodeSet>(new NodeSet(std::move(options)));
  nodes->threads_.Start("metaring-io", nodes->options_.io_threads);
  std::optional<rpc::TlsOptions> renewable = RenewableFiles(nodes->options_.tls);
  std::string stamp = renewable ? StampOfFiles(*renewable) : "";
  std::shared_ptr<const rpc::TlsContext> certificates = nodes->options_.loaded_tls;
  if (certificates == nullptr) {
    ASSIGN_OR_RETURN(certificates, nodes->LoadCertificates());
  }
  {
    const MutexLock lock(nodes->mutex_);
    nodes->renewable_ = std::move(renewable);
    nodes->certificates_stamp_ = std::move(stamp);
    nodes->certificates_ = std::move(certificates);
  }
  nodes->SetSeeds(nodes->options_.endpoints);
  if (nodes->options_.get_node_list) {
    nodes->finder_ = std::make_unique<NodeFinder>(
        nodes->options_.get_node_list,
        [set = nodes.get()](const std::vector<Endpoint>& seeds) { set->SetSeeds(seeds); });
    nodes->finder_->Want();
  }
  return nodes;
}

NodeSet::~NodeSet() {
  if (finder_) finder_->Stop();
  Close();
  threads_.Stop();
}

void NodeSet::Close() {
  const MutexLock lock(mutex_);
  closed_ = true;
  for (auto& [number, node] : nodes_) Retire(node);
  for (const auto& waiting : waiting_) waiting->delay->Cut();
  for (const auto& retired : retired_) {
    if (const auto channel = retired.lock(); channel != nullptr) channel->Close();
  }
}

Result<std::shared_ptr<const rpc::TlsContext>> NodeSet::LoadCertificates() const {
  if (!options_.tls) return std::shared_ptr<const rpc::TlsContext>();
  ASSIGN_OR_RETURN(std::shared_ptr<const rpc::TlsContext> loaded,
                   rpc::TlsContext::ForClient(*options_.tls));
  return loaded;
}

Status NodeSet::ReloadCertificates() {
  ASSIGN_OR_RETURN(auto certificates, LoadCertificates());
  const MutexLock lock(mutex_);
  certificates_ = std::move(certificates);
  for (auto& [number, node] : nodes_) Retire(node);
  return {};
}

void NodeSet::NoteMountOn(const std::string& directory) {
  const MutexLock lock(mutex_);
  if (renewable_ && AnyFileIsBelow(*renewable_, directory)) renewable_.reset();
}

// Costs a few stat calls, and only while a node has no connection. Files that do not load, perhaps
// because only some are renewed yet, are tried again after their next change.
void NodeSet::RenewCertificates(Node& node) {
  if (!renewable_) return;
  if (std::string stamp = StampOfFiles(*renewable_); stamp != certificates_stamp_) {
    certificates_stamp_ = std::move(stamp);
    if (auto loaded = rpc::TlsContext::ForClient(*renewable_)) {
      certificates_ = *std::move(loaded);
      LogInfo("client", "loaded the renewed certificates");
    } else {
      LogWarn("client", "keeping the previous certificates: {}", loaded.error().message);
    }
  }
  if (node.certificates != certificates_) Retire(node);
}

void NodeSet::Retire(Node& node) {
  std::erase_if(retired_, [](const auto& each) { return each.expired(); });
  retired_.insert(retired_.end(), node.channels.begin(), node.channels.end());
  // An idle one goes when nobody holds it.
  node.channels.clear();
}

void NodeSet::MakeChannels(size_t number, Node& node) {
  rpc::ChannelOptions to;
  to.host = node.endpoint.host;
  to.port = node.endpoint.port;
  to.tls = node.certificates = certificates_;
  to.allow_insecure_plain_text = options_.allow_insecure_plain_text;
  to.server_name =
      options_.server_name.empty() ? node.endpoint.certificate_name : options_.server_name;
  to.connect_deadline = options_.connect_deadline;
  to.silence_max = options_.silence_max;
  to.backoff_max = options_.retry.backoff_max;
  to.greeting = rpc::Greeting{
      kHello.name, [this] { return MakeHello(); },
      [this, number](const Result<ByteView>& reply) { return AcceptHello(number, reply); }};
  for (unsigned i = 0; i < options_.channels_per_node; ++i) {
    node.channels.push_back(std::make_shared<rpc::Channel>(threads_, to));
  }
}

// The first that is not busy, else the one with the least to do.
const std::shared_ptr<rpc::Channel>& NodeSet::ChannelOf(const Node& node) const {
  size_t best = 0;
  size_t least = std::numeric_limits<size_t>::max();
  for (size_t i = 0; i < node.channels.size() && least >= options_.calls_per_channel; ++i) {
    const size_t load = node.channels[i]->load();
    if (load < least) best = i;
    least = std::min(least, load);
  }
  return node.channels[best];
}

// --- which node ----------------------------------------------------------------------------------

bool NodeSet::Node::IsSilent() const {
  return std::any_of(channels.begin(), channels.end(),
                     [](const auto& each) { return each->silent(); });
}

bool NodeSet::Suits(size_t node, const Wish& wish, TimePoint now) const {
  const auto found = nodes_.find(node);
  if (found == nodes_.end()) return false;
  if (found->second.IsDown(now)) return false;
  return std::find(wish.tried.begin(), wish.tried.end(), node) == wish.tried.end();
}

std::optional<size_t> NodeSet::Wished(const Wish& wish, TimePoint now) const {
  if (wish.first && Suits(*wish.first, wish, now)) return wish.first;
  for (const NodeId id : wish.then) {
    const auto known = by_id_.find(id);
    if (known != by_id_.end() && Suits(known->second, wish, now)) return known->second;
  }
  return std::nullopt;
}

bool NodeSet::IsCalled(size_t node, NodeId id) const {
  const auto known = by_id_.find(id);
  return known != by_id_.end() && known->second == node;
}

size_t NodeSet::Anybody(const Wish& wish, TimePoint now) const {
  std::optional<size_t> heard;
  auto node = nodes_.find(preferred_);
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (!node->second.IsSilent()) {
      if (wish.tried.empty() || Suits(node->first, wish, now)) return node->first;
      heard = heard.value_or(node->first);
    }
    if (++node == nodes_.end()) node = nodes_.begin();
  }
  return heard.value_or(preferred_);
}

// The clock is only looked at when it counts.
NodeSet::TimePoint NodeSet::NowIfAnyIsDown() const {
  return down_count_.load(std::memory_order_relaxed) == 0 ? TimePoint()
                                                          : std::chrono::steady_clock::now();
}

NodeSet::Pick NodeSet::PickChannel(const Wish& wish) {
  const TimePoint now = NowIfAnyIsDown();
  const MutexLock lock(mutex_);
  if (closed_) return {};
  const std::optional<size_t> wished = Wished(wish, now);
  const size_t node = wished ? *wished : Anybody(wish, now);
  bool first_choice = wished && wish.first == node;
  if (wished && !wish.first) first_choice = IsCalled(node, wish.then.front());
  Node& picked = nodes_.at(node);
  if (picked.channels.empty() || !ChannelOf(picked)->connected()) RenewCertificates(picked);
  if (picked.channels.empty()) MakeChannels(node, picked);
  return {ChannelOf(picked), node, first_choice};
}

std::optional<size_t> NodeSet::Choose(const Wish& wish) const {
  const TimePoint now = NowIfAnyIsDown();
  const MutexLock lock(mutex_);
  return Wished(wish, now);
}

size_t NodeSet::Add(const Endpoint& endpoint) {
  const auto [known, is_new] = by_address_.emplace(endpoint.ToString(), next_number_);
  if (is_new) nodes_[next_number_++].endpoint = endpoint;
  node_count_ = nodes_.size();
  return known->second;
}

void NodeSet::Forget(Nodes::iterator node) {
  const auto& [number, gone] = *node;
  if (preferred_ == number) TurnFrom(number);
  if (gone.failures > 0) --down_count_;
  by_address_.erase(gone.endpoint.ToString());
  std::erase_if(by_id_, [number = number](const auto& each) { return each.second == number; });
  Retire(node->second);
  nodes_.erase(node);
  node_count_ = nodes_.size();
}

std::optional<size_t> NodeSet::Ask(const std::string& address) {
  const Result<Endpoint> endpoint = ParseEndpoint(address);
  if (!endpoint) return std::nullopt;
  const MutexLock lock(mutex_);
  if (const auto known = by_address_.find(endpoint->ToString()); known != by_address_.end()) {
    return known->second;
  }
  const auto named = std::count_if(nodes_.begin(), nodes_.end(), [](const auto& each) {
    return !each.second.is_seed && !each.second.is_member;
  });
  if (static_cast<size_t>(named) >= kNamedNodesMax) return std::nullopt;
  return Add(*endpoint);
}

void NodeSet::SetSeeds(const std::vector<Endpoint>& seeds) {
  const MutexLock lock(mutex_);
  if (closed_) return;
  bool any_gone = false;
  std::set<size_t> numbers;
  for (const Endpoint& seed : seeds) numbers.insert(Add(seed));
  for (auto node = nodes_.begin(); node != nodes_.end();) {
    const auto next = std::next(node);
    const bool is_seed = numbers.contains(node->first);
    // A member that was met there is asked where the map has it from now on.
    if (node->second.is_seed && !is_seed) {
      Forget(node);
      any_gone = true;
    } else {
      node->second.is_seed = is_seed;
    }
    node = next;
  }
  if (any_gone) TakeMembers();
}

std::vector<Endpoint> NodeSet::seeds() const {
  const MutexLock lock(mutex_);
  std::vector<Endpoint> seeds;
  for (const auto& [number, node] : nodes_) {
    if (node.is_seed) seeds.push_back(node.endpoint);
  }
  return seeds;
}

void NodeSet::SetMembers(const std::vector<Member>& members) {
  const MutexLock lock(mutex_);
  if (closed_) return;
  members_ = members;
  TakeMembers();
}

void NodeSet::TakeMembers() {
  if (members_.empty()) return;
  for (auto& [number, node] : nodes_) node.is_member = false;
  for (const Member& member : members_) {
    const auto met = by_id_.find(member.id);
    // Where it was met it is asked, unless nothing is heard of it there any more.
    const bool there = met != by_id_.end() && nodes_.at(met->second).failures < kFailuresMax;
    const size_t number = there ? met->second : Add(member.endpoint);
    Node& node = nodes_.at(number);
    node.is_member = true;
    node.id = member.id;
    by_id_[member.id] = number;
  }
  for (auto node = nodes_.begin(); node != nodes_.end();) {
    const auto next = std::next(node);
    if (!node->second.is_seed && !node->second.is_member) Forget(node);
    node = next;
  }
}

std::optional<size_t> NodeSet::Find(NodeId id) const {
  const MutexLock lock(mutex_);
  const auto known = by_id_.find(id);
  if (known == by_id_.end()) return std::nullopt;
  return known->second;
}

void NodeSet::TurnFrom(size_t node) {
  if (preferred_ != node) return;
  const auto next = nodes_.upper_bound(node);
  preferred_ = next == nodes_.end() ? nodes_.begin()->first : next->first;
}

void NodeSet::Avoid(size_t node) {
  if (finder_) finder_->Want();
  const MutexLock lock(mutex_);
  TurnFrom(node);
}

void NodeSet::NoteDown(size_t node) {
  if (finder_) finder_->Want();
  const TimePoint now = std::chrono::steady_clock::now();
  const MutexLock lock(mutex_);
  TurnFrom(node);
  const auto found = nodes_.find(node);
  if (found == nodes_.end()) return;
  Node& down = found->second;
  // Those that were on their way when it went down are one failure.
  if (down.failures > 0 && now < down.down_until) return;
  if (down.failures == 0) ++down_count_;
  down.failures = std::min(down.failures + 1, kFailuresMax);
  down.down_until = now + kDownMin * (1U << down.failures);
}

bool NodeSet::IsDown(size_t node) const {
  const TimePoint now = NowIfAnyIsDown();
  const MutexLock lock(mutex_);
  const auto found = nodes_.find(node);
  return found != nodes_.end() && found->second.IsDown(now);
}

void NodeSet::NoteAnswer(size_t node) {
  if (silent_.load(std::memory_order_relaxed) && silent_.exchange(false)) {
    LogWarn("client", "the cluster is reachable again");
  }
  NoteUp(node);
}

void NodeSet::NoteUp(size_t node) {
  if (down_count_.load(std::memory_order_relaxed) == 0) return;
  const MutexLock lock(mutex_);
  const auto found = nodes_.find(node);
  if (found == nodes_.end() || found->second.failures == 0) return;
  found->second.failures = 0;
  --down_count_;
}

// --- how long ------------------------------------------------------------------------------------

NodeSet::TimePoint NodeSet::EndOf(TimePoint deadline) const {
  return std::min(deadline, TimePoint(TimePoint::duration(latest_)));
}

NodeSet::TimePoint NodeSet::AttemptEndOf(TimePoint deadline, TimePoint now,
                                         bool leaves_others) const {
  TimePoint end = EndOf(deadline);
  const std::chrono::milliseconds max = attempt_max();
  if (max.count() > 0) end = std::min(end, now + max);
  if (!leaves_others || size() == 1) return end;
  return std::min(end, now + std::max<TimePoint::duration>((end - now) / 3, kAttemptMin));
}

std::shared_ptr<rpc::Delay> NodeSet::StartDelay(std::chrono::nanoseconds wait,
                                                std::function<void()> ended) {
  auto waiting = std::make_shared<Waiting>();
  const MutexLock lock(mutex_);
  if (closed_) wait = std::chrono::nanoseconds(0);
  // Its end waits for the mutex until it is noted.
  waiting->delay = rpc::Delay::Start(threads_, wait, [this, waiting, ended = std::move(ended)] {
    {
      const MutexLock end_lock(mutex_);
      waiting_.erase(waiting);
    }
    ended();
  });
  waiting_.insert(waiting);
  return waiting->delay;
}

Retry::Verdict NodeSet::Judge(Retry& retry, const Failure& failure, std::optional<size_t> round) {
  const TimePoint now = std::chrono::steady_clock::now();
  Retry::Verdict verdict;
  {
    const MutexLock lock(mutex_);
    verdict = retry.After(failure, now, nodes_.size(), random_, round);
    if (verdict.again && closed_) return {false, {}, retry.Final(failure.error)};
  }
  if (verdict.again) retries_.fetch_add(1, std::memory_order_relaxed);
  const std::chrono::milliseconds max = attempt_max();
  const bool lasts = verdict.again && max.count() > 0 && now - retry.began() >= max;
  if (lasts && !silent_.exchange(true)) {
    LogWarn("client", "the cluster is not responding, still trying: {}", failure.error.message);
  }
  return verdict;
}

// --- hello ---------------------------------------------------------------------------------------

Bytes NodeSet::MakeHello() const {
  wire::Kv_hello_args arguments;
  arguments.request.__set_version_min(kProtocolVersionMin);
  arguments.request.__set_version_max(kProtocolVersion);
  arguments.request.__set_client_name(options_.client_name);
  std::string cluster_id;
  {
    const MutexLock lock(mutex_);
    cluster_id = cluster_id_;
  }
  if (!cluster_id.empty()) arguments.request.__set_cluster_id(cluster_id);
  Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, kHello.name, 0);
  rpc::AppendEncoded(frame, arguments);
  return frame;
}

Status NodeSet::AcceptHello(size_t node, const Result<ByteView>& reply) {
  if (!reply) return Fail(GreetingRefused(reply.error()));
  rpc::Decoded<wire::Kv_hello_result> result(*reply);
  if (!result.status() || !(result->__isset.error || result->__isset.success)) {
    return Fail(ErrorCode::kFormatMismatch, "the server at this address is not a Metaring node");
  }
  if (result->__isset.error) return Fail(GreetingRefused(FromWire(std::move(result->error)).error));
  wire::HelloReply& said = result->success;
  if (said.version < kProtocolVersionMin || said.version > kProtocolVersion) {
    return Fail(
        ErrorCode::kUnsupported,
        fmt::format("the node requires protocol version {}, which this client does not support",
                    said.version));
  }
  const MutexLock lock(mutex_);
  if (!cluster_id_.empty() && said.cluster_id != cluster_id_) {
    if (said.cluster_id.empty()) {
      return Fail(ErrorCode::kUnavailable,
                  "the node has not joined a cluster yet; run `kvctl cluster add`");
    }
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the node belongs to cluster {}, not {}", Escaped(said.cluster_id),
                            Escaped(cluster_id_)));
  }
  cluster_id_ = said.cluster_id;
  if (const auto met = nodes_.find(node); met != nodes_.end() && said.node_id > 0) {
    met->second.id = NodeId(static_cast<uint64_t>(said.node_id));
    by_id_[*met->second.id] = node;
  }
  hello_ = NodeHello{std::move(said.cluster_id),
                     said.node_id,
                     std::move(said.node_name),
                     std::move(said.software),
                     std::move(said.peer_name),
                     std::move(said.peer_role),
                     placement::ClusterVersionOf(said.cluster_version_max)};
  return {};
}

std::optional<NodeHello> NodeSet::hello() const {
  const MutexLock lock(mutex_);
  return hello_;
}

}  // namespace metaring::client
