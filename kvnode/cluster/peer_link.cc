// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/peer_link.h"

#include <Node.h>
#include <fmt/format.h>

#include <Node.tcc>
#include <algorithm>
#include <kv_types.tcc>
#include <node_types.tcc>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/peer_call.h"

namespace metaring::cluster {
namespace {

constexpr int32_t kVersion = 1;
// An answer says no more than that the message was taken, and stands for all before it on the same
// connection. So few are asked for: after so long, or so many bytes.
constexpr std::chrono::milliseconds kAnswerEvery{100};
// In a large cluster most pairs exchange single small messages, whose answers would double the
// cost.
constexpr std::chrono::milliseconds kAnswerSparseEvery{5'000};
constexpr uint64_t kSparseBytesMax = 16 << 10;
// Many connections are opened at once there, and a handshake that is given up is wasted work.
constexpr int kPatienceInLargeCluster = 10;
constexpr uint64_t kToldPart = 16;  // of queue_bytes_max
// A tenth of a lease at 20 Mbit/s.
constexpr uint64_t kBacklogBytes = 256 << 10;

using Clock = std::chrono::steady_clock;

rpc::Channel::TimePoint In(std::chrono::milliseconds time) {
  return Clock::now() + time;
}

template <typename Arguments>
Bytes CallFrame(ByteView method, const Arguments& arguments) {
  Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, method, 0);
  rpc::AppendEncoded(frame, arguments);
  return frame;
}

// Whom the other side says that it is.
Status CheckIdentity(const wire::IdentifyReply& reply, const std::string& cluster_id,
                     int64_t lease_ms, const PeerAddress& meant) {
  if (reply.cluster_id != cluster_id) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the node at {} belongs to cluster {}, not {}", meant.address,
                            Escaped(reply.cluster_id), cluster_id));
  }
  // Over plain text, the name of an UnknownPeer is not known.
  const bool has_name = meant.name.empty() || reply.node_name == meant.name;
  if (reply.node_id != static_cast<int64_t>(meant.node.value()) || !has_name) {
    return Fail(
        ErrorCode::kFormatMismatch,
        fmt::format("the node at {} is node {} \"{}\", not {} \"{}\"", meant.address, reply.node_id,
                    Escaped(reply.node_name), meant.node.value(), meant.name));
  }
  if (lease_ms != 0 && reply.__isset.lease_ms && reply.lease_ms != lease_ms) {
    return Fail(
        ErrorCode::kFormatMismatch,
        fmt::format(
            "node {} uses leases of {} ms and this node uses {} ms, which could allow two leaders",
            meant.node.value(), reply.lease_ms, lease_ms));
  }
  return {};
}

// What came of fetch_map: nothing when the other side has no newer map.
Result<std::optional<ClusterState>> FetchedMap(const Result<ByteView>& raw,
                                               const std::string& cluster_id, int64_t have_epoch) {
  ASSIGN_OR_RETURN(auto reply, ReplyOf<wire::Node_fetch_map_result>(raw));
  if (!reply.__isset.cluster_map) return std::nullopt;
  ASSIGN_OR_RETURN(ClusterState state, FromWire(std::move(reply)));
  const placement::ClusterMap& map = state.map;
  if (map.cluster_id != cluster_id) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the peer sent the map of cluster {}, not {}", Escaped(map.cluster_id),
                            cluster_id));
  }
  if (map.epoch <= have_epoch) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the peer sent map epoch {}, but an epoch above {} was requested",
                            map.epoch, have_epoch));
  }
  RETURN_IF_ERROR(placement::ValidateMap(map));
  return std::optional(std::move(state));
}

}  // namespace

// -------------------------------------------------------------------------------------------------
// Flow

Status PeerLink::Flow::CheckVersion() const {
  const uint32_t supported = version_max;
  if (supported == 0 || supported >= placement::kClusterVersionMax) return {};
  const auto view = parts.map.Get();
  if (view == nullptr || supported >= view->map().version) return {};
  return CheckNodeVersion(view->map(), supported, fmt::format("node {}", node.value()));
}

void PeerLink::Flow::Sent(uint64_t sent) {
  if (bytes.fetch_add(sent) + sent < bytes_max) return;
  full = true;
  // Answers may have come before that was said, and said nothing.
  if (bytes <= bytes_max / 2) full = false;
}

void PeerLink::Flow::Heard(int64_t map_epoch) const {
  parts.presence.Heard(node, parts.clock.MonotonicNanos(), std::max<int64_t>(map_epoch, 0));
}

void PeerLink::Flow::Said(wire::HeartbeatReply&& reply, int64_t sent_ns) const {
  Heard(reply.map_epoch);
  if (reply.__isset.silent) {
    std::vector<NodeId> silent;
    silent.reserve(reply.silent.size());
    for (const int64_t id : reply.silent) silent.emplace_back(static_cast<uint64_t>(id));
    parts.presence.ToldSilent(silent);
  }
  parts.presence.Said(node,
                      StatementOf(reply.clock_ms, std::move(reply.settings), parts.clock, sent_ns));
}

template <typename Step>
void PeerLink::Flow::OnLoop(Step step) const {
  parts.post([weak = link, step = std::move(step)] {
    if (const std::shared_ptr<PeerLink> here = weak.lock()) step(*here);
  });
}

// What was told and not answered may be lost. If there was nothing, the node may still be gone,
// which others wait to hear: it is asked for a sign of life.
void PeerLink::Flow::Broken(const Error& why) const {
  if (bytes == 0) return OnLoop([](PeerLink& here) { here.Beat(); });
  OnLoop([why](PeerLink& here) { here.Lost(here.generation_, why); });
}

void PeerLink::Flow::Ended(uint64_t generation, uint64_t sent,
                           const Result<wire::DeliverReply>& reply) {
  const uint64_t left = bytes.fetch_sub(sent) - sent;
  if (left <= bytes_max / 2 && full.exchange(false)) {
    OnLoop([](PeerLink& here) { here.parts_.events.Writable(here.address_.node); });
  }
  if (reply) {
    delivered = true;
    return Heard(reply->map_epoch);
  }
  OnLoop([generation, why = reply.error()](PeerLink& here) { here.Lost(generation, why); });
}

// -------------------------------------------------------------------------------------------------
// PeerLink

PeerLink::PeerLink(const PeerLinksOptions& options, const PeerLinks::Parts& parts,
                   PeerLinksCounters& counters, PeerAddress address, client::Endpoint endpoint)
    : options_(options),
      parts_(parts),
      counters_(counters),
      address_(std::move(address)),
      endpoint_(std::move(endpoint)),
      random_(options.seed ^ address_.node.value()) {}

PeerLink::~PeerLink() {
  if (pause_ != nullptr) pause_->Cut();
}

rpc::Greeting PeerLink::GreetingOf() const {
  rpc::Greeting greeting;
  greeting.method = "identify";
  greeting.make = [cluster_id = options_.cluster_id, self = options_.self] {
    wire::Node_identify_args arguments;
    arguments.request.__set_version_min(kVersion);
    arguments.request.__set_version_max(kVersion);
    arguments.request.__set_cluster_id(cluster_id);
    arguments.request.__set_node_id(static_cast<int64_t>(self.value()));
    arguments.__isset.request = true;
    Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, "identify", 0);
    rpc::AppendEncoded(frame, arguments);
    return frame;
  };
  greeting.accept = [cluster_id = options_.cluster_id, lease_ms = options_.lease_ms,
                     meant = address_, flow = flow_](const Result<ByteView>& raw) -> Status {
    const auto reply = ReplyOf<wire::Node_identify_result>(raw);
    if (!reply) return Fail(reply.error());
    RETURN_IF_ERROR(CheckIdentity(*reply, cluster_id, lease_ms, meant));
    flow->version_max = placement::ClusterVersionOf(reply->cluster_version_max);
    return flow->CheckVersion();
  };
  return greeting;
}

void PeerLink::Open() {
  if (flow_ == nullptr) {
    flow_ = std::make_shared<Flow>(parts_, address_.node, options_.queue_bytes_max);
    flow_->link = weak_from_this();
  }
  rpc::ChannelOptions to;
  to.host = endpoint_.host;
  to.port = endpoint_.port;
  to.tls = options_.tls;
  to.peer_name = address_.name;
  to.server_name = "*";  // an address may be new; whom it is of is known
  to.allow_insecure_plain_text = options_.allow_insecure_plain_text;
  to.greeting = GreetingOf();
  to.frame_bytes_max = options_.frame_bytes_max;
  to.queue_bytes_max = 2 * options_.queue_bytes_max;
  to.connect_deadline = Allowed(options_.connect_deadline);
  // Pauses are this class's own.
  to.backoff_min = to.backoff_max = std::chrono::milliseconds(0);
  steps_.Open(parts_.threads, to);
  bypass_.Open(parts_.threads, to);
  auto channel = std::make_unique<rpc::Channel>(
      parts_.threads, std::move(to), [flow = flow_](const Error& why) { flow->Broken(why); });
  retired_ = std::exchange(channel_, std::move(channel));
}

bool PeerLink::IsInLargeCluster() const {
  const auto view = parts_.map.Get();
  return view != nullptr && view->member_count() > kAskAllMax && LetsGroupsSleep(*view);
}

std::chrono::milliseconds PeerLink::Allowed(std::chrono::milliseconds usual) const {
  return IsInLargeCluster() ? kPatienceInLargeCluster * usual : usual;
}

bool PeerLink::WantsAnswer(rpc::Channel::TimePoint now) const {
  if (told_bytes_ < kSparseBytesMax && now < answer_due_ + kAnswerSparseEvery &&
      IsInLargeCluster()) {
    return false;
  }
  return now >= answer_due_ || told_bytes_ >= options_.queue_bytes_max / kToldPart;
}

uint64_t PeerLink::Room() const {
  const uint64_t bytes = flow_->bytes;
  return flow_->full || bytes >= flow_->bytes_max ? 0 : flow_->bytes_max - bytes;
}

Envelope PeerLink::EnvelopeNow() const {
  Envelope envelope{options_.cluster_id, options_.self, address_.node};
  envelope.directory = options_.directory;
  if (const auto view = parts_.map.Get()) {
    envelope.map_epoch = view->epoch();
    envelope.replaced_epoch = view->replaced_epoch();
  }
  return envelope;
}

bool PeerLink::DropIfTooOld() {
  Status usable = flow_->CheckVersion();
  if (usable) return false;
  channel_->Disconnect();
  flow_->OnLoop([generation = generation_, why = std::move(usable).error()](PeerLink& here) {
    here.Lost(generation, why);
  });
  return true;
}

void PeerLink::Send(strong::PeerMessage&& message) {
  if (!reachable_ || DropIfTooOld()) {
    ++counters_.dropped;
    return;
  }
  Bytes frame = EncodeDeliver(EnvelopeNow(), message);
  const uint64_t bytes = frame.size();
  const uint64_t generation = generation_;
  if (flow_->bytes + bytes > 2 * flow_->bytes_max) {
    ++counters_.dropped;
    const Error why{ErrorCode::kBusy, "the send queue is full"};
    return flow_->OnLoop([generation, why](PeerLink& here) { here.Lost(generation, why); });
  }
  ++counters_.messages;
  counters_.bytes += bytes;
  flow_->Sent(bytes);
  if (HasBacklog()) Overtake(message);
  told_bytes_ += bytes;
  const Clock::time_point now = Clock::now();
  if (!WantsAnswer(now) && channel_->Tell(frame)) return;
  answer_due_ = now + kAnswerEvery;
  channel_->CallEncoded("deliver", std::move(frame),
                        now + std::max(options_.answer_deadline, Allowed(options_.probe_deadline)),
                        [flow = flow_, generation,
                         covered = std::exchange(told_bytes_, 0)](const Result<ByteView>& raw) {
                          flow->Ended(generation, covered, ReplyOf<wire::Node_deliver_result>(raw));
                        });
}

bool PeerLink::HasBacklog() const {
  return reachable_ && flow_->bytes > kBacklogBytes;
}

// The engine takes heartbeats and their replies in any order, and twice.
void PeerLink::Overtake(const strong::PeerMessage& message) {
  strong::PeerMessage copy;
  copy.heartbeat = message.heartbeat;
  copy.heartbeat_reply = message.heartbeat_reply;
  copy.mark = message.mark;  // without it, a rolled-back node would be believed
  if (copy.Empty()) return;
  bypass_.Call("deliver", EncodeDeliver(EnvelopeNow(), copy), In(options_.probe_deadline),
               [](const Result<ByteView>& /*reply*/) {});
}

template <typename Done>
void PeerLink::CallHeartbeat(Done done) {
  wire::Node_heartbeat_args arguments;
  wire::HeartbeatRequest& request = arguments.request;
  const Envelope envelope = EnvelopeNow();
  request.__set_cluster_id(envelope.cluster_id);
  request.__set_node_id(static_cast<int64_t>(envelope.from.value()));
  request.__set_sequence(static_cast<int64_t>(++sequence_));
  request.__set_map_epoch(envelope.map_epoch);
  request.__set_directory(static_cast<int64_t>(envelope.directory));
  request.__set_replaced_epoch(envelope.replaced_epoch);
  request.__set_cluster_version_max(static_cast<int32_t>(envelope.version_max));
  if (options_.process != 0) request.__set_process(options_.process);
  if (!options_.founded.empty()) request.__set_founded(options_.founded);
  // Also if this node's map has them: a peer with an older map needs them to fetch the new one.
  if (const Whereabouts& own = options_.whereabouts; !own.peer_address.empty()) {
    request.__set_address(own.address);
    request.__set_peer_address(own.peer_address);
  }
  const auto view = parts_.map.Get();
  if (view != nullptr && view->map().version >= placement::kClusterVersion2) {
    request.__set_report(ToWire(options_.report));
  }
  arguments.__isset.request = true;
  rpc::Channel::Callback answered =
      [flow = flow_, done, sent_ns = parts_.clock.MonotonicNanos()](const Result<ByteView>& raw) {
        auto reply = ReplyOf<wire::Node_heartbeat_result>(raw);
        Status status = reply ? Status() : Fail(reply.error());
        if (reply) flow->Said(*std::move(reply), sent_ns);
        flow->OnLoop([done, status = std::move(status)](PeerLink& here) { done(here, status); });
      };
  const rpc::Channel::TimePoint deadline = In(Allowed(options_.probe_deadline));
  if (HasBacklog()) {
    bypass_.Call("heartbeat", CallFrame("heartbeat", arguments), deadline, std::move(answered));
  } else {
    channel_->Call("heartbeat", arguments, deadline, std::move(answered));
  }
}

void PeerLink::Beat() {
  if (!reachable_ || beating_ || DropIfTooOld()) return;
  beating_ = true;
  CallHeartbeat([generation = generation_](PeerLink& here, const Status& answer) {
    here.beating_ = false;
    if (!answer) here.Lost(generation, answer.error());
  });
}

void PeerLink::FetchMap(int64_t have_epoch, PeerLinks::MapCallback done) {
  wire::Node_fetch_map_args arguments;
  arguments.request.__set_cluster_id(options_.cluster_id);
  arguments.request.__set_node_id(static_cast<int64_t>(options_.self.value()));
  arguments.request.__set_epoch(have_epoch);
  arguments.request.__set_cluster_version_max(placement::kClusterVersionMax);
  arguments.__isset.request = true;
  channel_->Call(
      "fetch_map", arguments, In(options_.answer_deadline),
      [post = parts_.post, cluster_id = options_.cluster_id, have_epoch,
       done = std::move(done)](const Result<ByteView>& raw) {
        post([done, fetched = FetchedMap(raw, cluster_id, have_epoch)] { done(fetched); });
      });
}

void PeerLink::Ask(const SlotStep& step, PeerLinks::StepCallback done) {
  if (!reachable_) return done(Fail(ErrorCode::kUnavailable, "the node is unreachable"));
  wire::Node_slot_step_args arguments;
  arguments.request = ToWire(EnvelopeNow(), step);
  arguments.__isset.request = true;
  // A step that times out is sent again. If it was only queued, that overloads the peer further.
  constexpr std::chrono::milliseconds kPerQueuedStep{20};
  const auto queued = std::min(flow_->steps++ * kPerQueuedStep, 3 * options_.step_deadline);
  steps_.Call("slot_step", CallFrame("slot_step", arguments), In(options_.step_deadline + queued),
              [flow = flow_, done = std::move(done)](const Result<ByteView>& raw) {
                --flow->steps;
                // Nodes that share no group exchange no heartbeats, so a cut shows here first.
                if (!raw && raw.error().code != ErrorCode::kBusy) {
                  flow->OnLoop([](PeerLink& here) { here.Beat(); });
                }
                auto reply = ReplyOf<wire::Node_slot_step_result>(raw);
                if (!reply) return done(Fail(std::move(reply).error()));
                done(FromWire(*std::move(reply)));
              });
}

void PeerLink::Lost(uint64_t generation, const Error& why) {
  if (generation != generation_ || !reachable_) return;
  reachable_ = false;
  ++generation_;
  ++counters_.losses;
  if (flow_->delivered.exchange(false)) failures_ = 0;
  ++failures_;
  Note(why);
  LogWarn("peers", "node {} at {} is unreachable: {}", address_.node.value(), address_.address,
          Escaped(why.message, 512));
  // Who does not answer may be gone without a word.
  if (why.code == ErrorCode::kDeadlineExceeded) {
    channel_->Disconnect();
    steps_.Disconnect();
    bypass_.Disconnect();
  }
  parts_.events.Reachable(address_.node, false);
  Pause();
}

void PeerLink::Note(const Error& why) {
  last_error_ = why.message;
  denied_ = why.code == ErrorCode::kPermissionDenied;
  refused_ = why.code == ErrorCode::kFormatMismatch || why.code == ErrorCode::kPermissionDenied;
}

void PeerLink::Pause() {
  using Nanos = std::chrono::nanoseconds;
  const uint32_t doublings = std::min<uint32_t>(failures_ == 0 ? 0 : failures_ - 1, 16);
  const Nanos full =
      std::min<Nanos>(options_.pause_max, Nanos(options_.pause_min) * (1 << doublings));
  const auto half = static_cast<uint64_t>(full.count()) / 2;
  const Nanos pause(half + random_.Below(half + 1));
  pause_ = rpc::Delay::Start(parts_.threads, pause, [flow = flow_] {
    flow->OnLoop([](PeerLink& here) { here.Probe(); });
  });
}

void PeerLink::Hurry() {
  if (pause_ != nullptr) pause_->Cut();
}

void PeerLink::Probe() {
  pause_.reset();
  CallHeartbeat([](PeerLink& here, const Status& answer) { here.Probed(answer); });
}

void PeerLink::Probed(const Status& answer) {
  if (!answer) {
    ++failures_;
    Note(answer.error());
    return Pause();
  }
  reachable_ = true;
  LogInfo("peers", "node {} is reachable again", address_.node.value());
  parts_.events.Reachable(address_.node, true);
}

PeerLinkStatus PeerLink::Look() const {
  return {address_.node,         reachable_, flow_->bytes, last_error_, refused_ && !reachable_,
          denied_ && !reachable_};
}

}  // namespace metaring::cluster
